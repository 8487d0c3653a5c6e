"""The rules of Raft for votes and elections.

* A term has at most one leader (election safety, figure 3).
* A node votes for one candidate in a term (section 5.2), restarts included, and only for one whose
  log is at least as new as its own (5.4.1).
* A leader has the votes of a quorum.

Two votes of one node do harm only if both candidates need them. But the last two rules hold for
each decision by itself, so a mistake shows as soon as it is made.
"""

from collections.abc import Sequence
from typing import NamedTuple

from reprise.cluster.trace import Event
from reprise.harness.checkers.memberships import TracedMembers
from reprise.harness.checkers.raft.violations import Report


class LogEnd(NamedTuple):
    """The last entry of a log. Of two logs, that with the greater end is newer."""

    term: int
    last: int


class Vote(NamedTuple):
    """For whom a node has voted, and the event that says so."""

    candidate: str
    event: Event


class ElectionRules:
    """Checks the elections of one group."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self.votes: dict[int, dict[str, Vote]] = {}
        """Term -> voter -> its first vote."""
        self.leaders: dict[int, Event] = {}
        """Term -> the first event of a node that has won it."""

    def voted(self, event: Event, term: int, candidate: str) -> None:
        """Check that this is the node's only vote in `term`."""
        first = self.votes.setdefault(term, {}).setdefault(event.node, Vote(candidate, event))
        if first.candidate != candidate:
            what = (
                f"{event.node} voted for {candidate} in term {term}, "
                f"after it had voted for {first.candidate}"
            )
            self._report("one vote per term", what, event, first.event)

    def compared_logs(
        self, event: Event, candidate: str, own: LogEnd, offered: LogEnd | None
    ) -> None:
        """Check a vote for a `candidate` whose log ends at `offered`, or is empty."""
        if offered is None or offered < own:
            end = f"ends at {offered.last} of term {offered.term}" if offered else "is empty"
            what = (
                f"{event.node} voted for {candidate}, whose log {end}, "
                f"before its own end at {own.last} of term {own.term}"
            )
            self._report("vote for a newer log", what, event)

    def elected(self, event: Event, term: int) -> None:
        """Check that no other node has won `term`."""
        first = self.leaders.setdefault(term, event)
        if first.node != event.node:
            what = f"{event.node} became leader of term {term}, which {first.node} already led"
            self._report("election safety", what, event, first)

    def counted_votes(
        self, event: Event, term: int, voters: Sequence[str], members: TracedMembers
    ) -> None:
        """Check that the `voters` of a new leader are a quorum."""
        if not members.has(voters):
            what = (
                f"{event.node} became leader of term {term} with the votes of only "
                f"{', '.join(voters)}"
            )
            self._report("election by quorum", what, event)

    def forget(self, node: str) -> None:
        """Forget the votes of a node whose files were damaged on purpose."""
        for votes in self.votes.values():
            votes.pop(node, None)
