"""Applies Raft's rules for logs to the events of one period of a system: to what was appended,
committed, acknowledged and read.

The order of events at different nodes is unknown. So all appends and commits are collected first,
and a commit binds only the leaders and followers of its own term and of later ones.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAcknowledged,
    EntriesAppended,
    EntriesApplied,
    EntriesCommitted,
    Name,
    NodeStarted,
    ReadServed,
    VoteGiven,
    first_of,
    is_below,
    last_held,
)
from reprise.cluster.trace import Reported
from reprise.harness.checkers.invariant_names import PERSISTENCE
from reprise.harness.checkers.memberships import TracedMembers
from reprise.harness.checkers.raft.commits import NOTHING, CommitRules, Reached
from reprise.harness.checkers.raft.entries import UNKNOWN, EntryRules, EntryTree
from reprise.harness.checkers.raft.periods import Period
from reprise.harness.checkers.raft.persistence import lost_entry, replaced_entry
from reprise.harness.checkers.raft.violations import Report


class _Replica:
    """What one node has printed about its log."""

    def __init__(self) -> None:
        self.promised = NOTHING
        """The last committed entry that it has acknowledged."""
        self.promised_in: int | None = None
        """The term of that acknowledgement."""
        self.last: int | None = None
        """Where the log of its process ends at least."""
        self.leads: int | None = None
        self.own_entries = NOTHING
        """The last entry that it has appended while it `leads` that term."""
        self.vote: VoteGiven | None = None


class LogRules:
    """Checks one period; `checks` counts by rule."""

    def __init__(self, period: Period, report: Report, checks: Counter[str]) -> None:
        self._period, self._report, self._checks = period, report, checks
        self._tree: EntryTree[str] = EntryTree(first_index=0)
        self._has_term_zero = False
        self._entries = EntryRules(self._tree, report, digest_of=lambda digest: digest)
        self._commits = CommitRules(report)

    def check(self) -> None:
        """Report the violations."""
        events = [step.event for step in self._period.steps]
        for event in events:
            if type(event.body) is EntriesAppended:
                self._collect_entries(event, event.body)
        for event in events:
            if type(event.body) is EntriesCommitted or type(event.body) is EntriesApplied:
                self._collect_commit(event, event.body)
        replicas: defaultdict[str, _Replica] = defaultdict(_Replica)
        for step in self._period.steps:
            event, replica = step.event, replicas[step.event.node]
            if not step.is_unbroken:
                replica.last, replica.leads, replica.vote = None, None, None
            self._check_event(event, replica)

    def _collect_entries(self, event: Reported, body: EntriesAppended) -> None:
        first, term = first_of(body), body.entry_term
        self._has_term_zero |= term == 0
        # Without `first`, nothing tells whether the event stands for one entry or for a batch.
        previous = (
            UNKNOWN if body.first is None or body.previous_term is None else body.previous_term
        )
        self._checks["log matching"] += (body.index, term) in self._tree.entries
        for index in range(first, body.index + 1):
            digest = str(body.hash) if index == body.index and body.hash is not None else None
            if conflict := self._tree.add((index, term), digest, previous, event):
                self._entries.contradicted(event, conflict)
            previous = term

    def _collect_commit(self, event: Reported, body: EntriesCommitted | EntriesApplied) -> None:
        if body.index is None:
            return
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
                self._entries.applied(event, body.index, str(body.hash))
            case EntriesAppended():
                self._appended(event, body, replica)
            case EntriesAcknowledged():
                committed = self._commits.committed_until(body.term).number
                index = body.index if is_below(body.index, committed) else committed
                if is_below(replica.promised.number, index):
                    replica.promised, replica.promised_in = Reached(index, event), body.term
            case EntriesCommitted(index=int(index)) if body.by:
                self._counted(event, body, index)
            case ReadServed():
                self._read(event, body)
            case NodeStarted() if body.last_index is not UNSET:
                self._started(event, body, replica)
            case VoteGiven():
                replica.vote = body
                if body.last_index is not UNSET and is_below(replica.promised_in, body.term):
                    self._kept(event, replica, body.last_index, "when it votes", body.last_term)
            case BecameLeader():
                replica.leads, replica.own_entries = body.term, NOTHING
                self._elected(event, body, replica.vote)

    def _started(self, event: Reported, body: NodeStarted, replica: _Replica) -> None:
        last = last_held(body)
        # Old entries that a snapshot has made needless say nothing about the log's end.
        last_term = None if last == body.applied else body.last_term
        self._kept(event, replica, last, "after the restart", last_term)
        replica.last = None if last == 0 and self._period.zero_may_be_nothing else last

    def _appended(self, event: Reported, body: EntriesAppended, replica: _Replica) -> None:
        first = first_of(body)
        if replica.leads is not None and body.term == replica.leads:
            self._checks["leader append-only"] += 1
            if not is_below(replica.own_entries.number, first):
                self._entries.leader_appended(
                    event, replica.leads, first, replica.own_entries.event
                )
            replica.own_entries = Reached(body.index, event)
        if not is_below(replica.last, first):
            self._kept(event, replica, first - 1 if first else None, "when it appends again")
        replica.last = body.index

    def _kept(
        self,
        event: Reported,
        replica: _Replica,
        last: int | None,
        when: str,
        last_term: int | UnsetType | None = None,
    ) -> None:
        promised = replica.promised.number
        if promised is None:
            return
        self._checks[PERSISTENCE] += self._is_entry(promised)
        what = lost_entry(event.node, last, promised, when)
        # A store whose terms begin at 1 may give 0 for a log that a snapshot has emptied.
        if isinstance(last_term, int) and (last_term > 0 or self._has_term_zero) and not what:
            term = self._tree.committed.get(promised, UNKNOWN)
            what = replaced_entry(event.node, last_term, promised, term, when)
        if what:
            fields = {"index": promised, "message": "entry"}
            self._report(PERSISTENCE, what, event, replica.promised.event, **fields)
            replica.promised = NOTHING

    def _counted(self, event: Reported, body: EntriesCommitted, index: int) -> None:
        if body.term is not None and body.entry_term is not None:
            self._checks["commit of an earlier term"] += 1
            self._commits.counted_copies(event, body.term, index, body.entry_term)
        if body.voters:
            self._checks["commit by quorum"] += 1
            self._commits.counted_quorum(event, index, names(body.by), members(body.voters))

    def _elected(self, event: Reported, body: BecameLeader, vote: VoteGiven | None) -> None:
        end = vote if body.last_index is UNSET and vote and vote.term == body.term else body
        needed = self._commits.committed_until(body.term - 1).number
        last, last_term = end.last_index, end.last_term
        if last is UNSET or needed is None:
            return
        self._checks["leader completeness"] += self._is_entry(needed)
        is_long_enough = self._commits.elected(event, body.term, last)
        if is_long_enough and last is not None and isinstance(last_term, int):
            held_term = self._tree.term_before(last, last_term, needed)
            committed_term = self._tree.committed.get(needed, UNKNOWN)
            self._commits.compared_entry(event, body.term, held_term, committed_term)

    def _read(self, event: Reported, body: ReadServed) -> None:
        needed = NOTHING if body.term is None else self._commits.committed_until(body.term - 1)
        if is_below(needed.number, body.read_index):
            needed = Reached(body.read_index, None)
        self._checks["stale read"] += self._is_entry(needed.number)
        self._commits.answered_read(event, "a read", body.index, needed)

    def _is_entry(self, index: int | None) -> bool:
        """Nobody can lack entry 0 of a log that begins at 1, so that is no check."""
        return not is_below(index, self._period.first_index)


def names(nodes: Sequence[Name]) -> tuple[str, ...]:
    """Return the store's own names of `nodes` as text."""
    return tuple(map(str, nodes))


def members(voters: Sequence[Name]) -> TracedMembers:
    """Return the configuration that an event names."""
    return TracedMembers(0, names(voters))
