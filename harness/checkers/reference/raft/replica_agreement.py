"""Checks replica agreement and snapshot fidelity: equal applied index, equal state hash.

Nodes report a state hash when they apply an entry, take or install a snapshot, and at the end of
the run. Where hashes for one (group, index) differ, `wrong_states` says who is wrong. A hash of 0
means "recovering" and is skipped, and so is a replica whose row was corrupted on purpose
(``reg.row_corrupt``) until its store is rebuilt. The verdict is unknown if no two incarnations
could be compared.
"""

from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any

from reprise.cluster.trace import Applied, Event, HitPoint, Installed, SnapshotTaken, Started
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import ROW_CORRUPT
from reprise.harness.checkers.evidence import EVIDENCE_MAX, LastCrash, finding
from reprise.harness.checkers.memberships import members_at
from reprise.harness.checkers.raft.states import Origin, StateReport, WrongState, wrong_states
from reprise.harness.checkers.raft.violations import with_quotes
from reprise.harness.checkers.traits import Traits

Report = Applied | Installed | SnapshotTaken
"""Events with a state hash."""
_Incarnation = tuple[str, int]
"""(node, incarnation) that reported a hash."""


class Agreement:
    """Compares the state hashes of all replicas."""

    name = "agreement"
    # A state that differs once goes on to differ.
    traits = Traits(promise="nodes", first_explains_rest=True)
    needs_trace = True

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``hashes_compared``, ``snapshot_hashes_compared``."""
        first: dict[tuple[int, int], tuple[int, _Incarnation]] = {}
        differing_groups: set[int] = set()
        corrupt: dict[tuple[str, int], None] = {}
        applied = snapshots = 0
        for event in _reports(run.trace, corrupt):
            incarnation = (event.node, event.incarnation)
            group_index = (event.group, event.index)
            known = first.setdefault(group_index, (event.state_hash, incarnation))
            if type(event) is not Applied:
                snapshots += 1
            elif known[1] != incarnation:
                applied += 1
            if known[0] != event.state_hash:
                differing_groups.add(event.group)
        evidence = self._mismatch_findings(run, differing_groups) if differing_groups else []
        applied += self._check_final_state(run, first, evidence, corrupt)
        facts = {"hashes_compared": applied + snapshots, "snapshot_hashes_compared": snapshots}
        if evidence:
            return Verdict(valid=False, facts=facts, evidence=evidence[:EVIDENCE_MAX])
        if not applied and len(members_at(run.trace, 0, 0, run.nodes).voters) > 1:
            what = "no two replicas reported their state at the same applied index"
            evidence = [finding(self.name, "stimulus", what)]
            return Verdict(valid="unknown", facts=facts, evidence=evidence)
        return Verdict(valid=True, facts=facts)

    def _check_final_state(
        self,
        run: Run,
        first: dict[tuple[int, int], tuple[int, _Incarnation]],
        evidence: list[dict[str, Any]],
        corrupt: Mapping[tuple[str, int], None],
    ) -> int:
        """Compare the final states of the nodes; return the number of comparisons."""
        compared = 0
        for node, groups in run.final_state.items():
            for state in groups.values():
                state_hash = state["state_hash"]
                skipped = state["recovering"] or (node, state["group"]) in corrupt
                if not state_hash or skipped:
                    continue
                where = (state["group"], state["applied"])
                incarnation = (node, state["incarnation"])
                known = first.setdefault(where, (state_hash, incarnation))
                compared += known[1] != incarnation
                if known[0] != state_hash:
                    what = (
                        f"{node} ends at entry {where[1]} with another state than {known[1][0]} had"
                    )
                    fields: dict[str, Any] = {"node": node, "group": where[0], "index": where[1]}
                    evidence.append(finding(self.name, "replicas-agree", what, **fields))
        return compared

    def _mismatch_findings(self, run: Run, groups: AbstractSet[int]) -> list[dict[str, Any]]:
        """Return a finding for each event with another state than the right one at its entry."""
        reports = [
            StateReport(event, event.index, event.state_hash, _ORIGINS[type(event)])
            for event in _reports(run.trace, {})
        ]
        wrong_by_event = {
            id(wrong.report.event): wrong
            for group in groups
            for wrong in wrong_states([each for each in reports if each.event.group == group])
        }
        evidence: list[dict[str, Any]] = []
        crashes = LastCrash()
        for event in run.trace:
            crashes.observe(event)
            if wrong := wrong_by_event.get(id(event)):
                evidence.append(self._mismatch_finding(wrong, crashes))
        return evidence

    def _mismatch_finding(self, wrong: WrongState, crashes: LastCrash) -> dict[str, Any]:
        event, right = wrong.report.event, wrong.right[0]
        invariant, text = _HASH_EVENTS[type(event)]
        what = f"{event.node} {text.format(index=wrong.report.index)} than {wrong.others}"
        return finding(
            self.name,
            invariant,
            with_quotes(what, event, right.event),
            event,
            crash_point=crashes.of(event.node),
            state_hash=f"{wrong.report.state:016x}",
            expected_hash=f"{right.state:016x}",
            **wrong.doubt,
        )


def _reports(trace: Sequence[Event], corrupt: dict[tuple[str, int], None]) -> Iterator[Report]:
    """Yield the events that report a state. `corrupt` is kept up to date: replicas whose row was
    corrupted on purpose are left out until their store is rebuilt.
    """
    for event in trace:
        if type(event) is Applied:
            if event.decision == "halt":
                continue
        elif type(event) is Installed:
            corrupt.pop((event.node, event.group), None)
        elif type(event) is not SnapshotTaken:
            if type(event) is HitPoint and event.point == ROW_CORRUPT:
                corrupt[event.node, event.group] = None
            elif type(event) is Started and event.restored:
                corrupt.pop((event.node, event.group), None)
            continue
        if event.state_hash and not (corrupt and (event.node, event.group) in corrupt):
            yield event


_ORIGINS: dict[type, Origin] = {Applied: "applied", Installed: "loaded", SnapshotTaken: "saved"}
_HASH_EVENTS: dict[type, tuple[str, str]] = {
    Applied: ("replicas-agree", "has another state after entry {index}"),
    SnapshotTaken: (
        "snapshot-matches-state",
        "wrote a snapshot at entry {index} with another state",
    ),
    Installed: (
        "snapshot-matches-state",
        "installed a snapshot at entry {index} with another state",
    ),
}
"""Event with a state hash -> the invariant that a mismatch violates, and the text of
the finding.
"""
