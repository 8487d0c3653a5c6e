"""Infers dependencies and anomalies of lists that transactions append to.

Every read must be a prefix of the longest read of its key, so one comparison of all elements checks
all reads, and other faults of elements are searched in the longest reads only. Reads that are not a
prefix (incompatible order) are checked one by one and cause no dependencies.

Dependencies: ww between the writers of adjacent versions; wr from the writer of the last element of
a read (not counting the reader's own appends) to the reader; rw from the reader to the writer of
the next version. Appends that no read contains come after all others, in an unknown order
(`EdgeBuilder.fan`). A failed transaction has no dependencies, an indeterminate one only those that
follow from reads of its writes. Everything is linear in the number of elements.
"""

from collections.abc import Iterator

import numpy as np

from reprise.harness.checkers.transactions.anomalies import (
    NAMED_MAX,
    Anomaly,
    Inferred,
    describe_micro_operation,
    direct_anomaly,
    first_indices,
    label,
    labels,
    rows_of,
    shortened_list,
)
from reprise.harness.checkers.transactions.graph import RW, WR, WW, EdgeBuilder, Graph
from reprise.harness.checkers.transactions.history import (
    FAIL,
    INFO,
    OK,
    WRITE,
    Bytes,
    Flags,
    Integers,
    Transactions,
)
from reprise.harness.checkers.transactions.list_versions import (
    ListReads,
    VersionOrder,
    last_foreign_writers,
    last_writers,
)
from reprise.harness.checkers.transactions.versions import (
    NO_MICRO_OPERATION,
    Groups,
    Writes,
    group,
    spans,
)


def infer(
    transactions: Transactions, writes: Writes, order: VersionOrder, reads: ListReads
) -> Inferred:
    """Return the dependencies, and the anomalies that need no cycle."""
    groups, final = group(transactions)
    anomalies = [
        *_in_versions(transactions, order),
        *_incompatible(transactions, order, reads, writes),
        *_intermediate(transactions, order, reads, final),
        *_internal(transactions, order, reads, groups),
        *_against_own_order(transactions, order, groups),
        *_lost_updates(transactions, reads, groups),
    ]
    return Inferred(dependencies(transactions, order, reads), anomalies)


def dependencies(transactions: Transactions, order: VersionOrder, reads: ListReads) -> Graph:
    """Return the dependencies that follow from the versions in `order` and from all
    other appends.
    """
    builder = EdgeBuilder(len(transactions.process))
    _seen_dependencies(builder, transactions, order, reads)
    _unseen_dependencies(builder, transactions, order, reads)
    return builder.graph()


def _status(transactions: Transactions, position: Integers) -> Bytes:
    """Return the status of the transactions of micro-operations; `FAIL`
    for `NO_MICRO_OPERATION`.
    """
    status = transactions.status[transactions.transaction[position]]
    return np.where(position >= 0, status, np.int8(FAIL))


def _in_versions(transactions: Transactions, order: VersionOrder) -> Iterator[Anomaly]:
    """Find faulty elements of the longest reads."""
    writer = order.writer
    status = _status(transactions, writer)
    for at in first_indices(writer < 0):
        yield _phantom(transactions, int(order.longest[order.key[at]]), int(order.value[at]))
    for at in first_indices((writer >= 0) & (status == FAIL)):
        yield _aborted(transactions, int(order.longest[order.key[at]]), int(writer[at]))
    definite = np.flatnonzero(status != INFO)
    before, after = definite[:-1], definite[1:]
    dirty = (order.key[before] == order.key[after]) & (writer[before] >= 0)
    dirty &= (status[before] == FAIL) & (status[after] == OK)
    for at in first_indices(dirty):
        failed, updated = int(writer[before[at]]), int(writer[after[at]])
        failed_label = label(int(transactions.transaction[failed]))
        what = (
            f"{describe_micro_operation(transactions, updated)} after an element of "
            f"{failed_label}, which failed"
        )
        yield direct_anomaly("dirty-update", what, transactions, failed, updated)
    seen = writer[writer >= 0]
    repeated = np.bincount(seen, minlength=1) > 1
    for position in first_indices(repeated):
        read = int(order.longest[transactions.key[position]])
        times = int((seen == position).sum())
        value = transactions.name(int(transactions.value[position]))
        what = (
            f"{describe_micro_operation(transactions, read)}, "
            f"which contains {value!r} {times} times"
        )
        yield direct_anomaly("duplicate-elements", what, transactions, read, position)


def _phantom(transactions: Transactions, read: int, value: int) -> Anomaly:
    what = (
        f"{describe_micro_operation(transactions, read)}, "
        f"but no transaction appended {transactions.name(value)!r}"
    )
    return direct_anomaly("phantom", what, transactions, read)


