"""Crash nodes at named crash points, and again while they recover.

One operation, ``crash-point``, arms a point on its targets, waits until they crash there, and
starts them again, perhaps with the same point armed, so that they crash a second time during
recovery. Where the code of a point would not run by itself, the nemesis provokes it: a request for
a local snapshot, or a follower kept down until its leader can only send a snapshot.

No fault is left behind: orders that had no effect are disarmed, and a row that was damaged on
purpose is repaired by rebuilding the store from snapshot and log.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar

from reprise.cluster.reference.machine.entries import (
    ENCRYPTION_OPCODES,
    OPCODE_REGISTRATION,
    OPCODE_ROTATION,
)
from reprise.cluster.reference.node.crash_points import (
    CATALOGUE,
    FAILURE_POINTS,
    KEY_POINTS,
    VERSION_POINTS,
)
from reprise.cluster.requests import CrashOrder, Request
from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS, Context, Generatorish, nemesis, once, stagger
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import DrawnTargets, FaultKind, Nanoseconds
from reprise.nemesis.members import members_in, members_of
from reprise.nemesis.package import Package
from reprise.nemesis.process import CrashCleanup
from reprise.nemesis.reference.exact import check_crash_order
from reprise.nemesis.targets import leader_of, shuffled, targets_of

_MS = 1_000_000

FIRE_WAIT_NS = 1000 * _MS
"""How long to wait for a node to reach an armed point, unless the operation has a `wait_ns`."""
_LAG_NS = 800 * _MS
"""How long a node stays down so that the others compact the log entries that it lacks."""

OPENING = (
    "reg.after_set",
    "eng.after_apply_before_set_applied",
    "eng.after_set_applied_before_resolve",
    "eng.after_resolve",
    "reg.after_return",
)
"""Points after the effect of an entry and before the step that makes its replay unnecessary."""

KEY_OPENING = (
    "eng.after_apply_before_set_applied",
    *(f"{path}.{step}" for path in ("boot", "rot") for step in ("row", "sidecar.renamed", "done")),
)
"""The same for changes of data keys, whose effects are several durable writes."""

_POINTS = tuple(point for point in CATALOGUE if point != "eng.halt")
"""Points that random schedules draw from.

