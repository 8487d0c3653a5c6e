"""Split the events that a system has printed into *periods*, within which they can be compared.

A period has the events of one Raft group between two faults that change a disk of its cluster. A
line may come late, but never early. So what arrived before such a fault has happened before it, and
the node that it has hit counts again only once it has printed more starts than it had until then.

After a replaced member or a restored backup, all rules still apply. After a repair, or a disk that
has lost data, only the states, the apply order, and each node's terms and votes are checked.

A node whose files are damaged is left out until it is replaced or restored. Flipped bits change
nothing for the other nodes, since a checksum finds them.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from reprise.cluster.old_disks import PROMISED_DISKS
from reprise.cluster.raft_events import (
    EntriesAppended,
    EntriesApplied,
    NodeStarted,
    SnapshotInstalled,
    UnreadLine,
    first_of,
)
from reprise.cluster.trace import Event, Fault, Repaired, Reported, RestoreBegun, Started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.disk_faults import DISK_HEALED, is_file_damage

_FLIPPED_BITS: Final = "disk-flip"


class Disks(IntEnum):
    """The worst that has happened to the disks of a cluster."""

    WHOLE = 0
    FORGETFUL = 1
    """A member has lost something that it had promised, so logs may contradict each other."""


class Step(msgspec.Struct, frozen=True, gc=False):
    """An event, and what is known about the process that has printed it."""

    event: Reported
    is_unbroken: bool
    """Whether it follows a start of its process, with no line missing since the last event."""
    replay_end: int | None
    """The last entry that it had in its state at its start; None after an install."""


class Period(NamedTuple):
    """`name` tells a finding's reader the group, if it is not the default one."""

    name: str
    disks: Disks
    steps: list[Step]
    first_index: int = 1
    """0 if any event of the group shows an entry there."""
    zero_may_be_nothing: bool = False
    """Whether its log has an entry 0, and a start without any entry may say 0 as well."""


class _DiskChange(NamedTuple):
    """`node` gets another disk after so many `starts`, which leaves its cluster with `disks`."""

    at_ns: int
    node: str
    starts: int
    disks: Disks
    is_restore: bool = False
    is_damaged: bool | None = None
    """Whether the node's files are from now on. None: as before."""

    @property
    def ends_period(self) -> bool:
        return not (self.is_damaged and self.disks == Disks.WHOLE)


class _Replica:
    """One group at one node."""

    def __init__(self) -> None:
        self.starts = self.started_incarnation = self.unread_lines = 0
        self.replay_end: int | None = None

    def step(self, event: Reported, unread_lines: int, *, had_nothing: bool) -> Step | None:
        """Return None for an apply whose start is missing: it may be a skipped replay. If the
        process `had_nothing` at its start, 0 stands for that.
        """
        body = event.body
        if type(body) is NodeStarted:
            if self.started_incarnation != event.incarnation:  # a log map may add a second start
                self.starts += 1
                self.started_incarnation, self.replay_end = event.incarnation, None
            if body.applied is not UNSET:
                self.replay_end = None if had_nothing and body.applied == 0 else body.applied
        elif type(body) is SnapshotInstalled:
            self.replay_end = None
        has_start = self.started_incarnation == event.incarnation
        is_unbroken = has_start and self.unread_lines == unread_lines
        is_unbroken &= type(body) is not NodeStarted
        self.unread_lines = unread_lines
        if type(body) is EntriesApplied and self.starts and not has_start:
            return None
        return Step(event, is_unbroken, self.replay_end)


