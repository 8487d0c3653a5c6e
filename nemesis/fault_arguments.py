"""The arguments that exact faults of a scenario file take, checked before the run starts.

Without this check a fault on a node that does not exist, or with a misspelt argument, would fail in
the middle of the run or never happen, and a run without faults looks like one that survived them.

A fault is written in one of two ways: with `targets` (names of nodes and words), or copied from a
random schedule, with the drawn `target` and `order` among its arguments. `ARGUMENTS` says which of
the two an operation accepts. Add a row for each new operation. Any fault on nodes may also have the
argument ``group`` (`nemesis.targets`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Annotated, Literal

import msgspec

from cluster.reference.node.config import Durability
from cluster.reference.node.requests import CrashOrder
from cluster.worlds.world import DiskOperation
from harness.errors import UserMistake, allowed_names
from harness.scenario import SECONDS_MAX, THERE, FaultEntry
from nemesis.crash_replay import STRIKE_WAIT_NS
from nemesis.disk_crash import WAIT_NS
from nemesis.exact import AWAIT_EXIT_S, crash_order
from nemesis.partition import GRUDGES
from nemesis.targets import DOWN, TARGETS

__all__ = ["ARGUMENTS", "check_fault", "check_word"]

_OFFSET_MAX_NS = 10 * 365 * 86_400 * 1_000_000_000
"""Ten years: `clock_library.c` takes times further off for readings of the monotonic clock."""

Nanoseconds = Annotated[int, msgspec.Meta(ge=0, le=SECONDS_MAX * 1_000_000_000)]
Count = Annotated[int, msgspec.Meta(ge=0, le=2**53)]
OffsetNanoseconds = Annotated[int, msgspec.Meta(ge=-_OFFSET_MAX_NS, le=_OFFSET_MAX_NS)]
DriftPpm = Annotated[int, msgspec.Meta(ge=-500_000, le=500_000)]
Period = Annotated[int, msgspec.Meta(ge=1_000_000, le=SECONDS_MAX * 1_000_000_000)]
Times = Annotated[int, msgspec.Meta(ge=1, le=1_000)]
Percent = Annotated[int, msgspec.Meta(ge=0, le=100)]
Target = Literal["one", "minority", "majority", "all", "leader", "follower"]


class _Nothing(msgspec.Struct, forbid_unknown_fields=True):
    """No arguments."""


class _Wait(msgspec.Struct, forbid_unknown_fields=True):
    timeout_s: Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)] = AWAIT_EXIT_S


class _Duration(msgspec.Struct, forbid_unknown_fields=True):
    duration_ns: Nanoseconds = 0


class _RestartLoop(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    times: Times
    power: bool = False
    pause_ns: Nanoseconds = 0


class _Reconfigure(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    durability: Durability = "data"
    encryption: bool = True
    snapshot_threshold: Count = 0
    log_entries_kept: Count = 0
    power: bool = False


class _Upgrade(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    version: str = ""
    pause_ns: Nanoseconds = 0


class _Degrade(_Duration, kw_only=True):
    delay_ns: Nanoseconds = 0
    loss_percent: Percent = 0
    duplication_percent: Percent = 0
    jitter_ns: Nanoseconds = 0
    reordering_percent: Percent = 0
    bandwidth_bps: Count = 0


class _Skew(_Duration, kw_only=True):
    drift_ppm: DriftPpm


class _Bump(_Duration, kw_only=True):
    offset_ns: OffsetNanoseconds
    drift_ppm: DriftPpm = 0


class _Strobe(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    offset_ns: OffsetNanoseconds
    period_ns: Period
    duration_ns: Nanoseconds


class _Remove(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    kill: bool = False


class _Path(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    path: str = ""


class _Truncate(_Path, kw_only=True):
    count: Annotated[int, msgspec.Meta(ge=1, le=2**53)] = 1


class _BitFlip(_Truncate, kw_only=True):
    seed: Count = 0
    spared_bytes: Count = 0


class _Swap(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    other: str


class _OpenFiles(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    open_files: Count = 0


class _DiskSize(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    disk_bytes: Count = 0


class _Limits(_OpenFiles, kw_only=True):
    cpu_percent: Count = 0
    memory_bytes: Count = 0


class _Spare(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    order: list[str]


class _Drawn(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    target: Target
    order: list[str]


class _DrawnDuration(_Drawn, kw_only=True):
    duration_ns: Nanoseconds = 0


class _DrawnRestartLoop(_Drawn, kw_only=True):
    times: Times
    power: bool = False
    pause_ns: Nanoseconds = 0


class _DrawnReconfigure(_Drawn, kw_only=True):
    durability: Durability = "data"
    snapshot_threshold: Count = 0
    log_entries_kept: Count = 0
    power: bool = False


class _DrawnUpgrade(_Drawn, kw_only=True):
    version: str = ""
    pause_ns: Nanoseconds = 0


class _DrawnCrashPoint(_Drawn, kw_only=True):
    point: str
    action: str
    nth: int
    opcode: int
    again: bool
    stall_ns: Nanoseconds = 0
    wait_ns: Nanoseconds = STRIKE_WAIT_NS


class _DrawnDegrade(_Drawn, kw_only=True):
    delay_ns: Nanoseconds
    loss_percent: Percent
    duplication_percent: Percent
    jitter_ns: Nanoseconds = 0
    reordering_percent: Percent = 0
    bandwidth_bps: Count = 0
    duration_ns: Nanoseconds


class _DrawnDiskFault(_Drawn, kw_only=True):
    kind: Literal["eio", "full", "slow"]
    path: str
    extra_ns: Nanoseconds
    duration_ns: Nanoseconds
    power: bool = True


class _DrawnTruncate(_Drawn, kw_only=True):
    path: str
    count: int


class _DiskCrash(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    operation: DiskOperation
    path: str = "*"
    number: Times = 1
    after: bool = False
    power: bool = False
    wait_ns: Nanoseconds = WAIT_NS
    restart: bool = False
    rejoin: bool = False


class _DrawnDiskCrash(_DiskCrash, kw_only=True):
    target: Target
    order: list[str]


class _DrawnSkew(_Drawn, kw_only=True):
    drift_ppm: DriftPpm
    duration_ns: Nanoseconds


class _DrawnBump(_DrawnDuration, kw_only=True):
    offset_ns: OffsetNanoseconds
    drift_ppm: DriftPpm = 0


class _DrawnStrobe(_Drawn, kw_only=True):
    offset_ns: OffsetNanoseconds
    period_ns: Period
    duration_ns: Nanoseconds


class _DrawnRemove(_Drawn, kw_only=True):
    kill: bool = False


class _Grudge(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    grudge: str
    around_leader: bool
    order: list[str]


Shape = type[msgspec.Struct]

ARGUMENTS: dict[str, tuple[Shape | None, Shape | None]] = {
    "add-learner": (_Spare, _Nothing),
    "arm": (None, CrashOrder),
    "await-exit": (_Wait, None),
    "bitflip": (None, _BitFlip),
    "bump-clock": (_DrawnBump, _Bump),
    "catch-up": (_Nothing, None),
    "crash-point": (_DrawnCrashPoint, None),
    "cut-clients": (_DrawnDuration, _Duration),
    "degrade": (_DrawnDegrade, _Degrade),
    "disarm": (_Nothing, None),
    "disk-crash": (_DrawnDiskCrash, _DiskCrash),
    "disk-fault": (_DrawnDiskFault, None),
    "downgrade": (_DrawnUpgrade, _Upgrade),
    "dump": (_Nothing, None),
    "heal": (_Nothing, None),
    "join": (_Spare, _Nothing),
    "keep": (None, _Path),
    "kill": (_DrawnDuration, _Duration),
    "limit": (None, _Limits),
    "limit-disk": (None, _DiskSize),
    "limit-files": (None, _OpenFiles),
    "misdirect": (None, _Truncate),
    "partition": (None, _Nothing),
    "pause": (_DrawnDuration, _Duration),
    "power-loss": (_DrawnDuration, _Duration),
    "promote": (_Spare, _Nothing),
    "reconfigure": (_DrawnReconfigure, _Reconfigure),
    "remove": (_DrawnRemove, _Remove),
    "replace": (_Drawn, _Nothing),
    "reset-clock": (_Nothing, _Nothing),
    "restart-loop": (_DrawnRestartLoop, _RestartLoop),
    "resume": (_Nothing, _Nothing),
    "settle-membership": (_Nothing, None),
    "short-reads": (_DrawnTruncate, _Truncate),
    "skew": (_DrawnSkew, _Skew),
    "snapshot": (_Drawn, None),
    "stale": (None, _Path),
    "start": (_Nothing, _Nothing),
    "start-partition": (_Grudge, None),
    "stop-partition": (_Nothing, None),
    "strobe-clock": (_DrawnStrobe, _Strobe),
    "swap-disks": (None, _Swap),
    "transfer": (_Drawn, _Nothing),
    "truncate": (None, _Truncate),
    "upgrade": (_DrawnUpgrade, _Upgrade),
    "wipe": (None, _Path),
}
"""Operation -> its arguments without targets, and with targets.

