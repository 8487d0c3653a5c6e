"""Functions that all monitors share: positions of all keys on one line, dense codes of values, and
forced orders.

A monitor often knows an order of groups (stages) that every linearization must follow, such as
readers of the first list, appends after it, readers of the second list. The only possible
contradiction is then a pair: an operation of a later stage that returned before one of an earlier
stage was called. `inversions` finds such pairs for all keys at once with a running maximum.
"""

import numpy as np

from reprise.harness.checkers.linearizable.calls import INFINITY, NIL, Calls, Column, Flags

_TABLE_FACTOR = 4
_TABLE_MIN = 1024
"""A table of keys times values may be this many times longer than the history, or have
this length.
"""


def horizon(calls: Calls) -> int:
    """Return a position after all others."""
    returned = calls.returned[calls.returned < INFINITY]
    last_return = int(returned.max()) if len(returned) else 0
    return max(last_return, int(calls.called[-1]) if len(calls) else 0) + 1


def finite_returns(calls: Calls, end: int) -> Column:
    """Return the return positions, with `end` for operations that never returned."""
    return np.minimum(calls.returned, end)


def on_one_line(position: Column, key: Column, end: int) -> Column:
    """Return the positions of all keys on one line, each key in its own range; `position` is from
    -1 to `end` + 1.
    """
    shifted: Column = key * (end + 3) + position + 1
    return shifted


def no_keys(keys: int) -> Flags:
    """Return a flag for each key, all False."""
    return np.zeros(keys, dtype=np.bool_)


def number_values(key: Column, *values: Column) -> tuple[list[Column], int]:
    """Number the pairs (key, value) of some value columns; return the numbers, and an upper bound
    for their count.

    The pair (key, `NIL`) has the number of the key.
    """
    keys = int(key.max()) + 1 if len(key) else 0
    largest = max((int(value.max()) for value in values if len(value)), default=0)
    table_max = max(_TABLE_FACTOR * len(key), _TABLE_MIN)
    if keys * largest <= table_max:
        return [
            _with_key_for_nil(key, keys + key * largest + value - 1, value) for value in values
        ], (keys * (largest + 1))
    if largest <= table_max:
        owner = np.full(largest + 1, -1, dtype=np.int64)
        for value in values:
            owner[value] = key
        if all(bool(((owner[value] == key) | (value == NIL)).all()) for value in values):
            return [
                _with_key_for_nil(key, keys + value - 1, value) for value in values
            ], keys + largest
    codes = np.concatenate([key * largest + value - 1 for value in values])
    found, numbers = np.unique(codes, return_inverse=True)
    numbers_by_column = np.split(numbers.astype(np.int64) + keys, len(values))
    return [
        _with_key_for_nil(key, part, value)
        for part, value in zip(numbers_by_column, values, strict=True)
    ], (keys + len(found))


def _with_key_for_nil(key: Column, number: Column, value: Column) -> Column:
    return np.where(value == NIL, key, number)


def inversions(segment: Column, stage: Column, called: Column, returned: Column) -> Column:
    """Return the pairs of rows that contradict the order of stages, one for each row that returned
    too early.

    In each segment no row may return before a row of an earlier stage was called. Segments and
    stages are numbered from zero. A line of the result is (row called too late, row returned too
    early).
    """
    if not len(segment):
        return np.zeros((0, 2), dtype=np.int64)
    order = np.lexsort((called, stage, segment))
    end = int(called.max()) + 2
    sorted_segment, sorted_stage = segment[order], stage[order]
    latest = np.maximum.accumulate(sorted_segment * end + called[order])
    change = np.ones(len(order), dtype=np.bool_)
    change[1:] = (np.diff(sorted_segment) != 0) | (np.diff(sorted_stage) != 0)
    begin = np.maximum.accumulate(np.where(change, np.arange(len(order)), 0))
    before = begin - 1
    inside = (before >= 0) & (sorted_segment[before] == sorted_segment)
    earlier = np.where(inside, latest[before] - sorted_segment * end, -1)
    early = np.flatnonzero(returned[order] < earlier)
    by_call = np.argsort(called)
    late = by_call[np.searchsorted(called[by_call], earlier[early])]
    return np.stack([late, order[early]], axis=1)


def uncovered(left: Column, right: Column, begin: Column, finish: Column) -> Flags:
    """Return for each range from `begin` to `finish` whether some point in it is outside all
    intervals from `left` to `right`.

    The intervals must be open, end at distinct positions, and be sorted by `left`; all positions
    are on one line.
    """
    if not len(left):
        return np.ones(len(begin), dtype=np.bool_)
    reach = np.maximum.accumulate(right)
    gap = np.ones(len(left), dtype=np.bool_)
    gap[1:] = left[1:] > reach[:-1]
    first = np.flatnonzero(gap)
    block_left = left[first]
    block_right = np.append(reach[first[1:] - 1], reach[-1])
    block = np.searchsorted(block_left, begin) - 1
    covered = (block >= 0) & (block_right[block] > finish)
    return ~covered
