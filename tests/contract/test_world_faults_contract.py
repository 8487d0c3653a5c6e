"""Optional capabilities of worlds behave the same in each world: clock rates, wall clocks, files,
clients.

Method: as in test_world_contract. Containers have these faults in tests/real/test_docker_faults.py.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from world_lab import (
    MS,
    NODES,
    SECOND,
    between_up_and_down,
    checks,
    events,
    get,
    kinds,
    leader,
    local,
    put,
    simulated,
)

from reprise.cluster.requests import Reply, Request
from reprise.cluster.trace import Fault, RoleChanged
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.world import FileDamage
from reprise.commands.campaign.reference.world_abilities import CAPABILITIES

HOUR = 3600 * SECOND

Check = Callable[..., None]


@pytest.fixture(scope="module", params=kinds("local", "ssh"))
def check(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Check]:
    """Runs a statement on a world whose nodes all serve."""
    yield from checks(request.param, tmp_path_factory, wall_clocks=True)


async def status(world: Any, node: str, timeout_ns: int = 10 * SECOND) -> Reply:
    connection = world.connect(node)
    reply: Reply = await connection.call(Request("status", {}), timeout_ns)
    connection.close()
    return reply


def faults(world: Any, since_ns: int) -> list[tuple[str, str]]:
    found = [e for e in world.trace() if isinstance(e, Fault) and e.at_ns >= since_ns]
    return [(event.action, event.target) for event in found]


def test_the_table_of_capabilities_agrees_with_the_worlds(tmp_path: Path) -> None:
    """The table that scenarios are checked against names exactly what the worlds say
    of themselves.
    """
    assert local(tmp_path / "run", wall_clocks=True).capabilities == CAPABILITIES["local"]
    assert simulated().capabilities - {"simulated-time"} == CAPABILITIES["sim"]


@pytest.mark.long("reference", gate=["sim", "local"])
def test_a_wall_clock_jumps_and_stamps_go_on(check: Check) -> None:
    """The node reads another time at once, forward and back; its timestamps only grow; zeros put
    the clock right.
    """

    async def statement(world: Any) -> None:
        readings, began_ns = [], world.now_ns()
        for offset_ns in (0, HOUR, -HOUR, 0):
            await world.set_realtime("n1", offset_ns, 0)
            value = (await status(world, "n1")).value
            readings.append((value["wall_ns"] - world.now_ns(), value["stamp_ns"]))
        right_ns = readings[0][0]
        offsets = [round((wall_ns - right_ns) / HOUR, 3) for wall_ns, _ in readings]
        stamps = [stamp_ns for _, stamp_ns in readings]

        assert offsets == [0, 1, -1, 0]
        assert stamps == sorted(set(stamps))
        assert faults(world, began_ns) == [
            ("clock-right", "n1"),
            ("clock-set", "n1"),
            ("clock-set", "n1"),
            ("clock-right", "n1"),
        ]

    check(statement)


def test_a_clock_that_runs_fast_calls_elections(check: Check) -> None:
    """A follower whose monotonic clock runs forty times too fast times out between heartbeats,
    again and again.
    """

    async def statement(world: Any) -> None:
        name, began_ns = await leader(world), world.now_ns()
        follower = next(node for node in NODES if node != name)
        await world.clock_rate(follower, 40_000_000)
        await events(world, RoleChanged, began_ns, 4, node=follower, role="pre_candidate")
        await world.clock_rate(follower, 0)

    check(statement)


def test_files_of_a_node_that_runs_are_left_alone(check: Check) -> None:
    """Damage to a running node is refused before anything is touched."""

    async def statement(world: Any) -> None:
        began_ns = world.now_ns()
        with pytest.raises(WorldFailed, match="n1 is running: kill it"):
            await world.damage("n1", FileDamage(kind="wipe"))
        await world.kill("n1")
        with pytest.raises(WorldFailed, match="no node 'n9'"):
            await world.damage("n1", FileDamage(kind="swap", other="n9"))
        assert faults(world, began_ns) == []

    check(statement)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_a_damaged_log_stops_its_node_alone(check: Check) -> None:
    """A node refuses a log whose middle is damaged; the others go on."""

    async def statement(world: Any) -> None:
        await put(world)
        began_ns = world.now_ns()
        await world.kill("n1")
        done = await world.damage("n1", FileDamage(kind="flip", path="g0/wal", count=200, seed=1))
        await world.start("n1")
        assert len(done["bits"]) == 200
        assert await world.wait_exit("n1", 30 * SECOND) == 1
        await leader(world, ["n2", "n3"])
        assert ("disk-flip", "n1") in faults(world, began_ns)

    check(statement, spoils=True)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_a_stale_disk_is_what_was_kept(check: Check) -> None:
    """A copy put aside while the node was down comes back as it was, whatever the node has written
    since.
    """

    async def statement(world: Any) -> None:
        name = await leader(world)
        follower = next(node for node in NODES if node != name)
        await world.kill(follower)
        assert (await world.damage(follower, FileDamage(kind="keep")))["files"] > 0
        kept = await world.disk_dump(follower)
        await world.start(follower)
        began_ns = world.now_ns()
        assert await put(world) == await get(world, follower)
        await world.kill(follower)
        assert await world.disk_dump(follower) != kept
        await world.damage(follower, FileDamage(kind="stale"))

        assert await world.disk_dump(follower) == kept
        assert faults(world, began_ns) == [("disk-stale", follower)]

    check(statement, spoils=True)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_two_disks_change_places(check: Check) -> None:
    """After a swap each node finds the other's disk."""

    async def statement(world: Any) -> None:
        for node in NODES:
            await world.kill(node)
        await world.damage("n3", FileDamage(kind="wipe"))
        assert (await world.disk_dump("n3"))["groups"] == {}
        whole_disk = await world.disk_dump("n2")
        await world.damage("n2", FileDamage(kind="swap", other="n3"))
        assert (await world.disk_dump("n2"))["groups"] == {}
        assert await world.disk_dump("n3") == whole_disk

    check(statement, spoils=True)