Only a halting node passes ``eng.halt``; workloads that cause a halt arm it.
"""


class _DrawnCrashPoint(DrawnTargets, kw_only=True):
    point: str
    action: str
    nth: int
    opcode: int
    again: bool
    stall_ns: Nanoseconds = 0
    wait_ns: Nanoseconds = FIRE_WAIT_NS


class CrashReplayNemesis(CrashCleanup):
    """Crash nodes at crash points, and start them again."""

    faults: ClassVar = {
        "crash-point": FaultKind(
            {"crash-points", "kill", "power", "inspect"},
            untargeted=_DrawnCrashPoint,
            check=check_crash_order,
        )
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Crash the targets and start them again.

        The completion has the first target and all exit codes.
        """
        value = operation.value
        order = CrashOrder(
            point=value["point"],
            nth=value["nth"],
            opcode=value["opcode"],
            action=value["action"],
            stall_ns=value.get("stall_ns", 0),
            group=_group_of(value),
        )
        if order.point.startswith("inst."):
            node, exits = await self._crash_installing(world, value, order)
        else:
            node, exits = await self._crash_running(world, value, order)
        return operation.completed("info", {**value, "node": node, "exits": exits}, node=node)

    async def _crash_running(
        self, world: World, value: Mapping[str, Any], order: CrashOrder
    ) -> tuple[str, list[int]]:
        """Crash running nodes."""
        targets = await targets_of(world, {**value, "group": order.group})
        request = Request("inspect.snapshot", {}, order.group)
        for node in targets:
            await world.arm(node, order)
        if order.point.startswith("snap."):
            for node in targets:
                await world.connect(node).call(request, 200 * _MS)
        exits: list[int] = []
        deadline_ns = world.now_ns() + value.get("wait_ns", FIRE_WAIT_NS)
        for node in targets:
            code = await world.wait_exit(node, max(0, deadline_ns - world.now_ns()))
            if code is None:
                await world.disarm(node)
                continue
            exits.append(code)
            exits += await self._restart(world, node, order, again=value["again"])
            # A target that was down already got the order with this start. A simulated one keeps
            # it, because stored runs must replay byte for byte.
            if world.name != "sim":
                await world.disarm(node)
        return targets[0], exits

    async def _crash_installing(
        self, world: World, value: Mapping[str, Any], order: CrashOrder
    ) -> tuple[str, list[int]]:
        """Crash a follower while it installs a snapshot. It is kept down until it needs one."""
        leader = await leader_of(world, order.group)
        members = members_in(await members_of(world, order.group), value["order"])
        node = next((name for name in members if name != leader), "")
        if not node:
            return "", []  # A cluster of one never installs a snapshot.
        await world.kill(node)
        await world.sleep(_LAG_NS)
        for other in world.nodes:
            if other != node and world.running(other):
                request = Request("inspect.snapshot", {}, order.group)
                await world.connect(other).call(request, 200 * _MS)
        await world.sleep(_LAG_NS // 2)
        await world.arm(node, order)
        await world.start(node)
        code = await world.wait_exit(node, value.get("wait_ns", FIRE_WAIT_NS))
        if code is None:
            await world.disarm(node)
            return node, []
        return node, [code, *await self._restart(world, node, order, again=value["again"])]

    async def _restart(
        self, world: World, node: str, order: CrashOrder, *, again: bool
    ) -> list[int]:
        """Start `node` until it stays up; return its exit codes.

        With `again` the same point is armed first.
        """
        exits: list[int] = []
        if again and order.action != "error":
            await world.arm(node, order)
            await world.start(node)
            code = await world.wait_exit(node, FIRE_WAIT_NS // 3)
            if code is None:
                await world.disarm(node)
                return exits
            exits.append(code)
        repair = order.point == "reg.row_corrupt"
        if repair:
            await world.start(node)
            code = await world.wait_exit(node, FIRE_WAIT_NS // 3)
            if code is not None:
                exits.append(code)
        await world.start(node, **({"force_restore_on_start": True} if repair else {}))
        return exits


def _group_of(value: Mapping[str, Any]) -> int:
    """Return the group whose crash point is meant; entries of encryption are in group 0 only."""
    point: str = value["point"]
    in_default = point in KEY_POINTS or point.startswith("reg.")
    return 0 if in_default or value["opcode"] in ENCRYPTION_OPCODES else value.get("group", 0)


def crash_replay(options: Mapping[str, Any]) -> Package:
    """Crash random nodes at random points.

    The first crash is at a point of `OPENING`, on an entry with the opcode in `options`, if any.
    """
    nodes, opcode = options["nodes"], options.get("opcode", 0)
    has_keys = opcode == OPCODE_ROTATION
    registering = has_keys or opcode == OPCODE_REGISTRATION
    opening_points = [point for point in OPENING if registering or not point.startswith("reg.")]
    if has_keys:
        opening_points = list(KEY_OPENING)
    points = [
        point
        for point in (
            *_POINTS,
            *(KEY_POINTS if has_keys else ()),
            *(VERSION_POINTS if options.get("mvcc") else ()),
        )
        if (registering or not point.startswith("reg."))
        and (options.get("spares") or not point.startswith("join."))
    ]
    at_opcode = ("eng",) if has_keys else ("eng", "reg")
    targets = ("follower", "leader", "one", "all")

    def draw_from(context: Context, among: Sequence[str]) -> Generatorish:
        draw = context.random.below
        point = among[draw(len(among))]
        action = "error"
        if point not in FAILURE_POINTS:
            action = ("kill", "power", "kill", "power", "stall")[draw(5)]
        family = point.split(".")[0]
        whole_cluster = action in ("kill", "power") and (
            family in ("reg", "eng") or point in KEY_POINTS
        )
        return {
            "f": "crash-point",
            "value": {
                "point": point,
                "action": action,
                "stall_ns": (100 + draw(2000)) * _MS,
                "nth": 1 + draw(3) if family in ("wal", "eng", "reg") else 1,
                "opcode": opcode if family in at_opcode and draw(4) else -1,
                "target": targets[draw(4 if whole_cluster else 3)],
                "again": draw(3) == 0,
                "order": shuffled(context, nodes),
            },
        }

    def draw_first(context: Context) -> Generatorish:
        operation = draw_from(context, opening_points)
        operation["value"].update(
            opcode=-1 if has_keys else opcode, nth=1 + context.random.below(2)
        )
        if operation["value"]["action"] == "stall":
            operation["value"]["action"] = "kill"
        return operation

    def draw_fault(context: Context) -> Generatorish:
        return draw_from(context, points)

    interval_ns = int(options.get("interval_s", 0.5) * SECOND_NS)
    return Package(
        name="crash-replay",
        nemesis=CrashReplayNemesis(),
        generator=nemesis([once(draw_first), stagger(interval_ns, draw_fault)]),
        opening=nemesis(once(draw_first)),
        needs=frozenset({"crash-points", "kill", "power", "inspect"}),
    )
