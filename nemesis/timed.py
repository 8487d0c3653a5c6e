"""Faults that only a simulation can time: they fire right after one system call of a node.

``timed-fault`` waits for the `number`-th `moment` of one of its targets, and then that node is

* ``kill``, ``power``: restarted in no time, without or with a power loss;
* ``hold``: restarted, while its old connections hold their bytes for `duration_ns`, so that these
  arrive after those of its new connections;
* ``cut``: cut off for `duration_ns`, before what it has just sent arrives;
* ``stall``: left running, but for the thread that made the call, which stands still for
  `duration_ns`.

With `election` the leader is cut off first and the other nodes are the targets. Their first
messages to each other are then those of an election, whatever the protocol is.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, cast

import msgspec

from reprise.cluster.worlds.world import FaultMoment, MomentAction, MomentName, Moments, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, FaultKind, Nanoseconds, Times, drawn
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.partition import between
from reprise.nemesis.ready import until_ready
from reprise.nemesis.targets import shuffled, targets_of

TIMED = "timed"
"""The name of the nemesis."""
WAIT_NS = 5 * SECOND_NS
_MS = SECOND_NS // 1000
_IN_ELECTIONS = (
    ("send", "kill"),
    ("receive", "kill"),
    ("sync", "kill"),
    ("receive", "cut"),
    ("send", "cut"),
)
_UNDER_LOAD = (("send", "hold"), ("send", "kill"), ("receive", "stall"), ("sync-begins", "stall"))
_ALONE = (("sync-begins", "stall"), ("sync-begins", "kill"), ("sync", "kill"))
_KINDS = {"kill": "kill", "hold": "kill", "cut": "partition"}
"""The fault -> the nemesis with that kind of fault."""


class _Timed(Arguments, kw_only=True):
    moment: MomentName
    then: MomentAction
    number: Times = 1
    duration_ns: Nanoseconds = SECOND_NS
    wait_ns: Nanoseconds = WAIT_NS
    election: bool = False


class TimedNemesis(ListedNemesis):
    """Inject a fault into a node at one of its system calls."""

    faults: ClassVar = {
        "timed-fault": FaultKind({"moments"}, untargeted=drawn(_Timed), targeted=_Timed)
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Hit the first target that reaches the moment; the completion has it as ``struck``, or
        ``""``.
        """
        value = operation.value
        fault = msgspec.convert(
            {k: v for k, v in value.items() if k in _Timed.__struct_fields__}, _Timed
        )
        targets = waiting = await targets_of(world, value)
        if fault.election:
            waiting = [node for node in world.nodes if node not in targets]
            await world.cut(between(targets, waiting))
        moment = FaultMoment(fault.moment, fault.then, fault.number, fault.duration_ns)
        fired = await cast("Moments", world).fire_at(waiting, moment, fault.wait_ns)
        if fired and fault.then == "cut":
            await world.cut(between([fired], [node for node in world.nodes if node != fired]))
        elif fired and fault.then != "stall":
            await world.start(fired)
        if fault.election and fault.then != "cut":
            await world.heal()  # the old leader may find a node that has forgotten the election
        await world.sleep(fault.duration_ns if fired else 0)
        if fault.election or fault.then == "cut":
            await world.heal()
        late = dict(await until_ready(world, [fired] if fired else []))
        done = {"nodes": targets, "struck": fired, "not_ready": late}
        return operation.completed("info", {**value, **done})

    async def undo(self, world: World) -> None:
        """Heal, and start the nodes that are down."""
        if "moments" in world.capabilities:
            await world.heal()
            for node in world.nodes:
                await world.start(node)


def timed(options: Mapping[str, Any]) -> Package:
    """Inject faults at random moments, two times of three in an election.

    The option ``kinds`` names the nemeses whose kinds of fault the system must survive; by default
    all.
    """
    nodes, allowed = options["nodes"], options.get("kinds", ("kill", "power", "partition"))

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        election = len(nodes) > 2 and "partition" in allowed and bool(draw(3))
        kinds = _IN_ELECTIONS if election else _UNDER_LOAD if len(nodes) > 1 else _ALONE
        moment, then = kinds[draw(len(kinds))]
        if _KINDS.get(then) not in allowed:
            then = "stall"
        value = {
            "moment": moment,
            "then": "power" if then == "kill" and "power" in allowed and draw(2) else then,
            "number": 1 + draw(4 if election else 20),
            "duration_ns": (50 << draw(6)) * _MS,
            "election": election,
            "target": "leader" if election or draw(2) else "one",
            "order": shuffled(context, nodes),
        }
        return {"f": "timed-fault", "value": value}

    return random_faults(TIMED, TimedNemesis(), draw_fault, options, needs={"moments"})
