"""Single steps for scenario files: crash points, exits, disk contents and partitions.

``arm`` gives the targets a crash order, ``await-exit`` waits until the nodes armed last have
exited, ``dump`` reads the disks of all nodes that are down, ``disarm`` removes all orders,
``partition`` cuts the targets off from the other nodes, ``heal`` undoes that. Nothing is drawn
here, and nothing is undone before the end of the run; random schedules use `crash_replay`. Killing
and starting nodes is in `nemesis.process`.
"""

from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import Annotated, Any, ClassVar, get_args

import msgspec

from cluster.reference.node.crash_points import UnknownCrashPoint, check_order
from cluster.reference.raft.peer import Role
from cluster.requests import CrashOrder
from cluster.worlds.world import World
from harness.errors import UserMistake
from harness.generator import SECOND_NS
from harness.history.operation import Operation
from harness.scenario import SECONDS_MAX
from nemesis.fault_arguments import Arguments, FaultKind
from nemesis.package import ListedNemesis
from nemesis.partition import note_if_empty
from nemesis.targets import targets_of

_ROLES = ("", *get_args(Role))

AWAIT_EXIT_S = 5.0
"""How long ``await-exit`` waits unless its `timeout_s` says otherwise."""


def crash_order(value: Mapping[str, Any]) -> CrashOrder:
    """Return the crash order in the arguments of an ``arm``. Raises UserMistake if it is wrong."""
    fields = {name: field for name, field in value.items() if name != "targets"}
    wrong = [name for name in fields if name not in CrashOrder.__struct_fields__]
    if wrong:
        allowed = ", ".join(CrashOrder.__struct_fields__)
        raise UserMistake(f"arm: unknown argument {wrong[0]!r}; allowed: {allowed}")
    try:
        order = msgspec.convert(fields, CrashOrder)
        check_order(order)
    except (msgspec.ValidationError, UnknownCrashPoint) as error:
        raise UserMistake(f"arm: {error}") from None
    if order.nth < 1:
        raise UserMistake(f"arm: nth is {order.nth}; passes are counted from 1")
    if order.role not in _ROLES:
        raise UserMistake(f"arm: unknown role {order.role!r}; allowed: {', '.join(_ROLES[1:])}")
    return order


class _Wait(Arguments):
    timeout_s: Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)] = AWAIT_EXIT_S


def check_crash_order(value: Mapping[str, Any], _nodes: Sequence[str]) -> None:
    """Raise UserMistake if the crash order among the arguments of a fault is wrong."""
    crash_order({name: value[name] for name in value if name in CrashOrder.__struct_fields__})


class ExactNemesis(ListedNemesis):
    """Do one step of a scenario file."""

    faults: ClassVar = {
        "arm": FaultKind({"crash-points"}, targeted=CrashOrder, check=check_crash_order),
        "await-exit": FaultKind((), untargeted=_Wait),
        "disarm": FaultKind({"crash-points"}, untargeted=Arguments),
        "dump": FaultKind({"disk-dump"}, untargeted=Arguments),
        "heal": FaultKind({"cut"}, untargeted=Arguments),
        "partition": FaultKind({"cut"}, targeted=Arguments),
    }

    def __init__(self) -> None:
        self._armed: tuple[str, ...] = ()
        """Targets of the last ``arm``."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Do one step; the completion says which nodes were hit, and what was found."""
        value = operation.value or {}
        step = {
            "arm": self._arm,
            "await-exit": self._await_exit,
            "disarm": self._disarm,
            "dump": self._dump,
            "heal": self._heal,
            "partition": self._partition,
        }[operation.f]
        return operation.completed("info", {**value, **await step(world, value)})

    async def undo(self, world: World) -> None:
        """Remove all crash orders and heal all links."""
        await self._disarm(world, {})
        await world.heal()

    async def _arm(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        order = crash_order(value)
        self._armed = tuple(await targets_of(world, value))
        for node in self._armed:
            await world.arm(node, order)
        return {"nodes": list(self._armed)}

    async def _await_exit(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        timeout_ns = round(value.get("timeout_s", AWAIT_EXIT_S) * SECOND_NS)
        deadline_ns = world.now_ns() + timeout_ns
        exits = {}
        for node in self._armed:
            exits[node] = await world.wait_exit(node, max(0, deadline_ns - world.now_ns()))
        return {"exits": exits}

    async def _disarm(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        for node in world.nodes:
            await world.disarm(node)
        return {}

    async def _dump(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        down = [node for node in world.nodes if not world.running(node)]
        return {"disks": {node: await world.disk_dump(node) for node in down}}

    async def _partition(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        targets = await targets_of(world, value)
        links = [link for link in permutations(world.nodes, 2) if len({*link} & {*targets}) == 1]
        note_if_empty(world, links)
        await world.cut(links)
        return {"nodes": targets}

    async def _heal(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        await world.heal()
        return {}
