"""Guesses a serial order of transactions, which gives `version_search` its first version order.

Used if there is no witness (`version_witness`). A wrong guess only costs search time, so real time
and process order are used for every model. Each step uses the results of the one before:

* *Windows*: dependencies narrow the time in which a transaction can have taken effect. A version
  precedes another if a transaction that wrote or read it must end before one that wrote or read the
  other can begin (Gibbons & Korach 1997). The new order adds dependencies, which narrow the windows
  further.
* *Clocks*: a version also precedes another if a transaction that wrote or read it precedes one that
  wrote or read the other, by dependencies, process order and real time together. Vector clocks of
  the processes decide that.
* *Just in time*: transactions are executed at the end of their windows, each after its dependencies
  and after the readers of the versions that it overwrites (as late as possible, as in Lowe 2017).
  This is the order returned.
"""

from collections.abc import Iterator
from itertools import pairwise

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.cycle_candidates import possible_positions
from reprise.harness.checkers.transactions.graph import Graph
from reprise.harness.checkers.transactions.history import Flags, Integers, Transactions
from reprise.harness.checkers.transactions.rw_register import RegisterVersions, dependencies
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION, spans

_ROUNDS = 16
"""Maximum rounds of ordering versions by windows and narrowing the windows again."""

_NEIGHBOURS = 4
"""Number of following versions that each version is compared with."""

_CELLS_MAX = 1 << 26
"""Entries of all vector clocks together; larger histories skip that step."""

_LOOKUPS_MAX = 3
"""Times that the readers of an overwritten version are looked up, as the current version may
change.
"""

Pairs = tuple[Integers, Integers]


class _Accesses(msgspec.Struct, frozen=True):
    """Columns with an entry for each read or written version; `placed` marks versions
    that exist.
    """

    transaction: Integers
    key: Integers
    version: Integers
    placed: Flags


def guess(
    transactions: Transactions,
    versions: RegisterVersions,
    pairs: Pairs,
    graph: Graph,
    writes: Integers,
) -> Integers:
    """Return a position for each transaction; the guess is the order of versions by their writers.

    `pairs` of versions (earlier, later) are known, `graph` follows from them, and `writes` are the
    micro-operations whose versions exist.
    """
    placed = np.zeros(versions.keys + len(versions.version), np.bool_)
    placed[: versions.keys] = True
    placed[versions.keys + writes] = True
    at = np.flatnonzero((versions.version >= 0) & placed[versions.version])
    columns = transactions.transaction[at], transactions.key[at], versions.version[at]
    accesses = _Accesses(*columns, placed)
    windows = possible_positions(graph, transactions)
    ordered = 0
    for _ in range(_ROUNDS):
        found = _by_windows(transactions, accesses, windows)
        if len(found[0]) <= ordered:
            break
        ordered = len(found[0])
        graph = dependencies(transactions, versions, _joined(pairs, found))
        windows = possible_positions(graph, transactions)
    if len(np.unique(transactions.process)) * graph.nodes <= _CELLS_MAX:
        found = _by_clocks(transactions, accesses, graph, windows)
        graph = dependencies(transactions, versions, _joined(pairs, found))
        windows = possible_positions(graph, transactions)
    return _JustInTime(transactions, accesses, graph).places(windows[1])


def _joined(first: Pairs, second: Pairs) -> Pairs:
    return np.concatenate((first[0], second[0])), np.concatenate((first[1], second[1]))


def _by_windows(transactions: Transactions, accesses: _Accesses, windows: Pairs) -> Pairs:
    """Return pairs of versions that the windows order, among `_NEIGHBOURS` neighbours of each."""
    first, last = windows
    keys = len(transactions.keys)
    first_end = np.full(len(accesses.placed), last.max(initial=0), np.int64)
    last_begin = np.zeros(len(accesses.placed), np.int64)
    np.minimum.at(first_end, accesses.version, last[accesses.transaction])
    np.maximum.at(last_begin, accesses.version, first[accesses.transaction])
    write = np.flatnonzero(accesses.placed[keys:])
    version, key = keys + write, transactions.key[write]
    first_end, last_begin = first_end[version], last_begin[version]
    sequence = np.lexsort((np.minimum(first_end, last_begin), key))
    earlier, later = [], []
    for distance in range(1, _NEIGHBOURS + 1):
        before, after = sequence[:-distance], sequence[distance:]
        forced = (key[before] == key[after]) & (first_end[before] < last_begin[after])
        earlier.append(version[before[forced]])
        later.append(version[after[forced]])
    return np.concatenate(earlier), np.concatenate(later)


