"""A monitor for counters that only grow: the values that were read determine how many increments
come before each read.

Reads are ordered by their values, in stages that must agree with their times (`forced_order`).
Between two neighbouring stages, increments of 1 take effect as often as the values differ; after
the last stage, all that are left. The gaps possible for an increment form an interval: from the
first gap whose later reads all returned after its call, to the last gap whose earlier reads were
all called before its return. Two increments can always be exchanged if their times require it, so
these intervals are the only constraint, and filling the gaps from the left by earliest deadline
succeeds if a solution exists. A crashed increment has no deadline and need not be used.

If increments differ, `counter_increments` fills the gaps. Keys with an increment below 1 are not
supported.
"""

import heapq

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    CallKind,
    Calls,
    Column,
    MonitorResult,
)
from reprise.harness.checkers.linearizable.counter_increments import Add, GapFilling, fill_gaps
from reprise.harness.checkers.linearizable.forced_order import inversions, no_keys


class _KeyResult(msgspec.Struct):
    """The result for one key: an order that explains it, or the rows of a contradiction."""

    order: list[int]
    window: tuple[int, ...] = ()
    known: bool = True
    overfull: int = -1
    """The first gap into which more increments must go than the reads around it allow."""


def judge_counter(calls: Calls) -> MonitorResult:
    """Check every key of a counter to which the monitor applies."""
    applies = ~no_keys(calls.keys)
    applies[calls.key[(calls.kind == CallKind.ADD) & (calls.value < 1)]] = False
    valid = applies.copy()
    window: tuple[int, ...] = ()
    for key, rows in _keys(calls):
        if applies[key]:
            found = _fill(calls, rows)
            applies[key] = found.known
            if not found.known:
                valid[key] = False
            elif found.window:
                valid[key] = False
                window = window or found.window
    return MonitorResult(applies=applies, valid=valid, window=window)


def order_counter(calls: Calls) -> Column:
    """Return rows in an order that explains every valid key."""
    orders = [_fill(calls, rows).order for _, rows in _keys(calls)]
    return np.array([row for order in orders for row in order], dtype=np.int64)


def _keys(calls: Calls) -> list[tuple[int, Column]]:
    """Return each key with its rows, in order of their calls."""
    if not len(calls):
        return []
    order = np.argsort(calls.key, kind="stable")
    keys, begin = np.unique(calls.key[order], return_index=True)
    return list(zip(keys.tolist(), np.split(order, begin[1:]), strict=True))


def _fill(calls: Calls, rows: Column) -> _KeyResult:
    """Assign the increments of one key to the gaps between its reads."""
    definite = calls.returned[rows] < INFINITY
    reading = calls.kind[rows] == CallKind.READ
    reads, adds = rows[reading & definite], rows[~reading]
    values, stage = np.unique(calls.value[reads], return_inverse=True)
    if len(values) and values[0] < 0:
        return _KeyResult([], (int(reads[stage == 0][0]),))
    called, returned = calls.called[reads], calls.returned[reads]
    pairs = inversions(np.zeros_like(stage), stage, called, returned)
    if len(pairs):
        return _KeyResult([], tuple(sorted(reads[pairs[0]].tolist())))
    last_call = np.full(len(values), -1, dtype=np.int64)
    np.maximum.at(last_call, stage, called)
    first_return = np.full(len(values), INFINITY, dtype=np.int64)
    np.minimum.at(first_return, stage, returned)
    earlier = np.maximum.accumulate(last_call)
    later = np.minimum.accumulate(first_return[::-1])[::-1]
    opens = np.searchsorted(later, calls.called[adds], side="right")
    closes = np.searchsorted(earlier, calls.returned[adds], side="left")
    misplaced = np.flatnonzero(opens > closes)
    if len(misplaced):
        return _KeyResult([], _misplaced_increment(calls, int(adds[misplaced[0]]), reads))
    by_opening = np.argsort(opens, kind="stable")
    amounts = np.diff(values, prepend=0).tolist()
    by_stage = np.argsort(stage, kind="stable")
    members = np.split(reads[by_stage], np.cumsum(np.bincount(stage))[:-1])[: len(values)]
    if (calls.value[adds] != 1).any():
        spans = np.stack(
            [calls.returned[adds], adds, calls.called[adds], calls.value[adds], opens, closes]
        )
        found = fill_gaps([Add(*span) for span in spans.T.tolist()], amounts)
        return _to_result(found, [member.tolist() for member in members])
    filled = _fill_by_deadline(
        list(zip(opens[by_opening].tolist(), closes[by_opening].tolist(), strict=True)),
        adds[by_opening].tolist(),
        calls.returned[adds[by_opening]].tolist(),
        amounts,
        [member.tolist() for member in members],
    )
    if filled.overfull < 0:
        return filled
    counted = _overfull_from(opens, closes, amounts, filled.overfull)
    inside = adds[(opens >= counted) & (closes <= filled.overfull)]
    last = reads[stage <= filled.overfull]
    shown = [*inside.tolist(), int(last[np.argmax(calls.called[last])])]
    if counted:
        first = reads[stage >= counted - 1]
        shown.append(int(first[np.argmin(calls.returned[first])]))
    return _KeyResult([], tuple(sorted(shown)))


