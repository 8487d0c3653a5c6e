"""Wall clocks, damaged files, limits and counts of dropped packets in containers.

One world of three containers has all these faults, because starting one is slow.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import docker_lab
import pytest
from real_examples import run_scenario

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.requests import Request
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.world import FileDamage, Limits, LinkFault
from reprise.commands.campaign.reference.world_abilities import CAPABILITIES
from reprise.harness.scenario import Scenario
from reprise.workloads.reference.leader_client import LeaderConnection

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("containers")]

MS = 1_000_000
SECOND = 1000 * MS
HOUR = 3600 * SECOND
NODES = ("n1", "n2", "n3")


async def wall_ns(world: Any, node: str) -> int:
    reply = await world.connect(node).call(Request("status", {}), 5 * SECOND)
    return int(reply.value["wall_ns"])


async def clocks(world: Any) -> None:
    right_ns = await wall_ns(world, "n2")
    await world.set_realtime("n1", -HOUR, 0)
    assert abs(await wall_ns(world, "n1") - right_ns + HOUR) < 10 * SECOND
    await world.set_realtime("n1", 0, 0)
    assert abs(await wall_ns(world, "n1") - right_ns) < 10 * SECOND


async def files(world: Any) -> None:
    with pytest.raises(WorldFailed, match="n1 is running"):
        await world.damage("n1", FileDamage(kind="wipe"))
    connection = LeaderConnection(world, "n1")
    for sequence in range(1, 21):
        body = {"client": "c", "sequence": sequence, "op": "put", "key": "k", "value": "v"}
        while (await connection.ask(Request("kv", body), 5 * SECOND)).status != "ok":
            await world.sleep(50 * MS)
    connection.close()
    await world.kill("n1")
    before = await world.disk_dump("n1")
    await world.damage("n1", FileDamage(kind="keep"))
    await world.damage("n1", FileDamage(kind="flip", path="g0/wal", count=300, seed=1))
    await world.start("n1")
    assert await world.wait_exit("n1", 30 * SECOND) == 1
    await world.damage("n1", FileDamage(kind="stale"))
    assert await world.disk_dump("n1") == before
    await world.start("n1")
    assert world.running("n1")


def shown_files(pid: int) -> str:
    """The soft limit of open files that the kernel shows."""
    lines = Path(f"/proc/{pid}/limits").read_text().splitlines()
    return next(line for line in lines if line.startswith("Max open files")).split()[3]


async def limits(world: Any) -> None:
    await world.limit("n2", Limits(cpu_percent=40, memory_bytes=500_000_000, open_files=300))
    for _ in range(2):
        pid = world._nodes["n2"].process.pid
        assert shown_files(pid) == "300"
        group = world._groups["n2"]
        name = "cpu/cpu.cfs_quota_us" if group._version == 1 else "cpu.max"
        assert group._path(name).read_text().split()[0] == "40000"
        await world.kill("n2")
        await world.start("n2")
    await world.limit("n2", Limits())
    assert group._path(name).read_text().split()[0] in ("-1", "max")


async def links(world: Any) -> None:
    await world.cut([(a, b) for a in NODES for b in NODES if a != b])
    await world.sleep(SECOND)
    await world.degrade([("n1", "n2")], LinkFault(delay_ns=5 * MS, loss=0.5))
    await world.heal()
    drops = [e for e in world.trace() if isinstance(e, Fault) and e.action == "dropped"]
    dropped = {e.target: e.amount for e in drops if e.amount}
    assert dropped["links"] > 0


def test_every_fault_takes_effect_in_containers(tmp_path: Path) -> None:
    """Clocks jump, damaged logs are refused, limits hold after a restart too, and dropped packets
    are counted.
    """
    config = NodeConfig(
        name="",
        peers=NODES,
        election_timeout_ns=300 * MS,
        heartbeat_interval_ns=50 * MS,
        inspection=True,
        crash_points=True,
    )
    world = docker_lab.world(tmp_path / "run", config, wall_clocks=True)
    assert world.capabilities == CAPABILITIES["docker"]
    parts: tuple[Callable[[Any], Awaitable[None]], ...] = (clocks, files, limits, links)

    async def main() -> None:
        try:
            await world.up()
            for part in parts:
                await part(world)
        finally:
            await world.down()

    world.run(main())


def test_a_missing_fsync_is_found_in_containers(tmp_path: Path, require: Any) -> None:
    """Nothing need be lost: the ledger of the disk shows that the node's claim is false."""
    require("fuse", "mounts disks that lose power")
    register = {"f": "register", "value": {"dek_id": 1, "writer": "n1", "epoch": 1}}
    options = {"disk": "mounted", "durability": "data", "poison": "none", "operations": [register]}
    scenario = Scenario(
        workload="registry", nodes=1, nemesis=["none"], bug="B-S10", options=options
    )

    results = run_scenario(scenario, tmp_path, "docker", time_limit_s=60.0)[0].results

    assert results.valid is False
    assert {found["invariant"] for found in results.evidence} == {"I12"}
    assert "not fsynced" in results.evidence[0]["missing"]
    found = results.checkers["durability"].evidence
    by_ledger = {
        finding["crash_point"]: finding for finding in found if "record" in finding["what"]
    }
    assert "g0/store/db-wal: bytes" in by_ledger["reg.after_set"]["missing"]
