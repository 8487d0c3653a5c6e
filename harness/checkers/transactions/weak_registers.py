"""Checks registers against weak models: does any commit order of the transactions satisfy them?

Biswas & Enea (2019) define these models by one rule: if a reader of a key sees the value of T2,
every other transaction T1 that wrote the key and is visible to the reader must have committed
before T2. The models differ in what is visible:

* ``monotonic-atomic-view-cycle``: transactions that the reader has read from before (their *read
  committed*);
* ``read-atomic-cycle``: all transactions that it reads from; ``-process``: also those that its
  process ran before;
* ``causal-cycle``: all that precede it by chains of reads; ``-process``: by chains of reads and
  process order.

A commit order exists exactly if these edges, together with reads and (for ``-process``) process
order, have no cycle. Few edges are needed (AWDIT, Møldrup & Pavlogiannis 2025): for each pair of a
reader and a transaction it reads from, the shorter one of its reads and the other's writes is
scanned (O(n^1.5)); of the visible writers of a key, only the latest of each of k processes is
needed, as the others precede it, and none that precedes T2 anyway (O(n k), with a vector clock of k
entries for each transaction). Without sessions, writers of one process are not ordered, and
predecessors are kept as a bit set for each transaction.

The strongest rule is checked first, as it finds all violations; only if it finds one, the weaker
rules are checked.
"""

from bisect import bisect_left
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.anomalies import (
    NAMED_MAX,
    Anomaly,
    describe_micro_operation,
    label,
)
from reprise.harness.checkers.transactions.cycle_candidates import (
    find_cycle_candidates,
    forward_order,
)
from reprise.harness.checkers.transactions.cycles import find_cycles
from reprise.harness.checkers.transactions.graph import VISIBLE, WR, EdgeBuilder
from reprise.harness.checkers.transactions.history import FAIL, OK, READ, WRITE, Transactions
from reprise.harness.checkers.transactions.rw_register import RegisterVersions
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION

_CLOCK_CELLS_MAX = 1 << 27
"""Entries of all vector clocks together (a gigabyte); causality of larger histories is
not checked.
"""

_SETS_MAX = 20_000
"""Transactions whose predecessors are kept as bit sets (50 megabytes)."""

_INITIAL = -1
"""Stands for the transaction that wrote the initial versions."""


class _Read(msgspec.Struct, frozen=True, gc=False):
    """The first read of a key by a transaction that returned another transaction's write.

    `source` is the other transaction, `last` the last micro-operation that read the same version.
    """

    position: int
    key: int
    source: int
    last: int


class _Accesses(msgspec.Struct, frozen=True):
    """What each transaction read and wrote.

    `reads` and `written` have an entry for each transaction; `written` maps a key to the last
    write.
    """

    transactions: Transactions
    reads: list[list[_Read]]
    written: list[dict[int, int]]


Visible = tuple[int, _Read]
"""The write of a visible transaction, and the read that should have seen it or a later one."""


def find_weak(
    transactions: Transactions, versions: RegisterVersions, *, sessions: bool
) -> tuple[list[Anomaly], bool]:
    """Return the cycles for the weakest violated models, and whether causality was checked.

    With `sessions`, process order counts. Causality is not checked if the predecessors of all
    transactions need too much memory.
    """
    accesses = _accesses(transactions, versions)
    count = len(transactions.process)
    if sessions:
        strongest, visible = "causal-cycle-process", _visible_causally
        causality = len(np.unique(transactions.process)) * count <= _CLOCK_CELLS_MAX
    else:
        strongest, visible = "causal-cycle", _visible_by_read_chains
        causality = count <= _SETS_MAX
    found = _violations(accesses, strongest, visible(accesses)) if causality else []
    if causality and not found:
        return [], True
    weaker = _violations(
        accesses, "monotonic-atomic-view-cycle", _visible_from_earlier_reads(accesses)
    )
    weaker = weaker or _violations(accesses, "read-atomic-cycle", _visible_from_reads(accesses))
    if weaker or not sessions:
        return weaker or found, causality
    weaker = _violations(
        accesses, "read-atomic-cycle-process", _visible_from_reads_or_process(accesses)
    )
    if count <= _SETS_MAX:
        weaker += _violations(accesses, "causal-cycle", _visible_by_read_chains(accesses))
    return weaker or found, causality


