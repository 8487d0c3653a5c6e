"""Decides whether a cycle of some class exists, if the search of `cycles` reached its limit.

The search for the shortest cycle may meet many milder cycles first. Existence alone takes time
linear in the edges:

* G0, G1c, G-nonadjacent and prefix-cycle restrict which edge may follow which: only ww (and wr); no
  rw after an rw; an rw only after a wr or an order. So each node is duplicated for each *state*
  (the kind of the last edge), and a cycle exists exactly if the duplicated nodes have a strongly
  connected component. A closed walk that visits a transaction twice splits into two, and one of
  them still obeys the rule.
* A G-single exists exactly if for some rw edge, its source can be reached from its target without
  another rw. This is computed for many sources at once, with one bit for each, in topological order
  of the other edges.
"""

from collections.abc import Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Final

import numpy as np

from reprise.harness.checkers.transactions.cycle_candidates import components
from reprise.harness.checkers.transactions.graph import (
    BARRIER,
    FAN,
    PROCESS,
    REALTIME,
    RW,
    VISIBLE,
    WR,
    WW,
    Edges,
)
from reprise.harness.checkers.transactions.history import Flags

_STARTS_MAX = 8
"""Nodes of a component from which a short cycle is searched."""

_SOURCES_AT_ONCE = 4096

_Rule = dict[int, tuple[tuple[int, int], ...]]
"""Kind of edge -> (state before, state after)."""

_ANY: Final = ((0, 0),)
_CARRIED: Final = ((0, 0), (1, 1))
_TO_0: Final = ((0, 0), (1, 0))
_TO_1: Final = ((0, 1), (1, 1))
_WRITES: Final[_Rule] = dict.fromkeys((WW, VISIBLE, FAN, PROCESS, REALTIME, BARRIER), _ANY)
_RULES: Final[dict[str, _Rule]] = {
    "G0": _WRITES,
    "G1c": _WRITES | {WR: _ANY},
    "G-nonadjacent": dict.fromkeys((WW, VISIBLE, WR, PROCESS, REALTIME), _TO_0)
    | dict.fromkeys((FAN, BARRIER), _CARRIED)
    | {RW: ((0, 1),)},
    "prefix-cycle": dict.fromkeys((WR, PROCESS, REALTIME), _TO_1)
    | dict.fromkeys((WW, VISIBLE), _TO_0)
    | dict.fromkeys((FAN, BARRIER), _CARRIED)
    | {RW: ((1, 0),)},
}


def find_any_cycle(name: str, count: int, edges: Edges, stops: Sequence[bool]) -> list[int]:
    """Return the edges of a cycle of class `name` or a worse one; empty if there is none.

    Nodes are 0 to `count` - 1; `stops` says which are transactions. For G-single the graph must
    have no G1c, which is worse.
    """
    if name == "G-single":
        return _g_single(count, edges)
    return _by_rule(_RULES[name], count, edges, stops)


def _by_rule(rule: _Rule, count: int, edges: Edges, stops: Sequence[bool]) -> list[int]:
    """Return the edges of a cycle that obeys `rule`; empty if there is none."""
    source, target, kind = edges.source, edges.target, edges.kind
    parts = [
        (np.flatnonzero(kind == ruled), before, after)
        for ruled, transitions in rule.items()
        for before, after in transitions
    ]
    origin = np.concatenate([edge for edge, _, _ in parts])
    start = np.concatenate([source[edge] * 2 + before for edge, before, _ in parts])
    end = np.concatenate([target[edge] * 2 + after for edge, _, after in parts])
    found = [part for part in components(count * 2, start, end) if len(part) > 1]
    if not found:
        return []
    smallest = min(found, key=len)
    member = np.zeros(count * 2, np.bool_)
    member[smallest] = True
    inside = np.flatnonzero(member[start] & member[end])
    leaving: dict[int, list[tuple[int, int]]] = {}
    for number in inside.tolist():
        leaving.setdefault(int(start[number]), []).append((int(end[number]), int(origin[number])))
    starts = [int(node) for node in smallest if stops[int(node) // 2]][:_STARTS_MAX]
    cycles = [_shortest_path(node, node, leaving) for node in starts]
    walk = min(cycles, key=len)
    return _simple(walk, rule, (source.tolist(), kind.tolist()), stops)


def _shortest_path(begin: int, goal: int, leaving: dict[int, list[tuple[int, int]]]) -> list[int]:
    """Return the edges of a shortest path with at least one edge; empty if there is none."""
    reached_by: dict[int, tuple[int, int]] = {}
    layer = [begin]
    while layer:
        following = []
        for node in layer:
            for reached, edge in leaving.get(node, ()):
                if reached in reached_by:
                    continue
                reached_by[reached] = (node, edge)
                if reached == goal:
                    return _path_back(reached_by, begin, goal)
                following.append(reached)
        layer = following
    return []


def _path_back(reached_by: dict[int, tuple[int, int]], begin: int, goal: int) -> list[int]:
    """Return the edges from `begin` to `goal`."""
    node, edge = reached_by[goal]
    edges = [edge]
    while node != begin:
        node, edge = reached_by[node]
        edges.append(edge)
    return edges[::-1]


def _simple(
    walk: list[int], rule: _Rule, edges: tuple[list[int], list[int]], stops: Sequence[bool]
) -> list[int]:
    """Return a part of the closed `walk` that obeys the rule and visits no transaction twice."""
    source, kind = edges
    while True:
        seen: dict[int, int] = {}
        repeated = next(
            (
                (seen[source[edge]], position)
                for position, edge in enumerate(walk)
                if stops[source[edge]] and seen.setdefault(source[edge], position) != position
            ),
            None,
        )
        if repeated is None:
            return walk
        first, second = repeated
        halves = (walk[first:second], walk[second:] + walk[:first])
        walk = next(half for half in halves if _obeys(half, rule, kind))


def _obeys(walk: list[int], rule: _Rule, kind: list[int]) -> bool:
    """Whether a closed walk obeys `rule`."""
    for begin in (0, 1):
        state: int | None = begin
        for edge in walk:
            state = dict(rule[kind[edge]]).get(state) if state is not None else None
        if state == begin:
            return True
    return False


def _g_single(count: int, edges: Edges) -> list[int]:
    """Return the edges of a cycle with one rw edge; empty if there is none."""
    source, target = edges.source.tolist(), edges.target.tolist()
    is_rw: Flags = edges.kind == RW
    after: dict[int, list[int]] = {}
    leaving: dict[int, list[tuple[int, int]]] = {}
    for edge in np.flatnonzero(~is_rw).tolist():
        after.setdefault(source[edge], []).append(target[edge])
        leaving.setdefault(source[edge], []).append((target[edge], edge))
    try:
        order = list(TopologicalSorter(after).static_order())
    except CycleError:
        return []
    rw_edges: dict[int, list[int]] = {}
    for edge in np.flatnonzero(is_rw).tolist():
        rw_edges.setdefault(source[edge], []).append(edge)
    sources = list(rw_edges)
    for begin in range(0, len(sources), _SOURCES_AT_ONCE):
        block = sources[begin : begin + _SOURCES_AT_ONCE]
        bits = {node: 1 << bit for bit, node in enumerate(block)}
        reached = [0] * count
        for node in order:
            sources_reached = bits.get(node, 0)
            for following in after.get(node, ()):
                sources_reached |= reached[following]
            reached[node] = sources_reached
        for node in block:
            for edge in rw_edges[node]:
                if reached[target[edge]] & bits[node] or target[edge] == node:
                    return [edge, *_shortest_path(target[edge], node, leaving)]
    return []
