"""Failing disks: EIO at fsync, no space, slow fsync.

One node at a time, because only a minority may fail. ``disk-fault`` lets the disk of one node fail
until the node exits or a time has passed, then repairs the disk and starts the node. After an EIO
the kernel has dropped dirty pages but still shows them, so a node that merely restarts reads bytes
that are not on the disk (fsyncgate, 2018). With `power` the machine loses its power before the
restart, and the bytes are gone. Random episodes cut the power after a failed fsync.

``short-reads`` restarts a node while its disk returns fewer bytes than asked for. It must refuse to
start, change nothing, and start when the disk is well again. ``misdirect`` lets the next write of
the targets land before its place, and leaves the damage.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, Literal, cast

from reprise.cluster.worlds.world import DiskError, DiskErrors, DiskFault, DiskFaults, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import DrawnTargets, FaultKind, Nanoseconds, PathAndCount
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of

_PATHS = ("g0/wal", "g0/store", "g0/snap", "")
ERROR_KINDS = ("eio", "full")
_KINDS = ("eio", "full", "slow")
_START_NS = SECOND_NS // 10
"""How long a node may run on a disk that returns too little, if it starts at all."""


class _DrawnDiskFault(DrawnTargets, kw_only=True):
    kind: Literal["eio", "full", "slow"]
    path: str
    extra_ns: Nanoseconds
    duration_ns: Nanoseconds
    power: bool = True


class _DrawnShortReads(DrawnTargets, kw_only=True):
    path: str
    count: int


class DiskNemesis(ListedNemesis):
    """Let disks fail, and repair them."""

    faults: ClassVar = {
        "disk-fault": FaultKind({"disk-faults", "power"}, untargeted=_DrawnDiskFault),
        "misdirect": FaultKind({"disk-errors"}, targeted=PathAndCount),
        "short-reads": FaultKind(
            {"disk-errors", "kill"}, untargeted=_DrawnShortReads, targeted=PathAndCount
        ),
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Let one disk fail, wait, repair it, and start its node."""
        if operation.f != "disk-fault":
            return await self._wrong_bytes(world, operation)
        value = operation.value
        [node] = await targets_of(world, value)
        fault = DiskFault(kind=value["kind"], path=value["path"], extra_ns=value["extra_ns"])
        disks = cast("DiskFaults", world)
        await disks.disk_fault(node, fault)
        exit_code = await world.wait_exit(node, value["duration_ns"])
        await disks.disk_heal(node)
        if fault.kind == "eio" and value.get("power", True):
            await world.power_loss(node)
        await world.start(node)
        return operation.completed("info", {**value, "node": node, "exit": exit_code}, node=node)

    async def _wrong_bytes(self, world: World, operation: Operation) -> Operation:
        """Let the disks of the targets return too little, or write to the wrong place."""
        value = operation.value
        short = operation.f == "short-reads"
        error = DiskError(
            kind="short" if short else "misdirect",
            path=value.get("path", ""),
            count=value.get("count", 1),
        )
        disks = cast("DiskFaults", world)
        targets = await targets_of(world, value)
        exits = {}
        for node in targets:
            if short:
                await world.kill(node)
            await cast("DiskErrors", world).disk_error(node, error)
            if short:
                await world.start(node)
                exits[node] = await world.wait_exit(node, _START_NS)
                await disks.disk_heal(node)
                await world.start(node)
        return operation.completed("info", {**value, "nodes": targets, "exits": exits})

    async def undo(self, world: World) -> None:
        """Repair every disk, and start the nodes that are down."""
        if "disk-faults" not in world.capabilities:
            return
        for node in world.nodes:
            await cast("DiskFaults", world).disk_heal(node)
            await world.start(node)


def disk(options: Mapping[str, Any]) -> Package:
    """Let random disks fail, one after the other.

    With `disk_reboots` the power is lost after every EIO. Few programs survive a mere restart, so
    the default faults of a system have none; it takes ``--nemesis disk``.
    """
    nodes = options["nodes"]
    paths, kinds = options.get("disk_paths", _PATHS), options.get("disk_kinds", _KINDS)

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "disk-fault",
            "value": {
                "kind": kinds[draw(len(kinds))],
                "path": paths[draw(len(paths))],
                "extra_ns": (1 + draw(100)) * SECOND_NS // 1000,
                "duration_ns": (100 + draw(900)) * SECOND_NS // 1000,
                "target": ("leader", "follower", "one")[draw(3)],
                "order": shuffled(context, nodes),
                "power": draw(2) == 0 or options.get("disk_reboots", False),
            },
        }

    return random_faults("disk", DiskNemesis(), draw_fault, options, needs={"disk-faults", "power"})


def short_reads(options: Mapping[str, Any]) -> Package:
    """Restart random nodes while their disks return too little."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "short-reads",
            "value": {
                "path": _PATHS[draw(len(_PATHS))],
                "count": 1 << draw(13),
                "target": ("leader", "follower", "one")[draw(3)],
                "order": shuffled(context, nodes),
            },
        }

    needs = {"disk-errors", "kill"}
    return random_faults("short-reads", DiskNemesis(), draw_fault, options, needs=needs)
