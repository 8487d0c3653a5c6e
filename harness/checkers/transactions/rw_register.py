"""Infers dependencies and anomalies of registers that transactions read and write.

A version is the initial null of a key, or the value of one write (`Writes`). It precedes another
version of the key if

* a transaction wrote the later one after it had read or written the earlier one (writes follow
  reads);
* the store reported their numbers (the fourth item of a micro-operation), and no reported version
  is between them;
* process order or real time orders the operations, and the store claims that order for single keys
  (`KeyOrder`);
* it is the initial version, and the later one has no other predecessor.

Only direct successors are kept: the interval order of real time is reduced transitively for each
key (Fishburn 1985), which leaves about as many edges as there are overlapping operations instead of
all pairs.

Dependencies: wr from writer to reader; for each pair of versions ww between the writers, and rw
from the readers of the earlier to the writer of the later one. A transaction does not depend on
itself (`EdgeBuilder.fan`). A key with a cyclic version order is an anomaly, and nothing else is
inferred from it.
"""

from collections.abc import Iterator
from typing import Literal

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.anomalies import (
    NAMED_MAX,
    Anomaly,
    Inferred,
    describe_micro_operation,
    direct_anomaly,
    first_indices,
    labels,
    rows_of,
)
from reprise.harness.checkers.transactions.cycle_candidates import components, find_cycle_candidates
from reprise.harness.checkers.transactions.graph import RW, WR, WW, EdgeBuilder, Graph
from reprise.harness.checkers.transactions.history import (
    FAIL,
    INFINITY,
    NIL,
    NO_VERSION,
    OK,
    READ,
    WRITE,
    Flags,
    Integers,
    Transactions,
)
from reprise.harness.checkers.transactions.versions import (
    NO_MICRO_OPERATION,
    Groups,
    Writes,
    group,
    spans,
)

KeyOrder = Literal["unknown", "process", "realtime"]
"""The order that the store claims for the operations on each single key; real
time: linearizable.
"""


class RegisterVersions(msgspec.Struct, frozen=True, kw_only=True):
    """The version that each micro-operation read or wrote, `NO_MICRO_OPERATION` if unknown.

    The initial version of key k is k; the version that micro-operation p wrote is `keys` + p.
    """

    keys: int
    version: Integers

    def writer(self, version: Integers) -> Integers:
        """Return the micro-operations that wrote versions, `NO_MICRO_OPERATION` for initial and
        unknown ones.
        """
        return np.where(version >= self.keys, version - self.keys, NO_MICRO_OPERATION)


def infer(
    transactions: Transactions, versions: RegisterVersions, key_order: KeyOrder
) -> tuple[Inferred, tuple[Integers, Integers]]:
    """Return dependencies and direct anomalies, and the pairs of versions (earlier, later) used."""
    groups, final = group(transactions)
    earlier, later = _version_order(transactions, versions, groups, key_order)
    earlier, later, cyclic = _without_cycles(transactions, versions, earlier, later)
    anomalies = [
        *_direct(transactions, versions, final),
        *_internal(transactions, versions, groups),
        *_dirty_updates(transactions, versions, groups),
        *_lost_updates(transactions, versions, groups),
        *cyclic,
    ]
    pairs = (earlier, later)
    return Inferred(dependencies(transactions, versions, pairs), anomalies), pairs


def versions_of(transactions: Transactions, writes: Writes) -> RegisterVersions:
    """Return the version that each micro-operation read or wrote."""
    keys = len(transactions.keys)
    known = transactions.status[transactions.transaction] == OK
    version = np.full(len(transactions.f), NO_MICRO_OPERATION, np.int64)
    written = np.flatnonzero(transactions.f == WRITE)
    version[written] = keys + written
    read = np.flatnonzero((transactions.f == READ) & known)
    key, value = transactions.key[read], transactions.value[read]
    found = writes.find(key, value)
    version[read] = np.where(
        value == NIL, key, np.where(found >= 0, keys + found, NO_MICRO_OPERATION)
    )
    return RegisterVersions(keys=keys, version=version)


