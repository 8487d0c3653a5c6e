"""Monotonic clocks that run too fast or too slow, by up to 50 %.

Elections may then come early or late, but no read may be stale: the cluster uses no leases. With a
`duration_ns`, ``skew`` also corrects the clocks again; without one they stay wrong until a ``skew``
with `drift_ppm` 0, or the end of the run.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, cast

from reprise.cluster.worlds.world import ClockFaults, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import DrawnTargets, DriftPpm, Duration, FaultKind, Nanoseconds
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of


class _Skew(Duration, kw_only=True):
    drift_ppm: DriftPpm


class _DrawnSkew(DrawnTargets, kw_only=True):
    drift_ppm: DriftPpm
    duration_ns: Nanoseconds


class ClockNemesis(ListedNemesis):
    """Change the rate of clocks."""

    faults: ClassVar = {"skew": FaultKind({"clock-rate"}, untargeted=_DrawnSkew, targeted=_Skew)}

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Change the rate of the targets' clocks, with a `duration_ns` only for that time."""
        value = operation.value
        clocks = cast("ClockFaults", world)
        targets = await targets_of(world, value)
        for node in targets:
            await clocks.clock_rate(node, value["drift_ppm"])
        if "duration_ns" in value:
            await world.sleep(value["duration_ns"])
            for node in targets:
                await clocks.clock_rate(node, 0)
        return operation.completed("info", {**value, "nodes": targets})

    async def undo(self, world: World) -> None:
        """Correct every clock."""
        if "clock-rate" in world.capabilities:
            for node in world.nodes:
                await cast("ClockFaults", world).clock_rate(node, 0)


def clock(options: Mapping[str, Any]) -> Package:
    """Change the rate of random clocks, at random times."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "skew",
            "value": {
                "target": ("one", "leader", "minority", "all")[draw(4)],
                "drift_ppm": draw(1_000_001) - 500_000,
                "duration_ns": (200 + draw(1300)) * SECOND_NS // 1000,
                "order": shuffled(context, nodes),
            },
        }

    return random_faults("clock", ClockNemesis(), draw_fault, options, needs={"clock-rate"})
