"""Finds the transactions that may be on a cycle, so that `cycles` need not search the others.

A valid history has no cycle, and removing nodes one by one (Kahn) is slow in Python for a million
transactions. So a serial order is guessed with whole-column operations: each transaction is placed
at its call and moved behind its dependencies, but never past its return. If all edges lead forward
there is no cycle; as each position is between call and return, process order and real time add
none. The result is correct however bad the guess is: a cycle that passes a position forward must
pass it backward too, so a node that no backward edge spans is on no cycle.

`components` finds strongly connected components (Tarjan 1972).
"""

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.graph import Edges, Graph
from reprise.harness.checkers.transactions.history import INFINITY, Flags, Integers, Transactions

_ROUNDS_MAX = 64
"""Rounds of the guess; chains of dependent, overlapping transactions are rarely longer."""

_STEP_BITS = 20
"""Up to 2**20 dependent transactions fit between two positions of the history."""


class CycleCandidates(msgspec.Struct, frozen=True):
    """Nodes that may be on a cycle, the edges between them (renumbered), and which
    lead backward.
    """

    nodes: Integers
    edges: Edges
    backward: Flags


def find_cycle_candidates(graph: Graph, transactions: Transactions) -> CycleCandidates:
    """Return the nodes that may be on a cycle, also if process order and real time are added."""
    position = guess_positions(graph, transactions)
    edges = graph.edges
    backward = position[edges.source] >= position[edges.target]
    low, high = position[edges.target[backward]], position[edges.source[backward]]
    order = np.argsort(low)
    low, high = low[order], np.maximum.accumulate(high[order])
    nodes = np.zeros(0, np.int64)
    if len(low):
        latest = np.searchsorted(low, position, side="right") - 1
        nodes = np.flatnonzero((latest >= 0) & (position <= high[latest]))
    inside = edges.among(nodes, graph.nodes)
    local_position = position[nodes]
    return CycleCandidates(
        nodes, inside, local_position[inside.source] >= local_position[inside.target]
    )


def forward_order(graph: Graph, transactions: Transactions) -> list[int] | None:
    """Return the nodes in an order in which every edge leads forward; None if the guess
    has none.
    """
    position = guess_positions(graph, transactions)
    if bool(np.any(position[graph.edges.source] >= position[graph.edges.target])):
        return None
    order: list[int] = np.argsort(position, kind="stable").tolist()
    return order


def guess_positions(graph: Graph, transactions: Transactions) -> Integers:
    """Return a position for each node between call and return, if possible after
    its dependencies.
    """
    begun, ended = _windows(graph, transactions)
    return _after_predecessors(graph.edges.source, graph.edges.target, begun, ended)


def possible_positions(graph: Graph, transactions: Transactions) -> tuple[Integers, Integers]:
    """Return the first and last position of each node that its dependencies and real time allow."""
    begun, ended = _windows(graph, transactions)
    first = _after_predecessors(graph.edges.source, graph.edges.target, begun, ended)
    return first, -_after_predecessors(graph.edges.target, graph.edges.source, -ended, -begun)


def _windows(graph: Graph, transactions: Transactions) -> tuple[Integers, Integers]:
    """Return the first and last position of each node that real time allows; hubs are
    not limited.
    """
    hubs = graph.nodes - graph.transactions
    called = np.concatenate((transactions.called, np.zeros(hubs, np.int64)))
    returned = np.concatenate((transactions.returned, np.full(hubs, INFINITY)))
    return called << _STEP_BITS, (returned << _STEP_BITS) - 1


def _after_predecessors(
    source: Integers, target: Integers, first: Integers, last: Integers
) -> Integers:
    """Return a position from `first` to `last` for each node, if possible after
    its predecessors.
    """
    position = first.copy()
    active = np.arange(len(source))
    for _ in range(_ROUNDS_MAX):
        behind = np.minimum(position[source[active]] + 1, last[target[active]])
        too_early = behind > position[target[active]]
        if not too_early.any():
            break
        moved = target[active[too_early]]
        np.maximum.at(position, moved, behind[too_early])
        touched = np.zeros(len(position), np.bool_)
        touched[moved] = True
        active = np.flatnonzero(touched[source])
    return position


def components(count: int, source: Integers, target: Integers) -> list[list[int]]:
    """Return the strongly connected components that have more than one of the `count` nodes."""
    order = np.argsort(source, kind="stable")
    targets = target[order].tolist()
    bounds = np.searchsorted(source[order], np.arange(count + 1)).tolist()
    reached = [0] * count
    lowest = [0] * count
    next_edge = bounds[:-1]
    counter = 0
    open_nodes: list[int] = []
    found: list[list[int]] = []
    done = count + 1
    for root in np.unique(source).tolist():
        if reached[root]:
            continue
        path = [root]
        while path:
            node = path[-1]
            if not reached[node]:
                counter += 1
                reached[node] = lowest[node] = counter
                open_nodes.append(node)
            descended = False
            while next_edge[node] < bounds[node + 1]:
                following = targets[next_edge[node]]
                next_edge[node] += 1
                if not reached[following]:
                    path.append(following)
                    descended = True
                    break
                lowest[node] = min(lowest[node], lowest[following])
            if descended:
                continue
            path.pop()
            if path:
                lowest[path[-1]] = min(lowest[path[-1]], lowest[node])
            if lowest[node] < reached[node]:
                continue
            at = len(open_nodes) - 1
            while open_nodes[at] != node:
                at -= 1
            members = open_nodes[at:]
            del open_nodes[at:]
            for member in members:
                lowest[member] = done
            if len(members) > 1:
                found.append(sorted(members))
    return found
