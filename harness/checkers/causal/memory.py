"""Finds the bad patterns of causal memory, in which each session sees all writes in one order.

For each session, *hb* (happened-before) is the smallest order with two properties. It contains the
causal past of the session's last access. If a read of the session saw a write, every other write to
that register that precedes the read also precedes the write it saw. Forbidden are (Ahamad et al.
1995; Bouajjani et al. 2017):

* *CyclicHB*: an access that precedes itself;
* *WriteHBInitRead*: a read of the session that returned the initial value, with a write to its
  register before it.

The order is computed by adding missing edges until nothing changes. The first round is the causal
order, the same for all sessions. Each further round computes all vector clocks of a session again,
so n accesses in k sessions take n k² steps; weaker consistency models take n k. Therefore the total
number of accesses processed is limited, and the remaining sessions are reported as not checked.
"""

from collections.abc import Iterator

import msgspec
import numpy as np

from reprise.harness.checkers.causal.accesses import INITIAL, Accesses
from reprise.harness.checkers.causal.clocks import Clocks
from reprise.harness.checkers.causal.patterns import Pattern, causal_edges, causal_order
from reprise.harness.checkers.objects.acyclic import topological_order

PASSED_MAX = 15_000_000
"""Default limit on accesses processed by all rounds: 30 to 60 seconds."""


class CausalMemoryResult(msgspec.Struct, frozen=True):
    """The first pattern of each session that has one, and the number of sessions not checked."""

    patterns: list[Pattern]
    sessions_open: int


class _OutOfBudget(Exception):
    """The limit on processed accesses was reached."""


def check_causal_memory(accesses: Accesses, passed_max: int = PASSED_MAX) -> CausalMemoryResult:
    """Check all sessions. The causal order must have no cycle."""
    members: dict[int, list[int]] = {}
    for access, session in enumerate(accesses.session):
        members.setdefault(session, []).append(access)
    rounds = iter(range(max(1, passed_max // max(1, len(accesses)))))
    patterns: list[Pattern] = []
    edges = list(causal_edges(accesses))
    causal = Clocks(accesses, causal_order(accesses)[0])
    for checked, own in enumerate(members.values()):
        try:
            pattern = _of_session(accesses, own, edges, causal, rounds)
        except _OutOfBudget:
            return CausalMemoryResult(patterns, len(members) - checked)
        if pattern is not None:
            patterns.append(pattern)
    return CausalMemoryResult(patterns, 0)


def _of_session(
    accesses: Accesses,
    own: list[int],
    edges: list[tuple[int, int]],
    clocks: Clocks,
    rounds: Iterator[int],
) -> Pattern | None:
    """Return the first pattern of a session, given its accesses `own`; `edges` and `clocks` are
    those of the causal order.
    """
    past: dict[int, None] = {}
    order = clocks.order
    reads = np.array(
        [access for access in own if accesses.saw[access] >= 0 or accesses.saw[access] == INITIAL],
        np.int64,
    )
    saw = np.array(accesses.saw, np.int64)
    further: dict[int, list[int]] = {}
    for _ in rounds:
        if further:
            added = [(before, write) for write, befores in further.items() for before in befores]
            place = clocks.place
            if any(place[before] >= place[write] for before, write in added):
                order, cycle = topological_order(len(accesses), [*edges, *added])
                if cycle:
                    return Pattern("CyclicHB", tuple(cycle))
            past = past or _past(accesses, own[-1])
            clocks = clocks.extended([access for access in order if access in past], further)
        found = clocks.overtaking(reads)
        unseen = np.flatnonzero(saw[found.reads] == INITIAL)
        if len(unseen):
            first = unseen[0]
            return Pattern("WriteHBInitRead", (int(found.writes[first]), int(found.reads[first])))
        if not len(found.reads):
            return None
        pairs = zip(found.writes.tolist(), saw[found.reads].tolist(), strict=True)
        for before, write in dict.fromkeys(pairs):
            further.setdefault(write, []).append(before)
    raise _OutOfBudget


def _past(accesses: Accesses, last: int) -> dict[int, None]:
    """Return the causal past of an access, including itself."""
    found = {last: None}
    waiting = [last]
    while waiting:
        for before in accesses.before(waiting.pop()):
            if before not in found:
                found[before] = None
                waiting.append(before)
    return found
