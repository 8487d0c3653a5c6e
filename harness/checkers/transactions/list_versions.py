"""The versions of lists: the longest read of each key gives their order.

Each version adds one element to the one before; its writer is the transaction that appended the
element. All functions work on whole columns and are linear in the number of elements.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.history import OK, READ, Flags, Integers, Transactions
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION, Writes

_ELEMENTS_AT_ONCE = 1 << 22
"""Elements compared in one step, which limits the size of temporary columns."""


class VersionOrder(msgspec.Struct, frozen=True, kw_only=True):
    """The versions of all keys, key by key; version v of key k has index `start[k] + v`.

    `longest` is the longest read of each key, `writer` the append of each element. `place` is for
    each micro-operation the index of its element in the list of its key, `NO_MICRO_OPERATION` if no
    read contains it.
    """

    start: Integers
    length: Integers
    longest: Integers
    key: Integers
    value: Integers
    writer: Integers
    place: Integers


class ListReads(msgspec.Struct, frozen=True, kw_only=True):
    """Reads with a known result; `fits` says whether one is a prefix of the longest read of its
    key.
    """

    position: Integers
    key: Integers
    length: Integers
    fits: Flags


def order_of(transactions: Transactions, writes: Writes) -> VersionOrder:
    """Return the versions that the longest reads show."""
    keys = len(transactions.keys)
    position = np.flatnonzero(transactions.f == READ)
    key = transactions.key[position]
    read_length = transactions.offset[position + 1] - transactions.offset[position]
    length = np.zeros(keys, np.int64)
    np.maximum.at(length, key, read_length)
    longest = np.full(keys, NO_MICRO_OPERATION, np.int64)
    full = (read_length == length[key]) & (read_length > 0)
    longest[key[full]] = position[full]
    start = np.cumsum(length) - length
    of_key = np.repeat(np.arange(keys), length)
    index = np.arange(len(of_key)) - start[of_key]
    value = transactions.elements[transactions.offset[longest[of_key]] + index]
    writer = writes.find(of_key, value)
    place = np.full(len(transactions.f), NO_MICRO_OPERATION, np.int64)
    known = writer >= 0
    place[writer[known]] = index[known]
    return VersionOrder(
        start=start,
        length=length,
        longest=longest,
        key=of_key,
        value=value,
        writer=writer,
        place=place,
    )


def reads_of(transactions: Transactions, order: VersionOrder) -> ListReads:
    """Return all reads with a known result, compared with the longest read of their key."""
    known = transactions.status[transactions.transaction] == OK
    position = np.flatnonzero((transactions.f == READ) & known)
    key = transactions.key[position]
    offset = transactions.offset[position]
    length = transactions.offset[position + 1] - offset
    end = offset + length
    shift = order.start[key] - offset
    fits = np.ones(len(position), np.bool_)
    low = 0
    while low < len(position):
        high = int(np.searchsorted(end, offset[low] + _ELEMENTS_AT_ONCE, side="right"))
        high = max(high, low + 1)
        elements = transactions.elements[offset[low] : end[high - 1]]
        at = np.repeat(shift[low:high], length[low:high])
        at += np.arange(offset[low], end[high - 1])
        wrong = np.flatnonzero(order.value[at] != elements) + offset[low]
        fits[np.searchsorted(end, wrong, side="right")] = False
        low = high
    return ListReads(position=position, key=key, length=length, fits=fits)


def last_writers(order: VersionOrder, reads: ListReads) -> Integers:
    """Return the append of each read's last element; `NO_MICRO_OPERATION` for empty and
    incompatible reads.
    """
    not_empty = reads.fits & (reads.length > 0)
    writer = np.full(len(reads.position), NO_MICRO_OPERATION, np.int64)
    writer[not_empty] = order.writer[
        order.start[reads.key[not_empty]] + reads.length[not_empty] - 1
    ]
    return writer


def last_foreign_writers(
    transactions: Transactions, order: VersionOrder, reads: ListReads
) -> Integers:
    """Return the append of the last element of each read that another transaction appended;
    `NO_MICRO_OPERATION` if there is none.

    The own appends of a transaction come after the elements that it had seen of others.
    """
    row = transactions.transaction
    writer = last_writers(order, reads)
    length = reads.length.copy()
    own = np.flatnonzero((writer >= 0) & (row[writer] == row[reads.position]))
    while len(own):
        length[own] -= 1
        not_empty = length[own] > 0
        writer[own[~not_empty]] = NO_MICRO_OPERATION
        own = own[not_empty]
        writer[own] = order.writer[order.start[reads.key[own]] + length[own] - 1]
        own = own[(writer[own] >= 0) & (row[writer[own]] == row[reads.position[own]])]
    return writer
