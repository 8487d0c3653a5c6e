"""Correct systems that are slow, or whose nodes need each other to start, pass and are not kept
waiting.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.harness.history.operation import Operation
from reprise.nemesis.process import ProcessNemesis

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

NODES = ("n1", "n2", "n3")

SLOW = """
import asyncio
from reprise.cluster.systems.system import System

class Client:
    added = []

    async def add(self, element):
        self.added.append(element)

    async def elements(self):
        await asyncio.sleep(0.5)
        return [*self.added]

class Slow(System):
    timeout_s = 0.1

    def command(self, node):
        return ["sleep", "1000"]

    def ready(self, node):
        pass

    def client(self, node):
        return Client()
"""


@pytest.fixture(autouse=True)
def _needs(require: Callable[[str, str], str]) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")


@pytest.mark.parametrize(
    ("options", "code", "says"),
    [([], 0, ""), (["-o", "final_timeout_s=0.2"], 2, "needs a longer final_timeout_s")],
)
def test_a_final_read_may_take_longer_than_others(
    tmp_path: Path, options: list[str], code: int, says: str
) -> None:
    """If even that time is too short, the verdict names the option."""
    (tmp_path / "slow.py").write_text(SLOW)
    words = [
        "run",
        "set",
        "--system",
        str(tmp_path / "slow.py"),
        "--store",
        str(tmp_path),
        "--json",
        "--quiet",
    ]
    words += ["--nemesis", "none", "--time-limit", "0.3", "-o", "read_percent=0"]
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "reprise.commands.cli",
            *words,
            "-o",
            "recovery_timeout_s=0.2",
            *options,
        ],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == code, done.stdout + done.stderr
    assert says in json.dumps(json.loads(done.stdout)["evidence"])


class Cluster(System):
    """Notes which nodes run whenever one is asked whether it is ready."""

    world: SystemWorld

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[list[str]] = []
        self.recovered = 0

    def command(self, node: Node) -> list[str]:
        return ["sleep", "1000"]

    def client(self, node: Node) -> Any:
        raise NotImplementedError

    async def ready(self, node: Node) -> None:
        self.asked.append([name for name in NODES if self.world.running(name)])

    def recover(self, nodes: Any) -> None:
        self.recovered += 1


@pytest.mark.parametrize(
    ("in_order", "before"), [(False, []), (True, [["n1"], ["n1", "n2"]])], ids=["together", "order"]
)
def test_nodes_that_crashed_together_start_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_order: bool, before: list[list[str]]
) -> None:
    """Nobody waits for a node while its peers are down, unless the system asks for an order."""
    monkeypatch.setattr(readiness, "SERVE_TIMEOUT_NS", 10_000_000)
    system = Cluster()
    system.in_order = in_order
    world = SystemWorld(system, NODES, hosts=IsolatedHosts(NODES, tmp_path), folder=tmp_path)
    system.world = world
    crash = Operation(f="kill", value={"targets": ["n3", "n1", "n2"], "duration_ns": 0})

    async def main() -> None:
        try:
            await world.up()
            system.asked.clear()
            await ProcessNemesis().invoke(world, crash)
        finally:
            await world.down()

    world.run(main())

    assert system.asked == [*before, *[[*NODES]] * 3]
    assert system.recovered == 1
