"""Applies Raft's rules for logs to the events of one period of a system: to what was appended,
committed, acknowledged and read.

The order of events at different nodes is unknown. So all appends and commits are collected first,
and a commit binds only the leaders and followers of its own term and of later ones.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAcknowledged,
    EntriesAppended,
    EntriesApplied,
    EntriesCommitted,
    Hash,
    Name,
    NodeStarted,
    ReadServed,
    VoteGiven,
)
from reprise.cluster.trace import Reported
from reprise.harness.checkers.invariant_names import PERSISTENCE
from reprise.harness.checkers.memberships import TracedMembers
from reprise.harness.checkers.raft.commits import NOTHING, CommitRules, Reached
from reprise.harness.checkers.raft.entries import UNKNOWN, EntryRules, EntryTree
from reprise.harness.checkers.raft.periods import Step
from reprise.harness.checkers.raft.persistence import lost_entry, replaced_entry
from reprise.harness.checkers.raft.violations import Report


class _Replica:
    """What one node has printed about its log."""

    def __init__(self) -> None:
        self.promised = NOTHING
        """The last committed entry that it has acknowledged."""
        self.promised_in = 0
        """The term of that acknowledgement."""
        self.last = 0
        """Where the log of its process ends at least."""
        self.leads = UNKNOWN
        self.own_entries = NOTHING
        """The last entry that it has appended while it `leads` that term."""
        self.vote: VoteGiven | None = None


class LogRules:
    """Checks one period; `checks` counts by rule."""

    def __init__(self, report: Report, checks: Counter[str]) -> None:
        self._report, self._checks = report, checks
        self._tree: EntryTree[Hash] = EntryTree()
        self._entries = EntryRules(self._tree, report, digest_of=lambda digest: digest)
        self._commits = CommitRules(report)

    def check(self, steps: Sequence[Step]) -> None:
        """Report the violations in `steps`."""
        events = [step.event for step in steps]
        for event in events:
            if type(event.body) is EntriesAppended:
                self._collect_entries(event, event.body)
        for event in events:
            if type(event.body) is EntriesCommitted or type(event.body) is EntriesApplied:
                self._collect_commit(event, event.body)
        replicas: defaultdict[str, _Replica] = defaultdict(_Replica)
        for step in steps:
            event, replica = step.event, replicas[step.event.node]
            if not step.is_unbroken:
                replica.last, replica.leads, replica.vote = 0, UNKNOWN, None
            self._check_event(event, replica)

    def _collect_entries(self, event: Reported, body: EntriesAppended) -> None:
        first, term = body.index if body.first is None else body.first, body.entry_term
        # Without `first`, nothing tells whether the event stands for one entry or for a batch.
        previous = (
            UNKNOWN if body.first is None or body.previous_term is None else body.previous_term
        )
        self._checks["log matching"] += (body.index, term) in self._tree.entries
        for index in range(first, body.index + 1):
            digest = body.hash if index == body.index else None
            if conflict := self._tree.add((index, term), digest, previous, event):
                self._entries.contradicted(event, conflict)
            previous = term

    def _collect_commit(self, event: Reported, body: EntriesCommitted | EntriesApplied) -> None:
        if body.entry_term is not None:
            self._checks["state machine safety"] += body.index in self._tree.committed
            if conflict := self._tree.commit_to(body.index, body.entry_term, event):
                self._entries.contradicted(event, conflict)
        if isinstance(body, EntriesCommitted) and body.term is not None:
            self._commits.committed(event, body.term, body.index)

    def _check_event(self, event: Reported, replica: _Replica) -> None:
        match body := event.body:
            case EntriesApplied() if body.hash is not None:
                self._checks["state machine safety"] += body.entry_term is None
                self._entries.applied(event, body.index, body.hash)
            case EntriesAppended():
                self._appended(event, body, replica)
            case EntriesAcknowledged():
                index = min(body.index, self._commits.committed_until(body.term).number)
                if index > replica.promised.number:
                    replica.promised, replica.promised_in = Reached(index, event), body.term
            case EntriesCommitted() if body.by:
                self._counted(event, body)
            case ReadServed():
                self._read(event, body)
            case NodeStarted() if body.last_index is not None:
                replica.last = max(body.last_index, body.applied or 0)
                # Old entries that a snapshot has made needless say nothing about the log's end.
                last_term = body.last_term if body.last_index > (body.applied or 0) else None
                self._kept(event, replica, replica.last, "after the restart", last_term)
            case VoteGiven():
                replica.vote = body
                if body.last_index is not None and body.term > replica.promised_in:
                    self._kept(event, replica, body.last_index, "when it votes", body.last_term)
            case BecameLeader():
                replica.leads, replica.own_entries = body.term, NOTHING
                self._elected(event, body, replica.vote)

    def _appended(self, event: Reported, body: EntriesAppended, replica: _Replica) -> None:
        first = body.index if body.first is None else body.first
        if body.term == replica.leads:
            self._checks["leader append-only"] += 1
            if first <= replica.own_entries.number:
                self._entries.leader_appended(
                    event, replica.leads, first, replica.own_entries.event
                )
            replica.own_entries = Reached(body.index, event)
        if first <= replica.last:
            self._kept(event, replica, first - 1, "when it appends again")
        replica.last = body.index

    def _kept(
        self, event: Reported, replica: _Replica, last: int, when: str, last_term: int | None = None
    ) -> None:
        promised = replica.promised.number
        self._checks[PERSISTENCE] += promised > 0
        what = lost_entry(event.node, last, promised, when)
        if last_term and not what:  # a store may give no term for a log that is empty
            term = self._tree.committed.get(promised, UNKNOWN)
            what = replaced_entry(event.node, last_term, promised, term, when)
        if what:
            fields = {"index": promised, "message": "entry"}
            self._report(PERSISTENCE, what, event, replica.promised.event, **fields)
            replica.promised = NOTHING

    def _counted(self, event: Reported, body: EntriesCommitted) -> None:
        if body.term is not None and body.entry_term is not None:
            self._checks["commit of an earlier term"] += 1
            self._commits.counted_copies(event, body.term, body.index, body.entry_term)
        if body.voters:
            self._checks["commit by quorum"] += 1
            self._commits.counted_quorum(event, body.index, names(body.by), members(body.voters))

    def _elected(self, event: Reported, body: BecameLeader, vote: VoteGiven | None) -> None:
        end = vote if body.last_index is None and vote and vote.term == body.term else body
        needed = self._commits.committed_until(body.term - 1).number
        if end.last_index is None or not needed:
            return
        self._checks["leader completeness"] += 1
        if self._commits.elected(event, body.term, end.last_index) and end.last_term is not None:
            held_term = self._tree.term_before(end.last_index, end.last_term, needed)
            committed_term = self._tree.committed.get(needed, UNKNOWN)
            self._commits.compared_entry(event, body.term, held_term, committed_term)

    def _read(self, event: Reported, body: ReadServed) -> None:
        needed = NOTHING if body.term is None else self._commits.committed_until(body.term - 1)
        if body.read_index is not None and body.read_index > needed.number:
            needed = Reached(body.read_index, None)
        self._checks["stale read"] += needed.number > 0
        self._commits.answered_read(event, "a read", body.index, needed)


def names(nodes: Sequence[Name]) -> tuple[str, ...]:
    """Return the store's own names of `nodes` as text."""
    return tuple(map(str, nodes))


def members(voters: Sequence[Name]) -> TracedMembers:
    """Return the configuration that an event names."""
    return TracedMembers(0, names(voters))
