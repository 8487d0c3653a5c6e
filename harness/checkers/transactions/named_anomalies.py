"""Finds cycles that also have a more specific name, because a weaker model forbids them.

`add_special_names` adds the names that follow from a cycle as found: write skew, G-monotonic,
G-cursor. But the shortest cycle of a class need not be the special one, so if a model could still
hold, `find_special_cycles` searches for its special case:

* G-cursor (Adya 1999): all edges are of one key. A G-single is searched in a graph with separate
  nodes for each key.
* G-update (Adya 1999): at most one transaction of the cycle is read-only. Read-only transactions
  are left out.
* prefix-cycle: the search of `cycles` with an automaton of its own.

If no transaction is a candidate for a cycle, nothing is searched, so a valid history costs nothing.
"""

from collections.abc import Callable, Iterable

import msgspec
import numpy as np

from reprise.harness.checkers.transactions.anomalies import Anomaly, CycleEdge
from reprise.harness.checkers.transactions.cycle_candidates import CycleCandidates
from reprise.harness.checkers.transactions.cycles import FoundCycles, find_cycles
from reprise.harness.checkers.transactions.graph import FAN, RW, WR, WW
from reprise.harness.checkers.transactions.history import WRITE, Flags, Transactions
from reprise.harness.checkers.transactions.lattice import ENDINGS, ruled_out
from reprise.harness.checkers.transactions.path_automaton import PREFIX_NAMES, order_of


def add_special_names(cycles: Iterable[Anomaly], transactions: Transactions) -> list[Anomaly]:
    """Return the cycles, with the names of the special cases that they are."""
    writing = _writing(transactions)
    return [_named(cycle, transactions, writing) for cycle in cycles]


def _named(anomaly: Anomaly, transactions: Transactions, writing: Flags) -> Anomaly:
    steps = anomaly.steps
    rw_edges = [number for number, step in enumerate(steps) if step.kind == RW]
    if not rw_edges:
        return anomaly
    order = max(order_of(step.kind) for step in steps)
    also = []
    before = [steps[number - 1] for number in rw_edges]
    if all(step.kind == WR or order_of(step.kind) for step in before):
        also.append(PREFIX_NAMES[0] + ENDINGS[order])
    if not order:
        also += [name for name, fits in _CONDITIONS.items() if fits(steps, transactions)]
        if sum(not writing[step.source] for step in steps) < 2:
            also.append("G-update")
    return msgspec.structs.replace(anomaly, also=tuple(n for n in also if n != anomaly.name))


def merge_cycles(cycles: Iterable[Anomaly], special: Iterable[Anomaly]) -> list[Anomaly]:
    """Return all cycles once; a special cycle that is already in `cycles` only adds its
    name there.
    """
    kept = list(cycles)
    numbers = {_path(cycle): number for number, cycle in enumerate(kept)}
    for cycle in special:
        number = numbers.get(_path(cycle))
        if number is None:
            kept.append(cycle)
        elif cycle.name not in (kept[number].name, *kept[number].also):
            also = (*kept[number].also, cycle.name)
            kept[number] = msgspec.structs.replace(kept[number], also=also)
    return kept


def _path(cycle: Anomaly) -> tuple[tuple[int, int, int], ...]:
    """Return the transactions of a cycle from the lowest on, and the order or rw edge
    between them.
    """
    edges = [
        (step.source, step.target, RW if step.kind == RW else -order_of(step.kind))
        for step in cycle.steps
    ]
    lowest = edges.index(min(edges))
    return (*edges[lowest:], *edges[:lowest])


def _keys(steps: Iterable[CycleEdge], transactions: Transactions) -> list[int]:
    """Return the key of each edge."""
    return [int(transactions.key[step.source_position]) for step in steps]


def _is_write_skew(steps: tuple[CycleEdge, ...], transactions: Transactions) -> bool:
    """Whether two transactions each missed a write of the other, of different keys."""
    skewed = len(steps) == 2 and all(step.kind == RW for step in steps)
    return skewed and len(set(_keys(steps, transactions))) == 2


def _is_cursor(steps: tuple[CycleEdge, ...], transactions: Transactions) -> bool:
    """Whether the cycle has one rw edge, only ww edges otherwise, and a single key."""
    kinds = sorted(step.kind for step in steps)
    one_rw = kinds == [*[WW] * (len(steps) - 1), RW]
    return one_rw and len(set(_keys(steps, transactions))) == 1


