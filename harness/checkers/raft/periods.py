"""Split the events that a system has printed into *periods*, within which they can be compared.

A period has the events of one Raft group between two faults that change a disk of its cluster. A
line may come late, but never early. So what arrived before such a fault has happened before it, and
the node that it has hit counts again only once it has printed more starts than it had until then.

After a replaced member or a restored backup, all rules still apply. After a repair, or an old or
wiped disk that the system promises to handle, only the states, the apply order, and each node's
terms and votes are checked. After damage to files, nothing is checked.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

import msgspec

from reprise.cluster.old_disks import PROMISED_DISKS
from reprise.cluster.raft_events import EntriesApplied, NodeStarted, SnapshotInstalled, UnreadLine
from reprise.cluster.trace import Event, Fault, Repaired, Reported, RestoreBegun, Started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.disk_faults import DISK_HEALED, is_file_damage


class Disks(IntEnum):
    """The worst that has happened to the disks of a cluster."""

    WHOLE = 0
    FORGETFUL = 1
    """A member has lost something that it had promised, so logs may contradict each other."""
    DAMAGED = 2


class Step(msgspec.Struct, frozen=True, gc=False):
    """An event, and what is known about the process that has printed it."""

    event: Reported
    is_unbroken: bool
    """Whether it follows a start of its process, with no line missing since the last event."""
    replay_end: int
    """The last entry that it had in its state at its start; 0 after an install."""


class Period(NamedTuple):
    """`name` tells a finding's reader the group, if it is not the default one."""

    name: str
    disks: Disks
    steps: list[Step]


class _DiskChange(NamedTuple):
    """`node` gets another disk after so many `starts`, which leaves its cluster with `disks`."""

    at_ns: int
    node: str
    starts: int
    disks: Disks
    is_restore: bool = False


class _Replica:
    """One group at one node."""

    def __init__(self) -> None:
        self.starts = self.started_incarnation = self.replay_end = self.unread_lines = 0

    def step(self, event: Reported, unread_lines: int) -> Step | None:
        """Return None for an apply whose start is missing: it may be a skipped replay."""
        body = event.body
        if type(body) is NodeStarted:
            if self.started_incarnation != event.incarnation:  # a log map may add a second start
                self.starts += 1
                self.started_incarnation, self.replay_end = event.incarnation, 0
            self.replay_end = self.replay_end if body.applied is None else body.applied
        elif type(body) is SnapshotInstalled:
            self.replay_end = 0
        has_start = self.started_incarnation == event.incarnation
        is_unbroken = has_start and self.unread_lines == unread_lines
        is_unbroken &= type(body) is not NodeStarted
        self.unread_lines = unread_lines
        if type(body) is EntriesApplied and self.starts and not has_start:
            return None
        return Step(event, is_unbroken, self.replay_end)


class Periods:
    """Splits the runs of one system, whose `clusters` has the cluster of each node."""

    def __init__(self, clusters: Mapping[str, str]) -> None:
        self._clusters = clusters
        self._last: tuple[Run | None, list[Period]] = None, []
        """Two checkers ask about the same run."""

    def of(self, run: Run) -> list[Period]:
        """Return the periods of `run` that are not of damaged disks."""
        if self._last[0] is not run:
            self._last = run, [*self._split(run)]
        return self._last[1]

    def _split(self, run: Run) -> Iterator[Period]:
        for cluster in dict.fromkeys(self._clusters.values()):
            nodes = {node for node, own in self._clusters.items() if own == cluster}
            events = [event for event in run.raft_events if event.node in nodes]
            changes = [change for change in _disk_changes(run.trace) if change.node in nodes]
            yield from _of_cluster(events, changes)


def _of_cluster(events: Iterable[Reported], changes: list[_DiskChange]) -> Iterator[Period]:
    disks = Disks.WHOLE
    periods: dict[str, Period] = {}
    replicas: dict[tuple[str, str], _Replica] = {}
    unread_lines: defaultdict[str, int] = defaultdict(int)
    old_starts: dict[str, int] = {}
    for event in events:
        while changes and changes[0].at_ns < event.at_ns:
            change = changes.pop(0)
            disks = change.disks if change.is_restore else max(disks, change.disks)
            old_starts[change.node] = change.starts
            yield from periods.values()
            periods = {}
        node, group = event.node, str(event.body.group)
        if type(event.body) is UnreadLine:
            unread_lines[node] += 1
            continue
        replica = replicas.get((node, group)) or replicas.setdefault((node, group), _Replica())
        step = replica.step(event, unread_lines[node])
        is_old = replica.starts <= old_starts.get(node, -1)
        if step and not is_old and disks != Disks.DAMAGED:
            if group not in periods:
                periods[group] = Period("" if group == "0" else group, disks, [])
            periods[group].steps.append(step)
    yield from periods.values()


def _disk_changes(trace: Sequence[Event]) -> Iterator[_DiskChange]:
    starts: Counter[str] = Counter()
    has_other_disk: set[str] = set()
    for event in trace:
        if isinstance(event, Started):
            starts[event.node] += 1
        elif (disks := _disks_after(event, has_other_disk)) is not None:
            is_restore = isinstance(event, RestoreBegun)
            yield _DiskChange(event.at_ns, event.node, starts[event.node], disks, is_restore)


def _disks_after(event: Event, has_other_disk: set[str]) -> Disks | None:
    """Return None if `event` changes no disk. `has_other_disk` is kept up to date."""
    match event:
        case RestoreBegun() | Fault(action="remove"):
            return Disks.WHOLE
        case Repaired():
            return Disks.FORGETFUL
        case Fault() if event.action in PROMISED_DISKS:
            has_other_disk.add(event.node)
            return Disks.FORGETFUL
        case Fault() if event.action == DISK_HEALED and event.node in has_other_disk:
            # A node that has refused an old disk gets its own back.
            has_other_disk.remove(event.node)
            return Disks.FORGETFUL
        case Fault() if is_file_damage(event):
            return Disks.DAMAGED
    return None
