"""The causal past of each access, as vector clocks over the sessions that write.

A clock has a column for each session that writes, with the number of that session's writes in the
past of the access (including itself). A write is in the past of an access exactly if the clock of
the access has reached it. Clocks are computed for a block of columns at a time, which bounds the
memory if crashed processes cause many sessions.

`Clocks.overtaking` finds for each read the last write of every session to the same register that is
in the read's past, but is neither the write that the read saw nor in the past of that write. The
patterns of causal consistency need no other writes: what holds for an earlier write of the session
also holds for the last one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import copy

import msgspec
import numpy as np
import numpy.typing as npt

from reprise.harness.checkers.causal.accesses import INITIAL, WRITE, Accesses

Integers = npt.NDArray[np.int64]
Rows = npt.NDArray[np.uint16 | np.uint32]

BLOCK_BYTES = 1 << 28
"""Memory for the clocks of one block: 1,280 sessions of 100,000 accesses, if none writes 65,536
times.
"""


READS_AT_ONCE = 1024
"""Reads compared with all sessions in one step, so that temporary columns fit the processor's
cache.
"""


class NewerWrites(msgspec.Struct, frozen=True):
    """Reads, and for each a newer write to its register.

    The write is in the past of the read, but not in the past of the write that the read saw.
    """

    reads: Integers
    writes: Integers


class _Index(msgspec.Struct, frozen=True):
    """The writes of one block of columns, grouped by register and session, in order."""

    writes: Integers
    group: Integers
    place: Integers
    """Group and ordinal as one rising number."""
    begin: Integers
    """Start of each group in `writes`."""
    column: Integers
    """Column of each group within the block."""
    first_group: Integers
    """First group of each register, and the number of groups."""


class Clocks:
    """The vector clocks of a history whose causal order has no cycle."""

    def __init__(
        self,
        accesses: Accesses,
        order: Sequence[int],
        further: Mapping[int, list[int]] | None = None,
    ) -> None:
        """`order` sorts the accesses to include topologically; `further` has additional
        predecessors.
        """
        self._accesses = accesses
        self.order = order
        self._further = further or {}
        writes = accesses.writes
        sessions = dict.fromkeys(accesses.session[write] for write in writes)
        columns = {session: column for column, session in enumerate(sessions)}
        self.columns = len(columns)
        count = len(accesses)
        self.place = np.zeros(count, np.int64)
        """Position of each access in the order."""
        self.place[np.array(order, np.int64)] = np.arange(len(order))
        self.column = np.full(count, -1, np.int64)
        """Column of each write."""
        self.ordinal = np.full(count, -1, np.int64)
        """Number of earlier writes of the same session, for each write."""
        written = [0] * self.columns
        for write in writes:
            column = columns[accesses.session[write]]
            self.column[write], self.ordinal[write] = column, written[column]
            written[column] += 1
        self._number = np.uint16 if max(written, default=0) < 1 << 16 else np.uint32
        self._block = max(1, BLOCK_BYTES // (self._number().itemsize * (count + 1)))
        """Columns of one block."""
        self._key = np.array(accesses.key, np.int64)
        self._saw = np.array(accesses.saw, np.int64)
        self._cached: tuple[int, Rows] | None = None

    def extended(self, order: Sequence[int], further: Mapping[int, list[int]]) -> Clocks:
        """Return the clocks of the same accesses in another `order`, with
        `further` predecessors.
        """
        clocks = copy(self)
        clocks.order = order
        clocks._further, clocks._cached = further, None  # noqa: SLF001 - a copy of this object
        clocks.place = np.zeros(len(self._accesses), np.int64)
        clocks.place[np.array(order, np.int64)] = np.arange(len(order))
        return clocks

    def rows(self, first: int) -> Rows:
        """Return the clocks of all accesses for the block of columns at `first`; the last row is
        zero.
        """
        if self._cached is not None and self._cached[0] == first:
            return self._cached[1]
        width = min(self._block, self.columns - first)
        accesses, previous, saw = self._accesses, self._accesses.previous, self._accesses.saw
        rows: Rows = np.zeros((len(accesses) + 1, width), self._number)
        column = (self.column - first).tolist()
        maximum = np.maximum
        for access in self.order:
            row = rows[access]
            writer = saw[access]
            if writer >= 0:
                maximum(rows[previous[access]], rows[writer], out=row)
            else:
                row[:] = rows[previous[access]]
            for other in self._further.get(access, ()):
                maximum(row, rows[other], out=row)
            if writer == WRITE and 0 <= column[access] < width:
                row[column[access]] += 1
        self._cached = (first, rows)
        return rows

    def blocks(self) -> Iterator[int]:
        """Return the first column of each block."""
        return iter(range(0, self.columns, self._block))

    def overtaking(self, reads: Integers) -> NewerWrites:
        """Return the newer writes that `reads` missed; each read saw a write or the
        initial value.
        """
        found = []
        for first in self.blocks():
            index, rows = self._index(first), self.rows(first)
            for begin in range(0, len(reads), READS_AT_ONCE):
                some = reads[begin : begin + READS_AT_ONCE]
                found.append(self._overtaking(some, index, rows))
        empty = np.empty(0, np.int64)
        return NewerWrites(
            np.concatenate([empty, *[part.reads for part in found]]),
            np.concatenate([empty, *[part.writes for part in found]]),
        )

    def _overtaking(self, reads: Integers, index: _Index, rows: Rows) -> NewerWrites:
        begin = index.first_group[self._key[reads]]
        counts = index.first_group[self._key[reads] + 1] - begin
        reader = np.repeat(reads, counts)
        within = np.arange(len(reader)) - np.repeat(np.cumsum(counts) - counts, counts)
        group = np.repeat(begin, counts) + within
        column = index.column[group]
        saw = self._saw[reader]
        reached = rows[reader, column]
        known = rows[np.where(saw >= 0, saw, len(self._accesses)), column]
        newer = np.flatnonzero(reached > known)
        reader, group, reached, known = reader[newer], group[newer], reached[newer], known[newer]
        last = np.searchsorted(index.place, group * (len(self._accesses) + 1) + reached) - 1
        exists = last >= index.begin[group]
        reader, write, known = reader[exists], index.writes[last[exists]], known[exists]
        not_in_past = known <= self.ordinal[write]
        return NewerWrites(reader[not_in_past], write[not_in_past])

    def _index(self, first: int) -> _Index:
        """Return the writes of a block, grouped by register and session."""
        within = (self.column >= first) & (self.column < first + self._block)
        writes = np.flatnonzero(within)
        order = np.lexsort((self.ordinal[writes], self.column[writes], self._key[writes]))
        writes = writes[order]
        key, column = self._key[writes], self.column[writes] - first
        new = np.ones(len(writes), np.bool_)
        new[1:] = (np.diff(key) != 0) | (np.diff(column) != 0)
        group = np.cumsum(new) - 1
        begin = np.flatnonzero(new)
        registers = len(self._accesses.keys)
        return _Index(
            writes=writes,
            group=group,
            place=group * (len(self._accesses) + 1) + self.ordinal[writes],
            begin=begin,
            column=column[begin],
            first_group=np.searchsorted(key[begin], np.arange(registers + 1)),
        )

    def precedes(self, first: Integers, second: Integers) -> npt.NDArray[np.bool_]:
        """Return for each pair whether the write `first` is in the past of the access `second`."""
        known = np.zeros(len(first), np.bool_)
        possible = self.place[first] < self.place[second]
        for block in self.blocks():
            column = self.column[first] - block
            in_block = np.flatnonzero(possible & (column >= 0) & (column < self._block))
            if not len(in_block):
                continue
            reached = self.rows(block)[second[in_block], column[in_block]]
            known[in_block] = reached > self.ordinal[first[in_block]]
        return known

    def informative_reads(self) -> Integers:
        """Return the reads that saw a known write or the initial value."""
        return np.flatnonzero((self._saw >= 0) | (self._saw == INITIAL))
