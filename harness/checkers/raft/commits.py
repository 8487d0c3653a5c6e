"""The rules of Raft for commits, and for what must follow from them.

* A leader commits an entry of its own term that a quorum has acknowledged to it (section 5.4.2,
  figure 8).
* A new leader has every entry that was committed in an earlier term (leader completeness).
* A linearizable read shows everything that was committed when it was asked for, so a leader
  confirms reads only after an entry of its own term is committed (section 8).
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import Final, NamedTuple

from reprise.cluster.raft_events import is_below
from reprise.cluster.trace import Event
from reprise.harness.checkers.memberships import TracedMembers
from reprise.harness.checkers.raft.entries import UNKNOWN
from reprise.harness.checkers.raft.violations import Report


class Reached(NamedTuple):
    """An index or a term that a node has reached, and the event that says so."""

    number: int | None
    event: Event | None


NOTHING: Final = Reached(None, None)


class CommitRules:
    """Checks the commits of one group."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._by_term: dict[int, tuple[int, Event]] = {}
        self._terms: list[int] = []
        self._until_terms: list[Reached] = []
        """`committed_until` for each of `_terms`. Both are made anew after a commit."""

    def committed(self, event: Event, term: int, index: int) -> None:
        """Note that a node in `term` knows `index` to be committed."""
        known = self._by_term.get(term)
        if known is None or index > known[0]:
            self._by_term[term] = index, event
            self._terms.clear()

    def committed_until(self, term: int) -> Reached:
        """Return the last entry that was committed in `term` or before. All later leaders have it,
        whenever they were elected.
        """
        if not self._terms:
            self._terms = sorted(self._by_term)
            commits = (Reached(*self._by_term[each]) for each in self._terms)
            self._until_terms = [*accumulate(commits, _further, initial=NOTHING)]
        return self._until_terms[bisect_right(self._terms, term)]

    def counted_copies(self, event: Event, term: int, index: int, entry_term: int) -> None:
        """Check the term of an entry that the leader of `term` has committed by counting copies."""
        if entry_term != term:
            what = (
                f"{event.node}, leader of term {term}, committed entry {index} of term "
                f"{entry_term} by counting copies, although a later leader may replace it"
            )
            self._report("commit of an earlier term", what, event, index=index)

    def counted_quorum(
        self, event: Event, index: int, holders: Sequence[str], members: TracedMembers
    ) -> None:
        """Check that the `holders`, by whom a leader has committed `index`, are a quorum."""
        if not members.has(holders):
            what = (
                f"{event.node} committed entry {index}, "
                f"which only {', '.join(holders) or 'no node'} had acknowledged"
            )
            self._report("commit by quorum", what, event, index=index)

    def elected(self, event: Event, term: int, last: int | None) -> bool:
        """Check that the log of a new leader, which ends at `last`, is long enough; return that."""
        needed = self.committed_until(term - 1)
        if is_short := is_below(last, needed.number):
            log = "an empty log" if last is None else f"a log that ends at {last}"
            what = (
                f"{event.node} became leader of term {term} with {log}, "
                f"but entry {needed.number} was committed before"
            )
            self._report("leader completeness", what, event, needed.event, index=needed.number)
        return not is_short

    def compared_entry(self, event: Event, term: int, held_term: int, committed_term: int) -> None:
        """Check the term that a new leader has at the last entry committed before its `term`."""
        if UNKNOWN not in (held_term, committed_term) and held_term != committed_term:
            needed = self.committed_until(term - 1)
            what = (
                f"{event.node} became leader of term {term} with an entry of term {held_term} at "
                f"{needed.number}, where one of term {committed_term} was committed"
            )
            self._report("leader completeness", what, event, needed.event, index=needed.number)

    def confirmed_read(self, event: Event, term: int, index: int, entry_term: int) -> None:
        """Check the `index` that the leader of `term` gave to a read, an entry of `entry_term`."""
        if 0 < entry_term < term:
            what = (
                f"{event.node}, leader of term {term}, let a read be answered at entry "
                f"{index} of term {entry_term}, before an entry of its own term was committed"
            )
            self._report("read before the first commit", what, event)

    def answered_read(self, event: Event, read: str, applied: int | None, needed: Reached) -> None:
        """Check the state from which a `read` was answered, such as "a read of x"."""
        if is_below(applied, needed.number):
            state = "before the first entry" if applied is None else f"at {applied}"
            what = (
                f"{event.node} answered {read} from its state {state}, "
                f"but entry {needed.number} was committed before the read was asked for"
            )
            self._report("stale read", what, event, needed.event)


def _further(one: Reached, other: Reached) -> Reached:
    return other if is_below(one.number, other.number) else one
