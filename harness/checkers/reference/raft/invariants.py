"""The safety invariants of Raft, checked event by event.

A simulator can call `RaftInvariants.observe` after each step; `RaftChecker` does so once the run is
over. Observing must take microseconds. So only terms and indexes are kept per node, and everything
else comes from the tree of entries in `committed_log`: since log matching is checked on every
append, comparing the last entry is enough to compare the whole path.

* The rules in `harness.checkers.raft`, which are also those for the events of a system.
* A leader commits only what a quorum of its configuration has on disk. This requires events of
  different nodes in causal order.
* The commit index of a node never decreases within one incarnation.
* The members follow the rules in `configurations`.
* The applied index on disk covers the entries whose effects are there.
* What a node reported as durable (its term, its committed entries) survives a restart.

A node may crash after a write and before reporting it, so a missing event is no violation.

Raft does not claim to survive a disk that was rolled back, exchanged or wiped on purpose. Lost
state on such a disk is no violation, but if the node rejoined instead of refusing to start, the
verdict is unknown.
"""

import zlib
from collections.abc import Callable
from typing import Any

from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    Event,
    Fault,
    HitPoint,
    Installed,
    ReadAnswered,
    ReadAsked,
    ReadConfirmed,
    Reconfigured,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    VoteDecided,
)
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import is_file_damage
from reprise.harness.checkers.evidence import LastCrash, capped, finding
from reprise.harness.checkers.invariant_names import PERSISTENCE
from reprise.harness.checkers.memberships import TracedMembers, members_of
from reprise.harness.checkers.raft.apply_order import ApplyOrder
from reprise.harness.checkers.raft.commits import NOTHING, CommitRules, Reached
from reprise.harness.checkers.raft.elections import ElectionRules, LogEnd
from reprise.harness.checkers.raft.entries import UNKNOWN, EntryRules
from reprise.harness.checkers.raft.persistence import lost_entry, lost_term
from reprise.harness.checkers.raft.violations import Report, with_quotes
from reprise.harness.checkers.reference.raft.committed_log import GroupLog, TracedLog
from reprise.harness.checkers.reference.raft.configurations import ConfigurationRules
from reprise.harness.checkers.traits import Traits


class _Member(TracedLog):
    """One replica: its log, and the state that it must not lose."""

    def __init__(self) -> None:
        super().__init__()
        self.role = "follower"
        self.term = 0
        self.commit = 0
        self.configurations: list[TracedMembers] = []
        """By index; the last one is in force."""
        self.durable_last = 0
        self.durable_term = 0
        self.appended: Appended | None = None
        self.synced: Appended | None = None
        """Its newest write to the log, and the newest that was durable."""
        self.stored = 0
        """The last entry whose effect it stored together with the applied index."""
        self.reads: dict[int, Reached] = {}
        """Request -> what was committed when the read was asked for."""

    def holds(self, index: int, term: int) -> bool:
        """Return whether the log has the entry (index, term) on disk, as far as the trace reports
        it.
        """
        return self.durable_last >= index and self.terms.get(index, term) in (term, UNKNOWN)


class _Group:
    """One raft group."""

    def __init__(self, report: Report) -> None:
        self.log = GroupLog()
        self.elections = ElectionRules(report)
        self.commits = CommitRules(report)
        self.entries = EntryRules(self.log, report, digest_of=zlib.crc32)
        self.order = ApplyOrder(report)
        self.changes = ConfigurationRules(self.log, report)
        self.members: dict[str, _Member] = {}
        self.newest_commit: Committed | None = None

    def holders(self, index: int, term: int) -> list[str]:
        """Return the nodes that have an entry on disk."""
        return [name for name, member in self.members.items() if member.holds(index, term)]