def _by_clocks(
    transactions: Transactions, accesses: _Accesses, graph: Graph, windows: Pairs
) -> Pairs:
    """Return pairs of versions ordered by the transactions that accessed them.

    Pairs whose accesses do not overlap in time are left out, as the windows order them already.
    """
    keys, count = len(transactions.keys), len(accesses.placed)
    process, number = _numbered(transactions)
    width, stride = int(process.max(initial=0)) + 1, int(number.max(initial=0)) + 2
    row, key, version = accesses.transaction, accesses.key, accesses.version
    begin = (key[:, None] * width + np.arange(width)) * stride
    code = (key * width + process[row]) * stride + number[row]
    order = np.argsort(code, kind="stable")
    before = _clocks(transactions, graph, windows[0])[row]
    before[np.arange(len(row)), process[row]] = number[row]
    at = np.searchsorted(code[order], (begin + before).ravel()).reshape(begin.shape) - 1
    valid = (at >= 0) & (code[order][np.maximum(at, 0)] >= begin)
    last_end = np.zeros(count, np.int64)
    np.maximum.at(last_end, version, windows[1][row])
    earlier = version[order][np.maximum(at, 0)]
    later = np.broadcast_to(version[:, None], earlier.shape)
    writer_first = np.zeros(count, np.int64)
    writer_first[keys:] = windows[0][transactions.transaction]
    valid &= (earlier != later) & (later >= keys) & (last_end[earlier] >= writer_first[later])
    pairs = np.unique(earlier[valid] * count + later[valid])
    return pairs // count, pairs % count


def _numbered(transactions: Transactions) -> Pairs:
    """Return each transaction's process as a dense number, and its own number within
    that process.
    """
    process = np.unique(transactions.process, return_inverse=True)[1]
    order = np.argsort(process, kind="stable")
    start, end = spans(process[order])
    number = np.empty(len(process), np.int64)
    number[order] = np.arange(len(process)) - np.repeat(start, end - start)
    return process, number


def _clocks(transactions: Transactions, graph: Graph, first: Integers) -> Integers:
    """Return for each transaction how many of each process precede it, including itself."""
    process, number = _numbered(transactions)
    width = int(process.max(initial=0)) + 1
    clocks = np.zeros((graph.nodes, width), np.int64)
    for column in range(width):
        returned = np.sort(transactions.returned[process == column])
        clocks[: graph.transactions, column] = np.searchsorted(returned, transactions.called)
    clocks[np.arange(graph.transactions), process] = number + 1
    sources = _sources(graph)
    maximum = np.maximum
    for node in np.argsort(first, kind="stable").tolist():
        clock = clocks[node]
        for source in sources[node]:
            maximum(clock, clocks[source], out=clock)
    return clocks[: graph.transactions]


def _sources(graph: Graph) -> list[list[int]]:
    """Return the predecessors of each node."""
    order = np.argsort(graph.edges.target, kind="stable")
    source = graph.edges.source[order].tolist()
    bounds = np.searchsorted(graph.edges.target[order], np.arange(graph.nodes + 1)).tolist()
    return [source[low:high] for low, high in pairwise(bounds)]


class _JustInTime:
    """Executes each transaction as late as possible."""

    def __init__(self, transactions: Transactions, accesses: _Accesses, graph: Graph) -> None:
        self._count = graph.transactions
        self._sources = _sources(graph)
        self._readers: dict[int, list[int]] = {}
        """Version -> transactions that read it."""
        self._written: dict[int, dict[int, int]] = {}
        """Transaction -> key -> last version that it wrote."""
        keys = len(transactions.keys)
        self._current = list(range(keys))
        writer = np.full(len(accesses.placed), NO_MICRO_OPERATION, np.int64)
        writer[keys:] = transactions.transaction
        columns = (accesses.transaction, accesses.key, accesses.version, writer[accesses.version])
        for row, key, version, by in zip(*(column.tolist() for column in columns), strict=True):
            if by == row:
                self._written.setdefault(row, {})[key] = version
            else:
                self._readers.setdefault(version, []).append(row)
        self._begun = [False] * graph.nodes
        self._order: list[int] = []

    def places(self, last: Integers) -> Integers:
        """Return the position of each transaction in the order of execution; `last` ends its
        window.
        """
        for row in np.argsort(last[: self._count], kind="stable").tolist():
            self._execute(row)
        places = np.empty(self._count, np.int64)
        places[self._order] = np.arange(self._count)
        return places

    def _execute(self, row: int) -> None:
        """Execute a transaction after all its predecessors, except those whose execution
        has begun.
        """
        if self._begun[row]:
            return
        self._begun[row] = True
        stack = [(row, self._predecessors(row))]
        while stack:
            node, predecessors = stack[-1]
            pending = next((before for before in predecessors if not self._begun[before]), None)
            if pending is not None:
                self._begun[pending] = True
                stack.append((pending, self._predecessors(pending)))
                continue
            stack.pop()
            if node < self._count:
                self._order.append(node)
                for key, version in self._written.get(node, {}).items():
                    self._current[key] = version

    def _predecessors(self, node: int) -> Iterator[int]:
        """Yield the dependencies of a node, then the readers of the versions that it overwrites."""
        yield from self._sources[node]
        for _ in range(_LOOKUPS_MAX):
            for key in self._written.get(node, ()):
                yield from self._readers.get(self._current[key], ())
