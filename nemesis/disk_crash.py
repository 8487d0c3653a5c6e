"""Kill a program at an operation on its disk: the n-th write, fsync or rename of a file.

``disk-crash`` arms the crash on its targets, waits until the operation comes, and starts the nodes
again. With `power` everything that was not synced is lost. With `restart` the targets are restarted
first, so that the operations of their start count. With `rejoin` the others of a cluster must serve
before a target starts again, and the target must serve before the next fault. It works for any
program on a mounted disk; ``crash-point`` does the same at named points in the code of the
reference cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, cast

import msgspec

from reprise.cluster.node_names import is_majority
from reprise.cluster.worlds.world import DiskCrash, DiskCrashes, DiskOperation, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, FaultKind, Nanoseconds, Times, drawn
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.process import start_all
from reprise.nemesis.ready import ReadyChecks, until, until_ready
from reprise.nemesis.targets import shuffled, targets_of

WAIT_NS = 2 * SECOND_NS
"""How long to wait for the operation, unless the fault has a `wait_ns`."""
REJOIN = "rejoin"
"""The argument that makes a crashed node rejoin before the next fault."""
_OPERATIONS = ("write", "fsync", "write", "fsync", "rename")
"""Renames are rare, so few faults wait for one."""
_NUMBERS = 20


class _DiskCrash(Arguments, kw_only=True):
    operation: DiskOperation
    path: str = "*"
    number: Times = 1
    after: bool = False
    power: bool = False
    wait_ns: Nanoseconds = WAIT_NS
    restart: bool = False
    rejoin: bool = False


def arguments_of(crash: DiskCrash) -> dict[str, Any]:
    """Return the arguments of the fault that makes `crash`, without those of episodes."""
    of_episodes = ("torn", "counts_opens", "event")
    names = [name for name in crash.__struct_fields__ if name not in of_episodes]
    return {name: getattr(crash, name) for name in names}


class DiskCrashNemesis(ListedNemesis):
    """Crash nodes at operations on their disks, and start them again."""

    faults: ClassVar = {
        "disk-crash": FaultKind(
            {"disk-crashes", "kill"}, untargeted=drawn(_DiskCrash), targeted=_DiskCrash
        )
    }

    def __init__(self) -> None:
        self._stays_down = False
        """Whether a node that had to rejoin did not: another crash would take the majority."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Crash the targets; the completion has their exit codes, None where nothing happened, and
        the operations at which they were ``struck``.

        With `rejoin` it also says whether the `others_served`, and why targets are `not_ready`.
        """
        value = operation.value
        if self._stays_down:
            return operation.completed("info", {**value, "nodes": []})
        fields = DiskCrash.__struct_fields__
        crash = msgspec.convert({k: v for k, v in value.items() if k in fields}, DiskCrash)
        targets = [node for node in await targets_of(world, value) if world.running(node)]
        disks = cast("DiskCrashes", world)
        for node in targets:
            if value.get("restart"):
                await world.kill(node)
            await disks.arm_disk(node, crash)
            if value.get("restart"):
                await world.start(node)
        deadline_ns = world.now_ns() + value.get("wait_ns", WAIT_NS)
        exits = {}
        for node in targets:
            exits[node] = await world.wait_exit(node, max(0, deadline_ns - world.now_ns()))
            await disks.arm_disk(node, None)
        fired = {node: at for node in targets if (at := disks.crashed_at(node))}
        done = {**value, "nodes": targets, "exits": exits, "struck": fired}
        if value.get(REJOIN) and fired and not is_majority(fired, world.nodes, or_half=True):
            crashed_ns = world.now_ns()
            done["others_served"] = await until(
                world, lambda: cast("ReadyChecks", world).succeeded_since(crashed_ns)
            )
        await start_all(world, targets)
        if value.get(REJOIN):
            done["not_ready"] = dict(await until_ready(world, targets))
            self._stays_down = bool(done["not_ready"])
        return operation.completed("info", done)

    async def undo(self, world: World) -> None:
        """Disarm every disk, and start the nodes that are down."""
        if "disk-crashes" not in world.capabilities:
            return
        for node in world.nodes:
            await cast("DiskCrashes", world).arm_disk(node, None)
            await world.start(node)


def disk_crash(options: Mapping[str, Any]) -> Package:
    """Crash random nodes at random operations, by kill and by power loss."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "disk-crash",
            "value": {
                "operation": _OPERATIONS[draw(len(_OPERATIONS))],
                "number": 1 + draw(_NUMBERS),
                "after": bool(draw(2)),
                "power": bool(draw(2)),
                "target": ("one", "leader", "follower", "all")[draw(4)],
                "order": shuffled(context, nodes),
            },
        }

    return random_faults(
        "disk-crash", DiskCrashNemesis(), draw_fault, options, needs={"disk-crashes", "kill"}
    )
