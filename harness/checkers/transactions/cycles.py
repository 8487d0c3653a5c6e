"""Finds the shortest cycle of each class in the dependency graph.

The class of a cycle (Adya 1999, Cerone & Gotsman 2018) follows from the kinds of its edges:

* ``G0``: only ww edges (or visible-write edges, see `weak_registers`); ``G1c``: ww and wr;
* ``G-single``: exactly one rw; ``G-nonadjacent``: several, no two adjacent; ``G2-item``: two
  adjacent;
* ``prefix-cycle``, searched separately: each rw directly follows a wr or process order;
* the suffix ``-process`` means that the cycle needs process order, ``-realtime`` that it needs real
  time.

A cycle is omitted if a cycle of the same or a worse class, no longer and with no stronger order,
shares a transaction with it.

The search runs level by level; each level adds kinds of edges and searches its strongly connected
components. Every cycle has an edge that leads backward in the guessed order (see
`cycle_candidates`), so a breadth-first search starts at each such edge and returns to its source.
Its state is (node, state of the `path_automaton`). Hubs do not count towards the length. A cycle
that visits a transaction twice consists of shorter cycles with their own classes, and is omitted.

A badly broken store has thousands of components, or one that contains the whole history. Small
components are searched first, and a level that has found something ends after `_VISITS_MAX` visits.
For the classes not found by then, `cycle_existence` decides whether there is any cycle, so no
excluded model is missed.
"""

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.anomalies import NAMED_MAX, Anomaly, CycleEdge
from reprise.harness.checkers.transactions.cycle_candidates import CycleCandidates, components
from reprise.harness.checkers.transactions.cycle_existence import find_any_cycle
from reprise.harness.checkers.transactions.graph import (
    BARRIER,
    FAN,
    PROCESS,
    REALTIME,
    VISIBLE,
    WR,
    WW,
    Edges,
    with_process_order,
    with_real_time,
)
from reprise.harness.checkers.transactions.history import Flags, Integers, Transactions
from reprise.harness.checkers.transactions.lattice import ENDINGS
from reprise.harness.checkers.transactions.path_automaton import (
    CLASS_NAMES,
    CLASSES,
    DATA,
    PREFIX,
    PREFIX_NAMES,
    Automaton,
)

_VISITS_MAX = 1_000_000
"""Edges visited on one level before the search stops, if it has found a cycle."""

_LEVELS: tuple[tuple[str, tuple[int, ...], tuple[str, ...], Automaton], ...] = (
    ("", (WW, VISIBLE, FAN), CLASS_NAMES[:1], CLASSES),
    ("", (WW, WR, VISIBLE, FAN), CLASS_NAMES[1:2], CLASSES),
    ("", DATA, CLASS_NAMES[2:], CLASSES),
    ("-process", (*DATA, PROCESS), CLASS_NAMES, CLASSES),
    ("-realtime", (*DATA, PROCESS, REALTIME, BARRIER), CLASS_NAMES, CLASSES),
    ("", DATA, PREFIX_NAMES, PREFIX),
    ("-process", (*DATA, PROCESS), PREFIX_NAMES, PREFIX),
)
"""(suffix of the names, kinds of edges, classes to find, automaton that classifies)."""

_SEVERITY = {name: number for number, name in enumerate((*CLASS_NAMES, *PREFIX_NAMES))}
_NO_CLASS = len(_SEVERITY)
_NOWHERE = -1


class FoundCycles(msgspec.Struct, frozen=True):
    """Cycles, and whether the search for the shortest of every class was completed."""

    cycles: list[Anomaly]
    complete: bool


class _Cycle(msgspec.Struct, frozen=True):
    """A cycle: class, severity (0 is the worst), index of its suffix in `ENDINGS`, and edges."""

    name: str
    severity: int
    order: int
    steps: tuple[CycleEdge, ...]