def _direct(
    transactions: Transactions, versions: RegisterVersions, final: Flags
) -> Iterator[Anomaly]:
    """Find reads of values that no transaction wrote, that failed, or that were overwritten at
    once.
    """
    row = transactions.transaction
    reading = (transactions.f == READ) & (transactions.status[row] == OK)
    writer = np.where(reading, versions.writer(versions.version), NO_MICRO_OPERATION)
    for read in first_indices(reading & (versions.version < 0)):
        what = (
            f"{describe_micro_operation(transactions, read)}, but no transaction wrote that value"
        )
        yield direct_anomaly("phantom", what, transactions, read)
    foreign = (writer >= 0) & (row[writer] != row)
    failed = transactions.status[row[writer]] == FAIL
    for read in first_indices(foreign & failed):
        write = int(writer[read])
        what = (
            f"{describe_micro_operation(transactions, read)}, "
            f"but {describe_micro_operation(transactions, write)} and failed"
        )
        yield direct_anomaly("G1a", what, transactions, read, write)
    for read in first_indices(foreign & ~failed & ~final[writer]):
        write = int(writer[read])
        what = (
            f"{describe_micro_operation(transactions, read)}, "
            f"but {describe_micro_operation(transactions, write)} and then another value"
        )
        yield direct_anomaly("G1b", what, transactions, read, write)


def _internal(
    transactions: Transactions, versions: RegisterVersions, groups: Groups
) -> Iterator[Anomaly]:
    """Find reads that contradict an earlier operation of their transaction, or show its later
    write.
    """
    position = groups.position
    index = np.arange(len(position))
    version = versions.version[position]
    follows = groups.reading & (index > groups.first)
    for at in first_indices(follows & (version != np.roll(version, 1))):
        before, read = int(position[at - 1]), int(position[at])
        what = (
            f"{describe_micro_operation(transactions, before)}, "
            f"then {describe_micro_operation(transactions, read)}"
        )
        yield direct_anomaly("internal", what, transactions, read)
    writer = versions.writer(version)
    row = transactions.transaction
    too_early = groups.reading & (writer > position) & (row[writer] == row[position])
    for at in first_indices(too_early):
        read = int(position[at])
        what = f"{describe_micro_operation(transactions, read)} before it wrote that value"
        yield direct_anomaly("future-read", what, transactions, read)


def _dirty_updates(
    transactions: Transactions, versions: RegisterVersions, groups: Groups
) -> Iterator[Anomaly]:
    """Find committed transactions that overwrote a value which they had read of a failed one."""
    position = groups.position
    status = transactions.status[transactions.transaction]
    writer = np.where(
        groups.reading, versions.writer(versions.version[position]), NO_MICRO_OPERATION
    )
    dirty = groups.reading & (writer >= 0) & (status[writer] == FAIL)
    previous = groups.before(dirty)
    committed = (transactions.f[position] == WRITE) & (status[position] == OK)
    for number in first_indices(committed & (previous >= 0)):
        write, read = int(position[number]), int(position[previous[number]])
        failed = int(writer[previous[number]])
        reading = describe_micro_operation(transactions, read).split(" ", 1)[1]
        aborted = f"{describe_micro_operation(transactions, failed)} and failed"
        what = f"{describe_micro_operation(transactions, write)} after it {reading}, but {aborted}"
        yield direct_anomaly("dirty-update", what, transactions, failed, write)


def _lost_updates(
    transactions: Transactions, versions: RegisterVersions, groups: Groups
) -> Iterator[Anomaly]:
    """Find versions that several transactions read and then overwrote."""
    start = np.unique(groups.first)
    read = groups.position[start]
    writing = np.zeros(len(start), np.bool_)
    if len(start):
        writing = np.logical_or.reduceat(transactions.f[groups.position] == WRITE, start)
    read = read[writing & groups.reading[start] & (versions.version[read] >= 0)]
    version = versions.version[read]
    order = np.argsort(version, kind="stable")
    read = read[order]
    low, high = spans(version[order])
    for at in first_indices(high - low > 1):
        rows = rows_of(transactions, *read[low[at] : high[at]].tolist())
        key, value = transactions.micro_operation(int(read[low[at]]))[1:]
        what = f"{labels(rows)} all read key {key!r} as {value!r} and wrote to it"
        yield Anomaly(name="lost-update", transactions=rows[:NAMED_MAX], what=what)


