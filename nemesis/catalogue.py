"""The nemeses, one row each in `CATALOGUE`. The other tables are derived from the rows.

To add a nemesis, write one file like `nemesis.clients`, with a class that lists its operations in
`faults` and a function that returns its random schedule, and add its row.

The parts of `nemesis.reference` are named as ``module:name`` and imported at their first use, so
the run of a system loads none of them.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from pkgutil import resolve_name
from typing import Any, TypeVar

import msgspec

from reprise.harness.fault_names import (
    stored_nemeses,
)
from reprise.harness.scenario import ExactFault
from reprise.nemesis.clients import ClientsNemesis, clients
from reprise.nemesis.clock import ClockNemesis, clock
from reprise.nemesis.disk import DiskNemesis, disk, short_reads
from reprise.nemesis.disk_crash import DiskCrashNemesis, disk_crash
from reprise.nemesis.episodes.program_schedule import program_episodes
from reprise.nemesis.episodes.runner import EpisodeNemesis
from reprise.nemesis.episodes.schedule import EPISODES, damage
from reprise.nemesis.episodes.steps import needs_of
from reprise.nemesis.exact import ExactSteps
from reprise.nemesis.fault_arguments import FaultKind, check_arguments
from reprise.nemesis.files import FilesNemesis
from reprise.nemesis.limits import LimitsNemesis
from reprise.nemesis.package import ListedNemesis, Package
from reprise.nemesis.packet import PacketNemesis, packet
from reprise.nemesis.partition import PartitionNemesis, partition
from reprise.nemesis.process import CrashCleanup, ProcessNemesis, kill, pause, power, restart_loop
from reprise.nemesis.realtime import RealtimeNemesis, realtime
from reprise.nemesis.timed import TimedNemesis, timed
from reprise.nemesis.trigger_validation import check_trigger_names
from reprise.nemesis.upgrade import UpgradeNemesis, downgrade, upgrade

_Value = TypeVar("_Value")


def _reference(name: str) -> Any:
    """Import ``module:name`` from `nemesis.reference`."""
    return resolve_name(f"reprise.nemesis.reference.{name}")


def _deferred(name: str) -> Callable[[Any], Any]:
    """Return a function of `nemesis.reference` that is imported when it is called."""

    def call(argument: Any) -> Any:
        return _reference(name)(argument)

    return call


def _episodes(options: Mapping[str, Any]) -> Package:
    """Return the episodes of a system, which has a ``scope``, or else of the reference cluster."""
    if "scope" in options:
        return program_episodes(options["scope"])
    package: Package = _reference("episode_schedule:reference_episodes")(options)
    return package


class CatalogueRow(msgspec.Struct, frozen=True):
    """A nemesis class, and its random `schedule` under the `name` that ``--nemesis`` takes.

    Without these two, only scenario files can use its operations. The options of a schedule are
    `nodes` and `interval_s`, the mean time between faults; some take more.
    """

    nemesis: type[ListedNemesis] | str
    name: str = ""
    schedule: Callable[[Mapping[str, Any]], Package] | None = None
    fault_operations: Collection[str] = ()
    """The operations that count as faults of the schedule, if not all of the class do."""
    survivable: bool = True
    """False where a node may refuse to start or halt: a failing disk, data of a newer version."""
    reference_only: bool = False
    """Whether systems cannot have it, even in a world with the abilities that it needs."""
    ending: str = ""
    """An operation of the class that ends a run, and does not count as a fault."""

    def load(self) -> type[ListedNemesis]:
        """Return the class."""
        return _reference(self.nemesis) if isinstance(self.nemesis, str) else self.nemesis


def _reference_row(
    nemesis: type[ListedNemesis] | str, name: str = "", schedule: str = "", **fields: Any
) -> CatalogueRow:
    """Return the row of a nemesis that only the reference cluster can have."""
    deferred = _deferred(schedule) if schedule else None
    return CatalogueRow(nemesis, name, deferred, reference_only=True, **fields)


CATALOGUE = (
    CatalogueRow(ClientsNemesis, "clients", clients),
    CatalogueRow(ClockNemesis, "clock", clock),
    _reference_row("crash_replay:CrashReplayNemesis", "crash-replay", "crash_replay:crash_replay"),
    CatalogueRow(DiskNemesis, "disk", disk, {"disk-fault"}, survivable=False),
    CatalogueRow(DiskCrashNemesis, "disk-crash", disk_crash),
    CatalogueRow(UpgradeNemesis, "downgrade", downgrade, {"downgrade"}, survivable=False),
    CatalogueRow(ProcessNemesis, "kill", kill, {"kill"}),
    _reference_row(
        "membership:MembershipNemesis",
        "membership",
        "membership:membership",
        ending="settle-membership",
    ),
    CatalogueRow(PacketNemesis, "packet", packet),
    CatalogueRow(PartitionNemesis, "partition", partition, {"start-partition"}),
    CatalogueRow(ProcessNemesis, "pause", pause, {"pause"}),
    CatalogueRow(ProcessNemesis, "power", power, {"power-loss"}),
    CatalogueRow(RealtimeNemesis, "realtime", realtime, {"bump-clock", "strobe-clock"}),
    _reference_row(
        ProcessNemesis, "reconfigure", "reconfigure:reconfigure", fault_operations={"reconfigure"}
    ),
    CatalogueRow(ProcessNemesis, "restart-loop", restart_loop, {"restart-loop"}),
    CatalogueRow(DiskNemesis, "short-reads", short_reads, {"short-reads"}),
    _reference_row("snapshot:SnapshotNemesis", "snapshot", "snapshot:snapshot"),
    CatalogueRow(TimedNemesis, "timed", timed),
    CatalogueRow(UpgradeNemesis, "upgrade", upgrade, {"upgrade"}),
    CatalogueRow(EpisodeNemesis, "damage", damage, survivable=False),
    CatalogueRow(EpisodeNemesis, EPISODES, _episodes),
    _reference_row("catch_up:CatchUpNemesis"),
    _reference_row("episode_steps:EpisodeNemesisOnReference"),
    _reference_row("exact:ExactNemesis"),
    CatalogueRow(CrashCleanup),
    CatalogueRow(ExactSteps),
    CatalogueRow(FilesNemesis),
    CatalogueRow(LimitsNemesis),
)
"""Seeds draw the members of ``all`` and ``survivable`` in this order."""

NEMESES = {row.name: row.schedule for row in CATALOGUE if row.schedule}
"""Name -> schedule. The nemeses of users are added at run time."""
NEED_NOT_SURVIVE = frozenset(row.name for row in CATALOGUE if not row.survivable)
REFERENCE_ONLY = frozenset(row.name for row in CATALOGUE if row.name and row.reference_only)


def classes_of(rows: Iterable[CatalogueRow]) -> tuple[type[ListedNemesis], ...]:
    """Return the classes of `rows`; a subclass replaces its base.

    They are sorted by name. A run with exact faults undoes them in this order, so fingerprints
    depend on it.
    """
    classes = dict.fromkeys(row.load() for row in rows)
    bases = {nemesis.__base__ for nemesis in classes}
    return tuple(sorted(classes.keys() - bases, key=lambda nemesis: nemesis.__name__))


def _kinds_of(classes: Iterable[type[ListedNemesis]]) -> dict[str, FaultKind]:
    return {f: kind for nemesis in classes for f, kind in nemesis.faults.items()}


SYSTEM_CLASSES = classes_of(row for row in CATALOGUE if not row.reference_only)
SYSTEM_FAULTS = _kinds_of(SYSTEM_CLASSES)
"""Operation -> its kind, without those in `nemesis.reference`."""


@cache
def _all_faults() -> dict[str, FaultKind]:
    return _kinds_of(classes_of(CATALOGUE))


def _kind_of(f: str) -> FaultKind:
    return SYSTEM_FAULTS.get(f) or _all_faults()[f]


class _ByOperation(Mapping[str, _Value]):
    """Operation -> a `part` of its kind. Looking up one of `SYSTEM_FAULTS` imports nothing."""

    def __init__(self, part: Callable[[FaultKind], _Value]) -> None:
        self._part = part

    def __getitem__(self, f: str) -> _Value:
        return self._part(_kind_of(f))

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(_all_faults()))

    def __len__(self) -> int:
        return len(_all_faults())


OPERATIONS = _ByOperation(lambda kind: frozenset(kind.needs))
"""Operation that a scenario file may name as a fault -> the abilities that its world must have."""
ARGUMENTS = _ByOperation(lambda kind: (kind.untargeted, kind.targeted))


def nemeses_in(faults: Iterable[str]) -> list[str]:
    """Return the keys of `NEMESES` for the attribute `faults` of a system or a service."""
    return stored_nemeses(faults, NEMESES)


def fault_operations_of(name: str, options: Mapping[str, Any]) -> frozenset[str]:
    """Return the operations that are faults of a nemesis: all operations of a user's own."""
    for row in CATALOGUE:
        if row.name == name:
            return frozenset(row.fault_operations or row.load().faults) - {row.ending}
    return frozenset(NEMESES[name](options).nemesis.fs)


def needs_of_fault(fault: ExactFault) -> frozenset[str]:
    """Return the abilities that a world must have for `fault`, which was checked."""
    return OPERATIONS[fault.f] | needs_of(fault.value.get("steps", ()))


def check_fault(fault: ExactFault, nodes: Sequence[str], groups: int = 1) -> None:
    """Raise UserMistake if `fault` has wrong targets or arguments for a cluster of `nodes` with so
    many Raft `groups`.
    """
    check_arguments(_kind_of(fault.f), fault, nodes, groups)
    steps = fault.value.get("steps", ())
    if "crash-points" in needs_of(steps):
        _reference("point_names:check_step_points")(steps)


def check_trigger(fault: ExactFault, nodes: Sequence[str]) -> None:
    """Raise UserMistake if the trigger of `fault` can never fire in a cluster of `nodes`."""
    check_trigger_names(fault, nodes, _deferred("point_names:check_trigger_point"))