class _Search:
    """Searches the components of one level."""

    def __init__(self, rows: Integers, count: int, edges: Edges, automaton: Automaton) -> None:
        """`rows` are the transactions of the first nodes, negative for hubs; all other nodes are
        hubs.
        """
        self._rows = rows.tolist()
        self._is_transaction = [row >= 0 for row in self._rows] + [False] * (count - len(rows))
        self.edges = edges
        self._source = edges.source.tolist()
        self._target = edges.target.tolist()
        self._kind = edges.kind.tolist()
        self._next_state = automaton.longer
        self._names = automaton.names
        self.visits = 0

    def leaving(self, inside: list[int]) -> dict[int, list[int]]:
        """Return node -> outgoing edges, for the edges `inside` a component."""
        found: dict[int, list[int]] = {}
        for edge in inside:
            found.setdefault(self._source[edge], []).append(edge)
        return found

    def from_edge(
        self, anchor: int, leaving: dict[int, list[int]], wanted: dict[str, str], *, may_stop: bool
    ) -> dict[str, list[int]]:
        """Return class -> edges of the shortest cycle through `anchor`.

        `wanted` maps the classes to find to their suffix. With `may_stop` the search may end at the
        visit limit without a result.
        """
        goal = self._source[anchor]
        next_state, states = self._next_state, len(self._next_state)
        start = self._target[anchor] * states + next_state[0][self._kind[anchor]]
        reached_by: dict[int, tuple[int, int]] = {start: (_NOWHERE, anchor)}
        found: dict[str, list[int]] = {}
        layer = [start]
        while layer and len(found) < len(wanted):
            if self.visits > _VISITS_MAX and (may_stop or found):
                break
            next_layer: list[int] = []
            for position in layer:
                node, state = divmod(position, states)
                edges = leaving.get(node, ())
                self.visits += len(edges)
                for edge in edges:
                    following_state = next_state[state][self._kind[edge]]
                    target = self._target[edge]
                    if target == goal:
                        name, ending = self._names[following_state]
                        if wanted.get(name) == ending and name not in found:
                            found[name] = self._path_to(reached_by, position, edge)
                        continue
                    reached = target * states + following_state
                    if reached not in reached_by:
                        reached_by[reached] = (position, edge)
                        (next_layer if self._is_transaction[target] else layer).append(reached)
            layer = next_layer
        return found

    @staticmethod
    def _path_to(reached_by: dict[int, tuple[int, int]], position: int, last: int) -> list[int]:
        """Return the edges from the start of the search to `position`, followed by `last`."""
        edges = [last]
        while position != _NOWHERE:
            position, edge = reached_by[position]
            edges.append(edge)
        return edges[::-1]

    def any_of(self, name: str, count: int) -> _Cycle | None:
        """Return any cycle of class `name` or a worse one; None if there is none."""
        walk = find_any_cycle(name, count, self.edges, self._is_transaction)
        if not walk:
            return None
        state = 0
        for edge in walk:
            state = self._next_state[state][self._kind[edge]]
        name, ending = self._names[state]
        return _Cycle(name, _SEVERITY[name], ENDINGS.index(ending), self.steps(walk))

    def steps(self, cycle: list[int]) -> tuple[CycleEdge, ...]:
        """Return the cycle without hubs, from its first transaction on; empty if it visits one
        twice.
        """
        begin = next(i for i, edge in enumerate(cycle) if self._is_transaction[self._source[edge]])
        cycle = cycle[begin:] + cycle[:begin]
        steps = []
        first = cycle[0]
        for edge in cycle:
            if self._is_transaction[self._source[edge]]:
                first = edge
            if self._is_transaction[self._target[edge]]:
                steps.append(
                    CycleEdge(
                        self._kind[first],
                        self._rows[self._source[first]],
                        self._rows[self._target[edge]],
                        int(self.edges.source_position[first]),
                        int(self.edges.target_position[edge]),
                    )
                )
        if len({step.source for step in steps}) < len(steps):
            return ()
        lowest = min(range(len(steps)), key=lambda number: steps[number].source)
        return tuple(steps[lowest:] + steps[:lowest])


def find_cycles(
    suspected: CycleCandidates,
    transactions: Transactions,
    endings: tuple[str, ...],
    names: tuple[str, ...] = CLASS_NAMES,
) -> FoundCycles:
    """Find the shortest cycle of each class.

    `endings` are the suffixes to search for (of ``""``, ``-process``, ``-realtime``), `names` is
    `CLASS_NAMES` or `PREFIX_NAMES`. Nodes of `suspected` that are not rows of `transactions` are
    hubs; several nodes may represent the same transaction. If data dependencies alone give a
    component a cycle of some class, milder classes that need more order are not searched in it.
    """
    if not len(suspected.nodes):
        return FoundCycles([], complete=True)
    count = len(suspected.nodes)
    rows = np.where(suspected.nodes < len(transactions.process), suspected.nodes, -1)
    edges = suspected.edges
    cycles: list[_Cycle] = []
    worst: dict[int, int] = {}
    complete = True
    for ending, kinds, classes, automaton in _LEVELS:
        if ending not in endings or not set(classes) <= set(names):
            continue
        if ending == "-process":
            edges = with_process_order(suspected.edges, rows, transactions)
        elif ending == "-realtime":
            edges = with_process_order(suspected.edges, rows, transactions)
            edges, count = with_real_time(edges, rows, transactions)
        backward = np.zeros(len(edges.source), np.bool_)
        backward[: len(suspected.backward)] = suspected.backward
        chosen = np.isin(edges.kind, kinds)
        search = _Search(rows, count, edges.where(chosen), automaton)
        level, all_tried = _search_level(search, count, backward[chosen], (ending, classes), worst)
        if not all_tried:
            known = {(cycle.name, cycle.order) for cycle in cycles}
            decided = _first_existing(search, count, classes, level)
            level += [found for found in decided if (found.name, found.order) not in known]
        complete = complete and all_tried
        cycles += level
    kept = [cycle for cycle in cycles if not _is_redundant(cycle, cycles)]
    return FoundCycles(
        [
            Anomaly(
                name=cycle.name + ENDINGS[cycle.order],
                transactions=tuple(step.source for step in cycle.steps),
                steps=cycle.steps,
            )
            for cycle in kept
        ],
        complete,
    )


