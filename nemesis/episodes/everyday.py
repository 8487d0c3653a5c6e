"""The entries of the list of faults that a search works through, and their order. Pure.

An *entry* is one fault at one service or role, perhaps at a place where it was seen to come.
`nemesis.episodes.entry_steps` makes an episode of it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.node_names import service_of
from harness.checkers.run.episode_facts import AFTER_FIRST_START, LARGE_TRANSFER, TRANSFER
from harness.list_entries import (
    BUSY,
    CATCHING_UP,
    IDLE,
    INSTALLING,
    RECEIVING,
    RUNNING,
    SERVING,
    STARTING,
    STARTING_CLEANLY,
    ChildPlace,
    FilePlace,
    Place,
    entry_name,
    fault_and_place,
    place_from,
    target_and_fault,
    target_name,
)
from nemesis.episodes.random_names import with_random_names_joined
from nemesis.episodes.schedule import Scope
from nemesis.episodes.steps import FIRST_POWER

EVERYDAY: Final = "everyday faults"
"""The kind of run whose episodes are entries."""

OUTAGE_MIN_S: Final = 3.0
"""A pause or a partition is at least longer than the usual timeout of clients."""
LATER: Final = 4
"""An entry that promises little waits as if it took so many times as long."""
ABSENCE_S, FAILOVER_S = 1.5, 1.5
"""What a place costs more if its node must first be away, and if that is one of a cluster."""
_RANDOM_NAMES_MIN: Final = 3
_OF_THE_LOAD: Final = 10
"""The load goes on during maintenance. An operation is taken for the load's, unless the most
frequent one comes so many times as often.
"""
_CHANGES_FIRST: Final = ("rename", "truncate", "unlink", "link", "create", "write")
"""Of equally rare operations, those come first that replace or destroy something."""

Seen = Mapping[str, Mapping[str, int]]
"""Target -> place -> how often it came there."""


class Fault(NamedTuple):
    """`verb` makes it, if the service may have all of `needs`. It takes about `cost_s`, apart from
    its outages. These last `outage_s` if it has any, or longer than the system's leases.
    """

    name: str
    verb: str
    needs: tuple[str, ...]
    cost_s: float
    outage_s: float = 0.0
    turns: int = 1
    """A cheap fault strikes again, because even a busy worker may be between two jobs."""


AT_MESSAGE: Final = "crash-at-next-message"
BURST: Final = Fault("burst", "burst", (), 1)
MAINTENANCE: Final = Fault("maintenance", "maintain", (), 1)
MISSED_WRITES: Final = Fault("missed writes", "cut", ("cut",), 4)
IDLE_RESTARTS: Final = Fault("two idle restarts", "kill", ("kill", "hold-writes"), 4)
WRONG_CLOCK: Final = Fault("wrong clock", "jump-clock", ("jump-clock",), 4)
KILL: Final = Fault("kill", "kill", ("kill",), 6)
LONG_OUTAGE: Final = Fault("long outage", "kill", ("kill",), 3, outage_s=10.0, turns=2)
"""Work that a kill has left half done is taken up when others may have forgotten it."""
PARTITION: Final = Fault("partition", "cut", ("cut",), 3, outage_s=OUTAGE_MIN_S)
POWER_LOSS: Final = Fault("power loss", "power", ("power",), 5)
FIRST_POWER_LOSS: Final = Fault(AFTER_FIRST_START, FIRST_POWER, ("power",), 2)
"""It comes before the other entries of its seed: soon Linux would have written the files back."""
MESSAGE_CRASHES: Final = Fault("crashes at messages", AT_MESSAGE, ("kill", AT_MESSAGE), 4)
LONG_PAUSE: Final = Fault("long pause", "pause", ("pause",), 0, outage_s=OUTAGE_MIN_S)
PAUSE_AMONG_PEERS: Final = LONG_PAUSE._replace(turns=2)
"""One of several workers is paused twice, because another may hold the job at the first pause."""
OF_OWN_SERVICES: Final = (
    Fault("clean stop", "stop", ("stop",), 3, turns=2),
    MESSAGE_CRASHES,
    Fault("kill of one process", "kill-process", ("kill", "kill-process"), 3, turns=2),
    KILL,
    LONG_PAUSE,
)
LOST_REPLIES: Final = Fault("lost replies", AT_MESSAGE, ("kill", AT_MESSAGE), 5)
OF_DEPENDENCIES: Final = (
    Fault("restart", "stop", ("stop",), 4),
    POWER_LOSS,
    LOST_REPLIES,
    PARTITION,
)
OLD_DISK: Final = Fault("old disk", "roll-back", ("roll-back",), 4)
REPLAY: Final = Fault("replay", "kill", ("kill", "hold-writes"), 3)
SNAPSHOT_TRANSFER: Final = Fault(TRANSFER, "cut", ("cut", "hold-writes"), 7)
LARGE_STATE: Final = SNAPSHOT_TRANSFER._replace(name=LARGE_TRANSFER)
CLOCK_WAS_AHEAD: Final = Fault("restart after a clock was ahead", "kill", ("kill", "jump-clock"), 4)
MEMBER_IS_OUT: Final = Fault("restart while a member is out", "remove", ("remove",), 10)
MINORITY_IS_DOWN: Final = Fault("restart while a minority is down", "kill", ("kill",), 5)
OF_ALL_NODES: Final = (
    *(BURST, MAINTENANCE, IDLE_RESTARTS, MESSAGE_CRASHES, WRONG_CLOCK),
    *(CLOCK_WAS_AHEAD, MINORITY_IS_DOWN, MEMBER_IS_OUT, FIRST_POWER_LOSS),
)
"""These are not for a role."""
OF_FOLLOWERS: Final = (MISSED_WRITES, OLD_DISK, SNAPSHOT_TRANSFER)
_FIRST: Final = (
    OLD_DISK,
    SNAPSHOT_TRANSFER,
    FIRST_POWER_LOSS,
    CLOCK_WAS_AHEAD,
    REPLAY,
    MINORITY_IS_DOWN,
    MEMBER_IS_OUT,
)
"""What a replicated store must survive, and a random episode hardly ever brings about."""

CRASHES_AT_FILES: Final = (
    Fault("kill", "kill", ("kill", "arm"), 1.5),
    Fault("power loss", "power", ("power", "arm"), 1.5),
)
FULL_DISK: Final = Fault("full disk", "fail-disk", ("arm-error", "kill"), 3)
FAILING_DISK: Final = Fault("failing disk", "fail-disk", ("arm-error", "power"), 3)
"""A failed sync ends with a reboot, so only systems that survive a power loss get one."""
KILL_OF_CHILD: Final = Fault("kill", "kill-child", ("kill", "kill-process"), 2, turns=2)


class Target(NamedTuple):
    """A service or one `role` in it, with what episodes may do to it."""

    scope: Scope
    is_dependency: bool = False
    has_clients: bool = False
    is_worker: bool = False
    role: str = ""

    @property
    def name(self) -> str:
        """Its name in scenarios and results."""
        return target_name(service_of(self.scope.nodes[0]), self.role)

    def allows(self, fault: Fault) -> bool:
        """Return whether it may have `fault`."""
        return {*fault.needs} <= {*self.scope.verbs}


class Entry(NamedTuple):
    """One `fault` at one target, in a system whose leases end within `settle_s`."""

    target: Target
    fault: Fault
    settle_s: float = 0.0
    place: Place | None = None

    @property
    def name(self) -> str:
        """Its name in scenarios and results."""
        return entry_name(self.target.name, self.fault.name, self.place)

    @property
    def outage_s(self) -> float:
        """How long the service is away on purpose: longer than `settle_s`, so that leases end."""
        return max(self.fault.outage_s, self.settle_s + 1) if self.fault.outage_s else 0.0

    @property
    def needs_absence(self) -> bool:
        """Whether its node must be away before it can come to the place."""
        phase = self.place.phase if isinstance(self.place, FilePlace) else ""
        return phase in (STARTING, STARTING_CLEANLY, CATCHING_UP) or self.is_in_install

    @property
    def is_in_install(self) -> bool:
        """Whether its place is a step in the install of a snapshot."""
        return isinstance(self.place, FilePlace) and self.place.phase in (RECEIVING, INSTALLING)

    @property
    def cost_s(self) -> float:
        """About how long it takes where programs start quickly."""
        if self.is_in_install:
            return SNAPSHOT_TRANSFER.cost_s + self.outage_s
        cost_s = (
            self.fault.cost_s + self.fault.turns * self.outage_s + ABSENCE_S * self.needs_absence
        )
        return cost_s + FAILOVER_S * bool(self.place and self.target.scope.fails_over)


def is_at_messages(entry: str) -> bool:
    """Return whether the entry with this name has a crash for each kind of message."""
    return target_and_fault(entry)[1] in (MESSAGE_CRASHES.name, LOST_REPLIES.name)


def is_after_first_start(entry: str) -> bool:
    """Return whether the entry with this name takes the files of a first start."""
    return target_and_fault(entry)[1] == FIRST_POWER_LOSS.name


def needs_transfer(entry: str) -> bool:
    """Return whether the entry with this name has no effect unless a snapshot is sent."""
    fault, place = fault_and_place(target_and_fault(entry)[1])
    is_in_install = isinstance(place, FilePlace) and place.phase in (RECEIVING, INSTALLING)
    return fault == TRANSFER or is_in_install


def beside_crash_states(entries: Sequence[Entry]) -> list[Entry]:
    """Return those of `entries` that no crash of all nodes stands for.

    Each kind of file keeps the errors of its disk, one crash with a bare majority, and one crash of
    a follower that creates it while the leader sends a snapshot.
    """
    kept: dict[object, Entry] = {}
    for entry in entries:
        fault, place = entry.fault, entry.place
        if not isinstance(place, FilePlace) or fault in (PARTITION, LARGE_STATE):
            kept[entry.name] = entry
        elif fault not in CRASHES_AT_FILES:
            kept.setdefault((fault, place.files), entry)
        elif not entry.needs_absence or (entry.is_in_install and place.operation == "create"):
            kept.setdefault((entry.is_in_install, place.files), entry)
    return [*kept.values()]


def entries_at_places(target: Target, seen: Seen) -> Iterator[Entry]:
    """Yield the entries for the places that were `seen`, the most promising places first."""
    counts = {place_from(words): count for words, count in seen.get(target.name, {}).items()}
    at_files = {place: count for place, count in counts.items() if isinstance(place, FilePlace)}
    places = _rare_first(with_random_names_joined(at_files, _RANDOM_NAMES_MIN))
    entries = [Entry(target, fault, place=one) for one in places for fault in CRASHES_AT_FILES]
    for fault, operation in ((FULL_DISK, "write"), (FAILING_DISK, "fsync")):
        entries += [
            Entry(target, fault, place=one) for one in _one_for_each_file(places, operation)
        ]
    # Nothing tells which of the files that a returning follower writes is the snapshot.
    installing = [one for one in places if one.phase in (RECEIVING, INSTALLING)]
    created = [one for one in installing if one.operation == "create"]
    entries += [Entry(target, PARTITION, place=one) for one in created]
    entries += [Entry(target, LARGE_STATE, place=one) for one in sorted(created)[:1]]
    for number in sorted({one.number for one in counts if isinstance(one, ChildPlace)}):
        entries += [Entry(target, KILL_OF_CHILD, place=ChildPlace(number, m)) for m in (BUSY, IDLE)]
    for entry in entries:
        # Where each start is awaited, one that fails with its disk would hold up the nemesis.
        fails_at_start = entry.needs_absence and entry.fault in (FULL_DISK, FAILING_DISK)
        may_block = fails_at_start and not target.scope.starts_in_parts
        if target.allows(entry.fault) and not may_block:
            yield entry


def _rare_first(counts: Counter[FilePlace]) -> list[FilePlace]:
    """Return the places that are worth a turn of their own. Logs are cut and snapshots are made at
    the rare ones.
    """
    totals: Counter[tuple[str, str]] = Counter()
    for place, count in counts.items():
        totals[place.operation, place.files] += count

    most = max((count for place, count in counts.items() if place.phase == SERVING), default=0)

    def is_own(place: FilePlace) -> bool:
        if place.phase.startswith(RUNNING):
            return _OF_THE_LOAD * counts[place._replace(phase=SERVING)] <= most
        return place.phase != STARTING_CLEANLY or not counts[place._replace(phase=STARTING)]

    def rank(place: FilePlace) -> tuple[int, int, FilePlace]:
        change = (*_CHANGES_FIRST, place.operation).index(place.operation)
        return totals[place.operation, place.files].bit_length(), change, place

    return sorted(filter(is_own, counts), key=rank)


def _one_for_each_file(places: Sequence[FilePlace], operation: str) -> list[FilePlace]:
    """Return for each kind of file the place of `operation` that is the easiest to come to. The
    busiest file comes first: its error strikes at once, and no random crash stands in for it.
    """
    found: dict[str, FilePlace] = {}
    for place in reversed(places):
        if place.operation == operation:
            found[place.files] = min(found.get(place.files, place), place, key=_effort)
    return sorted(found.values(), key=lambda place: place.phase != SERVING)


def _effort(place: FilePlace) -> tuple[bool, bool]:
    return place.phase != SERVING, not place.phase.startswith(RUNNING)


def cheapest_first(entries: Collection[Entry]) -> list[Entry]:
    """Return `entries` in the order in which a search tries them.

    Each further place of a fault waits longer than the one before, so that a program with many
    files still gets its other faults soon.
    """
    with_files = {one.target.name for one in entries if isinstance(one.place, FilePlace)}
    turns: Counter[tuple[str, Fault, bool, bool]] = Counter()

    def weight(entry: Entry) -> float:
        target, fault = entry.target, entry.fault
        if fault == FIRST_POWER_LOSS and target.scope.among_services:  # most keep no files
            return POWER_LOSS.cost_s * LATER
        if fault in _FIRST and target.role != "leader":
            return _FIRST.index(fault) / len(_FIRST)
        if entry.place:
            kind = (target.name, fault, entry.needs_absence, entry.is_in_install)
            turns[kind] += 1
            turn = turns[kind]
            if entry.is_in_install and turn == 1 and (fault == PARTITION or fault.verb == "power"):
                return 0
            # A cluster has time for few entries, so the first ones should not be near twins.
            is_twin = target.role == "leader" or (bool(target.role) and fault.verb == "kill")
            return entry.cost_s * (2 * turn - 1) * (2 if is_twin else 1)
        if fault in (BURST, MAINTENANCE, MISSED_WRITES):  # they show the places
            return 1
        if fault == KILL and target.role == "follower":
            return 1
        if fault in (KILL, IDLE_RESTARTS) and target.name in with_files and not target.role:
            return entry.cost_s / 2  # and these the places of a start
        if fault == PAUSE_AMONG_PEERS:  # its first turn is mostly enough
            return entry.outage_s
        if fault in (LONG_OUTAGE, REPLAY):  # they are late enough by their cost
            return entry.cost_s
        # A client learns that its request may be half done, but what a worker leaves half done was
        # acknowledged long ago.
        is_later = target.has_clients or fault in (IDLE_RESTARTS, WRONG_CLOCK)
        return entry.cost_s * (LATER if is_later else 1)

    return sorted(entries, key=weight)
