"""Chooses a search for each key and combines the results.

Objects with small states and registers that are accessed together have compiled searches
(`search_kernel`, `vector_kernel`), and registers and locks also just-in-time linearization;
everything else uses the plain search (`search`). Compiled searches run as plain Python first, which
settles most histories before anything is compiled (see `compiled`). An illegal verdict of a
compiled search rests on a hash, so it is confirmed with other random marks. Two consistent errors
would need a collision in 256 bits.
"""

from typing import Any

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import CallKind, Calls, Column
from reprise.harness.checkers.linearizable.compiled import (
    can_compile,
    compile_now,
    count_steps,
    is_usable,
    plain_steps_max,
)
from reprise.harness.checkers.linearizable.encoding import Encoded, encode
from reprise.harness.checkers.linearizable.search import SearchLimits, search
from reprise.harness.checkers.linearizable.sequential import MODELS

COMPILED_MODELS = ("register", "cas-register", "kv", "mutex")
VECTORS = "multi-register"
"""The model with a compiled search of its own."""

LISTING = (CallKind.APPEND, CallKind.READ_LIST)
"""Kinds of operations without which a key-value store is a set of registers."""

_SHORT_SEARCH_MIN = 3_000
_SHORT_SEARCH_PER_STEP, _SHORT_SEARCH_PER_STEP_CRASHED = 3, 1
"""Step limit of the short first search: a minimum, and a part for each operation that it has
ordered. The part is smaller if operations crashed, because then a search that does not finish
quickly rarely finishes at all."""

_COMPILED_STEPS_PER_PLAIN = 10
"""Steps of a compiled search that take as long as one in plain Python."""

_WIDE_MIN = 200_000
"""Remaining steps from which on a wide just-in-time search is tried. The compiled search gets
what is left after it."""

_CONFIRMING = 1
"""Series of random marks for the confirmation of illegal verdicts."""


class KeyResults(msgspec.Struct, frozen=True, kw_only=True):
    """The results of the searches as columns by key (dense, see `search_each_key`).

    `valid` is 1, 0, or -1 for unknown; `explained` is the number of rows in the longest order.
    """

    keys: Column
    valid: Column
    steps: Column
    explained: Column
    orders: list[Column]
    """The ordered rows of each valid key; empty for others."""


def search_each_key(calls: Calls, model: str, budget: SearchLimits) -> KeyResults:
    """Search every key that has rows; each may use the whole budget."""
    keys, dense_key = np.unique(calls.key, return_inverse=True)
    renumbered = msgspec.structs.replace(calls, key=dense_key.astype(np.int64))
    if model == "refusing-register":
        return _search_refusing(renumbered, keys, budget)
    if model == "kv" and not np.isin(calls.kind, LISTING).any():
        model = "register"
    if model not in (*COMPILED_MODELS, VECTORS):
        return _search_plain(renumbered, keys, model, budget)
    if can_compile():
        rows_of_key = int(np.bincount(renumbered.key).max(initial=0))
        steps_max = plain_steps_max(len(calls), len(keys), rows_of_key)
        if steps_max:
            short_budget = msgspec.structs.replace(
                budget, steps_max=min(steps_max, budget.steps_max)
            )
            found = _search_compiled(renumbered, keys, model, short_budget)
            count_steps(int(found.steps.sum()))
            if steps_max >= budget.steps_max or (found.valid >= 0).all():
                return found
        if not compile_now():
            budget = converted_budget(budget, model)
    return _search_compiled(renumbered, keys, model, budget)


