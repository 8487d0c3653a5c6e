"""Searches for a version order that satisfies the claimed models, if several are possible.

The problem is NP-hard (Papadimitriou 1979), so the search is lazy, as in PolySI (Huang et al.
2023): choose an order, search for forbidden cycles (`cycles`), and add a clause for each cycle,
which excludes the combination of version orders that causes it. The variables are ``version a of
this key precedes version b``; a SAT solver returns the next order. Only keys on a cycle get
variables. All others keep their first order (`version_choices`), which is nearly always right if
the store respects real time, so often no solver is needed.

The search ends with an order without forbidden cycles, or with a contradiction: a few cycles of
which every order has at least one. The budget counts edges, so the result does not depend on the
speed of the machine.
"""

from collections.abc import Callable, Iterator
from itertools import combinations
from typing import Any, Literal

import msgspec

from reprise.harness.checkers.transactions.anomalies import Anomaly
from reprise.harness.checkers.transactions.cycle_candidates import (
    CycleCandidates,
    find_cycle_candidates,
)
from reprise.harness.checkers.transactions.cycles import find_cycles
from reprise.harness.checkers.transactions.graph import RW, WW
from reprise.harness.checkers.transactions.history import Transactions
from reprise.harness.checkers.transactions.named_anomalies import add_special_names
from reprise.harness.checkers.transactions.path_automaton import CLASS_NAMES, PREFIX_NAMES
from reprise.harness.checkers.transactions.version_choices import Choices, Orders

EDGES_MAX = 50_000_000
"""Default budget in edges: about a minute at most."""

_ROUND_EDGES = 5_000
"""Fixed cost of a round, in edges."""

WRITERS_MAX = 400
"""Most writers of a key whose order the solver searches; each pair of them is a variable."""

Literals = tuple[tuple[int, int, int], ...]
"""(key, a, b): the version of transaction a precedes that of b."""


class OrderSearchResult(msgspec.Struct, frozen=True):
    """The result of a search: ``found`` an order, ``none`` exists (`cycles` is the contradiction),
    or why it is undecided.

    `rounds` is the number of orders tried, `doubtful` how many transactions may be on a cycle in
    the best of them.
    """

    outcome: Literal["found", "none", "out of budget", "too many writers", "no solver"]
    rounds: int
    doubtful: int
    cycles: tuple[Anomaly, ...] = ()


def search(
    transactions: Transactions,
    choices: Choices,
    forbidden: frozenset[str],
    endings: tuple[str, ...],
    edges_max: int = EDGES_MAX,
) -> OrderSearchResult:
    """Search for a version order without a cycle that has a `forbidden` name."""
    chosen: dict[int, list[int]] = {key: list(order) for key, order in choices.first.items()}
    solver: _Solver | None = None
    edges = rounds = 0
    doubtful = len(transactions.process)
    while True:
        graph = choices.graph(chosen)
        edges += _ROUND_EDGES + len(graph.edges.source)
        rounds += 1
        suspected = find_cycle_candidates(graph, transactions)
        doubtful = min(doubtful, int((suspected.nodes < graph.transactions).sum()))
        cycles = _forbidden_cycles(suspected, transactions, endings, forbidden)
        if not cycles:
            return OrderSearchResult("found", rounds, doubtful)
        if edges > edges_max:
            return OrderSearchResult("out of budget", rounds, doubtful)
        solver = solver or _solver(choices)
        if solver is None:
            return OrderSearchResult("no solver", rounds, doubtful)
        for cycle in cycles:
            literals = _literals(cycle, transactions, choices)
            if any(len(chosen[key]) > WRITERS_MAX for key, _, _ in literals):
                return OrderSearchResult("too many writers", rounds, doubtful)
            solver.learn(literals, cycle)
        changed = solver.next_orders()
        if changed is None:
            return OrderSearchResult("none", rounds, doubtful, solver.contradiction())
        chosen |= changed


def _forbidden_cycles(
    suspected: CycleCandidates,
    transactions: Transactions,
    endings: tuple[str, ...],
    forbidden: frozenset[str],
) -> list[Anomaly]:
    """Return the cycles that have a `forbidden` name."""
    for names in (CLASS_NAMES, PREFIX_NAMES):
        found = find_cycles(suspected, transactions, endings, names)
        cycles = [
            cycle
            for cycle in add_special_names(found.cycles, transactions)
            if not forbidden.isdisjoint((cycle.name, *cycle.also))
        ]
        if cycles or not suspected.nodes.size:
            return cycles
    return []


