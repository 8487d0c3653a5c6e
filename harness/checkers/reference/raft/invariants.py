"""The safety invariants of Raft, checked event by event.

A simulator can call `RaftInvariants.observe` after each step; `RaftChecker` does so once the run is
over. Observing must take microseconds. So only terms and indexes are kept per node, and everything
else comes from the tree of entries in `committed_log`: since log matching is checked on every
append, comparing the last entry is enough to compare the whole path.

* From the paper (Ongaro & Ousterhout 2014, figure 3 and sections 5.2 to 5.4): election safety,
  leader append-only, log matching, leader completeness, state machine safety.
* A leader commits only what a quorum of its configuration has on disk. This requires events of
  different nodes in causal order.
* The commit index of a node never decreases within one incarnation.
* Votes, elections, commits and reads follow the rules in `decisions`, applying those in
  `apply_order`, and members those in `configurations`.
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
from reprise.harness.checkers.memberships import TracedMembers, members_of
from reprise.harness.checkers.reference.raft.apply_order import ApplyOrder
from reprise.harness.checkers.reference.raft.committed_log import (
    UNKNOWN,
    Conflict,
    GroupLog,
    TracedLog,
)
from reprise.harness.checkers.reference.raft.configurations import ConfigurationRules
from reprise.harness.checkers.reference.raft.decisions import DecisionRules, Report
from reprise.harness.checkers.traits import Traits

_CONFLICTS = {"data": "log matching", "history": "log matching", "commit": "state machine safety"}


class _Member(TracedLog):
    """One replica: its log, and the state that it must not lose."""

    __slots__ = ("commit", "configurations", "durable_last", "durable_term", "role", "term")

    def __init__(self) -> None:
        super().__init__()
        self.role = "follower"
        self.term = 0
        self.commit = 0
        self.configurations: list[TracedMembers] = []
        """By index; the last one is in force."""
        self.durable_last = 0
        self.durable_term = 0

    def holds(self, index: int, term: int) -> bool:
        """Return whether the log has the entry (index, term) on disk, as far as the trace reports
        it.
        """
        return self.durable_last >= index and self.terms.get(index, term) in (term, UNKNOWN)


class _Group:
    """One raft group."""

    __slots__ = (
        "applied",
        "changes",
        "commit_by_term",
        "leaders",
        "log",
        "members",
        "order",
        "rules",
    )

    def __init__(self, report: Report) -> None:
        self.rules = DecisionRules(report)
        self.order = ApplyOrder(report)
        self.log = GroupLog()
        self.changes = ConfigurationRules(self.log, report)
        self.members: dict[str, _Member] = {}
        self.leaders: dict[int, str] = {}
        self.applied: dict[int, int] = {}
        """Index -> digest of the first entry that was applied there."""
        self.commit_by_term: dict[int, int] = {}
        """Term -> the highest index that was first committed in it."""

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
            "terms_with_leader": sum(len(group.leaders) for group in self._groups.values()),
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
            what = (
                f"{event.node} is leader of term {member.term} and overwrote its own entry {first}"
            )
            self._violation("leader append-only", what, event, index=first)
        conflict = group.log.append(member, event.entries)
        if event.durable:
            member.durable_last = member.last
            member.durable_term = member.term
        elif first <= member.durable_last:
            member.durable_last = first - 1
        if conflict is not None:
            self._conflict(conflict, event)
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
            group.rules.counted(event, member.configurations)
        log = group.log
        if index > log.commit:
            group.commit_by_term[member.term] = index
        conflict = log.commit_to(index, event.term)
        if conflict is not None:
            self._conflict(conflict, event)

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
        group, _ = self._find(event)
        group.order.snapshot(event)
        group.changes.snapshot(event)

    def _voted(self, event: VoteDecided) -> None:
        self._find(event)[0].rules.voted(event)

    def _read_asked(self, event: ReadAsked) -> None:
        group, _ = self._find(event)
        group.rules.asked(event, group.log.commit)

    def _read_confirmed(self, event: ReadConfirmed) -> None:
        group, _ = self._find(event)
        group.rules.confirmed(event, group.log.committed.get(event.index))

    def _read_answered(self, event: ReadAnswered) -> None:
        self._find(event)[0].rules.answered(event)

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
        group, _ = self._find(event)
        group.order.applied(event)
        index = event.index
        digest = group.applied.get(index)
        if digest == event.digest:
            return
        if digest is not None:
            what = (
                f"{event.node} applied an entry at {index} whose digest {event.digest:08x} "
                f"differs from {digest:08x}, which was applied there before"
            )
            self._violation("state machine safety", what, event)
            return
        group.applied[index] = event.digest
        data = group.log.data(index)
        if data is not None and zlib.crc32(data) != event.digest:
            what = f"{event.node} applied another entry at {index} than the one committed there"
            self._violation("state machine safety", what, event)

    def _installed(self, event: Installed) -> None:
        group, member = self._find(event)
        group.log.install(member, event.index)
        group.order.installed(event)
        member.durable_last = event.index
        member.commit = max(member.commit, event.index)

    def _started(self, event: Started) -> None:
        self._crashes.observe(event)
        group, member = self._find(event)
        group.order.started(event)
        log = group.log
        kept = event.last_index
        lost = min(member.durable_last, log.commit)
        while lost > kept and not _holds_committed(log, member, lost):
            lost -= 1
        if lost > kept:
            what = (
                f"{event.node} had the committed entry {lost} on disk, but its log ends at {kept} "
                f"after the restart"
            )
            if self._damaged.get((event.node, event.group)):
                self._note_lost_state(what, event, lost)
            else:
                self._violation("persistence", what, event, index=lost)
        if self._damaged.pop((event.node, event.group), False):
            member.durable_term = 0
            group.rules.forget(event.node)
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
        if term < member.term:
            what = f"{event.node} reports term {term} after term {member.term}, which was durable"
            self._violation("persistence", what, event)
        member.role = event.role
        member.term = term
        group.log.tip(member, event.last_index, event.last_term)
        if event.role != "leader":
            return
        known = group.leaders.setdefault(term, event.node)
        if known != event.node:
            what = f"{event.node} became leader of term {term}, which {known} already led"
            self._violation("election safety", what, event)
        if member.configurations:
            group.rules.elected(event, member.configurations[-1])
        self._check_completeness(group, member, event)

    def _check_completeness(self, group: _Group, member: _Member, event: RoleChanged) -> None:
        """Check that the log of a new leader has everything committed in earlier terms.

        Its `last_index` already includes the empty entry of its own term.
        """
        needed = max(
            (index for term, index in group.commit_by_term.items() if term < event.term), default=0
        )
        if needed == 0:
            return
        last = event.last_index - (event.last_term == event.term)
        if last < needed:
            what = (
                f"{event.node} became leader of term {event.term} with a log that ends at {last}, "
                f"but entry {needed} was committed before"
            )
            self._violation("leader completeness", what, event, index=needed)
            return
        term = _term_through(group.log, member, last, needed)
        committed = group.log.committed.get(needed, UNKNOWN)
        if UNKNOWN not in (term, committed) and term != committed:
            what = (
                f"{event.node} became leader of term {event.term} with an entry of term {term} at "
                f"{needed}, where one of term {committed} was committed"
            )
            self._violation("leader completeness", what, event, index=needed)

    # -- findings ----------------------------------------------------------------------------------

    def _note_lost_state(self, what: str, event: Started, index: int) -> None:
        """Record that a node rejoined after a damaged disk lost durable state."""
        what = (
            f"outside the fault model: {what}. Its files had been damaged on purpose, "
            f"and it did not refuse to start"
        )
        found = finding(self.name, "outside the fault model", what, event, index=index)
        self._lost_state.setdefault(event.node, found)

    def _conflict(self, conflict: Conflict, event: Event) -> None:
        index, term, known = conflict.index, conflict.term, conflict.known_term
        what = {
            "data": f"{event.node} and a peer have different data in entry {index} of term {term}",
            "history": (
                f"before entry {index}, {event.node} has term {term} and a peer term {known}"
            ),
            "commit": f"{event.node} reports an entry of term {term} as committed at {index}, "
            f"where one of term {known} already is",
        }[conflict.kind]
        self._violation(_CONFLICTS[conflict.kind], what, event, index=index)

    def _violation(self, invariant: str, what: str, event: Event, **fields: Any) -> None:
        self.violations.append(
            finding(
                self.name,
                invariant,
                f"{invariant}: {what}",
                event,
                crash_point=self._crashes.of(event.node),
                **fields,
            )
        )


def _holds_committed(log: GroupLog, member: _Member, index: int) -> bool:
    """Return whether `member` is known to have the committed entry at `index`."""
    term = member.term_at(index)
    return term != UNKNOWN and term == log.committed.get(index)


def _term_through(log: GroupLog, member: _Member, last: int, index: int) -> int:
    """Return the term of `member` at `index`, derived from its entries up to `last`, or UNKNOWN."""
    position = index
    while position <= last and member.term_at(position) == UNKNOWN:
        position += 1
    for there, term in log.path(position, member.term_at(position)):
        if there == index:
            return term
    return UNKNOWN


class RaftChecker:
    """Checks the same invariants when the run is over."""

    name = RaftInvariants.name
    traits = RaftInvariants.traits

    def check(self, run: Run) -> Verdict:
        invariants = RaftInvariants()
        for event in run.trace:
            invariants.observe(event)
        return invariants.verdict()
