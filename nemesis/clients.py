"""Cut clients off from nodes, while the nodes still reach each other.

A leader that no client reaches goes on leading; clients must try other nodes, and their open calls
end with an unknown outcome. With a `duration_ns`, ``cut-clients`` also ends the fault; without one
it lasts until ``heal``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import DrawnDuration, Duration, FaultKind
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of


class ClientsNemesis(ListedNemesis):
    """Cut clients off, and let them reach the nodes again."""

    faults: ClassVar = {
        "cut-clients": FaultKind({"cut-clients"}, untargeted=DrawnDuration, targeted=Duration)
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Cut clients off from the targets; with a `duration_ns`, wait that long and undo it."""
        value = operation.value
        targets = await targets_of(world, value)
        await world.cut_clients(targets)
        if "duration_ns" in value:
            await world.sleep(value["duration_ns"])
            await world.cut_clients([])
        return operation.completed("info", {**value, "nodes": targets})

    async def undo(self, world: World) -> None:
        """Heal."""
        await world.heal()


def clients(options: Mapping[str, Any]) -> Package:
    """Cut clients off from random nodes, at random times."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "cut-clients",
            "value": {
                "target": ("one", "leader", "minority", "majority")[draw(4)],
                "duration_ns": (200 + draw(1300)) * SECOND_NS // 1000,
                "order": shuffled(context, nodes),
            },
        }

    return random_faults(
        "clients", ClientsNemesis(), draw_fault, options, needs={"cut-clients"}, final="heal"
    )