def _literals(cycle: Anomaly, transactions: Transactions, choices: Choices) -> Literals:
    """Return the version orders that a cycle depends on."""
    found = []
    for step in cycle.steps:
        if step.kind not in (WW, RW):
            continue
        key = int(transactions.key[step.target_position])
        before = step.source if step.kind == WW else choices.writer_read(step.source_position)
        of_key = choices.first.get(key, ())
        if before in of_key and step.target in of_key and before != step.target:
            found.append((key, before, step.target))
    return tuple(dict.fromkeys(found))


class _Solver:
    """A SAT problem over version orders; switches for the cycles let a contradiction name them."""

    def __init__(self, choices: Choices, make: Callable[..., Any]) -> None:
        self._first = choices.first
        self._known = choices.known
        self._solver = make(name="glucose4", incr=False)
        self._variables: dict[tuple[int, int, int], int] = {}
        self._count = 0
        self._bounds: dict[int, tuple[int, int]] = {}
        self._answers: dict[int, list[bool]] = {}
        self._cycles: dict[int, Anomaly] = {}

    def learn(self, literals: Literals, cycle: Anomaly) -> None:
        """Add the clause that not all `literals` hold, as together they cause `cycle`."""
        for key, _, _ in literals:
            self._open_key(key)
        self._count += 1
        self._cycles[self._count] = cycle
        self._solver.add_clause([-self._count, *(-self._literal(*literal) for literal in literals)])

    def next_orders(self) -> Orders | None:
        """Return new orders for the keys whose answer changed, or None if no order is left."""
        changed: dict[int, list[int]] = {}
        while self._solver.solve(assumptions=list(self._cycles)):
            model = self._solver.get_model()
            cyclic = False
            for key, (begin, end) in self._bounds.items():
                answer = [number > 0 for number in model[begin - 1 : end]]
                answer += [True] * (end + 1 - begin - len(answer))
                if answer == self._answers.get(key):
                    continue
                self._answers[key] = answer
                changed[key] = self._sorted(key)
                for a, b, c in self._triangles(key, changed[key]):
                    cyclic = True
                    literals = ((key, a, b), (key, b, c), (key, c, a))
                    self._solver.add_clause([-self._literal(*literal) for literal in literals])
            if not cyclic:
                return changed
        return None

    def contradiction(self) -> tuple[Anomaly, ...]:
        """Return cycles of which every order has one, without those that can be left out."""
        kept = sorted(self._solver.get_core() or ())
        for switch in tuple(kept):
            fewer = [other for other in kept if other != switch]
            if not self._solver.solve(assumptions=fewer):
                kept = fewer
        return tuple(self._cycles[switch] for switch in kept)

    def _open_key(self, key: int) -> None:
        """Add variables for the order of each pair of writers of `key`."""
        if key in self._bounds:
            return
        begin = self._count + 1
        for a, b in combinations(self._first[key], 2):
            self._count += 1
            self._variables[key, a, b] = self._count
            for pair, literal in (((key, a, b), self._count), ((key, b, a), -self._count)):
                if pair in self._known:
                    self._solver.add_clause([literal])
        self._bounds[key] = begin, self._count
        self._solver.set_phases(list(range(begin, self._count + 1)))

    def _literal(self, key: int, a: int, b: int) -> int:
        """Return the literal for: the version of `a` precedes that of `b`."""
        number = self._variables.get((key, a, b))
        return number if number is not None else -self._variables[key, b, a]

    def _is_before(self, key: int, a: int, b: int) -> bool:
        """Whether `a` precedes `b` in the last answer."""
        literal = self._literal(key, a, b)
        return self._answers[key][abs(literal) - self._bounds[key][0]] == (literal > 0)

    def _sorted(self, key: int) -> list[int]:
        """Return the writers of `key` by how many others they precede: their order if there
        is one.
        """
        rows = self._first[key]
        wins = dict.fromkeys(rows, 0)
        for (a, b), is_first in zip(combinations(rows, 2), self._answers[key], strict=True):
            wins[a if is_first else b] += 1
        return sorted(rows, key=lambda row: -wins[row])

    def _triangles(self, key: int, order: list[int]) -> Iterator[tuple[int, int, int]]:
        """Yield cycles of three writers, for pairs whose answer contradicts `order`."""
        for at, row in enumerate(order):
            for earlier in order[:at]:
                if not self._is_before(key, row, earlier):
                    continue
                for middle in order:
                    closes = middle not in (row, earlier) and self._is_before(key, earlier, middle)
                    if closes and self._is_before(key, middle, row):
                        yield row, earlier, middle
                        break


def _solver(choices: Choices) -> _Solver | None:
    """Return a solver, or None if python-sat is not installed."""
    try:
        from pysat.solvers import Solver  # type: ignore[import-untyped]  # noqa: PLC0415 - an extra
    except ImportError:
        return None
    return _Solver(choices, Solver)
