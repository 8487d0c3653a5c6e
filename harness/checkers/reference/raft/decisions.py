"""The rules by which a Raft cluster decides: votes, elections, commits and reads.

`invariants` checks what is true of logs and leaders. A broken rule breaks that only after further
faults: two votes of one node in one term matter if both candidates need them. These rules hold for
each decision by itself, so a mistake shows as soon as it is made.

* A node votes for one candidate in a term (paper section 5.2), restarts included, and only for one
  whose log is at least as new as its own (5.4.1).
* A leader has the votes of a quorum.
* A leader commits an entry of its own term that a quorum has acknowledged to it (5.4.2, figure 8).
* A linearizable read shows everything that was committed when it was asked for, so a leader
  confirms reads only after an entry of its own term is committed (section 8).
"""

from collections.abc import Callable, Sequence

from reprise.cluster.trace import (
    Committed,
    Event,
    ReadAnswered,
    ReadAsked,
    ReadConfirmed,
    RoleChanged,
    VoteDecided,
)
from reprise.harness.checkers.memberships import TracedMembers

Report = Callable[[str, str, Event], None]
"""Takes the rule, what was wrong, and the event."""


class DecisionRules:
    """Checks the decisions of one group; `report` is called for each that breaks a rule."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._votes: dict[int, dict[str, str]] = {}
        """Term -> voter -> candidate."""
        self._reads: dict[tuple[str, int], int] = {}
        """(node, request) -> what was committed when the read was asked for."""

    def forget(self, node: str) -> None:
        """Forget the votes of a node whose files were damaged on purpose."""
        for votes in self._votes.values():
            votes.pop(node, None)

    def voted(self, event: VoteDecided) -> None:
        """Check a vote."""
        if not event.granted or event.pre:
            return
        node, term, candidate = event.node, event.term, event.candidate
        earlier = self._votes.setdefault(term, {}).setdefault(node, candidate)
        if earlier != candidate:
            what = f"{node} voted for {candidate} in term {term}, after it had voted for {earlier}"
            self._report("one vote per term", what, event)
        if (event.candidate_term, event.candidate_index) < (event.last_term, event.last_index):
            what = (
                f"{node} voted for {candidate}, whose log ends at {event.candidate_index} of term "
                f"{event.candidate_term}, before its own end at {event.last_index} of term "
                f"{event.last_term}"
            )
            self._report("vote for a newer log", what, event)

    def elected(self, event: RoleChanged, configuration: TracedMembers) -> None:
        """Check the votes of a new leader."""
        votes = self._votes.get(event.term)
        if votes is None:
            return  # A trace of a version that did not report votes.
        voters = [name for name, candidate in votes.items() if candidate == event.node]
        if not configuration.has({event.node, *voters}):
            what = (
                f"{event.node} became leader of term {event.term} with the votes of only "
                f"{', '.join(voters) or event.node}"
            )
            self._report("election by quorum", what, event)

    def counted(self, event: Committed, configurations: Sequence[TracedMembers]) -> None:
        """Check a commit index that a leader found by counting copies."""
        term = event.counted_term
        if event.term != term:
            what = (
                f"{event.node}, leader of term {term}, committed entry {event.index} of term "
                f"{event.term} by counting copies, although a later leader may replace it"
            )
            self._report("commit of an earlier term", what, event)
        for configuration in reversed(configurations):
            if configuration.index == event.configuration:
                if not configuration.has(event.acknowledged):
                    what = (
                        f"{event.node}, leader of term {term}, committed entry {event.index}, "
                        "which "
                        f"only {', '.join(event.acknowledged) or 'no node'} had acknowledged"
                    )
                    self._report("commit by quorum", what, event)
                return

    def asked(self, event: ReadAsked, commit: int) -> None:
        """Remember what is committed when a read is asked for."""
        self._reads[event.node, event.request] = commit

    def confirmed(self, event: ReadConfirmed, term: int | None) -> None:
        """Check the index that a leader gave to a read; an entry of `term` was committed there."""
        if term is not None and 0 < term < event.term:
            what = (
                f"{event.node}, leader of term {event.term}, let a read be answered at entry "
                f"{event.index} of term {term}, before an entry of its own term was committed"
            )
            self._report("read before the first commit", what, event)

    def answered(self, event: ReadAnswered) -> None:
        """Check that the answer to a read is not older than the read."""
        needed = self._reads.pop((event.node, event.request), 0)
        if event.applied < needed:
            what = (
                f"{event.node} answered a read of {', '.join(event.keys)} from its state at "
                f"{event.applied}, but entry {needed} was committed before the read was asked for"
            )
            self._report("stale read", what, event)
