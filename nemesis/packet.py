"""Bad links: messages are delayed, lost, duplicated, reordered, or limited in bandwidth.

``degrade`` changes all links from and to its targets. No node is cut off, so the cluster must go
on, only slower, and late or duplicated messages must change nothing. With a `duration_ns` it also
heals the links; without one ``heal`` does.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import permutations
from typing import Any, ClassVar

from reprise.cluster.worlds.world import LinkFault, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import (
    Count,
    DrawnTargets,
    Duration,
    FaultKind,
    Nanoseconds,
    Percent,
)
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of


class _Degrade(Duration, kw_only=True):
    delay_ns: Nanoseconds = 0
    loss_percent: Percent = 0
    duplication_percent: Percent = 0
    jitter_ns: Nanoseconds = 0
    reordering_percent: Percent = 0
    bandwidth_bps: Count = 0


class _DrawnDegrade(DrawnTargets, kw_only=True):
    delay_ns: Nanoseconds
    loss_percent: Percent
    duplication_percent: Percent
    jitter_ns: Nanoseconds = 0
    reordering_percent: Percent = 0
    bandwidth_bps: Count = 0
    duration_ns: Nanoseconds


class PacketNemesis(ListedNemesis):
    """Make links bad, and heal them."""

    faults: ClassVar = {
        "degrade": FaultKind({"link-faults"}, untargeted=_DrawnDegrade, targeted=_Degrade)
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Make the targets' links bad; with a `duration_ns`, wait that long and heal them."""
        value = operation.value
        targets = await targets_of(world, value)
        links = [link for link in permutations(world.nodes, 2) if {*link} & {*targets}]
        await world.degrade(links, _fault(value))
        if "duration_ns" in value:
            await world.sleep(value["duration_ns"])
            await world.heal()
        return operation.completed("info", {**value, "nodes": targets})

    async def undo(self, world: World) -> None:
        """Heal all links."""
        await world.heal()


def _fault(value: Mapping[str, Any]) -> LinkFault:
    return LinkFault(
        delay_ns=value.get("delay_ns", 0),
        loss=value.get("loss_percent", 0) / 100,
        duplication=value.get("duplication_percent", 0) / 100,
        jitter_ns=value.get("jitter_ns", 0),
        reordering=value.get("reordering_percent", 0) / 100,
        bandwidth_bps=value.get("bandwidth_bps", 0),
    )


def packet(options: Mapping[str, Any]) -> Package:
    """Make random links bad, at random times."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "degrade",
            "value": {
                "target": ("one", "leader", "minority", "all")[draw(4)],
                "delay_ns": draw(200) * SECOND_NS // 1000,
                "loss_percent": (0, 10, 40)[draw(3)],
                "duplication_percent": (0, 10, 40)[draw(3)],
                "jitter_ns": (0, 10, 100)[draw(3)] * SECOND_NS // 1000,
                "reordering_percent": (0, 0, 25)[draw(3)],
                "bandwidth_bps": (0, 0, 1_000_000)[draw(3)],
                "duration_ns": (200 + draw(1300)) * SECOND_NS // 1000,
                "order": shuffled(context, nodes),
            },
        }

    return random_faults("packet", PacketNemesis(), draw_fault, options, needs={"link-faults"})