def _accesses(transactions: Transactions, versions: RegisterVersions) -> _Accesses:
    row = transactions.transaction
    status = transactions.status[row]
    pair = row * max(versions.keys, 1) + transactions.key
    written = np.flatnonzero((transactions.f == WRITE) & (status != FAIL))
    of_each: list[dict[int, int]] = [{} for _ in range(len(transactions.process))]
    writing = (row[written], transactions.key[written], written)
    for writer, key, position in zip(*(column.tolist() for column in writing), strict=True):
        of_each[writer][key] = position
    first = np.zeros(len(row), np.bool_)
    found, index, group = np.unique(pair, return_index=True, return_inverse=True)
    first[index] = True
    again = (transactions.f == READ) & (versions.version == versions.version[index[group]])
    last = np.zeros(len(found), np.int64)
    np.maximum.at(last, group[again], np.flatnonzero(again))
    writer = versions.writer(versions.version)
    from_others = (writer < 0) | ((status[writer] != FAIL) & (row[writer] != row))
    chosen = (
        first & from_others & (transactions.f == READ) & (status == OK) & (versions.version >= 0)
    )
    at = np.flatnonzero(chosen)
    source = np.where(writer[at] < 0, _INITIAL, row[writer[at]])
    reads: list[list[_Read]] = [[] for _ in range(len(transactions.process))]
    reading = (row[at], at, transactions.key[at], source, last[group[at]])
    for reader, *read in zip(*(c.tolist() for c in reading), strict=True):
        reads[reader].append(_Read(*read))
    return _Accesses(transactions, reads, of_each)


def _visible_from_earlier_reads(accesses: _Accesses) -> Iterator[Visible]:
    """Yield the writes visible to each read if earlier reads of its transaction decide."""
    for reads in accesses.reads:
        for source, write, read in _writes_of_sources(accesses, reads):
            if reads[source].position < read.last:
                yield write, read


def _visible_from_reads(accesses: _Accesses) -> Iterator[Visible]:
    """Yield the writes visible to each read if all reads of its transaction decide."""
    for reads in accesses.reads:
        for _, write, read in _writes_of_sources(accesses, reads):
            yield write, read


def _writes_of_sources(accesses: _Accesses, reads: list[_Read]) -> Iterator[tuple[int, int, _Read]]:
    """Yield (first read of a source, write of that source, read of the same key from another
    source).
    """
    if len(reads) < 2:
        return
    of_key = {read.key: read for read in reads}
    first: dict[int, int] = {}
    for number, read in enumerate(reads):
        first.setdefault(read.source, number)
    first.pop(_INITIAL, None)
    for source, number in first.items():
        written = accesses.written[source]
        smaller, larger = (written, of_key) if len(written) < len(of_key) else (of_key, written)
        for key in smaller:
            if key in larger and of_key[key].source != source:
                yield number, written[key], of_key[key]


def _visible_from_reads_or_process(accesses: _Accesses) -> Iterator[Visible]:
    """As `_visible_from_reads`; what the process ran before is visible too."""
    yield from _visible_from_reads(accesses)
    latest: dict[tuple[int, int], int] = {}
    for row, process in enumerate(accesses.transactions.process.tolist()):
        for read in accesses.reads[row]:
            write = latest.get((process, read.key), NO_MICRO_OPERATION)
            if (
                write != NO_MICRO_OPERATION
                and accesses.transactions.transaction[write] != read.source
            ):
                yield write, read
        for key, write in accesses.written[row].items():
            latest[process, key] = write


def _visible_by_read_chains(accesses: _Accesses) -> Iterator[Visible]:
    """Yield the writes visible to each read if chains of reads decide."""
    order = _in_causal_order(accesses, [NO_MICRO_OPERATION] * len(accesses.reads))
    writers: dict[int, int] = {}
    for row, written in enumerate(accesses.written):
        for key in written:
            writers[key] = writers.get(key, 0) | 1 << row
    predecessors_of = [0] * len(accesses.reads)
    for row in order:
        predecessors = 0
        for read in accesses.reads[row]:
            if read.source != _INITIAL:
                predecessors |= predecessors_of[read.source] | 1 << read.source
        predecessors_of[row] = predecessors
        for read in accesses.reads[row]:
            seen = predecessors & writers.get(read.key, 0)
            if read.source != _INITIAL:
                seen &= ~(predecessors_of[read.source] | 1 << read.source)
            while seen:
                lowest = seen & -seen
                yield accesses.written[lowest.bit_length() - 1][read.key], read
                seen ^= lowest


