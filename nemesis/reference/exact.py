"""The faults of scenario files that only the reference cluster, Reprise's own Raft store, has.

``arm`` gives the targets a *crash order*: crash when you reach this named point in your code.
``dump`` reads the disks of all nodes that are down. Nothing is random here; random schedules use
`crash_replay`. `nemesis.exact` has the faults that work on any system.
"""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, get_args

from reprise.cluster.reference.node.crash_points import UnknownCrashPoint, check_order
from reprise.cluster.reference.raft.peer import Role
from reprise.cluster.requests import CrashOrder
from reprise.cluster.worlds.world import World
from reprise.harness.errors import UserMistake
from reprise.harness.typed_values import WrongValue, converted
from reprise.nemesis.exact import ExactSteps
from reprise.nemesis.fault_arguments import Arguments, FaultKind
from reprise.nemesis.targets import targets_of

_ROLES = ("", *get_args(Role))


def crash_order(value: Mapping[str, Any]) -> CrashOrder:
    """Return the crash order in the arguments of an ``arm``. Raises UserMistake if it is wrong."""
    fields = {name: field for name, field in value.items() if name != "targets"}
    wrong = [name for name in fields if name not in CrashOrder.__struct_fields__]
    if wrong:
        allowed = ", ".join(CrashOrder.__struct_fields__)
        raise UserMistake(f"arm: unknown argument {wrong[0]!r}; allowed: {allowed}")
    try:
        order = converted(fields, CrashOrder)
        check_order(order)
    except (WrongValue, UnknownCrashPoint) as error:
        raise UserMistake(f"arm: {error}") from None
    if order.nth < 1:
        raise UserMistake(f"arm: nth is {order.nth}; passes are counted from 1")
    if order.role not in _ROLES:
        raise UserMistake(f"arm: unknown role {order.role!r}; allowed: {', '.join(_ROLES[1:])}")
    return order


def check_crash_order(value: Mapping[str, Any], _nodes: Sequence[str]) -> None:
    """Raise UserMistake if the crash order among the arguments of a fault is wrong."""
    crash_order({name: value[name] for name in value if name in CrashOrder.__struct_fields__})


class ExactNemesis(ExactSteps):
    """Do one step of a scenario file on the reference cluster."""

    faults: ClassVar = {
        **ExactSteps.faults,
        "arm": FaultKind({"crash-points"}, targeted=CrashOrder, check=check_crash_order),
        "dump": FaultKind({"disk-dump"}, untargeted=Arguments),
    }

    async def _arm(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        order = crash_order(value)
        self._armed = tuple(await targets_of(world, value))
        for node in self._armed:
            await world.arm(node, order)
        return {"nodes": list(self._armed)}

    async def _dump(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        down = [node for node in world.nodes if not world.running(node)]
        return {"disks": {node: await world.disk_dump(node) for node in down}}
