"""Faults of node processes: kill, power loss, pause, and restarts.

``kill``, ``power-loss`` and ``pause`` hit all targets at once. With a `duration_ns` they also start
or resume them after that time; without one ``start`` and ``resume`` do, which without targets apply
to every node. ``restart-loop`` restarts its targets `times` times, as a supervisor does with a
process that keeps crashing. ``reconfigure`` restarts them with another configuration, which later
restarts keep.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, ClassVar

from reprise.cluster.requests import Durability
from reprise.cluster.worlds.world import Mailbox, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import (
    Arguments,
    Count,
    DrawnDuration,
    Duration,
    FaultKind,
    Nanoseconds,
    Times,
    drawn,
)
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of

_MS = 1_000_000

CHANGES = {
    "durability": "applied_index_durability",
    "encryption": "encryption",
    "snapshot_threshold": "snapshot_threshold",
    "log_entries_kept": "log_entries_kept",
}
"""Argument of ``reconfigure`` -> field of the node's configuration."""


class _RestartLoop(Arguments, kw_only=True):
    times: Times
    power: bool = False
    pause_ns: Nanoseconds = 0


class _Settings(Arguments, kw_only=True):
    durability: Durability = "data"
    snapshot_threshold: Count = 0
    log_entries_kept: Count = 0
    power: bool = False


class _Reconfigure(_Settings, kw_only=True):
    encryption: bool = True


class ProcessNemesis(ListedNemesis):
    """Kill, start, pause and resume nodes."""

    faults: ClassVar = {
        "kill": FaultKind({"kill"}, untargeted=DrawnDuration, targeted=Duration),
        "power-loss": FaultKind({"power"}, untargeted=DrawnDuration, targeted=Duration),
        "start": FaultKind((), untargeted=Arguments, targeted=Arguments),
        "pause": FaultKind({"pause"}, untargeted=DrawnDuration, targeted=Duration),
        "resume": FaultKind((), untargeted=Arguments, targeted=Arguments),
        "restart-loop": FaultKind({"kill"}, untargeted=drawn(_RestartLoop), targeted=_RestartLoop),
        "reconfigure": FaultKind({"kill"}, untargeted=drawn(_Settings), targeted=_Reconfigure),
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Stop, pause, start or resume the targets; the completion names them."""
        if operation.f in ("restart-loop", "reconfigure"):
            return await self._restart(world, operation)
        faults = {"kill": world.kill, "power-loss": world.power_loss, "pause": world.pause}
        fault = faults.get(operation.f)
        value = operation.value or {}
        targets = await targets_of(world, value)
        if fault is not None:
            await at_once(world, fault, targets)
            await world.sleep(value.get("duration_ns", 0))
        if fault is None or "duration_ns" in value:
            if operation.f in ("pause", "resume"):
                for node in targets:
                    await world.resume(node)
            else:
                await start_all(world, targets)
        return operation.completed("info", {**value, "nodes": targets})

    async def _restart(self, world: World, operation: Operation) -> Operation:
        """Restart the targets: several times, or once with another configuration."""
        value = operation.value
        targets = await targets_of(world, value)
        stop = world.power_loss if value.get("power") else world.kill
        changes = {field: value[name] for name, field in CHANGES.items() if name in value}
        for _ in range(value.get("times", 1)):
            await at_once(world, stop, targets)
            await start_all(world, targets, **changes)
            await world.sleep(value.get("pause_ns", 0))
        return operation.completed("info", {**value, "nodes": targets})

    async def undo(self, world: World) -> None:
        """Resume and start every node."""
        for node in world.nodes:
            await world.resume(node)
            await world.start(node)


class CrashCleanup(ListedNemesis):
    """Start the nodes that are down at the end of a run. It has no operations.

    Every run with exact faults has one. Its starts are in the trace, and so in the fingerprint.
    """

    faults: ClassVar = {}

    async def undo(self, world: World) -> None:
        """Disarm every point, and start the nodes that are down."""
        for node in world.nodes:
            await world.disarm(node)
            await world.start(node)


async def start_all(world: World, nodes: Sequence[str], **changes: Any) -> None:
    """Start `nodes`; together where the world can. Real starts are slow, and the nodes of a system
    may wait for each other.
    """
    if together := getattr(world, "start_together", None):
        await together(nodes, **changes)
        return
    for node in nodes:
        await world.start(node, **changes)


async def at_once(
    world: World, fault: Callable[[str], Awaitable[None]], nodes: Sequence[str]
) -> None:
    """Apply `fault` to all `nodes` at the same moment, so that none sees another one fail.

    Raises the first error at the end.
    """
    if len(nodes) == 1:
        await fault(nodes[0])
        return
    results: Mailbox[Exception | str] = world.mailbox()

    async def apply(node: str) -> None:
        try:
            await fault(node)
        except Exception as error:  # noqa: BLE001 - raised again below
            results.put(error)
        else:
            results.put(node)

    for node in nodes:
        world.spawn(apply(node))
    for result in [await results.get(None) for _ in nodes]:
        if isinstance(result, Exception):
            raise result


def _package(name: str, f: str, needs: str, options: Mapping[str, Any]) -> Package:
    nodes = options["nodes"]
    targets = ("one", "minority", "leader", "all")

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": f,
            "value": {
                "target": targets[draw(len(targets))],
                "duration_ns": (20 + draw(600)) * SECOND_NS // 1000,
                "order": shuffled(context, nodes),
            },
        }

    return random_faults(name, ProcessNemesis(), draw_fault, options, needs={needs}, interval_s=2.0)


def kill(options: Mapping[str, Any]) -> Package:
    """Kill random nodes (SIGKILL), and start them after a short time."""
    return _package("kill", "kill", "kill", options)


def power(options: Mapping[str, Any]) -> Package:
    """Cut the power of random nodes, and start them after a short time."""
    return _package("power", "power-loss", "power", options)


def pause(options: Mapping[str, Any]) -> Package:
    """Pause random nodes (SIGSTOP), and resume them (SIGCONT) after a short time."""
    return _package("pause", "pause", "pause", options)


def restart_loop(options: Mapping[str, Any]) -> Package:
    """Restart random nodes several times without delay."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "restart-loop",
            "value": {
                "target": ("one", "leader", "minority", "all")[draw(4)],
                "times": 2 + draw(4),
                "power": draw(2) == 1,
                "pause_ns": (0, 0, draw(200) * _MS)[draw(3)],
                "order": shuffled(context, nodes),
            },
        }

    return random_faults(
        "restart-loop",
        ProcessNemesis(),
        draw_fault,
        options,
        needs={"kill", "power"},
        interval_s=2.0,
    )
