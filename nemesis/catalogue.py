"""The nemeses, one row each in `CATALOGUE`. The other tables are derived from the rows.

To add a nemesis, write one file like `nemesis.clients`, with a class that lists its operations in
`faults` and a function that returns its random schedule, and add its row.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

import msgspec

from harness.scenario import FaultEntry
from nemesis.clients import ClientsNemesis, clients
from nemesis.clock import ClockNemesis, clock
from nemesis.disk import DiskNemesis, disk, short_reads
from nemesis.disk_crash import DiskCrashNemesis, disk_crash
from nemesis.episodes.reference_schedule import any_episodes
from nemesis.episodes.runner import EpisodeNemesis
from nemesis.episodes.schedule import EPISODES, damage
from nemesis.episodes.steps import needs_of
from nemesis.exact import ExactNemesis
from nemesis.fault_arguments import check_arguments
from nemesis.files import FilesNemesis
from nemesis.limits import LimitsNemesis
from nemesis.package import ListedNemesis, Package
from nemesis.packet import PacketNemesis, packet
from nemesis.partition import PartitionNemesis, partition
from nemesis.process import ProcessNemesis, kill, pause, power, reconfigure, restart_loop
from nemesis.realtime import RealtimeNemesis, realtime
from nemesis.reference.catch_up import CatchUpNemesis
from nemesis.reference.crash_replay import CrashReplayNemesis, crash_replay
from nemesis.reference.membership import MembershipNemesis, membership
from nemesis.reference.snapshot import SnapshotNemesis, snapshot
from nemesis.timed import TimedNemesis, timed
from nemesis.upgrade import UpgradeNemesis, downgrade, upgrade


class Row(msgspec.Struct, frozen=True):
    """A nemesis class, and its random `schedule` under the `name` that ``--nemesis`` takes.

    Without these two, only scenario files can use its operations. The options of a schedule are
    `nodes` and `interval_s`, the mean time between faults; some take more.
    """

    nemesis: type[ListedNemesis]
    name: str = ""
    schedule: Callable[[Mapping[str, Any]], Package] | None = None
    strikes: Collection[str] = ()
    """The operations that count as faults of the schedule, if not all of the class do."""
    survivable: bool = True
    """False where a node may refuse to start or halt: a failing disk, data of a newer version."""
    reference_only: bool = False
    """Whether systems cannot have it, even in a world with the abilities that it needs."""


CATALOGUE = (
    Row(ClientsNemesis, "clients", clients),
    Row(ClockNemesis, "clock", clock),
    Row(CrashReplayNemesis, "crash-replay", crash_replay),
    Row(DiskNemesis, "disk", disk, {"disk-fault"}, survivable=False),
    Row(DiskCrashNemesis, "disk-crash", disk_crash),
    Row(UpgradeNemesis, "downgrade", downgrade, {"downgrade"}, survivable=False),
    Row(ProcessNemesis, "kill", kill, {"kill"}),
    Row(MembershipNemesis, "membership", membership, MembershipNemesis.fs - {"settle-membership"}),
    Row(PacketNemesis, "packet", packet),
    Row(PartitionNemesis, "partition", partition, {"start-partition"}),
    Row(ProcessNemesis, "pause", pause, {"pause"}),
    Row(ProcessNemesis, "power", power, {"power-loss"}),
    Row(RealtimeNemesis, "realtime", realtime, {"bump-clock", "strobe-clock"}),
    Row(ProcessNemesis, "reconfigure", reconfigure, {"reconfigure"}, reference_only=True),
    Row(ProcessNemesis, "restart-loop", restart_loop, {"restart-loop"}),
    Row(DiskNemesis, "short-reads", short_reads, {"short-reads"}),
    Row(SnapshotNemesis, "snapshot", snapshot),
    Row(TimedNemesis, "timed", timed),
    Row(UpgradeNemesis, "upgrade", upgrade, {"upgrade"}),
    Row(EpisodeNemesis, "damage", damage, survivable=False),
    Row(EpisodeNemesis, EPISODES, any_episodes),
    Row(CatchUpNemesis),
    Row(ExactNemesis),
    Row(FilesNemesis),
    Row(LimitsNemesis),
)
"""Seeds draw the members of ``all`` and ``survivable`` in this order."""

NEMESES = {row.name: row.schedule for row in CATALOGUE if row.schedule}
"""Name -> schedule. The nemeses of users are added at run time."""
STRIKES = {row.name: frozenset(row.strikes or row.nemesis.faults) for row in CATALOGUE if row.name}
NEED_NOT_SURVIVE = frozenset(row.name for row in CATALOGUE if not row.survivable)
REFERENCE_ONLY = frozenset(row.name for row in CATALOGUE if row.reference_only)
NEMESIS_CLASSES = tuple(sorted({row.nemesis for row in CATALOGUE}, key=lambda one: one.__name__))

_KINDS = {f: kind for nemesis in NEMESIS_CLASSES for f, kind in nemesis.faults.items()}
OPERATIONS = {f: frozenset(_KINDS[f].needs) for f in sorted(_KINDS)}
"""Operation that a scenario file may name as a fault -> the abilities that its world must have."""
ARGUMENTS = {f: (kind.untargeted, kind.targeted) for f, kind in _KINDS.items()}


def strikes_of(name: str, options: Mapping[str, Any]) -> frozenset[str]:
    """Return the operations that are faults of a nemesis: all operations of a user's own."""
    return STRIKES.get(name) or frozenset(NEMESES[name](options).nemesis.fs)


def needs_of_fault(fault: FaultEntry) -> frozenset[str]:
    """Return the abilities that a world must have for `fault`, which was checked."""
    return OPERATIONS[fault.f] | needs_of(fault.value.get("steps", ()))


def check_fault(fault: FaultEntry, nodes: Sequence[str], groups: int = 1) -> None:
    """Raise UserMistake if `fault` has wrong targets or arguments for a cluster of `nodes` with so
    many Raft `groups`.
    """
    check_arguments(_KINDS[fault.f], fault, nodes, groups)
