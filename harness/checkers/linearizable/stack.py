"""A monitor for stacks with unique values, which removes outermost values for all keys at once.

Operations are paired by value (`paired_values`). A value whose insertion and removal overlap can be
inserted and removed at the same moment and adds no constraint. Any other value is certainly inside
from the return of its insertion to the call of its removal.

If at some moment no value is certainly inside, the history splits into two parts that are checked
separately. In a part without such a moment the stack is never empty, so one value lies below all
others. This can be any value whose insertion was called before all others returned and whose
removal returned after all others were called: if there is an order, there is one with this value
outermost. These values are removed, the rest is split again, and so on. A part without such a value
has no order. Removals that found the stack empty need a moment between the parts of the first
round.

Each round costs as much as the values left, so the total cost is length times depth, limited by
`WORK_MAX`.

Crashed removals may have taken values that stayed. Such a key is certainly invalid if

* it has no order even though the earliest crashed removal may take any number of values;
* it was found empty when not even an unordered queue can have been empty (`queue` has the proof);
* more values must be gone by some moment than crashed removals were called by then. A value must be
  gone when a later removal returns a value below it, or finds the stack empty.

It is valid if it has an order in which the earliest crashed removals take the values that must be
gone first, or the oldest values. Other keys are left to the search.
"""

import heapq

import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    Calls,
    Column,
    Flags,
    MonitorResult,
)
from reprise.harness.checkers.linearizable.forced_order import horizon, no_keys, on_one_line
from reprise.harness.checkers.linearizable.paired_values import (
    Values,
    covering_intervals,
    crashed_removals,
    mark_broken,
    mark_not_empty,
    pair_operations,
    with_crashed_removals,
    with_older_values,
    with_shared_removal,
)

WORK_MAX = 200_000_000
"""Maximum number of values visited in all rounds; keys not settled by then are left to
the search.
"""


def judge_stack(calls: Calls) -> MonitorResult:
    """Check every key of a stack to which the monitor applies."""
    values = pair_operations(calls)
    valid = values.applies.copy()
    shared = with_shared_removal(calls, values)
    windows = [mark_broken(calls, values, valid), mark_not_empty(calls, shared, valid)]
    unsettled, stuck = _peel(shared, valid)
    windows.append(values.rows_of(stuck))
    if (valid & values.uncertain).any():
        windows.append(with_older_values(calls, values, mark_not_empty(calls, values, valid)))
        deadline, removal = _deadlines(calls, values)
        by_deadline = with_crashed_removals(calls, values, deadline)
        windows.append(_mark_late(calls, by_deadline, valid, deadline, removal))
        unproven = valid & values.uncertain & ~unsettled
        for paired in (by_deadline, values):
            unproven &= ~_has_order(calls, paired, unproven)
        unsettled = valid & (unsettled | unproven)
    return MonitorResult(
        applies=values.applies & ~unsettled,
        valid=valid & ~unsettled,
        window=next((rows for rows in windows if rows), ()),
    )


def _has_order(calls: Calls, values: Values, keys: Flags) -> Flags:
    """Return which of `keys` are found valid with this pairing."""
    valid = keys.copy()
    mark_not_empty(calls, values, valid)
    unsettled, _ = _peel(values, valid)
    return valid & ~unsettled


def _deadlines(calls: Calls, values: Values) -> tuple[Column, Column]:
    """Return by when a crashed removal must have taken each value, or `INFINITY`, and the row of
    the removal that shows it.
    """
    removed = values.removal >= 0
    # An empty removal acts as that of a value which was inserted before all others of its key.
    start = on_one_line(np.full_like(values.empty, -1), calls.key[values.empty], horizon(calls))
    inserted = np.append(values.insert_returned[removed], start).tolist()
    called = np.append(values.remove_called[removed], values.empty_called).tolist()
    returned = np.append(values.remove_returned[removed], values.empty_returned).tolist()
    rows = np.append(values.removal[removed], values.empty)
    waiting = np.argsort(inserted)[::-1].tolist()
    below: list[tuple[int, int]] = []
    deadline, removal = np.full_like(values.key, INFINITY), np.full_like(values.key, -1)
    staying = np.flatnonzero(~removed & values.uncertain[values.key])
    for line in staying[np.argsort(values.insert_called[staying])].tolist():
        begin, finish = int(values.insert_called[line]), int(values.insert_returned[line])
        while waiting and inserted[waiting[-1]] < begin:
            other = waiting.pop()
            heapq.heappush(below, (returned[other], other))
        too_early = []
        while below and called[below[0][1]] < finish:
            too_early.append(heapq.heappop(below)[1])
        if below:
            deadline[line], removal[line] = below[0][0], rows[below[0][1]]
        for other in too_early:
            if called[other] > begin:  # It can still follow an insertion that takes less time.
                heapq.heappush(below, (returned[other], other))
    return deadline, removal


def _mark_late(
    calls: Calls, values: Values, valid: Flags, deadline: Column, removal: Column
) -> tuple[int, ...]:
    """Mark keys as invalid whose crashed removals are too few for a deadline, and return one
    counterexample, if any. The values are paired in the order of their deadlines.
    """
    late = np.flatnonzero(values.remove_called > deadline)
    if not len(late):
        return ()
    valid[values.key[late]] = False
    first = late[np.argmin(deadline[late])]
    key = values.key[first]
    in_time = (deadline <= deadline[first]) & (values.remove_called < deadline)
    due = np.append(np.flatnonzero(in_time & (values.key == key)), first)
    below = np.flatnonzero(np.isin(values.removal, removal[due]))
    crashed = np.flatnonzero(crashed_removals(calls) & (calls.key == key))[: len(due) - 1]
    rows = np.concatenate([values.insertion[due], values.insertion[below], removal[due], crashed])
    return tuple(np.unique(rows).tolist())


def _peel(values: Values, valid: Flags) -> tuple[Flags, Column]:
    """Remove outermost values until none is left; mark keys as invalid if a part has none.

    Returns the keys that were not settled, and a few values that span the first part without an
    outermost one, and so are such a part themselves.
    """
    left, right = values.insert_returned, values.remove_called
    alive = np.flatnonzero((left < right) & valid[values.key])
    alive = alive[np.argsort(left[alive])]
    stuck = alive[:0]
    work = 0
    while len(alive):
        work += len(alive)
        if work > WORK_MAX:
            break
        reach = np.maximum.accumulate(right[alive])
        opens = np.ones(len(alive), dtype=np.bool_)
        opens[1:] = left[alive[1:]] > reach[:-1]
        part = np.cumsum(opens) - 1
        begins = np.flatnonzero(opens)
        first_return = left[alive[begins]]
        last_call = np.append(reach[begins[1:] - 1], reach[-1])
        outermost = (values.insert_called[alive] < first_return[part]) & (
            values.remove_returned[alive] > last_call[part]
        )
        peeled = np.bincount(part[outermost], minlength=len(begins)) > 0
        if not peeled.all():
            bad = np.flatnonzero(~peeled)
            if not len(stuck):
                stuck = alive[part == bad[0]]
                begin, finish = int(first_return[bad[0]]), int(last_call[bad[0]]) - 1
                stuck = stuck[covering_intervals(left[stuck], right[stuck], begin, finish)]
            valid[values.key[alive[begins[bad]]]] = False
        alive = alive[~outermost & valid[values.key[alive]]]
    unsettled = no_keys(len(valid))
    unsettled[values.key[alive]] = True
    return unsettled, stuck