def _aborted(transactions: Transactions, read: int, write: int) -> Anomaly:
    what = (
        f"{describe_micro_operation(transactions, read)}, "
        f"but {describe_micro_operation(transactions, write)} and failed"
    )
    return direct_anomaly("G1a", what, transactions, read, write)


def _incompatible(
    transactions: Transactions, order: VersionOrder, reads: ListReads, writes: Writes
) -> Iterator[Anomaly]:
    """Find reads that are not a prefix of the longest read, and their faulty elements."""
    for at in first_indices(~reads.fits):
        read, key = int(reads.position[at]), int(reads.key[at])
        longest = int(order.longest[key])
        reads_both = (
            f"{describe_micro_operation(transactions, read)}, "
            f"but {describe_micro_operation(transactions, longest)}"
        )
        what = f"{reads_both}: neither is a prefix of the other"
        yield direct_anomaly("incompatible-order", what, transactions, read, longest)
        values = transactions.elements[transactions.offset[read] : transactions.offset[read + 1]]
        found = writes.find(np.full(len(values), key), values)
        for element in first_indices(found < 0):
            yield _phantom(transactions, read, int(values[element]))
        failed = (found >= 0) & (_status(transactions, found) == FAIL)
        for element in first_indices(failed):
            yield _aborted(transactions, read, int(found[element]))
        if len(np.unique(values)) < len(values):
            what = (
                f"{describe_micro_operation(transactions, read)}, "
                "which contains an element more than once"
            )
            yield direct_anomaly("duplicate-elements", what, transactions, read)


def _intermediate(
    transactions: Transactions, order: VersionOrder, reads: ListReads, final: Flags
) -> Iterator[Anomaly]:
    """Find reads that end between two appends of another transaction."""
    writer = last_writers(order, reads)
    foreign = transactions.transaction[writer] != transactions.transaction[reads.position]
    for at in first_indices((writer >= 0) & ~final[writer] & foreign):
        read, write = int(reads.position[at]), int(writer[at])
        what = (
            f"{describe_micro_operation(transactions, read)}, "
            f"but {describe_micro_operation(transactions, write)} and then another element"
        )
        yield direct_anomaly("G1b", what, transactions, read, write)


def _internal(
    transactions: Transactions, order: VersionOrder, reads: ListReads, groups: Groups
) -> Iterator[Anomaly]:
    """Find reads that contradict earlier operations of their transaction, or show its later
    appends.
    """
    position, index = groups.position, np.arange(len(groups.position))
    incompatible = np.zeros(len(transactions.f), np.bool_)
    incompatible[reads.position[~reads.fits]] = True
    length = transactions.offset[position + 1] - transactions.offset[position]
    previous, following = groups.before(groups.reading), groups.behind(groups.reading)
    after_read = groups.reading & (previous >= 0)
    doubtful = after_read & (length != length[previous] + index - previous - 1)
    is_append = transactions.f[position] == WRITE
    place = order.place[position]
    read_later = is_append & (following >= 0)
    doubtful |= read_later & ((place < 0) | (place != length[following] - (following - index)))
    doubtful |= incompatible[position]
    starts = np.unique(groups.first[doubtful]).tolist()
    found = 0
    for start in starts:
        members = position[start : groups.last[start] + 1].tolist()
        read = _contradiction(transactions, members)
        if read != NO_MICRO_OPERATION:
            what = (
                f"{describe_micro_operation(transactions, read)}, "
                "which contradicts its earlier operations"
            )
            yield direct_anomaly("internal", what, transactions, read)
            found += 1
            if found == NAMED_MAX:
                break
    too_early = is_append & (previous >= 0) & (place >= 0) & (place < length[previous])
    too_early &= ~incompatible[position[previous]]
    for at in first_indices(too_early):
        read = int(position[previous[at]])
        value = transactions.name(int(transactions.value[position[at]]))
        what = f"{describe_micro_operation(transactions, read)} before it appended {value!r}"
        yield direct_anomaly("future-read", what, transactions, read)


def _contradiction(transactions: Transactions, members: list[int]) -> int:
    """Return the first read of a group that contradicts the operations before it, or
    `NO_MICRO_OPERATION`.
    """
    known = False
    tail: list[int] = []
    for position in members:
        if transactions.f[position] == WRITE:
            tail.append(int(transactions.value[position]))
            continue
        low, high = transactions.offset[position : position + 2]
        seen = transactions.elements[low:high].tolist()
        if (seen if known else seen[max(0, len(seen) - len(tail)) :]) != tail:
            return position
        known, tail = True, seen
    return NO_MICRO_OPERATION


