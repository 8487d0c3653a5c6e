"""Checks the four session guarantees for each key, if every value is written only once.

* *read-your-writes*: a read returns the session's own writes, or newer ones;
* *monotonic-reads*: a later read of a session returns what an earlier one returned, or something
  newer;
* *monotonic-writes*: the writes of a session take effect in its order;
* *writes-follow-reads*: a write takes effect after what its session had read before.

The history does not say which value is newer, so the checker decides whether some order of the
writes of each key satisfies all guarantees: each guarantee requires some writes to precede others,
and these constraints must have no cycle. The initial value comes first. All guarantees are checked
together, and if that fails, each one alone; two that hold alone may contradict each other.
Monotonic writes never fail alone, as only reads show the order of writes.

Keys are checked separately; `consistency` checks what follows across keys. All four together are
equivalent to causal consistency if they hold across keys (Brzezinski et al. 2004).

Source of the definitions: D. Terry et al., Session guarantees for weakly consistent replicated
data, PDIS 1994.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Final, Literal, get_args

from reprise.harness.checkers.causal.accesses import (
    AMBIGUOUS,
    INITIAL,
    THIN_AIR,
    WRITE,
    Accesses,
    accesses_of,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import capped, finding
from reprise.harness.checkers.objects.acyclic import topological_order
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import paired, shown

SessionGuarantee = Literal[
    "read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads"
]

GUARANTEES: Final[tuple[SessionGuarantee, ...]] = get_args(SessionGuarantee)

Reason = tuple[str, int, int]
"""The guarantee that requires an edge, and the two accesses of a session that cause it."""


class SessionGuarantees:
    """Checks session guarantees; see the module."""

    name = "session"
    traits = Traits(
        ticks=(
            Tick(
                "sessions kept their guarantees",
                "{session_accesses:operation}",
                counter="session_accesses",
            ),
        )
    )

    def __init__(
        self, guarantees: Sequence[SessionGuarantee] = GUARANTEES, *, keyed: bool = False
    ) -> None:
        """`keyed`: values are [key, value]."""
        self._guarantees = tuple(guarantees)
        self._keyed = keyed

    def check(self, run: Run) -> Verdict:
        """Return the verdict.

        Facts: ``session_accesses``, ``session_compared`` (guarantee -> accesses that it compared).
        """
        accesses = accesses_of(paired(run.history), keyed=self._keyed)
        constraints = {name: _Constraints(accesses, name) for name in self._guarantees}
        facts = {
            "session_accesses": len(accesses),
            "session_compared": {name: each.compared for name, each in constraints.items()},
        }
        evidence = [
            finding(
                self.name,
                "unexpected",
                accesses.unwritten(access),
                **shown(accesses.operations[access]),
            )
            for access, saw in enumerate(accesses.saw)
            if saw == THIN_AIR
        ]
        broken = []
        together = self._broken(accesses, list(constraints.values()))
        if together:
            alone = [self._broken(accesses, [constraint]) for constraint in constraints.values()]
            broken = [found for found in alone if found] or [together]
        evidence = [*broken, *evidence]
        if evidence:
            return Verdict(valid=False, facts=facts, evidence=capped(evidence))
        if AMBIGUOUS in accesses.saw:
            what = "a value was written twice to one register: unknown which write its reads saw"
            evidence.append(finding(self.name, "ambiguous-writes", what))
        if not any(constraint.compared for constraint in constraints.values()):
            what = "no session had operations that the guarantees compare"
            evidence.append(finding(self.name, "stimulus", what))
        return Verdict(valid="unknown" if evidence else True, facts=facts, evidence=evidence)

    def _broken(self, accesses: Accesses, constraints: list[_Constraints]) -> dict[str, Any] | None:
        """Return the finding if the constraints have a cycle."""
        edges, reasons, count = _combined(accesses, constraints)
        _, cycle = topological_order(count, edges)
        if not cycle:
            return None
        found = [reasons[pair] for pair in pairwise([*cycle, cycle[0]]) if pair in reasons]
        names = sorted({name for name, _, _ in found})
        between = sorted({access for _, first, second in found for access in (first, second)})
        what = "\n".join(
            [f"no order of writes satisfies {' and '.join(names)}:", *map(accesses.words, between)]
        )
        operations = [accesses.operations[access] for access in between]
        return finding(self.name, " and ".join(names), what, **shown(*operations))


def _combined(
    accesses: Accesses, constraints: list[_Constraints]
) -> tuple[list[tuple[int, int]], dict[tuple[int, int], Reason], int]:
    """Return all edges, their reasons, and the number of nodes (accesses, initial values, hubs)."""
    writes = len(accesses)
    edges = [(writes + accesses.key[write], write) for write in accesses.writes]
    reasons: dict[tuple[int, int], Reason] = {}
    count = writes + len(accesses.keys)
    for constraint in constraints:
        shift = count - writes - len(accesses.keys)

        def moved(node: int, shift: int = shift, begin: int = count - shift) -> int:
            return node + shift if node >= begin else node

        for (source, target), reason in constraint.reasons.items():
            pair = (moved(source), moved(target))
            edges.append(pair)
            reasons.setdefault(pair, reason)
        edges += [(moved(source), moved(target)) for source, target in constraint.chains]
        count += constraint.hubs
    return edges, reasons, count


class _Constraints:
    """The constraints of one guarantee, as edges between versions.

    A version is the write that produced it, or the node of a key's initial value. Constraints from
    all earlier writes or reads of a session go through a chain of hub nodes, so that the number of
    edges is linear.
    """

    def __init__(self, accesses: Accesses, guarantee: SessionGuarantee) -> None:
        self._accesses = accesses
        self._first_hub = len(accesses) + len(accesses.keys)
        self.hubs = 0
        self.compared = 0
        """Accesses with an earlier operation in their session that the guarantee compares them
        with.
        """
        self.reasons: dict[tuple[int, int], Reason] = {}
        self.chains: list[tuple[int, int]] = []
        self._name = guarantee
        by_session: dict[tuple[int, int], list[int]] = {}
        for access, saw in enumerate(accesses.saw):
            if saw in (WRITE, INITIAL) or saw >= 0:
                session_and_key = accesses.session[access], accesses.key[access]
                by_session.setdefault(session_and_key, []).append(access)
        add = {
            "read-your-writes": self._read_your_writes,
            "monotonic-reads": self._monotonic_reads,
            "monotonic-writes": self._monotonic_writes,
            "writes-follow-reads": self._writes_follow_reads,
        }[guarantee]
        for own in by_session.values():
            add(own)

    def _version(self, access: int) -> int:
        """Return the version that an access wrote or read."""
        saw = self._accesses.saw[access]
        if saw == WRITE:
            return access
        return saw if saw >= 0 else len(self._accesses) + self._accesses.key[access]

    def _require(self, source: int, target: int, first: int, second: int) -> None:
        """Add an edge, and the accesses that cause it."""
        self.reasons.setdefault((source, target), (self._name, first, second))

    def _hub(self, previous: int | None) -> int:
        """Return a new hub, linked to the previous one."""
        hub = self._first_hub + self.hubs
        self.hubs += 1
        if previous is not None:
            self.chains.append((previous, hub))
        return hub

    def _is_write(self, access: int) -> bool:
        return self._accesses.saw[access] == WRITE

    def _monotonic_reads(self, own: list[int]) -> None:
        reads = [access for access in own if not self._is_write(access)]
        self.compared += max(0, len(reads) - 1)
        for first, second in pairwise(reads):
            if self._version(first) != self._version(second):
                self._require(self._version(first), self._version(second), first, second)

    def _monotonic_writes(self, own: list[int]) -> None:
        writes = [access for access in own if self._is_write(access)]
        self.compared += max(0, len(writes) - 1)
        for first, second in pairwise(writes):
            self._require(first, second, first, second)

    def _writes_follow_reads(self, own: list[int]) -> None:
        hub: int | None = None
        read = -1
        for access in own:
            if not self._is_write(access):
                hub, read = self._hub(hub), access
                self._require(self._version(access), hub, access, access)
            elif hub is not None:
                self.compared += 1
                self._require(hub, access, read, access)

    def _read_your_writes(self, own: list[int]) -> None:
        """Require all own writes before a read to precede its version, except that
        version itself.
        """
        hubs: list[int] = []
        writes: list[int] = []
        index: dict[int, int] = {}
        required: dict[int, int] = {}
        """Version -> number of own writes that are already required to precede it."""
        for access in own:
            if self._is_write(access):
                index[access] = len(writes)
                writes.append(access)
                hubs.append(self._hub(hubs[-1] if hubs else None))
                self._require(access, hubs[-1], access, access)
                continue
            self.compared += bool(writes)
            version = self._version(access)
            before = index.get(version, len(writes))
            if before:
                self._require(hubs[before - 1], version, writes[before - 1], access)
            for write in writes[max(before + 1, required.get(version, 0)) :]:
                self._require(write, version, write, access)
            required[version] = len(writes)
