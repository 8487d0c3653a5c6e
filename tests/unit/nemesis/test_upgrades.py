"""Rolling upgrades: order, waiting, and what stops one."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from generator_runs import Draws, quick

from reprise.harness.errors import UserMistake
from reprise.harness.generator import limit, new_context
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import At, ExactFault
from reprise.nemesis.catalogue import NEMESES, check_fault
from reprise.nemesis.upgrade import UpgradeNemesis

NODES = ("n1", "n2", "n3")


class World:
    """Nodes with versions; those in `broken` never serve with the version ``3``."""

    nodes = NODES
    capabilities = frozenset({"kill", "versions"})
    versions = ("1", "2", "3")
    first_start_ns = 0

    def __init__(self, *broken: str, **running: str) -> None:
        self.now = 0
        self.broken = broken
        self.runs = {**dict.fromkeys(NODES, "1"), **running}
        self.log: list[str] = []

    def now_ns(self) -> int:
        return self.now

    async def sleep(self, duration_ns: int) -> None:
        self.now += duration_ns

    def running(self, _node: str) -> bool:
        return True

    def is_given_up(self, _node: str) -> bool:
        return False

    def grace_ns(self, _limit_ns: int) -> int:
        return 0

    def version_of(self, node: str) -> str:
        return self.runs[node]

    async def inspect(self, _node: str) -> None:
        return None

    async def kill(self, node: str) -> None:
        self.log.append(f"kill {node}")

    async def start(self, node: str, *, version: str) -> None:
        self.runs[node] = version
        self.log.append(f"start {node} {version}")

    async def not_ready(self, names: Sequence[str]) -> Mapping[str, str]:
        self.log += [f"ready {name}" for name in names]
        return {name: "no" for name in names if name in self.broken and self.runs[name] == "3"}


def carried_out(world: World, f: str, **value: Any) -> Any:
    """The value with which an upgrade completes."""
    operation = Operation(f=f, value=value)
    return asyncio.run(UpgradeNemesis().invoke(world, operation)).value  # type: ignore[arg-type]


def test_each_node_serves_before_the_next_one_stops() -> None:
    """An upgrade goes one version further, in the drawn order."""
    world = World()

    done = carried_out(world, "upgrade", target="all", order=["n2", "n3", "n1"])

    assert world.log == [
        *("kill n2", "start n2 2", "ready n2"),
        *("kill n3", "start n3 2", "ready n3"),
        *("kill n1", "start n1 2", "ready n1"),
    ]
    assert done["versions"] == {"n2": "2", "n3": "2", "n1": "2"}


def test_an_upgrade_halts_at_a_node_that_does_not_serve() -> None:
    """The others keep their version, and the completion says why."""
    world = World("n1", n1="2", n2="2", n3="2")

    done = carried_out(world, "upgrade", target="all", order=[*NODES])

    assert done["not_ready"] == {"n1": "no"}
    assert world.runs == {"n1": "3", "n2": "2", "n3": "2"}


def test_a_downgrade_goes_back_and_ends_at_the_oldest_version() -> None:
    """A node that runs it already is left alone."""
    world = World(n2="2")

    assert carried_out(world, "downgrade", targets=["n1", "n2"])["nodes"] == ["n2"]
    assert world.runs["n2"] == "1"
    assert carried_out(world, "downgrade", targets=["n2"])["nodes"] == []


def test_one_node_can_get_a_version_of_its_own() -> None:
    """That makes a mixed cluster."""
    world = World()

    carried_out(world, "upgrade", targets=["n3"], version="3")

    assert world.runs == {"n1": "1", "n2": "1", "n3": "3"}


def drawn(nemesis: str) -> list[str]:
    """The first faults of a nemesis for three versions."""
    package = NEMESES[nemesis]({"nodes": NODES, "versions": ("1", "2", "3")})
    return [
        operation.f for operation in quick(limit(6, package.generator), new_context(1, Draws()))
    ]


def test_upgrades_end_at_the_newest_version_and_downgrades_begin_again() -> None:
    """Three versions are two steps apart."""
    assert drawn("upgrade") == ["upgrade"] * 2
    assert drawn("downgrade") == [*["upgrade"] * 2, *["downgrade"] * 2, *["upgrade"] * 2]


def test_the_arguments_of_an_exact_upgrade_are_checked() -> None:
    """A misspelt one is refused before the run."""
    wrong = ExactFault(f="upgrade", targets=["n1"], value={"versio": "2"}, when=At(time_s=1.0))

    with pytest.raises(UserMistake, match="did you mean 'version'"):
        check_fault(wrong, NODES)