def _first_existing(
    search: _Search, count: int, classes: tuple[str, ...], level: list[_Cycle]
) -> list[_Cycle]:
    """Return the worst cycle that the stopped search of a level missed, if it is worse than all
    found.
    """
    found = {cycle.name for cycle in level}
    for name in classes:
        if name in found or name == CLASS_NAMES[-1]:
            return []
        cycle = search.any_of(name, count)
        if cycle is not None:
            return [cycle]
    return []


def _is_redundant(cycle: _Cycle, cycles: list[_Cycle]) -> bool:
    """Whether another cycle, no milder, no longer and with no stronger order, shares
    a transaction.
    """
    members = {step.source for step in cycle.steps}
    return any(
        other is not cycle
        and other.severity <= cycle.severity
        and other.order <= cycle.order
        and len(other.steps) <= len(cycle.steps)
        and any(step.source in members for step in other.steps)
        for other in cycles
    )


def _search_level(
    search: _Search,
    count: int,
    backward: Flags,
    names: tuple[str, tuple[str, ...]],
    worst: dict[int, int],
) -> tuple[list[_Cycle], bool]:
    """Search the components of a level; return the cycles, and whether the search was completed.

    `worst` holds for each node the worst class that data dependencies alone gave its component, and
    is updated.
    """
    ending, classes = names
    edges = search.edges
    member = np.full(count, -1)
    parts = components(count, edges.source, edges.target)
    for number, part in enumerate(parts):
        member[part] = number
    of_edge = np.where(member[edges.source] == member[edges.target], member[edges.source], -1)
    order = np.argsort(of_edge, kind="stable")
    bounds = np.searchsorted(of_edge[order], np.arange(len(parts) + 1))
    by_name: dict[str, list[tuple[CycleEdge, ...]]] = {}
    for number in sorted(range(len(parts)), key=lambda number: len(parts[number])):
        part = parts[number]
        if all(len(by_name.get(name, ())) >= NAMED_MAX for name in classes):
            break
        inside = order[bounds[number] : bounds[number + 1]]
        mildest = min((worst.get(node, _NO_CLASS) for node in part), default=_NO_CLASS)
        wanted = {name: ending for name in classes if not ending or _SEVERITY[name] < mildest}
        if not wanted:
            continue
        best = _in_component(
            search,
            inside.tolist(),
            inside[backward[inside]],
            wanted,
            may_stop=mildest < _NO_CLASS or bool(by_name),
        )
        for name, steps in best.items():
            by_name.setdefault(name, []).append(steps)
        if best and not ending:
            reached = min(mildest, *map(_SEVERITY.__getitem__, best))
            worst.update(dict.fromkeys(part, reached))
    cycles = [
        _Cycle(name, _SEVERITY[name], ENDINGS.index(ending), steps)
        for name in classes
        for steps in sorted(by_name.get(name, []), key=len)[:NAMED_MAX]
    ]
    return cycles, search.visits <= _VISITS_MAX


def _in_component(
    search: _Search, inside: list[int], anchors: Integers, wanted: dict[str, str], *, may_stop: bool
) -> dict[str, tuple[CycleEdge, ...]]:
    """Return class -> the shortest cycle of that class in one component."""
    leaving = search.leaving(inside)
    best: dict[str, tuple[CycleEdge, ...]] = {}
    for anchor in anchors.tolist():
        may_stop = may_stop or bool(best)
        if may_stop and search.visits > _VISITS_MAX:
            break
        found = search.from_edge(anchor, leaving, wanted, may_stop=may_stop)
        for name, cycle in found.items():
            steps = search.steps(cycle)
            if steps and (name not in best or len(steps) < len(best[name])):
                best[name] = steps
    return best
