"""Finds the write of a (key, value), and groups the micro-operations of a transaction by key.

Both are needed for every element of a history, so both work on whole columns.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.history import (
    INFO,
    READ,
    WRITE,
    Flags,
    Integers,
    Transactions,
)

NO_MICRO_OPERATION = -1
"""Stands for: no micro-operation."""

_TABLE_FACTOR = 16
"""Up to this many table entries per write `Writes` uses a table, beyond it sorted columns."""


class Writes:
    """Finds the micro-operation that wrote a (key, value), among the writes of all transactions.

    If the values of each key lie close together (as those of counters do), a table with an entry
    for each possible value is used, otherwise a sorted column.
    """

    def __init__(self, transactions: Transactions) -> None:
        positions = np.flatnonzero(transactions.f == WRITE)
        keys, values = transactions.key[positions], transactions.value[positions]
        count = len(transactions.keys)
        self._low = np.full(count, np.iinfo(np.int64).max)
        high = np.full(count, -1 - np.iinfo(np.int64).max)
        np.minimum.at(self._low, keys, values)
        np.maximum.at(high, keys, values)
        spans = np.maximum(high.astype(float) - self._low.astype(float) + 1, 0)
        self._dense = bool(spans.sum() <= _TABLE_FACTOR * len(positions) + 1)
        if self._dense:
            self._span = np.where(high < self._low, 0, high - self._low + 1)
            self._base = np.cumsum(self._span) - self._span
            table_size = int(self._span.sum()) + 1
        else:
            self._distinct = np.unique(values)
            self._pairs = np.unique(self._pair(keys, values))
            table_size = len(self._pairs) + 1
        self._table = np.full(table_size, NO_MICRO_OPERATION, np.int64)
        entries = self._entry(keys, values)
        self._table[entries] = positions
        self.repeated: Integers = positions[self._table[entries] != positions]
        """Writes of a value that was written to the same key again, so its versions
        are ambiguous.
        """

    def find(self, keys: Integers, values: Integers) -> Integers:
        """Return for each (key, value) the position of its write, `NO_MICRO_OPERATION` if there is
        none.
        """
        found: Integers = self._table[self._entry(keys, values)]
        return found

    def _entry(self, keys: Integers, values: Integers) -> Integers:
        """Return the entries of the table; the last one stands for unknown values."""
        if self._dense:
            entry = values - self._low[keys]
            inside = (values >= self._low[keys]) & (entry < self._span[keys])
            return np.where(inside, self._base[keys] + entry, len(self._table) - 1)
        if not len(self._pairs):
            return np.zeros(len(keys), np.int64)
        pairs = self._pair(keys, values)
        entry = np.minimum(np.searchsorted(self._pairs, pairs), len(self._pairs) - 1)
        known = self._distinct[self._rank(values)] == values
        return np.where(known & (self._pairs[entry] == pairs), entry, len(self._pairs))

    def _rank(self, values: Integers) -> Integers:
        return np.minimum(np.searchsorted(self._distinct, values), len(self._distinct) - 1)

    def _pair(self, keys: Integers, values: Integers) -> Integers:
        return keys * len(self._distinct) + self._rank(values)


class Groups(msgspec.Struct, frozen=True, kw_only=True):
    """Micro-operations that share transaction and key with another one, group by group and in
    order.

    `position` is the micro-operation; `first` and `last` are the bounds of its group, as indices
    into these columns. `reading` marks reads whose result is known.
    """

    position: Integers
    first: Integers
    last: Integers
    reading: Flags

    def before(self, chosen: Flags) -> Integers:
        """Return for each index the last `chosen` one before it in its group, or
        `NO_MICRO_OPERATION`.
        """
        index = np.arange(len(self.position))
        latest = np.maximum.accumulate(np.where(chosen, index, NO_MICRO_OPERATION))
        before = np.concatenate(([NO_MICRO_OPERATION], latest))[: len(index)]
        return np.where(before >= self.first, before, NO_MICRO_OPERATION)

    def behind(self, chosen: Flags) -> Integers:
        """Return for each index the first `chosen` one after it in its group, or
        `NO_MICRO_OPERATION`.
        """
        index = np.arange(len(self.position))
        earliest = np.minimum.accumulate(np.where(chosen, index, len(index))[::-1])[::-1]
        after = np.concatenate((earliest, [len(index)]))[1:]
        return np.where(after <= self.last, after, NO_MICRO_OPERATION)


def group(transactions: Transactions) -> tuple[Groups, Flags]:
    """Return the groups, and which micro-operations are the last write of their transaction and
    key.
    """
    pair = transactions.transaction * max(len(transactions.keys), 1) + transactions.key
    order = np.argsort(pair, kind="stable")
    sorted_pair = pair[order]
    same = sorted_pair[1:] == sorted_pair[:-1]
    shared = np.concatenate((same, [False])) | np.concatenate(([False], same))
    shared = shared[: len(order)]
    position = order[shared]
    start, end = spans(sorted_pair[shared])
    length = end - start
    unknown = transactions.status[transactions.transaction[position]] >= INFO
    groups = Groups(
        position=position,
        first=np.repeat(start, length),
        last=np.repeat(end - 1, length),
        reading=(transactions.f[position] == READ) & ~unknown,
    )
    final = transactions.f == WRITE
    writing = transactions.f[position] == WRITE
    index = np.arange(len(position))
    last_write = np.full(len(start), NO_MICRO_OPERATION)
    if len(start):
        last_write = np.maximum.reduceat(np.where(writing, index, NO_MICRO_OPERATION), start)
    final[position] = writing & (np.repeat(last_write, length) == index)
    return groups, final


def spans(sorted_column: Integers) -> tuple[Integers, Integers]:
    """Return the start and end of each run of equal numbers."""
    change = np.flatnonzero(sorted_column[1:] != sorted_column[:-1]) + 1
    if not len(sorted_column):
        return np.zeros(0, np.int64), np.zeros(0, np.int64)
    return np.concatenate(([0], change)), np.concatenate((change, [len(sorted_column)]))
