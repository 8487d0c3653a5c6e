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
"""

import numpy as np

from harness.checkers.linearizable.calls import Calls, Column, Flags, MonitorResult
from harness.checkers.linearizable.forced_order import no_keys
from harness.checkers.linearizable.paired_values import (
    Values,
    can_be_empty,
    covering,
    pair_operations,
)

WORK_MAX = 200_000_000
"""Maximum number of values visited in all rounds; keys not settled by then are left to
the search.
"""


def judge_stack(calls: Calls) -> MonitorResult:
    """Check every key of a stack to which the monitor applies."""
    values = pair_operations(calls)
    valid = values.applies.copy()
    windows = list(values.broken[:1])
    for rows in values.broken:
        valid[calls.key[list(rows)]] = False

    wrong = np.flatnonzero(~can_be_empty(values))
    valid[calls.key[values.empty[wrong]]] = False
    if len(wrong) and not windows:
        begin, finish = values.empty_called[wrong[0]], values.empty_returned[wrong[0]]
        inside = values.rows_of(covering(values, int(begin), int(finish)))
        windows.append(tuple(sorted([*inside, int(values.empty[wrong[0]])])))

    unsettled, stuck = _peel(values, valid)
    valid[unsettled] = False
    if len(stuck) and not windows:
        windows.append(values.rows_of(stuck))
    applies = values.applies & (valid | ~values.uncertain) & ~unsettled
    supported = [rows for rows in windows if applies[calls.key[rows[0]]]]
    return MonitorResult(
        applies=applies, valid=valid & applies, window=supported[0] if supported else ()
    )


def _peel(values: Values, valid: Flags) -> tuple[Flags, Column]:
    """Remove outermost values until none is left; mark keys as invalid if a part has none.

    Returns the keys that were not settled, and the values of the first part without an outermost
    one.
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
            valid[values.key[alive[begins[bad]]]] = False
        alive = alive[~outermost & valid[values.key[alive]]]
    unsettled = no_keys(len(valid))
    unsettled[values.key[alive]] = True
    return unsettled, stuck