def _is_monotonic(steps: tuple[CycleEdge, ...], _: Transactions) -> bool:
    """Whether the only transaction that missed a write had seen what depends on it in an earlier
    read.
    """
    rw_edges = [number for number, step in enumerate(steps) if step.kind == RW]
    before = steps[rw_edges[0] - 1]
    read_before = before.target_position < steps[rw_edges[0]].source_position
    return len(rw_edges) == 1 and before.kind == WR and read_before


_CONDITIONS: dict[str, Callable[[tuple[CycleEdge, ...], Transactions], bool]] = {
    "write-skew": _is_write_skew,
    "G-cursor": _is_cursor,
    "G-monotonic": _is_monotonic,
}
"""Special case of a cycle of data dependencies -> its condition."""


def _writing(transactions: Transactions) -> Flags:
    """Return for each transaction whether it writes."""
    writing = np.zeros(len(transactions.process), np.bool_)
    writing[transactions.transaction[transactions.f == WRITE]] = True
    return writing


def find_special_cycles(
    suspected: CycleCandidates,
    transactions: Transactions,
    endings: tuple[str, ...],
    seen: Iterable[str],
) -> FoundCycles:
    """Search for special cases that rule out a model which the anomalies `seen` do not rule out."""
    cycles: list[Anomaly] = []
    complete = True
    known = list(seen)
    for model, ending, search in _SEARCHES:
        excluded = ruled_out(known)
        if ending not in endings or model in (*excluded.weakest, *excluded.also):
            continue
        found = search(suspected, transactions, ending)
        complete = complete and found.complete
        special = add_special_names(found.cycles, transactions)
        cycles += special
        known += [name for cycle in special for name in (cycle.name, *cycle.also)]
    return FoundCycles(cycles, complete)


def _in_one_key(suspected: CycleCandidates, transactions: Transactions, ending: str) -> FoundCycles:
    """Search for G-cursors: a G-single in the graph of a single key."""
    chosen = np.isin(suspected.edges.kind, (WW, RW, FAN))
    edges, backward = suspected.edges.where(chosen), suspected.backward[chosen]
    position = np.maximum(edges.source_position, edges.target_position)
    key = np.where(position >= 0, transactions.key[position], 0)
    width = len(transactions.keys) + 1
    hub = suspected.nodes >= len(transactions.process)
    ends = [
        end * width + np.where(hub[end], width - 1, key) for end in (edges.source, edges.target)
    ]
    codes, numbers = np.unique(np.concatenate(ends), return_inverse=True)
    renumbered = msgspec.structs.replace(
        edges, source=numbers[: len(backward)], target=numbers[len(backward) :]
    )
    split = CycleCandidates(suspected.nodes[codes // width], renumbered, backward)
    found = find_cycles(split, transactions, (ending,))
    cursors = [
        msgspec.structs.replace(cycle, name="G-cursor")
        for cycle in found.cycles
        if _is_cursor(cycle.steps, transactions)
    ]
    return FoundCycles(cursors, found.complete)


def _of_updates(suspected: CycleCandidates, transactions: Transactions, ending: str) -> FoundCycles:
    """Search for cycles of transactions that write."""
    hub = suspected.nodes >= len(transactions.process)
    kept = hub.copy()
    kept[~hub] = _writing(transactions)[suspected.nodes[~hub]]
    nodes = np.flatnonzero(kept)
    inside = kept[suspected.edges.source] & kept[suspected.edges.target]
    edges = suspected.edges.among(nodes, len(suspected.nodes))
    updates = CycleCandidates(suspected.nodes[nodes], edges, suspected.backward[inside])
    return find_cycles(updates, transactions, (ending,))


def _of_prefixes(
    suspected: CycleCandidates, transactions: Transactions, ending: str
) -> FoundCycles:
    """Search for prefix-cycles."""
    return find_cycles(suspected, transactions, (ending,), PREFIX_NAMES)


_SEARCHES = (
    ("cursor-stability", "", _in_one_key),
    ("update-serializable", "", _of_updates),
    ("prefix", "", _of_prefixes),
    ("strong-session-prefix", "-process", _of_prefixes),
)
"""(model that the special case rules out, suffix of its name, search)."""
