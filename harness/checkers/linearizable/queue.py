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

Crashed removals need no search. The history is linearizable iff it is so for some pairing of them
with values that stayed, and one pairing is as good as any other: the removals in the order of their
calls take the values in the order in which their insertions returned.

* A crashed removal never returns, so it cannot break the first condition, and its value overtakes
  none. The pairing only decides the interval in which a value is certainly inside: from the return
  of its insertion to the call of its removal.
* The second condition fails iff such an interval contains both operations of another value, and the
  third iff such intervals cover an empty removal. So a valid history stays valid if each new
  interval lies within an old one.
* To use an unused removal, in place of a later one or of none, shortens an interval.
* Let two insertions return at a < b, and two removals be called at c < d, where d may be "after
  everything". Paired crosswise, one interval is (a, d). Paired in order, they are (a, c) and
  (b, d), and both lie within (a, d). Such swaps turn every valid pairing into the sorted one.

A counterexample that no number of crashed removals explains is preferred, because it is short. Any
other one lists the crashed removals, and more values than these can have taken.
"""

import numpy as np

from reprise.harness.checkers.linearizable.calls import Calls, Flags, MonitorResult
from reprise.harness.checkers.linearizable.paired_values import (
    Values,
    mark_broken,
    mark_not_empty,
    pair_operations,
    with_older_values,
    with_shared_removal,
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

    def mark(paired: Values) -> tuple[int, ...]:
        overtaken = _mark_overtaken(paired, valid) if ordered else ()
        not_empty = mark_not_empty(calls, paired, valid)
        return overtaken or not_empty

    window = mark_broken(calls, values, valid)
    found = mark(values)
    if found and not window:
        window = mark(with_shared_removal(calls, values)) or with_older_values(calls, values, found)
    return MonitorResult(applies=values.applies, valid=valid, window=window)


def _mark_overtaken(values: Values, valid: Flags) -> tuple[int, ...]:
    """Mark keys as invalid in which a value was removed before one that was inserted earlier, and
    return the rows of two such values, if any.
    """
    order = np.argsort(values.insert_returned)
    latest = np.maximum.accumulate(values.remove_called[order])
    earlier = np.searchsorted(values.insert_returned[order], values.insert_called) - 1
    overtaking = np.flatnonzero((earlier >= 0) & (latest[earlier] > values.remove_returned))
    if not len(overtaking):
        return ()
    valid[values.key[overtaking]] = False
    oldest = order[np.searchsorted(latest, values.remove_returned[overtaking[0]], side="right")]
    return values.rows_of(np.array([oldest, overtaking[0]]))