def _version_order(
    transactions: Transactions, versions: RegisterVersions, groups: Groups, key_order: KeyOrder
) -> tuple[Integers, Integers]:
    """Return pairs of versions (earlier, later) without duplicates."""
    pairs = [
        _inside_transactions(transactions, versions, groups),
        _as_reported(transactions, versions),
    ]
    if key_order != "unknown":
        accessed = _accesses(transactions, versions)
        ordering = _by_process if key_order == "process" else _by_real_time
        pairs.append(ordering(transactions, versions, *accessed))
    earlier = np.concatenate([pair[0] for pair in pairs])
    later = np.concatenate([pair[1] for pair in pairs])
    valid = (earlier >= 0) & (later >= 0) & (earlier != later)
    earlier, later = earlier[valid], later[valid]
    written = np.flatnonzero(
        (transactions.f == WRITE)
        & (transactions.status[transactions.transaction] != FAIL)
        & ~np.isin(np.arange(len(transactions.f)) + versions.keys, later)
    )
    earlier = np.concatenate((earlier, transactions.key[written]))
    later = np.concatenate((later, written + versions.keys))
    width = versions.keys + len(transactions.f) + 1
    code = np.unique(earlier * width + later)
    return code // width, code % width


def _inside_transactions(
    transactions: Transactions, versions: RegisterVersions, groups: Groups
) -> tuple[Integers, Integers]:
    """Order each write of a transaction after its previous operation on the key."""
    position = groups.position
    not_failed = transactions.status[transactions.transaction[position]] != FAIL
    writes = (transactions.f[position] == WRITE) & not_failed
    at = np.flatnonzero(writes & (np.arange(len(position)) > groups.first))
    return versions.version[position[at - 1]], versions.version[position[at]]


def _as_reported(
    transactions: Transactions, versions: RegisterVersions
) -> tuple[Integers, Integers]:
    """Order versions by their reported numbers."""
    status = transactions.status[transactions.transaction]
    at = np.flatnonzero((transactions.version != NO_VERSION) & (status == OK))
    order = np.lexsort((transactions.version[at], transactions.key[at]))
    at = at[order]
    same = transactions.key[at[1:]] == transactions.key[at[:-1]]
    rising = same & (transactions.version[at[1:]] > transactions.version[at[:-1]])
    return versions.version[at[:-1][rising]], versions.version[at[1:][rising]]


def _accesses(transactions: Transactions, versions: RegisterVersions) -> tuple[Integers, Integers]:
    """Return the first and the last micro-operation of each committed transaction on each key."""
    pair = transactions.transaction * max(versions.keys, 1) + transactions.key
    status = transactions.status[transactions.transaction]
    at = np.flatnonzero((status == OK) & (versions.version >= 0))
    at = at[np.argsort(pair[at], kind="stable")]
    start, end = spans(pair[at])
    return at[start], at[end - 1]


def _by_process(
    transactions: Transactions, versions: RegisterVersions, first: Integers, last: Integers
) -> tuple[Integers, Integers]:
    """Order the operations of each process on a key."""
    row = transactions.transaction[first]
    process, key = transactions.process[row], transactions.key[first]
    order = np.lexsort((transactions.called[row], key, process))
    same = (process[order][1:] == process[order][:-1]) & (key[order][1:] == key[order][:-1])
    return (versions.version[last[order][:-1][same]], versions.version[first[order][1:][same]])