class RaftInvariants:
    """Checks events one by one; `violations` holds the findings, `entries_committed` counts what
    was tested.
    """

    name = "raft"
    traits = Traits(promise="nodes")

    def __init__(self) -> None:
        self.violations: list[dict[str, Any]] = []
        self._groups: dict[int, _Group] = {}
        self._crashes = LastCrash()
        self._damaged: dict[tuple[str, int], bool] = {}
        """(node, group) -> whether files were damaged on purpose since the last start."""
        self._lost_state: dict[str, dict[str, Any]] = {}
        """Node -> finding about state lost on its damaged disk, until the node refuses to run."""
        self._refused = 0
        self._handlers: dict[type, Callable[[Any], None]] = {
            Applied: self._applied,
            Appended: self._appended,
            Committed: self._committed,
            Fault: self._fault,
            HitPoint: self._crashes.observe,
            Installed: self._installed,
            ReadAnswered: self._read_answered,
            ReadAsked: self._read_asked,
            ReadConfirmed: self._read_confirmed,
            Reconfigured: self._reconfigured,
            RoleChanged: self._role_changed,
            SnapshotTaken: self._snapshot_taken,
            Started: self._started,
            Stopped: self._stopped,
            VoteDecided: self._voted,
        }

    def observe(self, event: Event) -> None:
        """Check the next event of the run and add any violation to `violations`."""
        handler = self._handlers.get(type(event))
        if handler is not None:
            handler(event)

    @property
    def entries_committed(self) -> int:
        """Number of committed entries in all groups."""
        return sum(group.log.commit for group in self._groups.values())

    def verdict(self) -> Verdict:
        """Return the verdict so far; ``unknown`` if nothing was committed, or if a node rejoined
        with lost state.
        """
        facts = {
            "forgetful_disks": self._refused + len(self._lost_state),
            "forgetful_disks_refused": self._refused,
            "entries_committed": self.entries_committed,
            "terms_with_leader": sum(
                len(group.elections.leaders) for group in self._groups.values()
            ),
        }
        if self.violations:
            return Verdict(valid=False, facts=facts, evidence=capped(self.violations))
        if not self.entries_committed:
            what = "no entry was committed, so nothing was tested"
            evidence = [finding(self.name, "stimulus", what)]
            return Verdict(valid="unknown", facts=facts, evidence=evidence)
        if self._lost_state:
            return Verdict(valid="unknown", facts=facts, evidence=list(self._lost_state.values()))
        return Verdict(valid=True, facts=facts)

    # -- one handler for each kind of event ------------------------------------------------------

    def _find(self, event: Event) -> tuple[_Group, _Member]:
        group = self._groups.get(event.group)
        if group is None:
            group = self._groups[event.group] = _Group(self._violation)
        member = group.members.get(event.node)
        if member is None:
            member = group.members[event.node] = _Member()
        return group, member

    def _appended(self, event: Appended) -> None:
        group, member = self._find(event)
        first = event.entries[0][0]
        if first <= member.last and member.role == "leader":
            group.entries.leader_appended(event, member.term, first, member.appended)
        conflict = group.log.append(member, event)
        member.appended = event
        if event.durable:
            member.durable_last = member.last
            member.durable_term, member.synced = member.term, event
        elif first <= member.durable_last:
            member.durable_last = first - 1
        if conflict is not None:
            group.entries.contradicted(event, conflict)
        elif member.configurations:
            group.changes.appended(event, member.configurations[-1])
            if member.role == "leader":
                group.changes.proposed(event, group.holders)

    def _committed(self, event: Committed) -> None:
        group, member = self._find(event)
        index = event.index
        if index < member.commit:
            what = f"{event.node} reports commit index {index} after {member.commit}"
            self._violation("commit monotone", what, event)
        member.commit = index
        if event.term == member.term and member.role == "leader":
            self._check_quorum(group, member, event)
        if event.counted_term:
            _check_count(group, member, event)
        log = group.log
        if index > log.commit:
            group.commits.committed(event, member.term, index)
            group.newest_commit = event
        conflict = log.commit_to(index, event.term, event)
        if conflict is not None:
            group.entries.contradicted(event, conflict)

    def _check_quorum(self, group: _Group, leader: _Member, event: Committed) -> None:
        """Check that a quorum has the committed entry on disk.

        A leader counts by a configuration in force at the entry or later; no event says which one.
        """
        index, term = event.index, event.term
        configurations = leader.configurations
        members = group.members
        if configurations and not configurations[-1].outgoing:
            # Fast path for the usual case, because this runs at every commit.
            voters = configurations[-1].voters
            missing = len(voters) // 2 + 1
            for name in voters:
                member = members.get(name)
                if member is not None and member.holds(index, term):
                    missing -= 1
                    if not missing:
                        return
        holders = group.holders(index, term)
        for position in range(len(configurations) - 1, -1, -1):
            if configurations[position].has(holders):
                return
            if configurations[position].index <= index:
                break
        if configurations:
            what = (
                f"{event.node}, leader of term {term}, "
                f"committed entry {index} without a majority of "
                f"{', '.join(configurations[-1].voters)}: "
                f"{', '.join(holders) or 'no node'} had it on disk"
            )
            self._violation("commit by quorum", what, event)

    def _snapshot_taken(self, event: SnapshotTaken) -> None:
        group, member = self._find(event)
        if 0 <= event.durable_applied < member.stored:
            what = (
                f"{event.node} has applied index {event.durable_applied} on disk after a snapshot, "
                f"but stored the effects of entry {member.stored}: a restart would apply it again"
            )
            self._violation("apply order", what, event)
        group.changes.snapshot(event)

    def _voted(self, event: VoteDecided) -> None:
        elections = self._find(event)[0].elections
        if event.granted and not event.pre:
            elections.voted(event, event.term, event.candidate)
            own = LogEnd(event.last_term, event.last_index)
            offered = LogEnd(event.candidate_term, event.candidate_index)
            elections.compared_logs(event, event.candidate, own, offered)

    def _read_asked(self, event: ReadAsked) -> None:
        group, member = self._find(event)
        member.reads[event.request] = Reached(group.log.commit, group.newest_commit)

    def _read_confirmed(self, event: ReadConfirmed) -> None:
        group, _ = self._find(event)
        entry_term = group.log.committed.get(event.index, UNKNOWN)
        group.commits.confirmed_read(event, event.term, event.index, entry_term)

    def _read_answered(self, event: ReadAnswered) -> None:
        group, member = self._find(event)
        read, needed = (
            f"a read of {', '.join(event.keys)}",
            member.reads.pop(event.request, NOTHING),
        )
        group.commits.answered_read(event, read, event.applied, needed)

    def _reconfigured(self, event: Reconfigured) -> None:
        if event.applied:
            return
        group, member = self._find(event)
        if event.voters and not event.index:
            group.changes.first = group.changes.first or members_of(event)
        known = member.configurations
        while known and known[-1].index >= event.index:
            known.pop()
        known.append(members_of(event))

    def _applied(self, event: Applied) -> None:
        group, member = self._find(event)
        group.order.applies(event, event.index)
        if event.decision != "halt":
            group.order.reached(event, event.index)
        if event.decision == "kv":
            member.stored = event.index
        group.entries.applied(event, event.index, event.digest)

    def _installed(self, event: Installed) -> None:
        group, member = self._find(event)
        group.log.install(member, event.index)
        group.order.reached(event, event.index)
        member.stored = 0
        member.durable_last = event.index
        member.commit = max(member.commit, event.index)

    def _started(self, event: Started) -> None:
        self._crashes.observe(event)
        group, member = self._find(event)
        group.order.reached(event, max(0 if event.restored else event.have, event.snapshot_index))
        member.stored = 0
        log = group.log
        kept = event.last_index
        lost = min(member.durable_last, log.commit)
        while lost > kept and not _holds_committed(log, member, lost):
            lost -= 1
        if what := lost_entry(event.node, kept, lost):
            if self._damaged.get((event.node, event.group)):
                self._note_lost_state(what, event, lost)
            else:
                self._violation(PERSISTENCE, what, event, member.synced, index=lost)
        if self._damaged.pop((event.node, event.group), False):
            member.durable_term = 0
            group.elections.forget(event.node)
        log.restart(member, event.last_index)
        member.durable_last = min(member.durable_last, event.last_index)
        member.role = "follower"
        member.term = member.durable_term
        member.commit = 0

    def _fault(self, event: Fault) -> None:
        if is_file_damage(event):
            for number in self._groups:
                self._damaged[event.node, number] = True

    def _stopped(self, event: Stopped) -> None:
        self._crashes.observe(event)
        if event.cause == "error" and self._lost_state.pop(event.node, None) is not None:
            self._refused += 1

    def _role_changed(self, event: RoleChanged) -> None:
        group, member = self._find(event)
        term = event.term
        if what := lost_term(event.node, term, member.term):
            self._violation(PERSISTENCE, what, event, member.synced)
        member.role = event.role
        member.term = term
        group.log.tip(member, event.last_index, event.last_term)
        if event.role != "leader":
            return
        group.elections.elected(event, term)
        votes = group.elections.votes.get(term)
        if votes is not None and member.configurations:
            voters = [name for name, vote in votes.items() if vote.candidate == event.node]
            voters += [] if event.node in voters else [event.node]
            group.elections.counted_votes(event, term, voters, member.configurations[-1])
        _check_completeness(group, member, event)

    # -- findings ----------------------------------------------------------------------------------

    def _note_lost_state(self, what: str, event: Started, index: int) -> None:
        """Record that a node rejoined after a damaged disk lost durable state."""
        what = (
            f"outside the fault model: {what}. Its files had been damaged on purpose, "
            f"and it did not refuse to start"
        )
        found = finding(self.name, "outside the fault model", what, event, index=index)
        self._lost_state.setdefault(event.node, found)

    def _violation(
        self, rule: str, what: str, event: Event, other: Event | None = None, **fields: object
    ) -> None:
        """See `Report`."""
        what = with_quotes(f"{rule}: {what}", event, other)
        crash_point = self._crashes.of(event.node)
        self.violations.append(
            finding(self.name, rule, what, event, crash_point=crash_point, **fields)
        )