def _visible_causally(accesses: _Accesses) -> Iterator[Visible]:
    """As `_visible_by_read_chains`, with process order; only the latest write of each process."""
    transactions = accesses.transactions
    process = np.unique(transactions.process, return_inverse=True)[1].tolist()
    width = max(process, default=-1) + 1
    number, before = _in_sessions(process, width)
    order = _in_causal_order(accesses, before)
    writers: dict[int, dict[int, tuple[list[int], list[int]]]] = {}
    for row, written in enumerate(accesses.written):
        for key, position in written.items():
            numbers, positions = writers.setdefault(key, {}).setdefault(process[row], ([], []))
            numbers.append(number[row])
            positions.append(position)
    clocks = np.zeros((len(process), width), np.int64)
    for row in order:
        clock = clocks[row]
        if before[row] != NO_MICRO_OPERATION:
            clock[:] = clocks[before[row]]
        for read in accesses.reads[row]:
            if read.source != _INITIAL:
                np.maximum(clock, clocks[read.source], out=clock)
        seen = clock.tolist()
        for read in accesses.reads[row]:
            seen_by_source = clocks[read.source].tolist() if read.source != _INITIAL else None
            for session, (numbers, positions) in writers.get(read.key, {}).items():
                latest = bisect_left(numbers, seen[session]) - 1
                if latest < 0:
                    continue
                if seen_by_source is None or numbers[latest] >= seen_by_source[session]:
                    yield positions[latest], read
        clock[process[row]] = number[row] + 1


def _in_sessions(process: list[int], width: int) -> tuple[list[int], list[int]]:
    """Return each transaction's number within its process, and the previous one of that process."""
    number: list[int] = []
    before: list[int] = []
    last = [NO_MICRO_OPERATION] * width
    for row, session in enumerate(process):
        before.append(last[session])
        number.append(0 if last[session] == NO_MICRO_OPERATION else number[last[session]] + 1)
        last[session] = row
    return number, before


def _in_causal_order(accesses: _Accesses, before: list[int]) -> list[int]:
    """Return the transactions in causal order; empty if there is a cycle."""
    pairs = [
        (read.source, row)
        for row, reads in enumerate(accesses.reads)
        for read in reads
        if read.source != _INITIAL
    ]
    pairs += [(earlier, row) for row, earlier in enumerate(before) if earlier != NO_MICRO_OPERATION]
    columns = np.array(pairs, np.int64).reshape(-1, 2)
    builder = EdgeBuilder(len(before))
    builder.add(WR, columns[:, 0], columns[:, 1])
    order = forward_order(builder.graph(), accesses.transactions)
    if order is not None:
        return order
    sorter: TopologicalSorter[int] = TopologicalSorter(dict.fromkeys(range(len(before)), ()))
    for earlier, later in pairs:
        sorter.add(later, earlier)
    try:
        return list(sorter.static_order())
    except CycleError:
        return []  # a G1c or G1c-process, which `cycles` reports


def _violations(accesses: _Accesses, name: str, visible: Iterator[Visible]) -> list[Anomaly]:
    """Return the cycles caused by visible writes, as anomalies called `name`."""
    transactions = accesses.transactions
    row = transactions.transaction
    pairs = list(visible)
    initial = [(write, read) for write, read in pairs if read.source == _INITIAL]
    anomalies = [_missed(transactions, name, write, read) for write, read in initial[:NAMED_MAX]]
    ordered = [(write, read) for write, read in pairs if read.source != _INITIAL]
    builder = EdgeBuilder(len(transactions.process))
    write = np.array([write for write, _ in ordered], np.int64)
    builder.add(
        VISIBLE,
        row[write],
        np.array([read.source for _, read in ordered], np.int64),
        write,
        np.array([read.position for _, read in ordered], np.int64),
    )
    seen = [read for reads in accesses.reads for read in reads if read.source != _INITIAL]
    reader = np.array([read.position for read in seen], np.int64)
    source = np.array([read.source for read in seen], np.int64)
    origin = [accesses.written[read.source][read.key] for read in seen]
    builder.add(WR, source, row[reader], np.array(origin, np.int64), reader)
    endings = ("", "-process") if name.endswith("-process") else ("",)
    found = find_cycles(find_cycle_candidates(builder.graph(), transactions), transactions, endings)
    for cycle in found.cycles:
        readers = [int(row[step.target_position]) for step in cycle.steps if step.kind == VISIBLE]
        if readers:
            rows = tuple(dict.fromkeys((*cycle.transactions, *readers)))
            anomalies.append(Anomaly(name=name, transactions=rows, steps=cycle.steps))
    return anomalies[:NAMED_MAX]


def _missed(transactions: Transactions, name: str, write: int, read: _Read) -> Anomaly:
    """Return the anomaly of a read of the initial version although a write was visible."""
    writer, reader = (int(transactions.transaction[at]) for at in (write, read.position))
    seen = (
        f"{describe_micro_operation(transactions, write)}, and {label(reader)} saw {label(writer)}"
    )
    what = f"{seen}, but {describe_micro_operation(transactions, read.position)}"
    return Anomaly(name=name, transactions=(writer, reader), what=what)
