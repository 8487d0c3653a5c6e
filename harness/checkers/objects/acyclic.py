"""Sorts a graph topologically, or returns a short cycle in it.

Kahn's algorithm removes nodes without predecessors. Each remaining node has a predecessor among
them, so walking backwards leads to a cycle. A breadth-first search from the nodes of that cycle
looks for a shorter one.
"""

from collections.abc import Iterable

STARTS_MAX = 64
"""Nodes of the first cycle from which a shorter one is searched."""

VISITS_MAX = 200_000
"""Total number of nodes that this search may visit."""

Ordered = tuple[list[int], list[int]]
"""(order, []) or ([], cycle); each node of the cycle precedes the next, the last one the first."""


def topological_order(count: int, edges: Iterable[tuple[int, int]]) -> Ordered:
    """Return nodes 0 to `count` - 1 in an order that fits all `edges` (before, after), or
    a cycle.
    """
    after: list[list[int]] = [[] for _ in range(count)]
    predecessors = [0] * count
    for source, target in edges:
        after[source].append(target)
        predecessors[target] += 1
    order = [node for node in range(count) if not predecessors[node]]
    for node in order:
        for target in after[node]:
            predecessors[target] -= 1
            if not predecessors[target]:
                order.append(target)
    if len(order) == count:
        return order, []
    remaining = {node: None for node in range(count) if predecessors[node]}
    within = {node: [target for target in after[node] if target in remaining] for node in remaining}
    return [], _short_cycle(within)


def _short_cycle(after: dict[int, list[int]]) -> list[int]:
    """Return a cycle of a graph in which every node has a predecessor."""
    before: dict[int, int] = {}
    for node, targets in after.items():
        for target in targets:
            before.setdefault(target, node)
    node = next(iter(after))
    index: dict[int, int] = {}
    path: list[int] = []
    while node not in index:
        index[node] = len(path)
        path.append(node)
        node = before[node]
    best = path[: index[node] - 1 if index[node] else None : -1]
    visits = VISITS_MAX
    for start in best[:STARTS_MAX]:
        if visits <= 0:
            break
        shorter, visited = _shorter_cycle(start, after, len(best), visits)
        visits -= visited
        best = shorter or best
    return best


def _shorter_cycle(
    start: int, after: dict[int, list[int]], length: int, visits: int
) -> tuple[list[int], int]:
    """Return a cycle through `start` with fewer than `length` nodes, or [], and the
    nodes visited.
    """
    previous: dict[int, int] = {}
    frontier = [start]
    for _ in range(length - 1):
        reached = []
        for node in frontier:
            for target in after[node]:
                if target == start:
                    path = [node]
                    while path[-1] != start:
                        path.append(previous[path[-1]])
                    return path[::-1], len(previous)
                if target not in previous:
                    previous[target] = node
                    reached.append(target)
        frontier = reached
        if len(previous) > visits:
            break
    return [], len(previous)