def _check_count(group: _Group, leader: _Member, event: Committed) -> None:
    """Check a commit index that a leader has found by counting copies."""
    group.commits.counted_copies(event, event.counted_term, event.index, event.term)
    for configuration in reversed(leader.configurations):
        if configuration.index == event.configuration:
            group.commits.counted_quorum(event, event.index, event.acknowledged, configuration)
            return


def _check_completeness(group: _Group, leader: _Member, event: RoleChanged) -> None:
    """Check the log of a new leader, whose `last_index` already includes the empty entry of its own
    term.
    """
    needed = group.commits.committed_until(event.term - 1).number
    last = event.last_index - (event.last_term == event.term)
    if needed and group.commits.elected(event, event.term, last):
        position = needed
        while position <= last and leader.term_at(position) == UNKNOWN:
            position += 1
        held_term = group.log.term_before(position, leader.term_at(position), needed)
        committed_term = group.log.committed.get(needed, UNKNOWN)
        group.commits.compared_entry(event, event.term, held_term, committed_term)


def _holds_committed(log: GroupLog, member: _Member, index: int) -> bool:
    """Return whether `member` is known to have the committed entry at `index`."""
    term = member.term_at(index)
    return term != UNKNOWN and term == log.committed.get(index)


class RaftChecker:
    """Checks the same invariants when the run is over."""

    name = RaftInvariants.name
    traits = RaftInvariants.traits

    def check(self, run: Run) -> Verdict:
        invariants = RaftInvariants()
        for event in run.trace:
            invariants.observe(event)
        return invariants.verdict()