def _against_own_order(
    transactions: Transactions, order: VersionOrder, groups: Groups
) -> Iterator[Anomaly]:
    """Find transactions whose appends to a key were read in another order, or only in part."""
    position = groups.position
    writing = transactions.f[position] == WRITE
    writing &= transactions.status[transactions.transaction[position]] != FAIL
    previous = groups.before(writing)
    place = order.place[position]
    earlier = place[previous]
    wrong = writing & (previous >= 0) & (place >= 0) & ((earlier < 0) | (earlier > place))
    for at in first_indices(wrong):
        first, second = int(position[previous[at]]), int(position[at])
        longest = int(order.longest[transactions.key[second]])
        value = transactions.name(int(transactions.value[second]))
        what = (
            f"{describe_micro_operation(transactions, first)} and then {value!r}, "
            f"but {describe_micro_operation(transactions, longest)}"
        )
        rows = rows_of(transactions, first, longest)
        yield Anomaly(name="cyclic-versions", transactions=rows, what=what)


def _lost_updates(
    transactions: Transactions, reads: ListReads, groups: Groups
) -> Iterator[Anomaly]:
    """Find versions that several transactions read and then appended to."""
    fits = np.zeros(len(transactions.f), np.bool_)
    fits[reads.position[reads.fits]] = True
    start = np.unique(groups.first)
    read = groups.position[start]
    appends = np.zeros(len(start), np.bool_)
    if len(start):
        writing = transactions.f[groups.position] == WRITE
        appends = np.logical_or.reduceat(writing, start)
    read = read[appends & fits[read]]
    length = transactions.offset[read + 1] - transactions.offset[read]
    order = np.lexsort((length, transactions.key[read]))
    read, length = read[order], length[order]
    version = transactions.key[read] * (int(length.max(initial=0)) + 1) + length
    low, high = spans(version)
    for at in first_indices(high - low > 1):
        rivals = read[low[at] : high[at]].tolist()
        rows = rows_of(transactions, *rivals)
        key, value = transactions.micro_operation(rivals[0])[1:]
        what = f"{labels(rows)} all read key {key!r} as {shortened_list(value)} and appended to it"
        yield Anomaly(name="lost-update", transactions=rows[:NAMED_MAX], what=what)


def _seen_dependencies(
    builder: EdgeBuilder, transactions: Transactions, order: VersionOrder, reads: ListReads
) -> None:
    """Add the dependencies that follow from versions that were read."""
    row = transactions.transaction
    not_failed = _status(transactions, order.writer) != FAIL
    both = (order.key[1:] == order.key[:-1]) & not_failed[1:] & not_failed[:-1]
    before, after = order.writer[:-1][both], order.writer[1:][both]
    builder.add(WW, row[before], row[after], before, after)
    last_seen = last_foreign_writers(transactions, order, reads)
    exists = _status(transactions, last_seen) != FAIL
    builder.add(
        WR,
        row[last_seen[exists]],
        row[reads.position[exists]],
        last_seen[exists],
        reads.position[exists],
    )
    last = last_writers(order, reads)
    not_own = (last < 0) | (row[last] != row[reads.position])
    has_next = reads.fits & not_own & (reads.length < order.length[reads.key])
    at = order.start[reads.key[has_next]] + reads.length[has_next]
    overwritten = not_failed[at]
    reader, writer = reads.position[has_next][overwritten], order.writer[at[overwritten]]
    builder.add(RW, row[reader], row[writer], reader, writer)


def _unseen_dependencies(
    builder: EdgeBuilder, transactions: Transactions, order: VersionOrder, reads: ListReads
) -> None:
    """Add the dependencies of unread appends: they follow the last version of their key."""
    row = transactions.transaction
    exists = transactions.status == OK
    exists[row[(order.place >= 0) & (transactions.status[row] == INFO)]] = True
    unseen = (transactions.f == WRITE) & exists[row] & (order.place < 0)
    position = np.flatnonzero(unseen)
    members = (transactions.key[position], row[position], position)
    last = last_writers(order, reads)
    not_own = (last < 0) | (row[last] != row[reads.position])
    complete = reads.fits & not_own & (reads.length == order.length[reads.key])
    reader = reads.position[complete]
    keys = np.flatnonzero(order.length > 0)
    newest = order.writer[order.start[keys] + order.length[keys] - 1]
    not_failed = _status(transactions, newest) != FAIL
    keys, newest = keys[not_failed], newest[not_failed]
    builder.fan(
        np.concatenate((np.full(len(reader), RW, np.int8), np.full(len(newest), WW, np.int8))),
        (
            np.concatenate((reads.key[complete], keys)),
            np.concatenate((row[reader], row[newest])),
            np.concatenate((reader, newest)),
        ),
        members,
    )
