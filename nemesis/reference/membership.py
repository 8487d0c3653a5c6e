"""Membership changes during other faults: add, promote, remove and replace nodes.

``add-learner`` starts a spare node and adds it as a learner; ``promote`` makes a learner a voter
once it has caught up; ``join`` does both. ``remove`` removes a member and may kill it; ``replace``
adds a spare and removes a voter in one step, through a joint configuration; ``transfer`` moves
leadership. ``settle-membership`` ends a run: it heals and starts everything, and promotes every
learner, or removes it if that fails.

A node joins and leaves all Raft groups: group 0, which has the data keys, first and last.

A removed node never comes back, because a name stands for the votes given under it: a spare with a
new name and an empty disk takes its place. A member is not removed if fewer than three voters or no
running majority would be left, or half or less of the first members, which are the nodes that
clients know.

A change that the cluster refuses for now is repeated until a timeout; one with an unknown outcome
is not.

The texts of outcomes are part of the history, and so of a run's fingerprint: do not change them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, cast

from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.requests import Reply, Request
from reprise.cluster.worlds.world import SpareNodes, World, groups_of
from reprise.harness.checkers.run.missed_faults import FAILURE
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, DrawnTargets, FaultKind, drawn
from reprise.nemesis.members import first_members
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.reference.configuration import configuration_of
from reprise.nemesis.targets import leader_of, shuffled, targets_of

_MS = 1_000_000
_CALL_NS = 1500 * _MS
_STEP_TIMEOUT_NS = 2 * SECOND_NS
"""How long one refused request is repeated."""
_LEADERLESS_NS = 600 * _MS
"""How long a request waits for a leader.

