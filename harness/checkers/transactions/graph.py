"""The dependency graph of transactions: columns of edges, in linear size.

Nodes below `Graph.transactions` are transactions; the others are *hubs*, which keep the number of
edges linear where many transactions precede many others:

* `EdgeBuilder.fan` lets each source of a group precede all members except itself. Two chains of
  hubs run through the members, one in each direction; a source that is a member itself enters both
  chains next to its own position.
* `with_real_time` adds a chain of barriers, one for each return. A transaction leads to its own
  barrier, and the last barrier before its call leads to it: 3 edges for each transaction instead of
  n.

An edge keeps the two micro-operations that cause it. On a path through hubs the first edge holds
the kind and the source's micro-operation, the last edge the target's.
"""

from __future__ import annotations

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.history import (
    INFINITY,
    Bytes,
    Flags,
    Integers,
    Transactions,
)
from reprise.harness.checkers.transactions.versions import NO_MICRO_OPERATION, spans

WW, WR, RW, PROCESS, REALTIME, VISIBLE, FAN, BARRIER = range(8)
KIND_NAMES = ("ww", "wr", "rw", "process", "realtime", "visible")


class Edges(msgspec.Struct, frozen=True):
    """Columns of edges; the positions are micro-operations, or `NO_MICRO_OPERATION` if the edge has
    none.
    """

    source: Integers
    target: Integers
    kind: Bytes
    source_position: Integers
    target_position: Integers

    def where(self, chosen: Flags) -> Edges:
        return Edges(
            self.source[chosen],
            self.target[chosen],
            self.kind[chosen],
            self.source_position[chosen],
            self.target_position[chosen],
        )

    def among(self, nodes: Integers, count: int) -> Edges:
        """Return the edges between `nodes`, renumbered from 0; the whole graph has
        `count` nodes.
        """
        new_number = np.full(count, NO_MICRO_OPERATION, np.int64)
        new_number[nodes] = np.arange(len(nodes))
        source, target = new_number[self.source], new_number[self.target]
        inside = (source >= 0) & (target >= 0)
        kept = self.where(inside)
        return Edges(
            source[inside], target[inside], kept.kind, kept.source_position, kept.target_position
        )

    def and_also(self, kind: int, source: Integers, target: Integers) -> Edges:
        """Return these edges and further ones without micro-operations."""
        no_position = np.full(len(source), NO_MICRO_OPERATION, np.int64)
        return Edges(
            np.concatenate((self.source, source)),
            np.concatenate((self.target, target)),
            np.concatenate((self.kind, np.full(len(source), kind, np.int8))),
            np.concatenate((self.source_position, no_position)),
            np.concatenate((self.target_position, no_position)),
        )


_NO_NODES = np.zeros(0, np.int64)
_NO_EDGES = Edges(_NO_NODES, _NO_NODES, np.zeros(0, np.int8), _NO_NODES, _NO_NODES)


class Graph(msgspec.Struct, frozen=True):
    """Nodes 0 to `transactions` - 1 are transactions, the others up to `nodes` - 1 are hubs."""

    transactions: int
    nodes: int
    edges: Edges