None: the operation needs targets, or takes none.
"""


def check_fault(fault: FaultEntry, nodes: Sequence[str], groups: int = 1) -> None:
    """Raise UserMistake if `fault` has wrong targets or arguments for a cluster of `nodes` with so many
    Raft `groups`.
    """
    without, with_targets = ARGUMENTS[fault.f]
    shape = with_targets if fault.targets else without
    if shape is None or (shape is _DrawnDuration and "target" not in fault.value):
        needs = "takes no targets" if fault.targets else "needs targets"
        raise UserMistake(f"{fault.f} {needs}")
    for target in fault.targets:
        check_word(f"{fault.f}: target", target, [*nodes, *TARGETS, DOWN, THERE])
    given = dict(fault.value)
    if fault.targets or "order" in given:
        group = given.pop("group", 0)
        if group not in range(groups):
            allowed = "0 (the nodes have one group)" if groups == 1 else f"0 to {groups - 1}"
            raise UserMistake(f"{fault.f}: group {group!r} does not exist; allowed: {allowed}")
    for name in given:
        check_word(f"{fault.f}: argument", name, shape.__struct_fields__)
    if fault.f in ("arm", "crash-point"):
        fields = CrashOrder.__struct_fields__
        crash_order({name: value for name, value in given.items() if name in fields})
    try:
        arguments = msgspec.convert(given, shape)
    except msgspec.ValidationError as error:
        raise UserMistake(f"{fault.f}: {error}") from None
    if sorted(getattr(arguments, "order", nodes)) != sorted(nodes):
        raise UserMistake(f"{fault.f}: order must hold every node once: {', '.join(nodes)}")
    if isinstance(arguments, _Swap):
        check_word(f"{fault.f}: other", arguments.other, nodes)
    if isinstance(arguments, _Grudge):
        check_word(f"{fault.f}: grudge", arguments.grudge, GRUDGES)


def check_word(what: str, word: str, allowed: Collection[str]) -> None:
    """Raise UserMistake, with the closest allowed word, if `word` is not in `allowed`."""
    if word not in allowed:
        raise UserMistake(f"{what} {word!r} is unknown; {allowed_names(word, allowed)}")
