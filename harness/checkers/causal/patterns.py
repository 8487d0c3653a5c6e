"""Finds the bad patterns of causal consistency and causal convergence.

The causal order *co* is the transitive closure of session order and of the order from each write to
the reads that saw it. With unique values a history is causally consistent exactly if it has none of
these patterns (Bouajjani, Enea, Guerraoui, Hamza: POPL 2017):

* *ThinAirRead*: a read of a value that was never written;
* *CyclicCO*: an access that precedes itself;
* *WriteCOInitRead*: a read of the initial value, with a write to the register in its past;
* *WriteCORead*: a read that saw a write, with a later write to the register in its past.

It is causally convergent (all replicas agree on one order of writes) if it also has no

* *CyclicCF*: a cycle of causal order and *conflicts*: a write in the past of a read precedes the
  write that the read saw.

For each session and register only the last write in the past of a read matters (see `clocks`), so
the time is proportional to accesses times sessions.
"""

from collections.abc import Iterator

import msgspec
import numpy as np

from reprise.harness.checkers.causal.accesses import INITIAL, THIN_AIR, WRITE, Accesses
from reprise.harness.checkers.causal.clocks import Clocks, NewerWrites
from reprise.harness.checkers.objects.acyclic import Ordered, topological_order


class Pattern(msgspec.Struct, frozen=True):
    """One bad pattern and the accesses that form it.

    They are a read alone, a cycle in order, or (the write that was hidden, the write that hides it,
    the read).
    """

    name: str
    accesses: tuple[int, ...]


def causal_edges(accesses: Accesses) -> Iterator[tuple[int, int]]:
    """Yield the pairs (before, after) of direct causal order."""
    for access in range(len(accesses)):
        for before in accesses.before(access):
            yield before, access


def causal_order(accesses: Accesses) -> Ordered:
    """Return the accesses in an order that fits the causal one, or a cycle."""
    order = _in_time(accesses)
    return (order, []) if order else topological_order(len(accesses), causal_edges(accesses))


def causal_consistency_patterns(
    accesses: Accesses,
) -> tuple[list[Pattern], Clocks | None, NewerWrites | None]:
    """Return the patterns that causal consistency forbids, clocks, and newer writes that reads
    missed.

    The latter two are None if the causal order has a cycle.
    """
    found = [
        Pattern("ThinAirRead", (access,))
        for access, saw in enumerate(accesses.saw)
        if saw == THIN_AIR
    ]
    order, cycle = causal_order(accesses)
    if cycle:
        return [*found, Pattern("CyclicCO", tuple(cycle))], None, None
    clocks = Clocks(accesses, order)
    overtaken = clocks.overtaking(clocks.informative_reads())
    return [*found, *_hidden(accesses, clocks, overtaken)], clocks, overtaken


def _in_time(accesses: Accesses) -> list[int]:
    """Return writes by invocation and reads by return; empty if a read saw a later write.

    This is a topological order that needs no graph search.
    """
    operations = accesses.operations
    time = [
        operation.called if saw == WRITE else operation.returned
        for operation, saw in zip(operations, accesses.saw, strict=True)
    ]
    if any(time[before] > time[access] for before, access in causal_edges(accesses)):
        return []
    return sorted(range(len(accesses)), key=time.__getitem__)


def _hidden(accesses: Accesses, clocks: Clocks, overtaken: NewerWrites) -> Iterator[Pattern]:
    """Yield one pattern for each read that saw a value which a write in its past had replaced."""
    saw = np.array(accesses.saw, np.int64)[overtaken.reads]
    hidden = saw == INITIAL
    known = np.flatnonzero(saw >= 0)
    hidden[known] = clocks.precedes(saw[known], overtaken.writes[known])
    reported: dict[int, None] = {}
    for index in np.flatnonzero(hidden).tolist():
        read, write = int(overtaken.reads[index]), int(overtaken.writes[index])
        if read in reported:
            continue
        reported[read] = None
        if saw[index] == INITIAL:
            yield Pattern("WriteCOInitRead", (write, read))
        else:
            yield Pattern("WriteCORead", (int(saw[index]), write, read))


def conflict_cycle(accesses: Accesses, clocks: Clocks, overtaken: NewerWrites) -> list[Pattern]:
    """Return a cycle of causal order and conflicts, if there is one."""
    saw = np.array(accesses.saw, np.int64)[overtaken.reads]
    known = saw >= 0
    count = len(accesses)
    first, second = np.divmod(np.unique(overtaken.writes[known] * count + saw[known]), count)
    if (clocks.place[first] < clocks.place[second]).all():
        return []
    conflicts = zip(first.tolist(), second.tolist(), strict=True)
    _, cycle = topological_order(len(accesses), [*causal_edges(accesses), *conflicts])
    return [Pattern("CyclicCF", tuple(cycle))] if cycle else []
