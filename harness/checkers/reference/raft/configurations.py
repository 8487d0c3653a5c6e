"""The configurations that nodes report must be those that follow from their logs.

The checks of quorums count by what a node reports, so they rest on these rules:

* The configuration in force is the newest in the log, committed or not (thesis section 4.1); that
  of a snapshot is the newest up to its index.
* A leader begins a change when the last one is committed, and an entry of its own term (Ongaro,
  raft-dev 2015). Otherwise two majorities need not overlap.
"""

from collections.abc import Callable

import msgspec

from reprise.cluster.trace import Appended, Event, SnapshotTaken
from reprise.harness.checkers.memberships import TracedMembers
from reprise.harness.checkers.raft.entries import UNKNOWN
from reprise.harness.checkers.raft.violations import Report
from reprise.harness.checkers.reference.raft.committed_log import GroupLog

_TAG = b"\x02"
"""Begins the entry of a configuration; voters, outgoing voters and learners follow."""
_Names = tuple[str, ...]
_names = msgspec.msgpack.Decoder(tuple[_Names, _Names, _Names]).decode


class ConfigurationRules:
    """Checks the configurations of one group; `report` is called for each that breaks a rule."""

    def __init__(self, log: GroupLog, report: Report) -> None:
        self._log, self._report = log, report
        self._after: dict[tuple[int, int], TracedMembers] = {}
        """(index, term) -> the configuration that follows from the log up to this entry."""
        self.first: TracedMembers | None = None
        """The configuration before the first entry."""

    def appended(self, event: Appended, in_force: TracedMembers) -> None:
        """Check the configuration of a node whose log ends with these entries."""
        index, term, _ = event.entries[-1]
        wanted = self._following(index, term)
        if wanted and wanted != in_force and (wanted.index or in_force.voters):
            self._differs(f"{event.node} goes by", in_force, index, wanted, event)

    def snapshot(self, event: SnapshotTaken) -> None:
        """Check the configuration in a snapshot."""
        wanted = self._following(event.index, self._log.committed.get(event.index, UNKNOWN))
        if wanted and event.members:
            voters, outgoing, learners = event.members
            stored = TracedMembers(wanted.index, voters, outgoing, learners)
            if wanted != stored and (wanted.index or voters):
                self._differs(
                    f"the snapshot of {event.node} has", stored, event.index, wanted, event
                )

    def proposed(self, event: Appended, holders: Callable[[int, int], list[str]]) -> None:
        """Check the changes among a leader's new entries; `holders` says who has an entry
        on disk.
        """
        for index, term, data in event.entries:
            before = data[:1] == _TAG and self._following(index - 1, term)
            if not before:
                continue
            own = min(at for at, there in self._log.path(index, term) if there == term)
            needed = max(own, before.index)
            if needed > self._log.commit and not before.has(holders(needed, term)):
                which = "the change before" if before.index > own else "the first of its term"
                what = (
                    f"{event.node}, leader of term {term}, "
                    f"changed the members in entry {index} before "
                    f"entry {needed}, {which}, was committed"
                )
                self._report("one change at a time", what, event)

    def _following(self, index: int, term: int) -> TracedMembers | None:
        """Return the configuration after an entry; None if the trace lacks a part of the log."""
        found = None
        for entry_id in self._log.path(index, term):
            entry = self._log.entries.get(entry_id)
            found = self._after.get(entry_id)
            if found or entry is None:
                break
            if (data := entry[0]) and data[:1] == _TAG:
                found = TracedMembers(entry_id[0], *_names(data[1:]))
                break
            found = self.first if entry_id[0] == 1 else None
        if found:
            self._after[index, term] = found
        return found

    def _differs(
        self, who: str, has: TracedMembers, index: int, wanted: TracedMembers, event: Event
    ) -> None:
        source = f"those of entry {wanted.index}" if wanted.index else "the first ones"
        what = (
            f"{who} the members {has.words}, but its log up to {index} has {source}: {wanted.words}"
        )
        self._report("members follow from the log", what, event)
