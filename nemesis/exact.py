"""A nemesis for the faults that a scenario file lists one by one: partitions, and waits for
crashes.

``partition`` cuts the targets off from the other nodes, and ``heal`` undoes that. ``await-exit``
waits until the nodes on which a crash was armed last (`nemesis.reference.exact`) have exited, and
``disarm`` removes all armed crashes. Nothing is random here, and nothing is undone before the end
of the run. Killing and starting nodes is in `nemesis.process`.
"""

from collections.abc import Mapping
from itertools import permutations
from typing import Annotated, Any, ClassVar

import msgspec

from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import SECONDS_MAX
from reprise.nemesis.fault_arguments import Arguments, FaultKind
from reprise.nemesis.package import ListedNemesis
from reprise.nemesis.partition import note_if_empty
from reprise.nemesis.targets import targets_of

AWAIT_EXIT_S = 5.0
"""How long ``await-exit`` waits unless its `timeout_s` says otherwise."""


class _Wait(Arguments):
    timeout_s: Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)] = AWAIT_EXIT_S


class ExactSteps(ListedNemesis):
    """Do one step of a scenario file. Each operation is the private method with its name."""

    faults: ClassVar = {
        "await-exit": FaultKind((), untargeted=_Wait),
        "disarm": FaultKind({"crash-points"}, untargeted=Arguments),
        "heal": FaultKind({"cut"}, untargeted=Arguments),
        "partition": FaultKind({"cut"}, targeted=Arguments),
    }

    def __init__(self) -> None:
        self._armed: tuple[str, ...] = ()
        """Targets of the last ``arm``."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Do one step; the completion says which nodes were hit, and what was found."""
        value = operation.value or {}
        step = getattr(self, f"_{operation.f.replace('-', '_')}")
        return operation.completed("info", {**value, **await step(world, value)})

    async def undo(self, world: World) -> None:
        """Remove all crash orders and heal all links."""
        await self._disarm(world, {})
        await world.heal()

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

    async def _partition(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        targets = await targets_of(world, value)
        links = [link for link in permutations(world.nodes, 2) if len({*link} & {*targets}) == 1]
        note_if_empty(world, links)
        await world.cut(links)
        return {"nodes": targets}

    async def _heal(self, world: World, value: Mapping[str, Any]) -> dict[str, Any]:
        await world.heal()
        return {}
