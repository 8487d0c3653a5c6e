"""The entry point: takes a history as columns and returns one `LinearizabilityResult`.

Keys go to the monitor of their model where it applies, all others to a search with a budget.
"""

from typing import Literal

import msgspec
import numpy as np

from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.linearizable.calls import Calls, Column
from reprise.harness.checkers.linearizable.certificate import monitor_for
from reprise.harness.checkers.linearizable.counterexample import find_counterexample
from reprise.harness.checkers.linearizable.reentrant import REENTRANT, Holds, holds_of
from reprise.harness.checkers.linearizable.search import SearchLimits
from reprise.harness.checkers.linearizable.search_driver import converted_budget, search_each_key
from reprise.harness.checkers.linearizable.sequential import MODELS
from reprise.harness.errors import HarnessError

DEFAULT_BUDGET = SearchLimits()

_PROVEN_MAX = 16
_PROOF_BUDGET = SearchLimits(steps_max=10_000, remembered_max=10_000)
"""Size of the counterexamples of counters that are tested, and the limits of a test. Where
increments differ, the monitor may leave out a read."""


class LinearizabilityResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result for a history.

    `each` has the verdict of each key: 1 valid, 0 invalid, -1 unknown; a key without rows is valid.
    `window` is the counterexample: a few rows of one key that have no linearization; with
    `whatever_before`, from no initial state. `steps` is the cost of the search. `explained` and
    `of` describe the unknown key with the shortest partial order: how many of its rows were
    ordered.
    """

    valid: Valid
    by: str
    keys_by_monitor: int
    keys_by_search: int
    each: Column
    window: tuple[int, ...] = ()
    whatever_before: bool = False
    steps: int = 0
    explained: int = 0
    of: int = 0


def judge(
    calls: Calls, model: str, budget: SearchLimits = DEFAULT_BUDGET, *, explain: bool = True
) -> LinearizabilityResult:
    """Check every key of a history against a model of `sequential.MODELS`. Without `explain`, no
    counterexample is searched for.
    """
    _validate(calls, model)
    if model == REENTRANT and (holds := holds_of(calls)).certain:
        return _as_plain_lock(calls, holds, budget, explain=explain)
    keys = calls.keys
    monitor = monitor_for(calls, model)
    each = np.ones(keys, dtype=np.int64)
    window: tuple[int, ...] = ()
    whatever_before = False
    rest = np.arange(len(calls))
    has_rows = np.bincount(calls.key, minlength=keys) > 0
    keys_by_monitor = 0
    if monitor is not None:
        found = monitor.judge(calls)
        each[~found.valid] = 0
        window = _proven(calls, model, found.window) if explain else ()
        keys_by_monitor = int((found.applies & has_rows).sum())
        rest = np.flatnonzero(~found.applies[calls.key])
    steps = explained = of = 0
    if len(rest):
        searched = search_each_key(calls.select(rest), model, converted_budget(budget, model))
        each[searched.keys] = searched.valid
        steps = int(searched.steps.sum())
        wrong = searched.keys[searched.valid == 0]
        if len(wrong) and explain and not window:
            rows = np.flatnonzero(calls.key == wrong[0])
            shown = find_counterexample(calls.select(rows), model)
            window = tuple(rows[list(shown.rows)].tolist())
            whatever_before = shown.whatever_before
        open_keys = np.flatnonzero(searched.valid < 0)
        if len(open_keys):
            least = open_keys[np.argmin(searched.explained[open_keys])]
            explained = int(searched.explained[least])
            of = int((calls.key == searched.keys[least]).sum())
    by_search = int(has_rows.sum()) - keys_by_monitor
    names = [monitor.name] if monitor is not None and keys_by_monitor else []
    if by_search > 0:
        names.append("search")
    return LinearizabilityResult(
        valid=_overall(each),
        by=" and ".join(names),
        keys_by_monitor=keys_by_monitor,
        keys_by_search=by_search,
        each=each,
        window=window,
        whatever_before=whatever_before,
        steps=steps,
        explained=explained,
        of=of,
    )


def _as_plain_lock(
    calls: Calls, holds: Holds, budget: SearchLimits, *, explain: bool
) -> LinearizabilityResult:
    """Judge a reentrant lock by its outer operations. A counterexample gets back the inner ones of
    its turns.
    """
    outer = np.flatnonzero(~holds.inner)
    found = judge(calls.select(outer), "mutex", budget, explain=explain)
    shown = outer[list(found.window)]
    inner = np.flatnonzero(holds.inner & np.isin(holds.turn, holds.turn[shown]))
    window = np.union1d(shown, inner[inner < shown.max(initial=0)])
    return msgspec.structs.replace(found, window=tuple(window.tolist()), whatever_before=False)


def _proven(calls: Calls, model: str, window: tuple[int, ...]) -> tuple[int, ...]:
    """Return the rows `window` that a monitor names, or those of a search if they need others to be
    a contradiction.
    """
    if model != "counter" or not 0 < len(window) <= _PROVEN_MAX:
        return window
    rows = np.array(window)
    alone = msgspec.structs.replace(calls.select(rows), key=np.zeros(len(rows), np.int64))
    if search_each_key(alone, model, _PROOF_BUDGET).valid[0] == 0:
        return window
    of_key = np.flatnonzero(calls.key == calls.key[rows[0]])
    found = find_counterexample(calls.select(of_key), model)
    return tuple(of_key[list(found.rows)].tolist()) or window


def _overall(each: Column) -> bool | Literal["unknown"]:
    """Return the worst verdict; unknown for a history without operations."""
    if (each == 0).any():
        return False
    return "unknown" if not len(each) or (each < 0).any() else True


def _validate(calls: Calls, model: str) -> None:
    """Raise if the model lacks the operations of the rows, or if the rows are not sorted."""
    if model not in MODELS:
        raise HarnessError(f"no model {model!r}; there are {', '.join(MODELS)}")
    known = MODELS[model].kinds
    unknown = np.flatnonzero(~np.isin(calls.kind, known))
    if len(unknown):
        row = int(unknown[0])
        raise HarnessError(f"row {row} is of kind {int(calls.kind[row])}, unknown to {model}")
    if (np.diff(calls.called) <= 0).any():
        raise HarnessError("rows must be sorted by their calls, with no two at one position")