def _overfull_from(opens: Column, closes: Column, amounts: list[int], last: int) -> int:
    """Return the last gap from which on, up to the gap `last`, more increments are forced
    than fit.
    """
    inside = np.bincount(opens[closes <= last], minlength=last + 1)[: last + 1]
    surplus = np.cumsum((inside - np.array(amounts[: last + 1]))[::-1])
    return last - int(np.argmax(surplus > 0))


def _misplaced_increment(calls: Calls, add: int, reads: Column) -> tuple[int, ...]:
    """Return an increment that fits into no gap, with two reads that prove it: one before it with a
    larger value than one after it.
    """
    before = reads[calls.returned[reads] < calls.called[add]]
    after = reads[calls.called[reads] > calls.returned[add]]
    highest = before[np.argmax(calls.value[before])]
    lowest = after[np.argmin(calls.value[after])]
    return tuple(sorted([add, int(highest), int(lowest)]))


def _to_result(found: GapFilling, reads: list[list[int]]) -> _KeyResult:
    """Return the order; or a read whose value cannot be reached, the one before it, and the
    increments that were available.
    """
    if found.failed < 0:
        last = found.gaps[-1]
        each = zip(found.gaps[:-1], reads, strict=True)
        return _KeyResult([row for gap, read in each for row in (*gap, *read)] + last)
    shown = [reads[gap][0] for gap in range(max(found.failed - 1, 0), found.failed + 1)]
    return _KeyResult([], tuple(sorted([*shown, *found.waiting])), found.known)


def _fill_by_deadline(
    spans: list[tuple[int, int]],
    adds: list[int],
    returned: list[int],
    amounts: list[int],
    reads: list[list[int]],
) -> _KeyResult:
    """Fill the gaps in order by earliest deadline; `reads` come after the gap with the
    same number.
    """
    available: list[tuple[int, int, int]] = []
    order: list[int] = []
    next_add = 0
    for gap, amount in enumerate(amounts):
        while next_add < len(adds) and spans[next_add][0] <= gap:
            heapq.heappush(available, (spans[next_add][1], returned[next_add], adds[next_add]))
            next_add += 1
        if len(available) < amount:
            return _KeyResult([], (reads[gap][0],))
        chosen = sorted(heapq.heappop(available)[2] for _ in range(amount))
        if available and available[0][0] <= gap:
            return _KeyResult([], overfull=gap)
        order += [*chosen, *reads[gap]]
    left = [row for _, end, row in available if end < INFINITY]
    left += [
        row for row, end in zip(adds[next_add:], returned[next_add:], strict=True) if end < INFINITY
    ]
    return _KeyResult(order + sorted(left))
