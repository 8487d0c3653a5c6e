"""Snapshots at random moments: ask nodes to take one now, whatever their snapshot threshold is."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from reprise.cluster.requests import Request
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.missed_faults import FAILURE
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import DrawnTargets, FaultKind
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of

TIMEOUT_NS = SECOND_NS // 2


class SnapshotNemesis(ListedNemesis):
    """Ask nodes for local snapshots."""

    faults: ClassVar = {"snapshot": FaultKind({"inspect"}, untargeted=DrawnTargets)}

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Ask every running target for a snapshot."""
        targets = await targets_of(world, operation.value)
        request = Request("inspect.snapshot", {}, operation.value.get("group", 0))
        replies = [
            await world.connect(node).call(request, TIMEOUT_NS)
            for node in targets
            if world.running(node)
        ]
        done = {**operation.value, "nodes": targets}
        if "targets" in done and replies and all(reply.status != "ok" for reply in replies):
            done[FAILURE] = replies[0].message or replies[0].code
        return operation.completed("info", done)


def snapshot(options: Mapping[str, Any]) -> Package:
    """Ask one node, a minority or all for a snapshot, at random times."""
    nodes = options["nodes"]
    targets = ("one", "minority", "all")

    def draw_request(context: Context) -> Generatorish:
        target = targets[context.random.below(len(targets))]
        return {"f": "snapshot", "value": {"target": target, "order": shuffled(context, nodes)}}

    return random_faults("snapshot", SnapshotNemesis(), draw_request, options, needs={"inspect"})
