"""Rolling upgrades and downgrades of the program under test.

``upgrade`` restarts its targets, one after the other, with the next version of the program, and
``downgrade`` with the one before. Each node must serve before the next one is stopped; if one does
not, the others keep their version, as in an upgrade that is halted. With a `version` the targets
get that one.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, cast

import msgspec

from reprise.cluster.worlds.world import Versions, World
from reprise.harness.checkers.run.missed_faults import FAILURE
from reprise.harness.generator import SECOND_NS, Context, Generatorish, cycle, limit, once, stagger
from reprise.harness.generator import nemesis as on_nemesis
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, FaultKind, Nanoseconds, Target
from reprise.nemesis.package import ListedNemesis, Package
from reprise.nemesis.ready import until_ready
from reprise.nemesis.targets import shuffled, targets_of

_STEPS = {"upgrade": 1, "downgrade": -1}


class _Upgrade(Arguments, kw_only=True):
    version: str = ""
    pause_ns: Nanoseconds = 0


class _OfAnyNodes(_Upgrade, kw_only=True):
    """Those that a random schedule drew, or else all of the system's own."""

    target: Target = "all"
    order: list[str] = msgspec.field(default_factory=list)


class UpgradeNemesis(ListedNemesis):
    """Restart nodes with another version."""

    faults: ClassVar = dict.fromkeys(
        _STEPS, FaultKind({"kill", "versions"}, untargeted=_OfAnyNodes, targeted=_Upgrade)
    )

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Restart the targets; the completion has those with another version than before as
        `nodes`, and a node that does not serve with the reason as `not_ready`.
        """
        value = operation.value or {}
        versions = cast("Versions", world)
        changed: dict[str, str] = {}
        waiting: Mapping[str, str] = {}
        every = {"target": "all", "order": world.nodes}
        for node in await targets_of(world, every | value):
            present = versions.version_of(node)
            following = next_version(versions.versions, present, _STEPS[operation.f])
            version = value.get("version") or following
            if version == present:
                continue
            await world.kill(node)
            await world.start(node, version=version)
            changed[node] = version
            waiting = await until_ready(world, [node])
            if waiting:
                break
            await world.sleep(value.get("pause_ns", 0))
        about: dict[str, Any] = {
            "nodes": [*changed],
            "versions": changed,
            "not_ready": dict(waiting),
        }
        if not changed:
            about[FAILURE] = "its targets have that version already"
        return operation.completed("info", {**value, **about})

    async def undo(self, world: World) -> None:
        """Nothing to undo: every node keeps its version until the end of the run."""


def next_version(versions: tuple[str, ...], present: str, step: int) -> str:
    """Return the version that is `step` places newer, or else the last in that direction."""
    position = versions.index(present) + step
    return versions[min(max(position, 0), len(versions) - 1)]


def upgrade(options: Mapping[str, Any]) -> Package:
    """Upgrade all nodes, one after the other, until they run the newest version."""
    steps = max(1, len(options.get("versions", ())) - 1)
    return _package("upgrade", limit(steps, _rolling("upgrade", options)), options)


def downgrade(options: Mapping[str, Any]) -> Package:
    """Upgrade all nodes, one after the other, and go back to the oldest version, again
    and again.
    """
    steps = max(1, len(options.get("versions", ())) - 1)
    both = [limit(steps, _rolling(f, options)) for f in ("upgrade", "downgrade")]
    return _package("downgrade", cycle(both), options)


def _rolling(f: str, options: Mapping[str, Any]) -> Any:
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        return {
            "f": f,
            "value": {
                "target": "all",
                "order": shuffled(context, nodes),
                "pause_ns": context.random.below(500) * SECOND_NS // 1000,
            },
        }

    return draw_fault


def _package(name: str, schedule: Generatorish, options: Mapping[str, Any]) -> Package:
    interval_ns = int(options.get("interval_s", 1.0) * SECOND_NS)
    return Package(
        name=name,
        nemesis=UpgradeNemesis(),
        generator=on_nemesis(stagger(interval_ns, schedule)),
        opening=on_nemesis(once(_rolling("upgrade", options))),
        needs=frozenset({"kill", "versions"}),
    )