def converted_budget(budget: SearchLimits, model: str) -> SearchLimits:
    """Return `budget`, which counts steps of compiled searches, converted for searches in plain
    Python.
    """
    if is_usable() and model in (*COMPILED_MODELS, VECTORS):
        return budget
    return msgspec.structs.replace(
        budget, steps_max=-(-budget.steps_max // _COMPILED_STEPS_PER_PLAIN)
    )


def _search_refusing(calls: Calls, keys: Column, budget: SearchLimits) -> KeyResults:
    """Search registers with refused compare-and-sets. A key that is invalid without its refusals is
    invalid with them, and the search without them is compiled.
    """
    without_refusals = np.flatnonzero(calls.kind != CallKind.CAS_REFUSED)
    valid = np.full(len(keys), -1, dtype=np.int64)
    steps, explained = np.zeros_like(valid), np.zeros_like(valid)
    if len(without_refusals):
        without = search_each_key(calls.select(without_refusals), "cas-register", budget)
        steps[without.keys], explained[without.keys] = without.steps, without.explained
        valid[without.keys[without.valid == 0]] = 0
    orders = [np.zeros(0, dtype=np.int64)] * len(keys)
    rest = np.flatnonzero(valid[calls.key] < 0)
    if len(rest):
        found = _search_plain(
            calls.select(rest), np.unique(calls.key[rest]), "refusing-register", budget
        )
        valid[found.keys] = found.valid
        steps[found.keys] += found.steps
        explained[found.keys] = found.explained
        for key, order in zip(found.keys.tolist(), found.orders, strict=True):
            orders[key] = rest[order]
    return KeyResults(keys=keys, valid=valid, steps=steps, explained=explained, orders=orders)


def _search_plain(calls: Calls, keys: Column, model: str, budget: SearchLimits) -> KeyResults:
    by_key = np.argsort(calls.key, kind="stable")
    members = np.split(by_key, np.flatnonzero(np.diff(calls.key[by_key])) + 1)
    found = [search(calls.select(rows), MODELS[model], budget) for rows in members[: len(keys)]]
    nothing = np.zeros(0, dtype=np.int64)
    return KeyResults(
        keys=keys,
        valid=np.array(
            [-1 if result.valid == "unknown" else int(result.valid) for result in found]
        ),
        steps=np.array([result.steps for result in found]),
        explained=np.array([len(result.order) for result in found]),
        orders=[
            rows[list(result.order)] if result.valid is True else nothing
            for rows, result in zip(members, found, strict=False)
        ],
    )


def _search_compiled(calls: Calls, keys: Column, model: str, budget: SearchLimits) -> KeyResults:
    if model == VECTORS:
        from reprise.harness.checkers.linearizable.vector_search import search_vectors  # noqa: PLC0415

        return KeyResults(keys=keys, **search_vectors(calls, budget)._asdict())
    # Most histories need no search.
    from reprise.harness.checkers.linearizable.compiled_search import search_keys  # noqa: PLC0415
    from reprise.harness.checkers.linearizable.search_kernel import ILLEGAL, LEGAL  # noqa: PLC0415

    encoded = encode(calls, model)
    count = len(keys)
    per_step = (
        _SHORT_SEARCH_PER_STEP_CRASHED if len(encoded.steps.crash_of) else _SHORT_SEARCH_PER_STEP
    )
    short_budget = msgspec.structs.replace(
        budget, steps_max=min(_SHORT_SEARCH_MIN, budget.steps_max)
    )
    results = _Results(encoded, count)
    short_search = search_keys(
        encoded, short_budget, range(count), gain=per_step, steps_most=budget.steps_max
    )
    results.add(short_search, np.arange(count))
    for key in np.flatnonzero(results.valid < 0).tolist():
        if results.steps[key] < budget.steps_max and not encoded.lists:
            _search_just_in_time(calls, key, model, budget, results)
    unsettled = np.flatnonzero((results.valid < 0) & (results.steps < budget.steps_max))
    if len(unsettled):
        left = int(budget.steps_max - results.steps[unsettled].min())
        remaining_budget = msgspec.structs.replace(budget, steps_max=left)
        results.add(search_keys(encoded, remaining_budget, unsettled.tolist()), unsettled)
    illegal = np.flatnonzero((results.valid == 0) & ~results.proven)
    if len(illegal):
        again = search_keys(encoded, budget, illegal.tolist(), _CONFIRMING)
        unconfirmed = illegal[again.ended[illegal] != ILLEGAL]
        results.valid[unconfirmed] = np.where(again.ended[unconfirmed] == LEGAL, 1, -1)
        results.orders |= _orders(encoded, again, unconfirmed[again.ended[unconfirmed] == LEGAL])
    nothing = np.zeros(0, dtype=np.int64)
    return KeyResults(
        keys=keys,
        valid=results.valid,
        steps=results.steps,
        explained=results.explained,
        orders=[results.orders.get(key, nothing) for key in range(count)],
    )


class _Results:
    """The intermediate results for each key."""

    def __init__(self, encoded: Encoded, count: int) -> None:
        self._encoded = encoded
        self.valid = np.full(count, -1, dtype=np.int64)
        self.steps = np.zeros(count, dtype=np.int64)
        self.explained = np.zeros(count, dtype=np.int64)
        self.proven = np.zeros(count, dtype=np.bool_)
        """Keys whose illegal verdict does not rest on a hash."""
        self.orders: dict[int, Column] = {}

    def add(self, found: Any, which: Column) -> None:
        """Add the results of a compiled search for the keys `which`."""
        from reprise.harness.checkers.linearizable.search_kernel import ILLEGAL, LEGAL  # noqa: PLC0415

        ended = found.ended[which]
        self.valid[which] = np.where(ended == LEGAL, 1, np.where(ended == ILLEGAL, 0, -1))
        self.steps[which] += found.steps[which]
        self.explained[which] = np.maximum(self.explained[which], found.length[which])
        self.orders |= _orders(self._encoded, found, which[ended == LEGAL])


def _search_just_in_time(
    calls: Calls, key: int, model: str, budget: SearchLimits, results: _Results
) -> None:
    """Try just-in-time linearization on a key that the short search could not settle."""
    from reprise.harness.checkers.linearizable.jit_driver import (  # noqa: PLC0415
        WIDE_BREADTHS,
        linearize_just_in_time,
    )

    rows = np.flatnonzero(calls.key == key)
    calls_of_key = msgspec.structs.replace(
        calls.select(rows), key=np.zeros(len(rows), dtype=np.int64)
    )
    remaining_budget = msgspec.structs.replace(
        budget, steps_max=int(budget.steps_max - results.steps[key])
    )
    _add_just_in_time(
        results, key, rows, linearize_just_in_time(calls_of_key, model, remaining_budget)
    )
    remaining_budget = msgspec.structs.replace(
        budget, steps_max=int(budget.steps_max - results.steps[key])
    )
    half = remaining_budget.steps_max // 2
    if results.valid[key] < 0 and remaining_budget.steps_max >= _WIDE_MIN and is_usable():
        _add_just_in_time(
            results,
            key,
            rows,
            linearize_just_in_time(calls_of_key, model, remaining_budget, WIDE_BREADTHS, half),
        )


def _add_just_in_time(results: _Results, key: int, rows: Column, swept: Any) -> None:
    """Add the result of just-in-time linearization for the rows of a key."""
    results.steps[key] += swept.steps
    results.explained[key] = max(results.explained[key], swept.explained)
    if swept.valid != "unknown":
        results.valid[key] = int(swept.valid)
        results.proven[key] = True
        results.orders[key] = rows[swept.order]


def _orders(encoded: Encoded, found: Any, keys: Column) -> dict[int, Column]:
    begin = encoded.steps.order_begin
    return {
        key: encoded.rows[found.order[begin[key] : begin[key] + found.length[key]]]
        for key in keys.tolist()
    }
