"""Applies Raft's rules for votes, terms and the order of applies to the events of one period of a
system. Apart from election safety, each is about the events of a single node.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence

from msgspec import UNSET

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAcknowledged,
    EntriesApplied,
    NodeStarted,
    SnapshotInstalled,
    VoteGiven,
    first_of,
    is_below,
)
from reprise.cluster.trace import Reported
from reprise.harness.checkers.invariant_names import PERSISTENCE
from reprise.harness.checkers.raft.apply_order import ApplyOrder
from reprise.harness.checkers.raft.commits import NOTHING, Reached
from reprise.harness.checkers.raft.elections import ElectionRules, LogEnd
from reprise.harness.checkers.raft.logged_logs import members, names
from reprise.harness.checkers.raft.periods import Disks, Period, Step
from reprise.harness.checkers.raft.persistence import lost_term, lost_vote
from reprise.harness.checkers.raft.violations import Report


class _Replica:
    """What one node has printed about its terms, and where its process stands."""

    def __init__(self) -> None:
        self.term = NOTHING
        """The highest that it has acted in."""
        self.unsynced_terms: list[int] = []
        """Those in which its process has given a vote that a crash may take back."""
        self.has_voted = False
        self.has_gone_on = False
        """Whether its process has applied an entry that it did not have at its start."""


class NodeRules:
    """Checks one period; `checks` counts by rule the events that could have broken it. If the store
    `prints_installs`, an entry that it leaves out cannot have come in a snapshot.
    """

    def __init__(
        self, period: Period, report: Report, checks: Counter[str], *, prints_installs: bool
    ) -> None:
        self._period, self._report, self._checks = period, report, checks
        self._prints_installs = prints_installs
        self._elections = ElectionRules(report)
        self._order = ApplyOrder(report, period.first_index)
        self._candidates = _candidates_in(period.steps)

    def check(self) -> None:
        """Report the violations."""
        replicas: defaultdict[str, _Replica] = defaultdict(_Replica)
        for step in self._period.steps:
            event, replica = step.event, replicas[step.event.node]
            if not step.is_unbroken:
                self._forget_process(event.node, replica)
            match body := event.body:
                case EntriesApplied():
                    self._applied(event, body, replica, step.replay_end)
                case EntriesAcknowledged() if is_below(replica.term.number, body.term):
                    replica.term = Reached(body.term, event)
                case VoteGiven():
                    self._voted(event, body, replica)
                case BecameLeader() if self._period.disks == Disks.WHOLE:
                    self._elected(event, body)
                case NodeStarted():
                    if body.applied is not UNSET:
                        self._order.reached(event, step.replay_end)
                    self._started(event, body, replica)
                case SnapshotInstalled():
                    self._order.forget(event.node)
                    if body.index is not None:
                        self._order.reached(event, body.index)

    def _forget_process(self, node: str, replica: _Replica) -> None:
        self._order.forget(node)
        replica.has_gone_on = False
        while replica.unsynced_terms:
            self._elections.votes[replica.unsynced_terms.pop()].pop(node, None)

    def _applied(
        self, event: Reported, body: EntriesApplied, replica: _Replica, replay_end: int | None
    ) -> None:
        first = first_of(body)
        if not replica.has_gone_on and replay_end is not None:
            # It may pass the entries that it had at its start. Its state shows that it skips them.
            if body.index <= replay_end:
                return
            first = max(first, replay_end + 1)
        replica.has_gone_on = True
        may_skip = body.first is None or not self._prints_installs
        self._checks["apply order"] += self._order.applies(event, first, may_skip=may_skip)
        self._order.reached(event, body.index)

    def _voted(self, event: Reported, body: VoteGiven, replica: _Replica) -> None:
        candidate = str(body.candidate)
        is_first = event.node not in self._elections.votes.get(body.term, ())
        self._checks["one vote per term"] += replica.has_voted
        replica.has_voted = True
        self._elections.voted(event, body.term, candidate)
        if not body.synced and is_first:
            replica.unsynced_terms.append(body.term)
        elif body.synced and is_below(replica.term.number, body.term):
            replica.term = Reached(body.term, event)
        match body.last_term, body.last_index, body.candidate_term, body.candidate_index:
            # A log that has entries of this term was looked at after the winner had sent them.
            case int(own_term), int(own_last), int(term), int(last) if own_term < body.term:
                self._checks["vote for a newer log"] += 1
                own, offered = LogEnd(own_term, own_last), LogEnd(term, last)
                self._elections.compared_logs(event, candidate, own, offered)
            case int(own_term), int(own_last), _, None if own_term < body.term:
                self._checks["vote for a newer log"] += 1
                self._elections.compared_logs(event, candidate, LogEnd(own_term, own_last), None)

    def _elected(self, event: Reported, body: BecameLeader) -> None:
        self._checks["election safety"] += bool(self._elections.leaders)
        self._elections.elected(event, body.term)
        if body.by and body.voters:
            self._checks["election by quorum"] += 1
            self._elections.counted_votes(event, body.term, names(body.by), members(body.voters))

    def _started(self, event: Reported, body: NodeStarted, replica: _Replica) -> None:
        if body.term is UNSET or replica.term.number is None:
            return
        term = 0 if body.term is None else body.term  # a node that has stored none begins there
        self._checks[PERSISTENCE] += 1
        if what := lost_term(event.node, term, replica.term.number):
            self._report(PERSISTENCE, what, event, replica.term.event, message="term")
            replica.term = NOTHING
            return
        given = self._elections.votes.get(term, {}).get(event.node)
        vote = "" if body.vote is None else str(body.vote)
        # Some libraries put the winner of a term in the place of their own vote.
        if given is None or body.vote is UNSET or (term, vote) in self._candidates:
            return
        if what := lost_vote(event.node, term, vote, given.candidate):
            self._report(PERSISTENCE, what, event, given.event, message="vote")


def _candidates_in(steps: Sequence[Step]) -> set[tuple[int, str]]:
    bodies = (step.event.body for step in steps)
    return {(body.term, str(body.candidate)) for body in bodies if type(body) is VoteGiven}