Short, because a fault that prevents one may last until this operation has ended.
"""
_SETTLE_NS = 15 * SECOND_NS
_RETRY_NS = 50 * _MS
_VOTERS_MIN = 3
_NEEDS = frozenset({"inspect", "kill", "membership"})

SPARES = 3
"""Default number of spare nodes in a run with membership changes."""


class _Skipped(Exception):
    """No node can be added, promoted or removed; the message says why."""


class _Spare(Arguments, kw_only=True):
    order: list[str]


class _Remove(Arguments, kw_only=True):
    kill: bool = False


class MembershipNemesis(ListedNemesis):
    """Change the membership."""

    faults: ClassVar = {
        "add-learner": FaultKind(_NEEDS, untargeted=_Spare, targeted=Arguments),
        "promote": FaultKind(_NEEDS, untargeted=_Spare, targeted=Arguments),
        "join": FaultKind(_NEEDS, untargeted=_Spare, targeted=Arguments),
        "remove": FaultKind(_NEEDS, untargeted=drawn(_Remove), targeted=_Remove),
        "replace": FaultKind(_NEEDS, untargeted=DrawnTargets, targeted=Arguments),
        "transfer": FaultKind(_NEEDS, untargeted=DrawnTargets, targeted=Arguments),
        "settle-membership": FaultKind(_NEEDS, untargeted=Arguments),
    }

    def __init__(self) -> None:
        self._used: list[str] = []
        """Spare nodes that were started."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Make one change; the completion has the node and the outcome."""
        value = operation.value or {}
        change = {
            "add-learner": self._add_learner,
            "promote": self._promote,
            "join": self._join,
            "remove": self._remove,
            "replace": self._replace,
            "transfer": self._transfer,
            "settle-membership": self._settle,
        }[operation.f]
        try:
            result = await change(world, value)
        except _Skipped as reason:
            result = {"nodes": [], "outcome": f"skipped: {reason}"}
        is_exact = "targets" in value
        if is_exact and result.get("outcome", "").startswith(("refused", "skipped")):
            result[FAILURE] = result["outcome"]
        return operation.completed("info", {**value, **result})

    async def undo(self, world: World) -> None:
        """Nothing to undo: the cluster works with the members that it has."""

    # -- operations --------------------------------------------------------------------------------

    async def _add_learner(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        return _result(*await self._add(world, value))

    async def _join(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        node, reply = await self._add(world, value)
        if reply.status == "ok":
            reply = await _change(world, promotes=[node])
        return _result(node, reply)

    async def _promote(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        learners = (await configuration_of(world, value.get("group", 0))).learners
        node = value["targets"][0] if value.get("targets") else next(iter(learners), "")
        if not node:
            raise _Skipped("there is no learner")
        return _result(node, await _change(world, promotes=[node]))

    async def _remove(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        node = await self._removable(world, value, added=0)
        reply = await _change(world, removes=[node])
        if reply.status == "ok" and value.get("kill"):
            await world.kill(node)
        return _result(node, reply)

    async def _replace(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        leaving = await self._removable(world, value, added=1)
        newcomer, reply = await self._add(world, {"order": value.get("order", world.nodes)})
        if reply.status == "ok":
            reply = await _change(world, promotes=[newcomer], removes=[leaving])
        return {**_result(newcomer, reply), "removed": leaving}

    async def _transfer(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        targets, group = await targets_of(world, value), value.get("group", 0)
        configuration = await configuration_of(world, group)
        node = next((name for name in targets if name in configuration.voters), "")
        if not node:
            raise _Skipped("no target is a voter")
        request = Request("membership.transfer", {"target": node}, group)
        return _result(node, await _call_leader(world, request))

    async def _settle(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        await world.heal()
        for node in world.nodes:
            await world.resume(node)
            await world.start(node)
        end_ns = world.now_ns() + _SETTLE_NS
        while world.now_ns() < end_ns:
            changing = [
                configuration
                for configuration in await _configurations(world)
                if configuration.outgoing or configuration.learners
            ]
            if not changing:
                break
            configuration = changing[0]
            if configuration.learners and not configuration.outgoing:
                learner = configuration.learners[0]
                reply = await _change(world, promotes=[learner])
                if reply.status != "ok":
                    await _change(world, removes=[learner])
            await world.sleep(_RETRY_NS)
        return {"nodes": list((await configuration_of(world)).members)}

    # -- choice of nodes ---------------------------------------------------------------------------

    async def _add(self, world: World, value: Mapping[str, Any]) -> tuple[str, Reply]:
        """Start an unused spare node, and add it as a learner."""
        unused = [
            node
            for node in value.get("targets") or value["order"]
            if node not in first_members(world) and node not in self._used
        ]
        if not unused:
            raise _Skipped("no spare node is left")
        self._used.append(unused[0])
        await cast("SpareNodes", world).start_spare(unused[0])
        return unused[0], await _change(world, adds=[unused[0]])

    async def _removable(self, world: World, value: Mapping[str, Any], *, added: int) -> str:
        """Return the node to remove, while `added` voters join.

        Raises _Skipped if a group needs it.
        """
        node = next(iter(await targets_of(world, value)), "")
        configurations = await _configurations(world)
        if not any(node in configuration.members for configuration in configurations):
            raise _Skipped(f"{node or 'nobody'} is no member")
        for configuration in configurations:
            left = [name for name in configuration.voters if name != node]
            running = sum(world.running(name) for name in left)
            if node in configuration.voters and (
                len(left) + added < _VOTERS_MIN or 2 * running <= len(left) + added
            ):
                raise _Skipped(f"{len(left)} voters would be left, {running} of them running")
            first = first_members(world)
            staying = sum(name in first for name in left)
            if node in first and 2 * staying <= len(first):
                raise _Skipped(f"{staying} of the nodes that clients were told of would be left")
        return node


def _result(node: str, reply: Reply) -> dict[str, Any]:
    outcome = reply.status if reply.status == "ok" else f"{reply.status}: {reply.message}"
    return {"nodes": [node], "outcome": outcome}


# -- requests to the cluster -----------------------------------------------------------------------


async def _configurations(world: World) -> list[Configuration]:
    """Return the configuration of each group."""
    return [await configuration_of(world, group) for group in range(groups_of(world))]


async def _change(world: World, **change: list[str]) -> Reply:
    """Request a change in one group after the other; return the first reply that is not ok."""
    groups = range(groups_of(world))
    reply = Reply(status="ok", value=None)
    for group in reversed(groups) if "removes" in change else groups:
        if len(groups) > 1 and _is_done(await configuration_of(world, group), change):
            continue  # An earlier attempt stopped in the middle.
        reply = await _change_in(world, group, change)
        if reply.status != "ok":
            break
    return reply


async def _change_in(world: World, group: int, change: Mapping[str, list[str]]) -> Reply:
    """Request a change. If its reply was lost but the change is in force, return ok."""
    reply = await _call_leader(world, Request("membership.change", dict(change), group))
    if reply.status == "unknown":
        await world.sleep(_RETRY_NS)
        if _is_done(await configuration_of(world, group), change):
            return Reply(status="ok", value=None)
    return reply


def _is_done(configuration: Configuration, change: Mapping[str, list[str]]) -> bool:
    return (
        all(name in configuration.members for name in change.get("adds", ()))
        and all(name in configuration.voters for name in change.get("promotes", ()))
        and not any(name in configuration.members for name in change.get("removes", ()))
    )


async def _call_leader(world: World, request: Request) -> Reply:
    """Send a request to the leader of its group; repeat it while it is refused for now."""
    end_ns = world.now_ns() + _STEP_TIMEOUT_NS
    led_ns = world.now_ns()
    reply = Reply(status="refused", code="Unavailable", message="nobody leads")
    while world.now_ns() < min(end_ns, led_ns + _LEADERLESS_NS):
        leader = await leader_of(world, request.group)
        if leader:
            led_ns = world.now_ns()
            connection = world.connect(leader)
            reply = await connection.call(request, _CALL_NS)
            connection.close()
            if reply.status != "refused" or reply.code not in ("NotLeader", "Unavailable"):
                return reply
        await world.sleep(_RETRY_NS)
    return reply


# -- random schedule -------------------------------------------------------------------------------

_DRAWN = (
    "join",
    "join",
    "replace",
    "replace",
    "remove",
    "remove",
    "transfer",
    "transfer",
    "add-learner",
    "promote",
)
"""An operation is drawn as often as it is listed."""

_TARGETS = ("one", "leader", "follower")


def membership(options: Mapping[str, Any]) -> Package:
    """Make random membership changes, and settle the membership at the end."""
    nodes = options["nodes"]

    def draw_change(context: Context) -> Generatorish:
        draw = context.random.below
        f = _DRAWN[draw(len(_DRAWN))]
        value: dict[str, Any] = {"order": shuffled(context, nodes)}
        if f in ("remove", "replace", "transfer"):
            value["target"] = "follower" if f == "transfer" else _TARGETS[draw(len(_TARGETS))]
        if f == "remove":
            value["kill"] = draw(2) == 1
        return {"f": f, "value": value}

    return random_faults(
        "membership",
        MembershipNemesis(),
        draw_change,
        options,
        needs={"inspect", "kill", "membership"},
        final="settle-membership",
    )
