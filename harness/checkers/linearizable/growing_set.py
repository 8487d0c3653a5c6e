"""A monitor for sets that only grow, are read as a whole, and get each element once: O(n log n) in
operations and items.

Whole reads determine the order. In a linearizable set each read contains all smaller ones, so reads
are ordered by size, and reads of equal size are equal. An element is added between the last read
without it and the first read with it; one that was never read comes after all reads. It remains to
check that the times agree with these stages (`forced_order`). A crashed add counts if its element
was read. Keys in which an element is added twice are not supported.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.linearizable.calls import (
    INFINITY,
    CallKind,
    Calls,
    Column,
    Flags,
    MonitorResult,
)
from reprise.harness.checkers.linearizable.forced_order import (
    finite_returns,
    horizon,
    inversions,
    no_keys,
    number_values,
)


class _Stages(msgspec.Struct):
    """The rows that count, the stage of each within its key, and the rows that contradict the order
    of reads.
    """

    applies: Flags
    rows: Column
    stage: Column
    broken: list[tuple[int, ...]]


def judge_growing_set(calls: Calls) -> MonitorResult:
    """Check every key of a set to which the monitor applies."""
    found = _stages(calls)
    rows = found.rows
    returned = finite_returns(calls, horizon(calls))
    pairs = inversions(calls.key[rows], found.stage, calls.called[rows], returned[rows])
    broken = found.broken + [(first, second) for first, second in rows[pairs].tolist()]
    valid = found.applies.copy()
    for window in broken:
        valid[calls.key[list(window)]] = False
    return MonitorResult(
        applies=found.applies, valid=valid, window=tuple(sorted(broken[0])) if broken else ()
    )


def order_growing_set(calls: Calls) -> Column:
    """Return rows in an order that explains every valid key."""
    found = _stages(calls)
    rows = found.rows
    return rows[np.lexsort((calls.called[rows], found.stage, calls.key[rows]))]


def _stages(calls: Calls) -> _Stages:
    """Assign each row that counts to a stage: 2 s for reads of size rank s, 2 s - 1 for elements
    first read there.
    """
    adds = calls.kind == CallKind.ADD
    definite = calls.returned < INFINITY
    reads = np.flatnonzero(~adds & definite)
    sizes = calls.sizes()[reads]
    items = calls.select(reads).items if len(calls.begin) else np.zeros(0, dtype=np.int64)
    reader = np.repeat(np.arange(len(reads)), sizes)
    rank = _rank_by_size(calls.key[reads], sizes)
    item_key = calls.key[reads][reader]
    (numbers,), codes = number_values(
        np.concatenate([calls.key, item_key]), np.concatenate([calls.value, items])
    )
    added, read_codes = numbers[: len(calls)], numbers[len(calls) :]
    times = np.bincount(added[adds], minlength=codes)
    applies = ~no_keys(calls.keys)
    applies[calls.key[adds & (times[added] > 1)]] = False

    first = np.full(codes, len(reads) + 1, dtype=np.int64)
    np.minimum.at(first, read_codes, rank[reader])
    broken = _broken_reads(
        reads=reads,
        rank=rank,
        key=calls.key[reads],
        reader=reader,
        read_codes=read_codes,
        first=first,
        exists=times > 0,
    )
    kept = [window for window in broken if applies[calls.key[window[0]]]]

    after_reads = len(reads) + 1
    unseen = first[added] == after_reads
    counts = applies[calls.key] & np.where(adds, definite | ~unseen, definite)
    stage = np.where(unseen, 2 * after_reads, 2 * first[added] - 1)
    stage[reads] = 2 * rank
    rows = np.flatnonzero(counts)
    return _Stages(applies=applies, rows=rows, stage=stage[rows], broken=kept)


def _rank_by_size(key: Column, sizes: Column) -> Column:
    """Return the rank of each read by its size, within its key and counted from 1."""
    order = np.lexsort((sizes, key))
    new_key = np.ones(len(order), dtype=np.bool_)
    new_key[1:] = np.diff(key[order]) != 0
    new = new_key.copy()
    new[1:] |= np.diff(sizes[order]) != 0
    total = np.cumsum(new)
    before = np.maximum.accumulate(np.where(new_key, total - 1, 0))
    rank = np.empty(len(order), dtype=np.int64)
    rank[order] = total - before
    return rank


def _broken_reads(
    *,
    reads: Column,
    rank: Column,
    key: Column,
    reader: Column,
    read_codes: Column,
    first: Column,
    exists: Flags,
) -> list[tuple[int, ...]]:
    """Return the rows of reads with an element that was never added or appears twice, and of reads
    that do not contain smaller ones.
    """
    broken: list[tuple[int, ...]] = [(row,) for row in reads[reader[~exists[read_codes]]].tolist()]
    order = np.lexsort((read_codes, reader))
    twice = (np.diff(read_codes[order]) == 0) & (np.diff(reader[order]) == 0)
    broken += [(row,) for row in reads[reader[order[1:][twice]]].tolist()]
    by_rank = np.lexsort((rank, key))
    wide = len(reads) + 3
    line = key[by_rank] * wide + rank[by_rank]
    owner = np.zeros(len(first), dtype=np.int64)
    owner[read_codes] = key[reader]
    seen = np.unique(read_codes)
    from_there = np.searchsorted(line, owner[seen] * wide + wide - 1) - np.searchsorted(
        line, owner[seen] * wide + first[seen]
    )
    missed = seen[np.bincount(read_codes, minlength=len(first))[seen] != from_there]
    for element in missed.tolist():
        holders = reader[read_codes == element]
        same_key = key == owner[element]
        later = np.flatnonzero(same_key & (rank >= first[element]))
        without = later[~np.isin(later, holders)]
        if len(without):
            holder = holders[np.argmin(rank[holders])]
            broken.append((int(reads[holder]), int(reads[without[0]])))
    return broken
