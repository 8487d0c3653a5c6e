"""Linearizability: from a history to a verdict with its evidence.

`linearizable` judges a history in columns, as `reprise check` loads it, and shows a minimal
counterexample. `RunHistory` judges the few hundred operations of a run, and has a finding for every
invalid key, about its first wrong answer. If values are not unique it shows where the longest order
ends: a minimal counterexample takes longer than the run, and shrinking judges hundreds of runs.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
import numpy as np

from reprise.harness.check.encoding import EncodedCalls, calls_of
from reprise.harness.check.failed_writes import FailedWrites
from reprise.harness.check.first_wrong import first_counterexample
from reprise.harness.check.operations import ANY_INITIAL, Specs
from reprise.harness.check.stale_read import find_stale_read, replaced_before
from reprise.harness.checkers.checker import Valid, Verdict, merge_valid
from reprise.harness.checkers.evidence import EVIDENCE_MAX, finding, untested
from reprise.harness.checkers.linearizable.calls import INFINITY, Calls, Column
from reprise.harness.checkers.linearizable.certificate import monitor_for
from reprise.harness.checkers.linearizable.judge import judge
from reprise.harness.checkers.linearizable.paired_values import crashed_removals, staying_insertions
from reprise.harness.checkers.linearizable.search import SearchLimits, search
from reprise.harness.checkers.linearizable.sequential import MODELS
from reprise.harness.checkers.linearizable.unknown_start import STARTS_MAX, judge_from_any_start
from reprise.harness.history.columns import NEVER, Columns, columns_of
from reprise.harness.history.conventions import independent
from reprise.harness.history.operation import Operation
from reprise.harness.history.text import as_data

NAME: Final = "linearizable"

REFUSING: Final = "refusing-register"
"""The model in which a compare-and-set that failed saw another value."""

_SHOWN_MAX: Final = 12
"""Operations of a counterexample in the message; the data has all."""

_SHOWN_BEFORE: Final = 3
"""Operations that the message shows of a partial order."""

_PLAIN_STEPS_MAX: Final = 20_000
"""Steps of the plain search for a key of a run, about half a second, before others are tried."""


def linearizable(
    columns: Columns,
    specs: Specs,
    model: str,
    budget: SearchLimits,
    *,
    refused: Column | None = None,
    silent: Column | None = None,
    initial: Any = None,
    completed: Callable[[EncodedCalls], EncodedCalls] = lambda encoded: encoded,
) -> Verdict:
    """Return whether every key is linearizable. Raises Misfit for impossible values.

    `refused` are rows of compare-and-sets that failed because they saw another value. They are
    judged last, because only the plain search knows them: a history that is invalid without them is
    invalid with them. `silent` rows are left out. `initial` is the value of registers before the
    first write, or `ANY_INITIAL`. `completed` adds what a model knows beyond the columns.
    """
    judged = judge_from_any_start if initial is ANY_INITIAL else judge
    encoded = completed(calls_of(columns, specs, initial=initial, silent=silent))
    judgement = judged(encoded.calls, model, budget)
    if refused is not None and len(refused) and judgement.valid is not False:
        encoded = calls_of(columns, specs, refused, initial, silent)
        judgement = judged(encoded.calls, REFUSING, budget)
    definite = int((encoded.calls.returned < INFINITY).sum())
    facts = {
        "keys_judged": judgement.keys_by_monitor + judgement.keys_by_search,
        "operations_judged": definite,
        "judged_by": judgement.by or "nobody",
        "search_steps": judgement.steps,
    }
    if judgement.valid is False:
        rows = sorted(encoded.rows[list(judgement.window)].tolist())
        what = _counterexample(columns, encoded, rows, whatever_before=judgement.whatever_before)
        if initial is ANY_INITIAL and not judgement.whatever_before:
            what = f"no initial value fits; with the one that fits longest, {what}"
        found = finding(
            NAME, "linearizability", what, operations=[as_data(columns, row) for row in rows]
        )
        found = FailedWrites(columns, specs, initial).named_in(found, rows)
        return Verdict(valid=False, facts=facts, evidence=[found])
    if judgement.valid == "unknown" and definite:
        what = (
            f"gave up after {judgement.steps:,} steps; of the key with the shortest partial order "
            f"{judgement.explained:,} of {judgement.of:,} operations are in order"
        )
        if initial is ANY_INITIAL and not judgement.of:
            what = f"gave up: a key can have begun with more than {STARTS_MAX} values"
        return Verdict(
            valid="unknown", facts=facts, evidence=[finding(NAME, "linearizability", what)]
        )
    if not definite and (silent is None or not len(silent)):
        return _nothing_judged(facts)
    return Verdict(valid=True, facts=facts)


class _KeyResult(msgspec.Struct, frozen=True):
    """The verdict on one key of a run; `what` and `rows` explain it unless it is valid."""

    valid: Valid
    by: str
    steps: int = 0
    what: str = ""
    rows: Sequence[int] = ()
    wrong: int | None = None
    """The one of `rows` that is the first wrong answer, if that is known."""


class RunHistory:
    """The operations of a run that `specs` name, encoded once.

    Raises Misfit for a value that the model cannot express.
    """

    def __init__(self, history: Sequence[Operation], specs: Specs, *, keyed: bool) -> None:
        positions = [at for at, operation in enumerate(history) if operation.f in specs]
        found = columns_of(
            [history[at] for at in positions], independent(specs) if keyed else specs
        )
        in_history = np.array([*positions, NEVER])
        self._columns = msgspec.structs.replace(
            found,
            called=in_history[found.called],
            returned=in_history[np.minimum(found.returned, len(positions))],
        )
        self._encoded = calls_of(self._columns, specs)
        self._failed = FailedWrites(self._columns, specs)
        self._history = history
        self._keyed = keyed

    def judge(
        self, model: str, steps_max: int, outcomes: Mapping[int, bool] | None = None
    ) -> Verdict:
        """Return whether every key is linearizable; unknown after `steps_max` steps for a key.

        `outcomes` maps positions of invocations whose outcome the clients do not know to whether
        they took effect.
        """
        encoded = _with_outcomes(self._encoded, outcomes) if outcomes else self._encoded
        calls = encoded.calls
        definite = int((calls.returned < INFINITY).sum())
        results = dict(self._key_results(encoded, model, steps_max))
        facts = {
            "keys_judged": len(results),
            "operations_judged": definite,
            "judged_by": " and ".join(dict.fromkeys(result.by for result in results.values()))
            or "nobody",
            "search_steps": sum(result.steps for result in results.values()),
        }
        if not definite:
            return _nothing_judged(facts)
        failing = [(key, result) for key, result in results.items() if result.what]
        failing.sort(key=lambda pair: self._wrong_at(pair[1]))
        evidence = [
            self._failed.named_in(self._finding(key, result), result.rows)
            for key, result in failing[:EVIDENCE_MAX]
        ]
        valid = merge_valid([result.valid for result in results.values()])
        return Verdict(valid=valid, facts=facts, evidence=evidence)

    def _wrong_at(self, result: _KeyResult) -> int:
        """Return the position in the history from which a key is known to be invalid."""
        rows = [*result.rows] if result.wrong is None else [result.wrong]
        ends: list[int] = self._columns.returned[rows].tolist()
        return max((end for end in ends if end < NEVER), default=NEVER)

    def _key_results(
        self, encoded: EncodedCalls, model: str, steps_max: int
    ) -> Iterator[tuple[int, _KeyResult]]:
        """Yield the code and result of each key, from the monitor if it applies or a search."""
        calls = encoded.calls
        monitor = monitor_for(calls, model) if len(calls) else None
        found = monitor.judge(calls) if monitor else None
        for key in np.unique(calls.key).tolist():
            rows = np.flatnonzero(calls.key == key)
            if monitor is None or found is None or not found.applies[key]:
                yield key, self._searched(calls.select(rows), encoded.rows[rows], model, steps_max)
            elif found.valid[key]:
                yield key, _KeyResult(True, monitor.name)
            else:
                window, wrong = first_counterexample(calls.select(rows), monitor)
                result = self._invalid(monitor.name, encoded.rows[rows[window]])
                row = None if wrong is None else int(encoded.rows[rows[wrong]])
                yield key, msgspec.structs.replace(result, wrong=row)

    def _searched(self, calls: Calls, rows: Column, model: str, steps_max: int) -> _KeyResult:
        """Search for a linearization of one key, whose calls come from `rows`."""
        budget = SearchLimits(steps_max=min(steps_max, _PLAIN_STEPS_MAX))
        found = search(calls, MODELS[model], budget, by_time=True)
        of = len(calls)
        if found.valid is True:
            return _KeyResult(True, "search", found.steps)
        if found.valid is False:
            last, stuck = (
                rows[list(part)].tolist() for part in (found.order[-_SHOWN_BEFORE:], found.stuck)
            )
            lines = [
                (
                    f"no order explains all {of} operations; "
                    f"the longest one found has {len(found.order)} and ends with"
                ),
                *_lines(self._columns, last),
                "and then none of these fits:",
                *_lines(self._columns, stuck),
            ]
            wrong = int(rows[min(found.stuck, key=lambda row: int(calls.returned[row]))])
            what = "\n".join(lines)
            return _KeyResult(False, "search", found.steps, what, [*last, *stuck], wrong)
        steps, explained = found.steps, len(found.order)
        if steps_max > _PLAIN_STEPS_MAX:
            judgement = judge(calls, model, SearchLimits(steps_max=steps_max))
            steps, explained = judgement.steps, judgement.explained
            if judgement.valid is True:
                return _KeyResult(True, "search", steps)
            if judgement.valid is False:
                return self._invalid("search", rows[list(judgement.window)], steps)
        what = f"gave up after {steps:,} steps with {explained:,} of {of:,} operations in order"
        return _KeyResult("unknown", "search", steps, what)

    def _invalid(self, by: str, rows: Column, steps: int = 0) -> _KeyResult:
        shown = sorted(rows.tolist())
        what = _counterexample(self._columns, self._encoded, shown)
        return _KeyResult(False, by, steps, what, shown)

    def _finding(self, key: int, result: _KeyResult) -> dict[str, Any]:
        """Return the finding for a key. With keys, operations have f, value, node and time."""
        columns = self._columns
        operations = [as_data(columns, row) for row in sorted(result.rows)]
        position = None if result.wrong is None else sorted(result.rows).index(result.wrong)
        if not self._keyed:
            found = finding(NAME, "linearizability", result.what, operations=operations)
            unknown = self._encoded.rows[crashed_removals(self._encoded.calls)]
            if position is not None:
                found["contradicts"] = position
            elif np.isin(result.rows, unknown).any():
                # Reports blame the last operation to end, which may be a removal that timed out.
                ends = [
                    operation["returned"] if operation["type"] == "ok" else -1
                    for operation in operations
                ]
                found["contradicts"] = ends.index(max(ends))
            return found
        for operation in operations:
            at = operation["returned"] if operation["type"] == "ok" else operation["called"]
            event = self._history[at]
            operation |= {
                "f": event.f,
                "value": event.value[1],
                "node": event.node,
                "time_ns": event.time_ns,
            }
        name = columns.keys[key]
        fields = _contradiction(name, operations, position) if operations else {}
        return finding(NAME, "linearizability", f"key {name}: {result.what}", key=name, **fields)


def _contradiction(
    key: Any, operations: list[dict[str, Any]], position: int | None
) -> dict[str, Any]:
    """Return the fields of a finding that name the operation which contradicts the others: the one
    at `position`, or else the one that saw a replaced value, or else the last one to begin.
    """
    if position is None:
        stale = find_stale_read(operations)
        position = max(range(len(operations)), key=lambda at: int(operations[at]["invoked_ns"]))
    else:
        stale = replaced_before(operations[position], operations)
    if stale is None:
        last = operations[position]
        return {
            "summary": f"{last['words']} at {last['node'] or 'an unknown node'} fits no order "
            "of the "
            f"operations on {key}",
            "time_ns": last["time_ns"],
            "node": last["node"],
            "contradicts": position,
            "operations": operations,
        }
    read, write = stale.read, stale.write
    old = read["value"] if read["f"] == "read" else read["value"][0]
    new = write["value"] if write["f"] == "write" else write["value"][1]
    since_ms = (read["invoked_ns"] - stale.known["completed_ns"]) / 1e6
    return {
        "summary": f"{read['node']} answered a {read['f']} of {key} with {old!r}, "
        f"although {new!r} had "
        f"replaced it and was known {since_ms:,.1f} ms before the {read['f']} began",
        "time_ns": read["completed_ns"],
        "node": read["node"],
        "contradicts": [operation is read for operation in operations].index(True),
        "operations": operations,
    }


def _with_outcomes(encoded: EncodedCalls, outcomes: Mapping[int, bool]) -> EncodedCalls:
    """Let operations that took effect return at the end, and drop those that did not."""
    calls = encoded.calls
    unknown = calls.returned == INFINITY
    took_effect = np.isin(calls.called, [at for at, happened in outcomes.items() if happened])
    never = np.isin(calls.called, [at for at, happened in outcomes.items() if not happened])
    end = int(np.where(unknown, calls.called, calls.returned).max(initial=0)) + 1
    returned = np.where(unknown & took_effect, end + calls.called, calls.returned)
    kept = np.flatnonzero(~(unknown & never))
    return EncodedCalls(
        msgspec.structs.replace(calls, returned=returned).select(kept), encoded.rows[kept]
    )


def _nothing_judged(facts: dict[str, Any]) -> Verdict:
    what = "no operation is known to have taken effect"
    return untested(NAME, facts, what)


def _counterexample(
    columns: Columns, encoded: EncodedCalls, rows: list[int], *, whatever_before: bool = False
) -> str:
    """Return the message for rows that no order explains."""
    these, them = (
        (f"these {len(rows)} operations", "them") if len(rows) > 1 else ("this operation", "it")
    )
    before = f", whatever came before {them}" if whatever_before else ""
    lines = _counted_lines(columns, encoded, rows) or _lines(columns, rows)
    return "\n".join([f"no order explains {these}{before}:", *lines])


def _counted_lines(columns: Columns, encoded: EncodedCalls, rows: list[int]) -> list[str]:
    """Return the lines of a long counterexample in which a queue or stack has lost more elements
    than unknown outcomes explain; none for any other. Its first rows would not show the loss.
    """
    if len(rows) <= _SHOWN_MAX:
        return []
    window = np.flatnonzero(np.isin(encoded.rows, rows))
    calls = encoded.calls.select(window)
    staying, crashed = staying_insertions(calls), crashed_removals(calls)
    if not 0 < crashed.sum() < staying.sum():
        return []
    last = [window[staying][-1], window[crashed][-1], *window[~staying & ~crashed][::-1]]
    shown = sorted(encoded.rows[last[:_SHOWN_MAX]].tolist())
    count = (
        f"and {len(rows) - len(shown):,} more: {staying.sum():,} elements are missing, and "
        f"operations with an unknown outcome can have taken only {crashed.sum():,} in time"
    )
    return [*_lines(columns, shown), count]


def _lines(columns: Columns, rows: list[int]) -> list[str]:
    """Return one line for each operation, up to a limit."""
    lines = []
    for row in rows[:_SHOWN_MAX]:
        data = as_data(columns, row)
        until = f"to {data['returned']}" if data["returned"] >= 0 else "on, for it never returned"
        failed = " that failed" if data["type"] == "fail" else ""
        process, called = data["process"], data["called"]
        lines.append(f"{data['words']}{failed} of process {process}, from event {called} {until}")
    if len(rows) > _SHOWN_MAX:
        lines.append(f"and {len(rows) - _SHOWN_MAX} more")
    return lines
