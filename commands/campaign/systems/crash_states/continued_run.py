"""The phases of a *continued run*: one that starts a cluster on a crash state (the disks that a
crash could leave), and goes on after the recovery. Stored results call it a "second life".

A recovery may damage a disk, or leave a file that later work takes for its own. The first shows
only at the next start, and a new snapshot would mend it. So all nodes restart at once, and again
after deletes, writes and each maintenance operation.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any, Final, cast

from reprise.cluster.worlds.world import World
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.traits import Traits
from reprise.harness.generator import Generatorish, nemesis, phases
from reprise.harness.history.operation import COMPARE, NEMESIS, Operation
from reprise.harness.history.writes import is_acknowledged_write
from reprise.harness.runner.client import IdleNemesis
from reprise.nemesis.process import at_once
from reprise.workloads.ending import when_due

MAINTAIN: Final = "maintain"


def continued_run_phases(
    history: Sequence[Operation],
    members: Sequence[str],
    maintenance: Sequence[str],
    *,
    recovery: Callable[[], Generatorish],
    load: Generatorish,
) -> list[Generatorish]:
    """Return the phases of a continued run. They follow `history` as it grows; `recovery` returns
    the phases that follow a start.
    """
    kill = nemesis({"f": "kill", "value": {"targets": [*members]}})
    operations = nemesis([{"f": MAINTAIN, "value": {"name": name}} for name in maintenance])

    def if_well(*before: Generatorish) -> Generatorish:
        # A further restart might cure what is wrong.
        return when_due(lambda: phases(*before, kill, recovery()) if _is_well(history) else None)

    return [if_well(), if_well(load, operations)]


def _is_well(history: Sequence[Operation]) -> bool:
    """Return whether all members have served since their last start, and hold the same."""
    start = max(at for at, operation in enumerate(history) if operation.f == CATCH_UP)
    since = history[start:]
    compared = [
        operation for operation in since if operation.f == COMPARE and operation.type != "invoke"
    ]
    return (
        not since[0].value["behind"]
        and any(map(is_acknowledged_write, since))
        and all(
            comparison.type == "ok" and not comparison.value["differing"] for comparison in compared
        )
    )


class Maintenance(IdleNemesis):
    """Carries out an operation at all nodes, each of which may take `limit_ns`."""

    fs = frozenset({MAINTAIN})

    def __init__(self, limit_ns: int) -> None:
        self._limit_ns = limit_ns

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """The completion has the `nodes` at which it has worked, and the `errors` of the others."""
        name, errors = operation.value["name"], dict[str, str]()

        async def maintain(node: str) -> None:
            with closing(world.connect(node)) as connection:
                reply = await cast("Any", connection).invoke(name, (), self._limit_ns)
            if reply.status != "ok":
                errors[node] = reply.message or reply.code

        await at_once(world, maintain, world.nodes)
        nodes = [node for node in world.nodes if node not in errors]
        return operation.completed("info", {"name": name, "nodes": nodes, "errors": errors})


class Maintained:
    """Returns unknown if an operation of a continued run has worked at no node."""

    name = "second life"
    traits = Traits(promise="none")

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        done = [
            operation.value
            for operation in run.history
            if (operation.process, operation.f) == (NEMESIS, MAINTAIN)
        ]
        for value in done:
            if value.get("errors") and not value["nodes"]:
                node, error = next(iter(value["errors"].items()))
                what = f"after the recovery, {value['name']} worked at no node ({node}: {error})"
                return untested(self.name, {}, what)
        return Verdict(valid=True)