def test_clients_are_cut_off_and_nodes_are_not() -> None:
    """A leader that clients cannot reach still leads; what clients ask is unknown, and what was
    dropped is counted.
    """

    async def statement(world: Any) -> None:
        name = await leader(world)
        await world.cut_clients([name])
        reply = await status(world, name, 200 * MS)
        assert (reply.status, reply.code) == ("unknown", "DeadlineExceeded")
        await world.sleep(2 * SECOND)
        assert await leader(world) == name
        await world.heal()
        assert (await status(world, name)).status == "ok"
        assert [
            (event.target, event.amount > 0)
            for event in world.trace()
            if isinstance(event, Fault) and event.action == "dropped"
        ] == [("clients", True)]

    world = simulated()
    world.kernel.run(between_up_and_down(world, statement))


@pytest.mark.long("reference")
@pytest.mark.real
@pytest.mark.slow
def test_open_files_are_limited_also_after_a_restart(tmp_path: Path) -> None:
    """A local node has as many files as it was given, after a restart too, until the limit is
    lifted.
    """

    def soft(world: Any) -> str:
        limits = Path(f"/proc/{world._nodes['n1'].process.pid}/limits").read_text()
        line = next(line for line in limits.splitlines() if line.startswith("Max open files"))
        return line.split()[3]

    async def statement(world: Any) -> None:
        before = soft(world)
        await world.limit_files("n1", 200)
        assert soft(world) == "200"
        await world.kill("n1")
        await world.start("n1")
        assert soft(world) == "200"
        await world.limit_files("n1", 0)
        assert int(soft(world)) >= int(before)

    world = local(tmp_path / "run")
    world.run(between_up_and_down(world, statement))