class EdgeBuilder:
    """Collects edges and drops those from a node to itself."""

    def __init__(self, transactions: int) -> None:
        self._transactions = transactions
        self._nodes = transactions
        self._parts: list[Edges] = []

    def add(
        self,
        kind: int | Bytes,
        source: Integers,
        target: Integers,
        source_position: Integers | None = None,
        target_position: Integers | None = None,
    ) -> None:
        """Add edges; `kind` is one kind for all, or a column."""
        no_position = np.full(len(source), NO_MICRO_OPERATION, np.int64)
        edges = Edges(
            source,
            target,
            np.broadcast_to(np.asarray(kind, np.int8), source.shape),
            no_position if source_position is None else source_position,
            no_position if target_position is None else target_position,
        )
        self._parts.append(edges.where(source != target))

    def fan(
        self,
        kind: Bytes,
        sources: tuple[Integers, Integers, Integers],
        members: tuple[Integers, Integers, Integers],
    ) -> None:
        """Let each source precede every member of its group except itself.

        `sources` and `members` are columns (group, transaction, position); `kind` has one entry for
        each source.
        """
        width = self._transactions
        code, chosen = np.unique(members[0] * width + members[1], return_index=True)
        group, node, position = (column[chosen] for column in members)
        start, end = spans(group)
        if not len(start) or not len(sources[0]):
            return
        slot = np.minimum(np.searchsorted(group[start], sources[0]), len(start) - 1)
        has_members = group[start[slot]] == sources[0]
        kind, slot = kind[has_members], slot[has_members]
        source, source_position = sources[1][has_members], sources[2][has_members]
        first, last = start[slot], end[slot] - 1
        single = first == last
        self.add(
            kind[single],
            source[single],
            node[first[single]],
            source_position[single],
            position[first[single]],
        )
        source_code = sources[0][has_members] * width + source
        member = np.minimum(np.searchsorted(code, source_code), len(code) - 1)
        is_member = code[member] == source_code
        forward, backward = self._chains(node, position, start, end)
        next_member = np.where(is_member, member + 1, first)
        for chain, index, exists in (
            (forward, next_member, ~single & (next_member <= last)),
            (backward, member - 1, ~single & is_member & (member > first)),
        ):
            self.add(kind[exists], source[exists], chain[index[exists]], source_position[exists])

    def _chains(
        self, node: Integers, position: Integers, start: Integers, end: Integers
    ) -> tuple[Integers, Integers]:
        """Add the two chains of hubs for every group with more than one member."""
        shared = np.repeat(end - start > 1, end - start)
        index = np.cumsum(shared) - 1
        count = int(shared.sum())
        forward, backward = self._nodes + index, self._nodes + count + index
        self._nodes += 2 * count
        linked = shared.copy()
        linked[end - 1] = False
        at = np.flatnonzero(linked)
        self.add(FAN, forward[at], forward[at + 1])
        self.add(FAN, backward[at + 1], backward[at])
        for chain in (forward, backward):
            self.add(FAN, chain[shared], node[shared], None, position[shared])
        return forward, backward

    def graph(self) -> Graph:
        """Return the graph of all edges added so far."""
        edges = Edges(
            *(
                np.concatenate([getattr(part, name) for part in (_NO_EDGES, *self._parts)])
                for name in Edges.__struct_fields__
            )
        )
        return Graph(self._transactions, self._nodes, edges)


def with_process_order(edges: Edges, of_nodes: Integers, transactions: Transactions) -> Edges:
    """Add each process's order. Node i is transaction `of_nodes[i]`, or a hub if that
    is negative.
    """
    nodes = np.flatnonzero(of_nodes >= 0)
    rows = of_nodes[nodes]
    order = np.lexsort((transactions.called[rows], transactions.process[rows]))
    nodes, process = nodes[order], transactions.process[rows][order]
    follows = process[1:] == process[:-1]
    return edges.and_also(PROCESS, nodes[:-1][follows], nodes[1:][follows])


def with_real_time(
    edges: Edges, of_nodes: Integers, transactions: Transactions
) -> tuple[Edges, int]:
    """Add real-time order by barriers; return the edges and the new number of nodes."""
    nodes = np.flatnonzero(of_nodes >= 0)
    called, returned = transactions.called[of_nodes[nodes]], transactions.returned[of_nodes[nodes]]
    completed = np.flatnonzero(returned < INFINITY)
    completed = completed[np.argsort(returned[completed])]
    barrier = len(of_nodes) + np.arange(len(completed))
    before = np.searchsorted(returned[completed], called) - 1
    has_predecessor = before >= 0
    edges = edges.and_also(REALTIME, nodes[completed], barrier)
    edges = edges.and_also(BARRIER, barrier[:-1], barrier[1:])
    edges = edges.and_also(BARRIER, len(of_nodes) + before[has_predecessor], nodes[has_predecessor])
    return edges, len(of_nodes) + len(completed)
