"""The version orders that a history leaves open, and the dependency graph for each choice.

For registers everything is open that `rw_register` did not infer, for lists only the order of
appends that no read contains. A choice is, for each open key, a list of transactions in the order
in which their writes became versions. The first choice follows a serial order of the transactions:
a witness if there is one (`version_witness`), otherwise a guess (`version_guess`) that is usually
right if the store respects real time.

An indeterminate transaction whose writes were never read may not have happened, so it has no
position in an order.
"""

from collections.abc import Mapping
from heapq import heapify, heappop, heappush
from itertools import pairwise
from typing import Protocol

import msgspec
import numpy as np

from reprise.harness.checkers.transactions import list_append, rw_register
from reprise.harness.checkers.transactions.graph import Graph
from reprise.harness.checkers.transactions.history import (
    INFO,
    OK,
    READ,
    WRITE,
    Flags,
    Integers,
    Transactions,
)
from reprise.harness.checkers.transactions.list_versions import (
    ListReads,
    VersionOrder,
    last_writers,
)
from reprise.harness.checkers.transactions.rw_register import RegisterVersions
from reprise.harness.checkers.transactions.version_guess import guess
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION, spans

Orders = Mapping[int, list[int]]
"""Key -> transactions in the order of their versions."""


class Choices(Protocol):
    """The open version orders of a history."""

    first: Orders
    """The first choice for every open key."""

    known: set[tuple[int, int, int]]
    """(key, earlier, later): pairs of transactions whose order is known, for open keys."""

    def graph(self, orders: Orders) -> Graph:
        """Return the dependencies for the chosen orders of the open keys."""

    def writer_read(self, position: int) -> int:
        """Return the transaction whose write a read returned, `NO_MICRO_OPERATION` for the initial
        version.
        """


class _Writers(msgspec.Struct, frozen=True):
    """Writes that have a position in an order, sorted by key, then in order of the history."""

    transaction: Integers
    key: Integers
    position: Integers


def _writers(transactions: Transactions, chosen: Flags) -> _Writers:
    position = np.flatnonzero(chosen)
    position = position[np.argsort(transactions.key[position], kind="stable")]
    return _Writers(transactions.transaction[position], transactions.key[position], position)


def _sorted(rows: list[int], place: Integers, known: set[tuple[int, int]]) -> list[int] | None:
    """Return `rows` sorted by `place` as far as the `known` pairs allow; None if those
    are cyclic.
    """
    predecessors = dict.fromkeys(rows, 0)
    successors: dict[int, list[int]] = {row: [] for row in rows}
    for earlier, later in sorted(known):
        predecessors[later] += 1
        successors[earlier].append(later)
    ready = [(int(place[row]), row) for row in rows if not predecessors[row]]
    heapify(ready)
    order = []
    while ready:
        _, row = heappop(ready)
        order.append(row)
        for later in successors[row]:
            predecessors[later] -= 1
            if not predecessors[later]:
                heappush(ready, (int(place[later]), later))
    return order if len(order) == len(rows) else None


def _orders(
    key: Integers, row: Integers, place: Integers, known: set[tuple[int, int, int]]
) -> dict[int, list[int]]:
    """Return the transactions of each key by `place` and `known` pairs, for keys with several
    orders.
    """
    pairs: dict[int, set[tuple[int, int]]] = {}
    for of_key, earlier, later in sorted(known):
        pairs.setdefault(of_key, set()).add((earlier, later))
    sequence = np.lexsort((place[row], key))
    key, row = key[sequence], row[sequence]
    start, end = spans(key)
    orders = {}
    for low, high in zip(start.tolist(), end.tolist(), strict=True):
        if high - low < 2:
            continue
        known_pairs = pairs.get(int(key[low]), set())
        order: list[int] | None = row[low:high].tolist()
        if known_pairs:
            order = _sorted(row[low:high].tolist(), place, known_pairs)
        if order and any(pair not in known_pairs for pair in pairwise(order)):
            orders[int(key[low])] = order
    return orders


