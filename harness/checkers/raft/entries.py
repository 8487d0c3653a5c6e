"""The entries of one Raft group as a tree, the committed path through it, and the rules for both.

An entry is identified by (index, term): by log matching this determines the entry and all entries
before it (section 5.3). So each entry stores the term of its predecessor, and one commit marks the
whole path to the root. A node may crash after writing an entry and before reporting it; such gaps
are `UNKNOWN`, never guessed.

* A leader never overwrites its own entries (leader append-only).
* Two entries with one index and term are equal, and follow the same entry (log matching).
* No two entries are committed or applied at one index (state machine safety).
"""

from collections.abc import Callable, Hashable, Iterator
from typing import Final, Generic, Literal, TypeVar

import msgspec

from reprise.cluster.trace import Event
from reprise.harness.checkers.raft.violations import Report

UNKNOWN: Final = -1
"""The term of an entry that no event reports."""

Data = TypeVar("Data")


class Conflict(msgspec.Struct, frozen=True, gc=False):
    """Two events that cannot both occur in a correct Raft.

    `kind`: ``data`` (one (index, term), two contents), ``history`` (one (index, term), two terms of
    its predecessor) or ``commit`` (two entries committed at one index). `term` belongs to the newer
    event, `known_term` to the `older` one.
    """

    kind: Literal["data", "history", "commit"]
    index: int
    term: int
    known_term: int
    older: Event | None = None


class EntryTree(Generic[Data]):
    """All entries that any node ever appended, of which none lies before `first_index`.
    Contradictions are returned as a `Conflict`.
    """

    def __init__(self, first_index: int = 1) -> None:
        self._first_index = first_index
        self.entries: dict[tuple[int, int], tuple[Data | None, int, Event | None]] = {}
        """(index, term) -> its data, the term of the previous entry, and the event with these."""
        self.committed: dict[int, int] = {}
        """Index -> term. Indexes are missing only where no node reported an entry."""
        self.commit = 0
        self._commit_events: dict[int, Event | None] = {}

    def add(
        self, entry_id: tuple[int, int], data: Data | None, previous: int, event: Event | None
    ) -> Conflict | None:
        """Note an entry that follows one of the term `previous`. None stands for unknown data."""
        known = self.entries.get(entry_id)
        if known is None:
            self.entries[entry_id] = data, previous, event
            return None
        known_data, known_previous, older = known
        if known_data == data and known_previous == previous:
            return None
        index, term = entry_id
        if None not in (known_data, data) and known_data != data:
            return Conflict("data", index, term, term, older)
        if UNKNOWN not in (known_previous, previous) and known_previous != previous:
            return Conflict("history", index, previous, known_previous, older)
        if known_data is None or known_previous == UNKNOWN:
            data = known_data if data is None else data
            self.entries[entry_id] = data, max(known_previous, previous), event
        return None

    def commit_to(self, index: int, term: int, event: Event | None = None) -> Conflict | None:
        """Mark the path to (index, term) as committed, up to where it meets the marked one."""
        if self.committed.get(index) == term:
            return None
        self.commit = max(self.commit, index)
        for position, term_there in self.path(index, term):
            known = self.committed.get(position)
            if known == term_there:
                break
            if known is not None:
                older = self._commit_events.get(position)
                return Conflict("commit", position, term_there, known, older)
            self.committed[position], self._commit_events[position] = term_there, event
        return None

    def path(self, index: int, term: int) -> Iterator[tuple[int, int]]:
        """Yield (index, term) of the entry and its predecessors, back to the root or the first
        unknown one.
        """
        entries = self.entries
        while index >= self._first_index and term != UNKNOWN:
            yield index, term
            entry = entries.get((index, term))
            if entry is None:
                return
            index -= 1
            term = entry[1]

    def term_before(self, last: int, last_term: int, index: int) -> int:
        """Return the term at `index` of a log that has the entry (last, last_term), or UNKNOWN."""
        return next((term for at, term in self.path(last, last_term) if at == index), UNKNOWN)

    def data(self, index: int) -> Data | None:
        """Return the data committed at `index`, or None if no event reports them."""
        known = self.entries.get((index, self.committed.get(index, UNKNOWN)))
        return None if known is None else known[0]


class EntryRules(Generic[Data]):
    """Checks the entries of one `tree`. `digest_of` gives what a node reports when it applies an
    entry with such data.
    """

    def __init__(
        self, tree: EntryTree[Data], report: Report, digest_of: Callable[[Data], Hashable]
    ) -> None:
        self._tree, self._report, self._digest_of = tree, report, digest_of
        self._applied: dict[int, tuple[Hashable, Event]] = {}
        """Index -> the digest of the first entry that was applied there."""

    def leader_appended(self, event: Event, term: int, first: int, older: Event | None) -> None:
        """Report that the leader of `term` has written an entry `first` for the second time."""
        what = f"{event.node} is leader of term {term} and overwrote its own entry {first}"
        self._report("leader append-only", what, event, older, index=first)

    def contradicted(self, event: Event, conflict: Conflict) -> None:
        """Report what the tree has found."""
        index, term, known = conflict.index, conflict.term, conflict.known_term
        what = {
            "data": f"{event.node} and a peer have different data in entry {index} of term {term}",
            "history": (
                f"before entry {index}, {event.node} has term {term} and a peer term {known}"
            ),
            "commit": f"{event.node} reports an entry of term {term} as committed at {index}, "
            f"where one of term {known} already is",
        }[conflict.kind]
        rule = "state machine safety" if conflict.kind == "commit" else "log matching"
        self._report(rule, what, event, conflict.older, index=index)

    def applied(self, event: Event, index: int, digest: Hashable) -> None:
        """Check that this is the entry which was committed at `index`, and which others applied."""
        known = self._applied.get(index)
        if known is None:
            self._applied[index] = digest, event
            self._compare_with_committed(event, index, digest)
        elif known[0] != digest:
            what = f"{event.node} applied another entry at {index} than was applied there before"
            self._report("state machine safety", what, event, known[1], index=index)

    def _compare_with_committed(self, event: Event, index: int, digest: Hashable) -> None:
        data = self._tree.data(index)
        if data is not None and self._digest_of(data) != digest:
            *_, appended = self._tree.entries[index, self._tree.committed[index]]
            what = f"{event.node} applied another entry at {index} than the one committed there"
            self._report("state machine safety", what, event, appended, index=index)