class _Beginnings:
    """How the groups of a cluster count. A store that has no word for nothing says 0 at its first
    start, and then applies entry 0.
    """

    def __init__(self, events: Iterable[Reported]) -> None:
        self._from_zero: set[str] = set()
        self._applying_zero: set[tuple[str, int, str]] = set()
        self._says_nothing = False
        for event in events:
            body = event.body
            if type(body) is NodeStarted:
                self._says_nothing |= body.applied is None
            elif isinstance(body, EntriesAppended | EntriesApplied) and first_of(body) == 0:
                self._from_zero.add(str(body.group))
                if type(body) is EntriesApplied:
                    self._applying_zero.add((event.node, event.incarnation, str(body.group)))

    def period(self, group: str, disks: Disks) -> Period:
        is_from_zero = group in self._from_zero
        return Period(
            name="" if group == "0" else group,
            disks=disks,
            steps=[],
            first_index=0 if is_from_zero else 1,
            zero_may_be_nothing=is_from_zero and not self._says_nothing,
        )

    def had_nothing(self, event: Reported, group: str) -> bool:
        process = event.node, event.incarnation, group
        return not self._says_nothing and process in self._applying_zero


class Periods:
    """Splits the runs of one system, whose `clusters` has the cluster of each node."""

    def __init__(self, clusters: Mapping[str, str]) -> None:
        self._clusters = clusters
        self._last: tuple[Run | None, list[Period]] = None, []
        """Two checkers ask about the same run."""
        self._after_damage: list[Reported] = []

    def of(self, run: Run) -> list[Period]:
        """Return the periods of `run`."""
        if self._last[0] is not run:
            self._after_damage = []
            self._last = run, [*self._split(run)]
        return self._last[1]

    def left_out(self, run: Run) -> int:
        """Return how many events of `run` come from nodes with damaged files."""
        self.of(run)
        return len(self._after_damage)

    def _split(self, run: Run) -> Iterator[Period]:
        for cluster in dict.fromkeys(self._clusters.values()):
            nodes = {node for node, own in self._clusters.items() if own == cluster}
            events = [event for event in run.raft_events if event.node in nodes]
            changes = [change for change in _disk_changes(run.trace) if change.node in nodes]
            yield from _of_cluster(events, changes, self._after_damage)


def _of_cluster(
    events: Sequence[Reported], changes: list[_DiskChange], after_damage: list[Reported]
) -> Iterator[Period]:
    """Yield the periods, and add the events of nodes with damaged files to `after_damage`."""
    disks, beginnings = Disks.WHOLE, _Beginnings(events)
    is_damaged: dict[str, bool] = {}
    periods: dict[str, Period] = {}
    replicas: dict[tuple[str, str], _Replica] = {}
    unread_lines: defaultdict[str, int] = defaultdict(int)
    old_starts: dict[str, int] = {}
    for event in events:
        while changes and changes[0].at_ns < event.at_ns:
            change = changes.pop(0)
            if change.is_damaged is not None:
                is_damaged[change.node] = change.is_damaged
            if change.ends_period:
                disks = change.disks if change.is_restore else max(disks, change.disks)
                old_starts[change.node] = change.starts
                yield from periods.values()
                periods = {}
        node, group = event.node, str(event.body.group)
        if type(event.body) is UnreadLine:
            unread_lines[node] += not event.body.is_doubtful
            continue
        replica = replicas.get((node, group)) or replicas.setdefault((node, group), _Replica())
        step = replica.step(
            event, unread_lines[node], had_nothing=beginnings.had_nothing(event, group)
        )
        is_old = replica.starts <= old_starts.get(node, -1)
        if is_damaged.get(node):
            after_damage.append(event)
        elif step and not is_old:
            if group not in periods:
                periods[group] = beginnings.period(group, disks)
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
            yield _DiskChange(
                event.at_ns, event.node, starts[event.node], disks, is_restore, _is_damaged(event)
            )


def _is_damaged(event: Event) -> bool | None:
    """Return None if `event` may leave the files of its node as they were."""
    if isinstance(event, Fault) and is_file_damage(event):
        return True
    is_replaced = isinstance(event, Fault) and event.action == "remove"
    return False if is_replaced or isinstance(event, RestoreBegun) else None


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
            return Disks.WHOLE if event.action == _FLIPPED_BITS else Disks.FORGETFUL
    return None
