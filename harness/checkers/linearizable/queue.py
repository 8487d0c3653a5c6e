"""Monitors for queues with unique values, FIFO or unordered: O(n log n) for all keys at once.

With operations paired by value (`paired_values`), a queue is linearizable iff (Henzinger, Sezgin &
Vafeiadis 2013)

1. every removed value was inserted once and is removed once, not before its insertion was called;
2. no value was inserted before another one (its insertion returned before the other was called) and
   removed after it; a value that stays counts as removed after everything;
3. for every removal that found the queue empty there is a moment at which no value was certainly
   inside.

For the second condition a running maximum gives the latest removal of all values inserted before
each value. An unordered queue needs only the other two, because each value can be removed
independently of the others.
"""

import numpy as np

from harness.checkers.linearizable.calls import Calls, Column, MonitorResult
from harness.checkers.linearizable.paired_values import (
    Values,
    can_be_empty,
    covering,
    pair_operations,
)


def judge_queue(calls: Calls) -> MonitorResult:
    """Check every key of a FIFO queue to which the monitor applies."""
    return _check(calls, ordered=True)


def judge_unordered_queue(calls: Calls) -> MonitorResult:
    """Check every key of an unordered queue to which the monitor applies."""
    return _check(calls, ordered=False)


def _check(calls: Calls, *, ordered: bool) -> MonitorResult:
    values = pair_operations(calls)
    valid = values.applies.copy()
    windows = list(values.broken[:1])
    for rows in values.broken:
        valid[calls.key[list(rows)]] = False

    if ordered:
        overtaken, overtaking = _overtaken(values)
        valid[values.key[overtaken]] = False
        if len(overtaken) and not windows:
            windows.append(values.rows_of(np.append(overtaking, overtaken[0])))

    wrong = np.flatnonzero(~can_be_empty(values))
    valid[calls.key[values.empty[wrong]]] = False
    if len(wrong) and not windows:
        begin, finish = values.empty_called[wrong[0]], values.empty_returned[wrong[0]]
        inside = values.rows_of(covering(values, int(begin), int(finish)))
        windows.append(tuple(sorted([*inside, int(values.empty[wrong[0]])])))

    applies = values.applies & (valid | ~values.uncertain)
    supported = [rows for rows in windows if applies[calls.key[rows[0]]]]
    return MonitorResult(
        applies=applies, valid=valid & applies, window=supported[0] if supported else ()
    )


def _overtaken(values: Values) -> tuple[Column, Column]:
    """Return the values that were removed before one inserted earlier, and the earlier ones for the
    first of them.
    """
    order = np.argsort(values.insert_returned)
    latest = np.maximum.accumulate(values.remove_called[order])
    earlier = np.searchsorted(values.insert_returned[order], values.insert_called) - 1
    late = np.where(earlier >= 0, latest[earlier], -1) if len(order) else latest
    overtaken = np.flatnonzero(late > values.remove_returned)
    return overtaken, np.flatnonzero(np.isin(values.remove_called, late[overtaken[:1]]))