def _by_real_time(
    transactions: Transactions, versions: RegisterVersions, first: Integers, last: Integers
) -> tuple[Integers, Integers]:
    """Order the operations on a key by real time, each after its direct predecessors.

    An operation precedes another one if it returned before the other's call. It is a direct
    predecessor if no third operation was both called after its return and returned before the
    other's call.
    """
    row = transactions.transaction[first]
    shift = transactions.key[first] * (len(transactions.process) * 2 + 2)
    event = np.concatenate((transactions.called[row], transactions.returned[row]))
    dense = np.unique(event, return_inverse=True)[1]
    called, returned = dense[: len(row)] + shift, dense[len(row) :] + shift
    order = np.argsort(returned)
    by_return = returned[order]
    latest_call = np.maximum.accumulate(called[order]) if len(order) else called
    high = np.searchsorted(by_return, called)
    bound = np.where(high > 0, latest_call[np.maximum(high - 1, 0)], 0)
    bound = np.maximum(bound, shift)
    low = np.minimum(np.searchsorted(by_return, bound), high)
    count = high - low
    target = np.repeat(np.arange(len(row)), count)
    within = np.arange(int(count.sum())) - np.repeat(np.cumsum(count) - count, count)
    source = order[np.repeat(low, count) + within]
    return versions.version[last[source]], versions.version[first[target]]


def _without_cycles(
    transactions: Transactions, versions: RegisterVersions, earlier: Integers, later: Integers
) -> tuple[Integers, Integers, list[Anomaly]]:
    """Remove the keys whose version order is cyclic; return the remaining pairs and
    the anomalies.
    """
    builder = EdgeBuilder(versions.keys + len(transactions.f))
    builder.add(WW, earlier, later)
    row = transactions.transaction
    origin = np.zeros(versions.keys, np.int64)
    as_transactions = msgspec.structs.replace(
        transactions,
        called=np.concatenate((origin, transactions.called[row])),
        returned=np.full(versions.keys + len(row), INFINITY),
    )
    suspected = find_cycle_candidates(builder.graph(), as_transactions)
    edges = suspected.edges
    cycles = components(len(suspected.nodes), edges.source, edges.target)
    if not cycles:
        return earlier, later, []
    anomalies, bad = [], []
    for cycle in cycles:
        members = suspected.nodes[cycle]
        writer = versions.writer(members)
        key = int(members[0]) if writer[0] < 0 else int(transactions.key[writer[0]])
        bad.append(key)
        written = writer[writer >= 0][:NAMED_MAX].tolist()
        values = ", ".join(repr(transactions.name(int(transactions.value[p]))) for p in written)
        what = f"key {transactions.keys[key]!r}: the order of the values {values} is cyclic"
        rows = rows_of(transactions, *written)
        anomalies.append(Anomaly(name="cyclic-versions", transactions=rows, what=what))
    key_of = np.concatenate((np.arange(versions.keys), transactions.key))
    kept = ~np.isin(key_of[earlier], bad)
    return earlier[kept], later[kept], anomalies[:NAMED_MAX]


def dependencies(
    transactions: Transactions, versions: RegisterVersions, pairs: tuple[Integers, Integers]
) -> Graph:
    """Return the dependencies that follow from pairs of versions (earlier, later) and from the
    reads.
    """
    builder = EdgeBuilder(len(transactions.process))
    row = transactions.transaction
    status = transactions.status[row]
    reader = np.flatnonzero((transactions.f == READ) & (status == OK) & (versions.version >= 0))
    version = versions.version[reader]
    writer = versions.writer(version)
    exists = (writer >= 0) & (status[writer] != FAIL)
    builder.add(WR, row[writer[exists]], row[reader[exists]], writer[exists], reader[exists])
    not_own = (writer < 0) | (row[writer] != row[reader])
    reader, version = reader[not_own], version[not_own]
    written = np.flatnonzero((transactions.f == WRITE) & (status != FAIL))
    earlier, later = pairs
    later_writer = versions.writer(later)
    valid = (later_writer >= 0) & (status[later_writer] != FAIL)
    builder.fan(
        np.concatenate((np.full(len(reader), RW, np.int8), np.full(len(written), WW, np.int8))),
        (
            np.concatenate((version, versions.keys + written)),
            np.concatenate((row[reader], row[written])),
            np.concatenate((reader, written)),
        ),
        (earlier[valid], row[later_writer[valid]], later_writer[valid]),
    )
    return builder.graph()
