"""Wrong wall clocks: jumps, drift, and clocks that alternate between two times.

``bump-clock`` moves the clocks of its targets by `offset_ns` and lets them drift by `drift_ppm`;
with a `duration_ns` it also corrects them after that time. ``strobe-clock`` moves and corrects them
every `period_ns`, ``reset-clock`` corrects them. The three are those of Jepsen's `nemesis.time`.

Each operation reads the clocks of its targets before and after: from the `readings` in the
completion the checker ``clocks`` counts the jumps, which shows that the fault had an effect, and
checks that timestamps did not go back.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, cast

from reprise.cluster.requests import Request
from reprise.cluster.worlds.world import RealtimeFaults, World
from reprise.harness.generator import SECOND_NS, Context, Generatorish
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import (
    Arguments,
    DriftPpm,
    Duration,
    FaultKind,
    Nanoseconds,
    OffsetNanoseconds,
    Period,
    drawn,
)
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import shuffled, targets_of

_TIMEOUT_NS = SECOND_NS
_OFFSET_BITS = 19
"""Random jumps are up to 2^18 ms (over four minutes) either way.

Each power of two is equally likely.
"""

Readings = list[dict[str, Any]]


class _Bump(Duration, kw_only=True):
    offset_ns: OffsetNanoseconds
    drift_ppm: DriftPpm = 0


class _Strobe(Arguments, kw_only=True):
    offset_ns: OffsetNanoseconds
    period_ns: Period
    duration_ns: Nanoseconds


class RealtimeNemesis(ListedNemesis):
    """Change wall clocks, and correct them."""

    faults: ClassVar = {
        "bump-clock": FaultKind({"realtime"}, untargeted=drawn(_Bump), targeted=_Bump),
        "reset-clock": FaultKind({"realtime"}, untargeted=Arguments, targeted=Arguments),
        "strobe-clock": FaultKind({"realtime"}, untargeted=drawn(_Strobe), targeted=_Strobe),
    }

    def __init__(self) -> None:
        self._wrong: dict[str, None] = {}
        """Nodes whose clocks may be wrong: only those are corrected."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Change or correct the targets' wall clocks."""
        value = operation.value or {}
        targets = await targets_of(world, value)
        readings = await _read_clocks(world, targets)
        self._wrong |= dict.fromkeys(targets)
        await {"bump-clock": _bump, "strobe-clock": _strobe, "reset-clock": _reset}[operation.f](
            world, targets, value, readings
        )
        return operation.completed("info", {**value, "nodes": targets, "readings": readings})

    async def undo(self, world: World) -> None:
        """Correct every clock that was changed."""
        wrong, self._wrong = list(self._wrong), {}
        await _set(world, wrong, 0, 0)


async def _bump(
    world: World, targets: Sequence[str], value: Mapping[str, Any], readings: Readings
) -> None:
    await _set(world, targets, value["offset_ns"], value.get("drift_ppm", 0))
    readings += await _read_clocks(world, targets)
    if "duration_ns" in value:
        await world.sleep(value["duration_ns"])
        readings += await _read_clocks(world, targets)
        await _reset(world, targets, value, readings)


async def _strobe(
    world: World, targets: Sequence[str], value: Mapping[str, Any], readings: Readings
) -> None:
    until_ns = world.now_ns() + value["duration_ns"]
    while world.now_ns() < until_ns:
        for offset_ns in (value["offset_ns"], 0):
            await _set(world, targets, offset_ns, 0)
            readings += await _read_clocks(world, targets)
            await world.sleep(value["period_ns"])


async def _reset(
    world: World,
    targets: Sequence[str],
    value: Mapping[str, Any],  # noqa: ARG001 - same signature as _bump and _strobe
    readings: Readings,
) -> None:
    await _set(world, targets, 0, 0)
    readings += await _read_clocks(world, targets)


async def _set(world: World, nodes: Sequence[str], offset_ns: int, drift_ppm: int) -> None:
    for node in nodes:
        await cast("RealtimeFaults", world).set_realtime(node, offset_ns, drift_ppm)


async def _read_clocks(world: World, nodes: Sequence[str]) -> Readings:
    """Return the clock readings of the nodes that answer, and when they were asked."""
    readings = []
    for node in nodes:
        if not world.running(node):
            continue
        connection = world.connect(node)
        at_ns = world.now_ns()
        reply = await connection.call(Request("status", {}), _TIMEOUT_NS)
        connection.close()
        if reply.status == "ok":
            clocks = {name: reply.value[name] for name in ("incarnation", "wall_ns", "stamp_ns")}
            readings.append({"node": node, "at_ns": at_ns, **clocks})
    return readings


def realtime(options: Mapping[str, Any]) -> Package:
    """Change random wall clocks, at random times: twice as many single jumps as strobes."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        size_ms = 1 << draw(_OFFSET_BITS)
        value = {
            "target": ("one", "leader", "minority", "all")[draw(4)],
            "offset_ns": (size_ms, -size_ms)[draw(2)] * SECOND_NS // 1000,
            "duration_ns": (200 + draw(1300)) * SECOND_NS // 1000,
            "order": shuffled(context, nodes),
        }
        if draw(3):
            drift_ppm = (0, draw(1_000_001) - 500_000)[draw(2)]
            return {"f": "bump-clock", "value": {**value, "drift_ppm": drift_ppm}}
        period_ns = (20 + draw(200)) * SECOND_NS // 1000
        return {"f": "strobe-clock", "value": {**value, "period_ns": period_ns}}

    return random_faults(
        "realtime", RealtimeNemesis(), draw_fault, options, needs={"realtime"}, final="reset-clock"
    )
