"""Finds the synced entries that are gone from the disk of a node that no longer starts.

Such a node reports no log, so the trace alone shows only its exit. Here its disk is compared with
the entries that it had reported as synced. A leader may replace those that are not committed, but
only at the end of the log. So an entry is lost if it is committed or has a later one behind it, and
no segment and no usable snapshot has it.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from reprise.cluster.trace import Appended, Event, Fault, Installed, Started, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.disk_faults import is_file_damage
from reprise.harness.checkers.evidence import LastCrash, finding
from reprise.harness.checkers.reference.raft.committed_log import committed_logs


def entries_gone(checker: str, run: Run) -> Iterator[dict[str, Any]]:
    """Yield a finding for each group on one of `Run.refused_disks` that lacks synced entries."""
    for node, disk in run.refused_disks.items():
        events = [event for event in run.trace if event.node == node]
        if any(type(event) is Fault and is_file_damage(event) for event in events):
            continue
        for group, log in committed_logs(run.trace).items():
            own = [event for event in events if event.group == group]
            dump = disk["groups"].get(str(group), {})
            if lost := _first_gap(dump, *_synced(own, log.committed)):
                yield _finding(checker, lost, own, events)


def _synced(events: Sequence[Event], committed: Mapping[int, int]) -> tuple[int, int]:
    """Return the last entry that a replica has synced, and the last committed one among these."""
    last = installed = 0
    terms: dict[int, int] = {}
    for event in events:
        if type(event) is Appended:
            terms.update((index, term) for index, term, _ in event.entries)
            last = event.entries[-1][0] if event.durable else min(last, event.entries[0][0] - 1)
        elif type(event) is Installed:
            last = installed = event.index
        elif type(event) is Started:
            last = min(last, event.last_index)
    kept = (index for index, term in terms.items() if committed.get(index) == term)
    return last, max([installed, *(index for index in kept if index <= last)])


def _first_gap(dump: Mapping[str, Any], synced: int, committed: int) -> range:
    """Return the first entries in a row that the `dump` of one group must have, and lacks."""
    log, snapshots = dump.get("log", {}), dump.get("snapshots", [])
    if isinstance(snapshots, Mapping):  # they could not be listed, so nothing is known
        return range(0)
    covered = max((snapshot["index"] for snapshot in snapshots if snapshot["usable"]), default=0)
    present = {*log.get("intact_entries", ()), *(entry[0] for entry in log.get("entries", ()))}
    needed = range(covered + 1, max(committed, min(synced, max(present, default=0))) + 1)
    first = next((index for index in needed if index not in present), needed.stop)
    later = (index for index in needed if index > first and index in present)
    return range(first, next(later, needed.stop))


def _finding(
    checker: str, lost: range, own: Sequence[Event], of_node: Sequence[Event]
) -> dict[str, Any]:
    """Return the finding at the end of the last process that had opened the replica."""
    last_start = [event for event in own if type(event) is Started][-1]
    crashes, end = LastCrash(), of_node[-1]
    for end in of_node:
        crashes.observe(end)
        if type(end) is Stopped and end.incarnation >= last_start.incarnation:
            break
    entries = f"entries {lost[0]} to {lost[-1]}" if len(lost) > 1 else f"entry {lost[0]}"
    what = (
        f"{end.node} had synced {entries}, which neither its log nor a snapshot on its disk has"
        f"{crashes.words(end.node)}; it cannot start any more"
    )
    fields = {"group": last_start.group, "index": lost[0], "crash_point": crashes.of(end.node)}
    return finding(checker, "votes-and-log-survive", what, end, **fields)
