"""`Log`: the entries of one peer since the last compaction, and which of them are on disk.

The class `Log` keeps indexes contiguous and terms from decreasing, cuts a conflicting tail, and
tracks the configurations among its entries: one is in force as long as its entry is in the log.
Other modules decide what may be cut, sent or committed.

Three indexes, always ``offset <= stable <= offered <= last_index``:

* `offset` – the last compacted index; its term is kept, so that the next entry can be matched;
* `stable` – this node has fsynced everything up to here (the leader counts this as its own
  acknowledgement);
* `offered` – everything up to here was returned in a `Ready` for writing.

Source of the conflict hint: etcd-io/raft `findConflictByTerm`, an idea of the paper's section 5.3
("the follower can include the term of the conflicting entry").
"""

from collections.abc import Sequence

from reprise.cluster.reference.raft.configuration import (
    NOBODY,
    Configuration,
    decode_configuration,
    is_configuration,
)
from reprise.cluster.reference.raft.errors import NotInLog
from reprise.cluster.reference.raft.messages import Entry

NO_TERM = -1
"""Returned by `Log.term_at` for an index that is not in the log."""


class Log:
    """The entries from `first_index` to `last_index`. All entries of a new log are stable."""

    __slots__ = (
        "_configurations",
        "_entries",
        "configuration",
        "last_index",
        "last_term",
        "offered",
        "offset",
        "offset_term",
        "stable",
        "truncated",
    )

    def __init__(
        self,
        offset: int,
        offset_term: int,
        entries: Sequence[Entry],
        configuration: Configuration = NOBODY,
    ) -> None:
        """Create the log from the entries on disk; `configuration` is the one in force at `offset`.

        Raise ValueError if `entries` do not continue the log after `offset`.
        """
        self._entries: list[Entry] = []
        self._configurations = [configuration]
        """The configuration in force at `offset`, then all later ones."""
        self.configuration = configuration
        """The newest configuration, committed or not: the one in force."""
        self.offset = self.last_index = offset
        self.offset_term = self.last_term = offset_term
        if entries:
            self.extend(entries)
        self.stable = self.offered = self.last_index
        self.truncated: tuple[int, int, int] | None = None
        """What `cut` removed: the first and last index, and the term of the first; None after the
        caller has reported it.
        """

    @property
    def first_index(self) -> int:
        """The first index in the log (`last_index` + 1 if the log is empty)."""
        return self.offset + 1

    def term_at(self, index: int) -> int:
        """Return the term of the entry at `index`, or NO_TERM if it is not in the log."""
        position = index - self.offset - 1
        if position >= 0:
            return self._entries[position].term if index <= self.last_index else NO_TERM
        return self.offset_term if position == -1 else NO_TERM

    def term_of(self, index: int) -> int:
        """Return the term of the entry at `index`. Raise NotInLog if there is none."""
        term = self.term_at(index)
        if term == NO_TERM:
            raise NotInLog(f"no entry {index} in the log {self.offset}..{self.last_index}")
        return term

    def slice(self, first: int, last: int) -> list[Entry]:
        """Return the entries `first` ... `last`, both included. Raise NotInLog."""
        if first <= self.offset or last > self.last_index:
            raise NotInLog(
                f"no entries {first}..{last} in the log {self.offset}..{self.last_index}"
            )
        return self._entries[first - self.offset - 1 : last - self.offset]

    def take(self, first: int, last: int, bytes_max: int) -> tuple[Entry, ...]:
        """Return entries from `first` on whose data fits into `bytes_max`, but at least one.

        The last one is at most `last`. Return an empty tuple if `first` is greater than `last`.
        """
        base = self.offset + 1
        entries = self._entries[first - base : last - base + 1]
        if len(entries) > 1:
            size = 0
            for position, entry in enumerate(entries):
                size += len(entry.data)
                if size > bytes_max and position:
                    del entries[position:]
                    break
        return tuple(entries)

    def configuration_at(self, index: int) -> Configuration:
        """Return the configuration in force after entry `index` (not below `offset`)."""
        return next(
            (found for found in reversed(self._configurations) if found.index <= index),
            self._configurations[0],
        )

    def extend(self, entries: Sequence[Entry]) -> None:
        """Append `entries`.

        Raise ValueError if they do not continue the log or one has an invalid configuration.
        """
        found = []
        index = self.last_index
        term = self.last_term
        for entry in entries:
            index += 1
            if entry.index != index or entry.term < term:
                raise ValueError(
                    f"entry ({entry.index}, term {entry.term}) does not follow"
                    f" ({index - 1}, term {term})"
                )
            term = entry.term
            if is_configuration(entry.data):
                found.append(decode_configuration(entry.data, index))
        self._entries.extend(entries)
        self.last_index = index
        self.last_term = term
        if found:
            self._configurations += found
            self.configuration = found[-1]

    def cut(self, index: int) -> None:
        """Remove the entry at `index` and everything after it, to write other entries there."""
        if index <= self.last_index:
            self.truncated = index, self.last_index, self.term_at(index)
        del self._entries[index - self.offset - 1 :]
        self.last_index = index - 1
        self.last_term = self._entries[-1].term if self._entries else self.offset_term
        self.offered = min(self.offered, self.last_index)
        self.stable = min(self.stable, self.last_index)
        if self.configuration.index >= index:
            kept = [found for found in self._configurations[1:] if found.index < index]
            self._configurations[1:] = kept
            self.configuration = self._configurations[-1]

    def stable_to(self, index: int, term: int) -> None:
        """Record that the entries up to (`index`, `term`) are fsynced, unless they were cut."""
        if index > self.stable and self.term_at(index) == term:
            self.stable = index

    def compact(self, index: int) -> None:
        """Drop the entries up to `index`; keep the term of `index`."""
        self.offset_term = self.term_of(index)
        del self._entries[: index - self.offset]
        self.offset = index
        later = [found for found in self._configurations[1:] if found.index > index]
        self._configurations = [self.configuration_at(index), *later]

    def restart(self, index: int, term: int, configuration: Configuration = NOBODY) -> None:
        """Replace the log by an empty one that starts after a snapshot."""
        self._configurations = [configuration]
        self.configuration = configuration
        self._entries.clear()
        self.offset = self.last_index = self.stable = self.offered = index
        self.offset_term = self.last_term = term

    def last_agreement(self, index: int, term: int) -> tuple[int, int]:
        """Return (index, term) of the last entry at or below `index` whose term is at most `term`.

        A log that has `term` at `index` cannot match this one after that entry. The returned term
        is 0 if the entry is compacted.
        """
        index = min(index, self.last_index)
        while index > self.offset:
            found = self._entries[index - self.offset - 1].term
            if found <= term:
                return index, found
            index -= 1
        return index, self.offset_term if index == self.offset else 0
