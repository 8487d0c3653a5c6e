"""Finds a small counterexample: a few rows of a history that have no linearization.

Every step only removes constraints, so rows that remain not linearizable prove that the whole
history is not.

* Events after some position are cut off. Operations that were open then may or may not have taken
  effect.
* If just-in-time linearization reaches a dead end, the counterexample ends there or soon after.
* If the model allows it (`segments`), events before some position are cut off too. The rest must
  then have no linearization from any state. After that, rows are removed whose effect no remaining
  row can have seen.
* Otherwise, or if only the whole history is a proof, reads may be removed; in registers also writes
  whose value no remaining row needs; in containers all operations of one value, and crashed
  removals if no value stays; in reentrant locks all operations of one turn.

Rows are removed in large parts first and then one by one, until none can be removed (delta
debugging, Zeller & Hildebrandt 2002) or the budget is used up.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable import vector_segments
from reprise.harness.checkers.linearizable.calls import (
    ANYONE,
    INFINITY,
    NIL,
    CallKind,
    Calls,
    Column,
)
from reprise.harness.checkers.linearizable.paired_values import crashed_removals, staying_insertions
from reprise.harness.checkers.linearizable.reentrant import REENTRANT, holds_of
from reprise.harness.checkers.linearizable.search import SEES_ONLY, SearchLimits
from reprise.harness.checkers.linearizable.search_driver import LISTING, VECTORS, search_each_key
from reprise.harness.checkers.linearizable.segments import (
    SEGMENTED_MODELS,
    RowVisibility,
    from_every_state,
    history_until,
    join_histories,
    segment,
)
from reprise.harness.list_shrinking import shrink_parts

_JIT_MODELS = ("register", "cas-register", "mutex")
"""Models whose segments just-in-time linearization can check from all states at once."""

_WORK_MAX = 5_000_000
"""Limit for search steps and rows visited while rows are removed; then the counterexample is
returned as it is."""

_CUT_BUDGET = SearchLimits(steps_max=500_000, remembered_max=500_000)
_TEST_BUDGET = SearchLimits(steps_max=50_000, remembered_max=50_000)
"""Budgets of one check: while the end is cut off (few checks), and while rows are removed. A
check that exceeds its budget counts as linearizable."""

_LONGEST_BUDGET = SearchLimits(steps_max=5_000_000, remembered_max=500_000)
"""Budget for finding the longest partial order of a whole history."""

_JIT_BUDGET = SearchLimits(steps_max=300_000, sweep_bytes_max=1 << 28)
"""Budget for checking a segment by just-in-time linearization."""

_SEGMENT_FIRST = 2
_SEGMENT_ROWS_MAX = 1000
"""Returns in the first segment that is tried (doubled for each further one), and rows of the
longest segment."""

RowsTest = Callable[[Calls], tuple[bool, int]]
"""Returns whether rows have no linearization, as far as a budget allows, and the cost."""


class CounterexampleRows(msgspec.Struct, frozen=True):
    """Rows without a linearization; with `whatever_before`, from no possible initial state."""

    rows: tuple[int, ...] = ()
    whatever_before: bool = False


def find_counterexample(calls: Calls, model: str) -> CounterexampleRows:
    """Return a few rows of `calls` (one key, not linearizable) that are not linearizable by
    themselves.

    Operations that return after the end of the counterexample count as open in it.
    """
    if model == "kv" and not np.isin(calls.kind, LISTING).any():
        model = "register"
    without_refusals = np.flatnonzero(calls.kind != CallKind.CAS_REFUSED)
    if (
        len(without_refusals) < len(calls)
        and _not_linearizable(calls.select(without_refusals), model, _CUT_BUDGET)[0]
    ):
        found = find_counterexample(calls.select(without_refusals), model)
        return CounterexampleRows(
            tuple(without_refusals[list(found.rows)].tolist()), found.whatever_before
        )
    positions = np.unique(calls.returned[calls.returned < INFINITY])
    if model in _JIT_MODELS:
        window = _segment_at_dead_end(calls, model, positions)
        if window is not None:
            return CounterexampleRows(tuple(window.tolist()), whatever_before=True)
    if model == VECTORS:
        unwritten_reads = vector_segments.reads_of_unwritten_values(calls)
        window = (
            unwritten_reads[:1]
            if len(unwritten_reads)
            else _segment_after_longest_order(calls, model, positions)
        )
        if window is not None:
            return CounterexampleRows(
                tuple(window.tolist()), whatever_before=not len(unwritten_reads)
            )
    low, high = 0, len(positions) - 1
    while low < high:
        middle = (low + high) // 2
        if _not_linearizable(history_until(calls, int(positions[middle])), model, _CUT_BUDGET)[0]:
            high = middle
        else:
            low = middle + 1
    if not len(positions):
        return CounterexampleRows()
    short = history_until(calls, int(positions[low]))
    if model in SEGMENTED_MODELS:
        window = _minimal_segment(short, model, positions[: low + 1])
        if window is not None:
            return CounterexampleRows(tuple(window.tolist()), whatever_before=True)

    def alone(rows: Calls) -> tuple[bool, int]:
        return _not_linearizable(rows, model, _TEST_BUDGET)

    kept = _minimised(short, lambda rows: _with_needed_rows(short, model, rows), alone)
    return CounterexampleRows(tuple(kept.tolist()))


def _has_dead_end(calls: Calls, model: str) -> tuple[bool, int]:
    """Return whether just-in-time linearization from all states reaches a dead end, and
    the cost.
    """
    from reprise.harness.checkers.linearizable.jit_driver import CONVICTING, linearize_just_in_time  # noqa: PLC0415

    if not len(calls):
        return False, 0
    found = linearize_just_in_time(calls, model, _JIT_BUDGET, CONVICTING, any_start=True)
    return found.valid is False, found.steps


def _segment_at_dead_end(calls: Calls, model: str, positions: Column) -> Column | None:
    """Return a minimised segment that ends at the dead end of just-in-time linearization, or soon
    after.
    """
    from reprise.harness.checkers.linearizable.jit_driver import CONVICTING, linearize_just_in_time  # noqa: PLC0415

    budget = SearchLimits()
    found = linearize_just_in_time(calls, model, budget, CONVICTING, budget.steps_max)
    if found.valid is not False:
        return None
    return _segment_ending_near(calls, model, positions, found.dead_at)


def _segment_after_longest_order(calls: Calls, model: str, positions: Column) -> Column | None:
    """Return a minimised segment that ends where the longest partial order does, or soon after."""
    found = search_each_key(calls, model, _LONGEST_BUDGET)
    end = min(int(found.explained[0]), len(positions) - 1)
    return _segment_ending_near(calls, model, positions, end)


def _segment_ending_near(calls: Calls, model: str, positions: Column, end: int) -> Column | None:
    """Return a minimised segment that ends with return number `end`, or some returns later."""
    further = 0
    while end + further < len(positions):
        last = end + further
        window = _minimal_segment(
            history_until(calls, int(positions[last])), model, positions[: last + 1]
        )
        if window is not None:
            return window
        further = 2 * further + 1
    return None


def _minimal_segment(calls: Calls, model: str, positions: Column) -> Column | None:
    """Return the minimised rows of the shortest tested segment without a linearization from any
    state, if any.
    """

    def test(rows: Calls) -> tuple[bool, int]:
        if model == VECTORS:
            return _not_linearizable(vector_segments.with_initial_writes(rows), model, _TEST_BUDGET)
        if model in _JIT_MODELS:
            return _has_dead_end(rows, model)
        return _not_linearizable(join_histories(from_every_state(rows, model)), model, _TEST_BUDGET)

    returns = _SEGMENT_FIRST
    while True:
        cut = int(positions[-returns - 1]) + 1 if returns < len(positions) else 0
        if model == VECTORS:
            rows, selected = vector_segments.segment(calls, cut)
        else:
            rows, selected = segment(calls, model, cut)
        if len(rows) > _SEGMENT_ROWS_MAX:
            return None
        if test(selected)[0]:
            closed = (
                partial(_with_needed_rows, selected, model)
                if model == VECTORS
                else RowVisibility(selected, model).closed
            )
            return rows[_minimised(selected, closed, test)]
        if cut == 0:
            return None
        returns *= 2


def _minimised(calls: Calls, closed: Callable[[Column], Column], test: RowsTest) -> Column:
    """Remove rows as long as the rest has no linearization; `with_needed_writes` adds the rows that
    must stay with them.
    """
    work = 0

    def leave_out(kept: Column, ranges: list[slice]) -> tuple[slice, Column] | None:
        nonlocal work
        for gone in ranges:
            if work >= _WORK_MAX:
                break
            # The ranges count from the last row, so that the oldest rows go first.
            fewer = closed(np.delete(kept, np.s_[len(kept) - gone.stop : len(kept) - gone.start]))
            if len(fewer) < len(kept):
                not_linearizable, steps = test(calls.select(fewer))
                work += steps + len(fewer)
                if not_linearizable:
                    return gone, fewer
        return None

    return shrink_parts(np.arange(len(calls)), len, leave_out)


def _not_linearizable(calls: Calls, model: str, budget: SearchLimits) -> tuple[bool, int]:
    """Return whether no key of `calls` has a linearization, as far as `budget` allows, and the
    cost.
    """
    if not len(calls):
        return False, 0
    found = search_each_key(calls, model, budget)
    return bool((found.valid == 0).all()), int(found.steps.sum())


def _with_needed_rows(calls: Calls, model: str, kept: Column) -> Column:
    """Return `kept` and the rows without which it would claim more than the history does."""
    if model == VECTORS:
        return vector_segments.with_needed_writes(calls, kept)
    needed = np.zeros(len(calls), dtype=np.bool_)
    needed[kept] = True
    if model in ("queue", "stack", "unordered-queue"):
        if (needed & staying_insertions(calls)).any():
            needed |= crashed_removals(calls)
        inside = calls.value != NIL
        needed |= inside & np.isin(calls.value, calls.value[needed & inside])
    elif model == REENTRANT:
        turn = holds_of(calls).turn
        needed = np.isin(turn, turn[needed]) | (calls.value == ANYONE)
    elif model in ("register", "cas-register"):
        written = np.where(calls.kind == CallKind.CAS, calls.value_to, calls.value)
        writing, reading = calls.kind != CallKind.READ, calls.kind != CallKind.WRITE
        size = -1
        while size != needed.sum():
            size = int(needed.sum())
            needed |= writing & np.isin(written, calls.value[needed & reading])
    else:
        needed |= ~np.isin(calls.kind, sorted(SEES_ONLY))
    return np.flatnonzero(needed)