class _RegisterChoices:
    """The open version orders of registers."""

    def __init__(
        self,
        transactions: Transactions,
        versions: RegisterVersions,
        pairs: tuple[Integers, Integers],
        graph: Graph,
        place: Integers | None,
    ) -> None:
        row, keys = transactions.transaction, versions.keys
        self._transactions, self._versions = transactions, versions
        self._writer = versions.writer(versions.version)
        reading = (transactions.f == READ) & (self._writer >= 0)
        seen = np.zeros(len(transactions.process), np.bool_)
        foreign = reading & (row[self._writer] != row)
        seen[row[self._writer[foreign]]] = True
        exists = (transactions.status == OK) | ((transactions.status == INFO) & seen)
        writers = _writers(transactions, (transactions.f == WRITE) & exists[row])
        placed = np.zeros(len(row), np.bool_)
        placed[writers.position] = True
        before, after = versions.writer(pairs[0]), versions.writer(pairs[1])
        both = (before >= 0) & (after >= 0) & placed[before] & placed[after]
        both &= row[before] != row[after]
        columns = (transactions.key[before[both]], row[before[both]], row[after[both]])
        known = set(zip(*(column.tolist() for column in columns), strict=True))
        width = max(len(transactions.process), 1)
        code = np.unique(writers.key * width + writers.transaction)
        self._key, self._row = code // width, code % width
        if place is None or (place[row[before[both]]] > place[row[after[both]]]).any():
            place = guess(transactions, versions, pairs, graph, writers.position)
        self.first: Orders = _orders(self._key, self._row, place, known)
        self.known = {pair for pair in known if pair[0] in self.first}
        key_of = np.concatenate((np.arange(keys), transactions.key))
        closed = ~np.isin(key_of[pairs[0]], list(self.first))
        self._closed = pairs[0][closed], pairs[1][closed]
        open_writer = np.isin(writers.key, list(self.first))
        self._open_writers = _Writers(
            *(getattr(writers, n)[open_writer] for n in _Writers.__struct_fields__)
        )

    def graph(self, orders: Orders) -> Graph:
        width = len(self._transactions.process)
        codes = [key * width + row for key, order in orders.items() for row in order]
        code = np.array(codes, np.int64)
        rank = np.argsort(code, kind="stable")
        wanted = self._open_writers.key * width + self._open_writers.transaction
        place = rank[np.searchsorted(code[rank], wanted)]
        sequence = np.argsort(place, kind="stable")
        key = self._open_writers.key[sequence]
        version = self._open_writers.position[sequence] + self._versions.keys
        first_of_key = np.concatenate(([True], key[1:] != key[:-1]))
        earlier = np.where(first_of_key, key, np.roll(version, 1))
        pairs = (
            np.concatenate((self._closed[0], earlier)),
            np.concatenate((self._closed[1], version)),
        )
        return rw_register.dependencies(self._transactions, self._versions, pairs)

    def writer_read(self, position: int) -> int:
        writer = int(self._writer[position])
        return NO_MICRO_OPERATION if writer < 0 else int(self._transactions.transaction[writer])


class _ListChoices:
    """The open version orders of lists."""

    def __init__(self, transactions: Transactions, order: VersionOrder, reads: ListReads) -> None:
        row = transactions.transaction
        self._transactions, self._order, self._reads = transactions, order, reads
        exists = transactions.status == OK
        exists[row[(order.place >= 0) & (transactions.status[row] == INFO)]] = True
        unseen = (transactions.f == WRITE) & exists[row] & (order.place < 0)
        self._writers = _writers(transactions, unseen)
        self.known = self._known_pairs()
        width = max(len(transactions.process), 1)
        code = np.unique(self._writers.key * width + self._writers.transaction)
        place = transactions.called
        self.first: Orders = _orders(code // width, code % width, place, self.known)
        self._last = dict(
            zip(reads.position.tolist(), last_writers(order, reads).tolist(), strict=True)
        )

    def _known_pairs(self) -> set[tuple[int, int, int]]:
        """Return the pairs that are known.

        The transaction that appended the last element read also appended its further elements
        before all others.
        """
        keys = np.flatnonzero(self._order.length > 0)
        newest = self._order.writer[self._order.start[keys] + self._order.length[keys] - 1]
        row = self._transactions.transaction
        last_writer = {
            key: int(row[at])
            for key, at in zip(keys.tolist(), newest.tolist(), strict=True)
            if at >= 0
        }
        pairs = set(
            zip(self._writers.key.tolist(), self._writers.transaction.tolist(), strict=True)
        )
        return {
            (key, last_writer[key], other)
            for key, other in pairs
            if (key, last_writer.get(key, NO_MICRO_OPERATION)) in pairs
            and other != last_writer[key]
        }

    def graph(self, orders: Orders) -> Graph:
        appends: dict[tuple[int, int], list[int]] = {}
        columns = (self._writers.key, self._writers.transaction, self._writers.position)
        for key, row, position in zip(*(column.tolist() for column in columns), strict=True):
            appends.setdefault((key, row), []).append(position)
        chosen = [
            position
            for key, order in orders.items()
            for row in order
            for position in appends[key, row]
        ]
        longer = _extended(self._order, self._transactions, np.array(chosen, np.int64))
        return list_append.dependencies(self._transactions, longer, self._reads)

    def writer_read(self, position: int) -> int:
        writer = self._last[position]
        return NO_MICRO_OPERATION if writer < 0 else int(self._transactions.transaction[writer])


def _extended(order: VersionOrder, transactions: Transactions, appends: Integers) -> VersionOrder:
    """Return the order with `appends` added after the elements that were read."""
    keys = np.concatenate((order.key, transactions.key[appends]))
    writer = np.concatenate((order.writer, appends))
    value = np.concatenate((order.value, transactions.value[appends]))
    sequence = np.argsort(keys, kind="stable")
    length = np.bincount(keys, minlength=len(order.start))
    start = np.cumsum(length) - length
    place = order.place.copy()
    key, writer = keys[sequence], writer[sequence]
    index = np.arange(len(key)) - start[key]
    place[writer[writer >= 0]] = index[writer >= 0]
    return msgspec.structs.replace(
        order,
        start=start,
        length=length,
        key=key,
        value=value[sequence],
        writer=writer,
        place=place,
    )


def of_registers(
    transactions: Transactions,
    versions: RegisterVersions,
    pairs: tuple[Integers, Integers],
    graph: Graph,
    place: Integers | None = None,
) -> Choices:
    """Return the open version orders of registers, given known `pairs` of versions (earlier, later)
    and the `graph` that follows.

    `place` is the position of each transaction in a witness. It is ignored if it contradicts the
    pairs, as it may if version numbers were reported.
    """
    return _RegisterChoices(transactions, versions, pairs, graph, place)


def of_lists(transactions: Transactions, order: VersionOrder, reads: ListReads) -> Choices:
    """Return the open version orders of lists: those of appends that no read contains."""
    return _ListChoices(transactions, order, reads)
