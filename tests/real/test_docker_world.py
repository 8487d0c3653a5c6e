"""Nodes in containers: their permissions, faults made from the host, and cleanup."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import docker_lab
import pytest

from reprise import cluster
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.requests import CrashOrder, Request
from reprise.cluster.worlds.errors import UNKNOWN_EXIT, WorldFailed
from reprise.cluster.worlds.hosts.docker.cleanup import RUN
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.reference.docker import container
from reprise.cluster.worlds.reference.docker.container import ContainerProcess
from reprise.cluster.worlds.reference.docker.exit_status import exit_code_of
from reprise.cluster.worlds.reference.docker.image import USER_ID, node_image
from reprise.cluster.worlds.world import DiskFault

pytestmark = [pytest.mark.real, pytest.mark.slow]

MS = 1_000_000
SECOND = 1000 * MS
ROOT = Path(cluster.__file__).parent.parent


def config(*nodes, **changes):
    return NodeConfig(
        name="",
        peers=nodes,
        election_timeout_ns=300 * MS,
        heartbeat_interval_ns=50 * MS,
        inspection=True,
        crash_points=True,
        **changes,
    )


@pytest.fixture
def client():
    docker_lab.image()
    found = connect()
    yield found
    found.close()


def left_of(client, run):
    """What Docker and the kernel still hold of a run, by name."""
    label = {"label": f"{RUN}={run}"}
    containers = client.containers.list(all=True, filters=label)
    networks = client.networks.list(filters=label)
    return [thing.name for thing in (*containers, *networks)]


def tables():
    return subprocess.run(
        ["nft", "list", "tables"], capture_output=True, text=True, check=True
    ).stdout


def in_world(world, scenario):
    async def main():
        try:
            await world.up()
            await scenario()
        finally:
            await world.down()

    world.run(main())


ENCRYPT = """
from reprise.cluster.reference.encryption.aes_gcm import encrypt
print(encrypt(bytes(32), bytes(12), b"").hex())
"""
"""Prints the tag of a known AES-256-GCM vector."""


@pytest.mark.long("containers")
def test_a_node_may_do_nothing_but_write_its_folder(tmp_path, client):
    """It is not root, has no capability and gains none; its image has the cipher but not the
    harness.
    """
    world = docker_lab.world(tmp_path / "run", config("n1"))
    seen = {}

    def look():
        container = client.containers.get(f"reprise-{world._cluster}-n1")
        status = Path(f"/proc/{container.attrs['State']['Pid']}/status").read_text()
        seen.update(line.split(":\t", 1) for line in status.splitlines() if ":\t" in line)
        seen["harness"] = container.exec_run(["python", "-c", "import harness"])
        seen["tag"] = container.exec_run(["python", "-c", ENCRYPT])
        seen["write"] = container.exec_run(["touch", "/opt/reprise/x"])

    async def scenario():
        look()

    in_world(world, scenario)

    assert seen["Uid"].split() == [str(USER_ID)] * 4
    assert {int(seen[name], 16) for name in ("CapEff", "CapPrm", "CapBnd")} == {0}
    assert seen["NoNewPrivs"] == "1"
    assert b"No module named 'harness'" in seen["harness"].output
    assert seen["tag"].output.strip() == b"530f8afbc74536b9a963b4f1c4cb738b"
    assert b"Read-only" in seen["write"].output
    node = tmp_path / "run" / "nodes" / "n1"
    assert {path.name for path in node.iterdir()} >= {
        "data",
        "config.json",
        "node.log",
        "trace.jsonl",
    }
    assert (node / "data").stat().st_uid == USER_ID
    assert left_of(client, world._cluster) == []


@pytest.mark.parametrize(("kernel_says", "code"), [(None, 78), (-9, -9)])
def test_a_signal_to_a_process_that_has_just_ended_is_no_failure(monkeypatch, kernel_says, code):
    """A signal may come before the exit is noticed; the exit code still comes from the kernel or
    the daemon.
    """
    monkeypatch.setattr(container, "exit_code_of", lambda _descriptor: kernel_says)

    class Ended:
        id = ""

        def __init__(self, pid):
            self.attrs = {"State": {"Pid": pid}}

        def wait(self, timeout):
            assert timeout > 0
            return {"StatusCode": 78}

    process = subprocess.Popen(["sleep", "60"])

    async def signal_too_late():
        handle = ContainerProcess(Ended(process.pid), lambda *_: None)
        process.kill()
        process.wait()
        await handle.signal(signal.SIGCONT)
        assert await handle.wait(5) == code

    asyncio.run(signal_too_late())


def test_an_exit_code_that_docker_withholds_is_unknown():
    """The node may have crashed, so this is no kill."""
    silent = Mock(attrs={"State": {"Pid": 0}}, wait=Mock(side_effect=TimeoutError))

    async def exit_code():
        return await ContainerProcess(silent, lambda *_: None).wait(5)

    assert asyncio.run(exit_code()) == UNKNOWN_EXIT


@pytest.mark.parametrize(("script", "code"), [("exit 78", 78), ("kill -9 $$", -9), ("true", 0)])
def test_the_kernel_reports_the_exit_code_of_another_process(script, code):
    """There is none before its parent has waited for it; then the code or the signal, if the kernel
    supports that.
    """
    process = subprocess.Popen(["sh", "-c", script])
    descriptor = linux_calls.pidfd_open(process.pid)
    before = exit_code_of(descriptor)
    process.wait()
    after = exit_code_of(descriptor)
    os.close(descriptor)

    assert before is None
    assert after in (code, None)
    assert exit_code_of(descriptor) is None


@pytest.mark.long("containers")
def test_clients_are_cut_off_and_peers_are_not(tmp_path):
    """A node that clients cannot reach keeps its place among its peers; packets were dropped;
    healed, it answers.
    """
    nodes = ("n1", "n2", "n3")
    world = docker_lab.world(tmp_path / "run", config(*nodes))

    async def scenario():
        connection = world.connect("n1")
        assert (await connection.call(Request("status", {}), 10 * SECOND)).status == "ok"
        await world.cut_clients(["n1"])
        assert (await connection.call(Request("status", {}), 200 * MS)).status == "unknown"
        while True:
            reply = await world.connect("n2").call(Request("status", {}), 10 * SECOND)
            if reply.value["leader"]:
                break
            await world.sleep(20 * MS)
        await world.cut([(a, b) for a in nodes for b in nodes if a != b])
        await world.sleep(200 * MS)
        await world.heal()
        assert (await world.connect("n1").call(Request("status", {}), 5 * SECOND)).status == "ok"

    in_world(world, scenario)
    drops = world._docker.network.drops()

    assert drops.shut["n1"] > 0
    assert sum(drops.cut.values()) > 0
    assert world.trace()


@pytest.mark.long("containers")
def test_a_partition_holds_across_a_restart(tmp_path):
    """It is made while a node is down, and no packet crosses it: two nodes elect nobody."""
    world = docker_lab.world(tmp_path / "run", config("n1", "n2"))
    links = [("n1", "n2"), ("n2", "n1")]

    async def leaders():
        calls = [world.connect(node).call(Request("status", {}), 30 * SECOND) for node, _ in links]
        return [reply.value["leader"] for reply in await asyncio.gather(*calls)]

    async def scenario():
        await world.kill("n1")
        await world.cut(links)
        await world.kill("n2")
        await asyncio.gather(world.start("n1"), world.start("n2"))
        drops = world._docker.network.drops
        before = drops().cut
        while any(drops().cut[link] < before[link] + 3 for link in links):
            await world.sleep(50 * MS)
        assert not any(await leaders())
        await world.heal()
        assert "reprise" not in docker_lab.tables_of(world._cluster)
        while not all(await leaders()):
            await world.sleep(50 * MS)

    in_world(world, scenario)


@pytest.mark.long("containers")
@pytest.mark.second_python
def test_a_mounted_disk_loses_power_under_a_container(tmp_path, require):
    """A node that is not root works on the mount; power losses there and at a crash point lose
    nothing acknowledged; EIO ends it.
    """
    require("fuse", "mounts disks that lose power")
    world = docker_lab.world(tmp_path / "run", config("n1"), power_disk=True)

    async def put(sequence):
        body = {"client": "c", "sequence": sequence, "op": "put", "key": "k", "value": sequence}
        reply = await world.connect("n1").call(Request("kv", body), 5 * SECOND)
        while reply.code == "NotLeader":
            await world.sleep(20 * MS)
            reply = await world.connect("n1").call(Request("kv", body), 5 * SECOND)
        return reply.status

    async def last_index():
        return (await world.disk_dump("n1"))["groups"]["0"]["log"]["entries"][-1][0]

    async def scenario():
        assert await put(1) == "ok"
        await world.power_loss("n1")
        assert await last_index() >= 2
        await world.start("n1")
        assert await put(2) == "ok"
        before = (await world.inspect("n1"))["last_index"]
        await world.arm("n1", CrashOrder(point="wal.after_write_before_fsync", action="power"))
        assert await put(3) == "unknown"
        assert await world.wait_exit("n1", 30 * SECOND) == -signal.SIGKILL
        assert await last_index() == before
        await world.start("n1")
        assert await put(4) == "ok"
        await world.disk_fault("n1", DiskFault(kind="eio"))
        assert await put(5) == "unknown"
        assert await world.wait_exit("n1", 30 * SECOND) == 1

    in_world(world, scenario)
    data = tmp_path / "run" / "nodes" / "n1" / "data"

    assert not data.is_mount()
    assert list(data.iterdir())


@pytest.mark.long("containers")
def test_two_worlds_run_side_by_side(tmp_path, client):
    """A world that starts leaves another one of a living harness alone: subnets, names and cuts are
    its own.
    """
    first = docker_lab.world(tmp_path / "first", config("n1"))
    second = docker_lab.world(tmp_path / "second", config("n1"))

    async def scenario():
        second.start_ns = first.start_ns
        await second.up()
        try:
            assert first.running("n1")
            assert second.running("n1")
            assert len(left_of(client, first._cluster)) == 3
        finally:
            await second.down()
        assert (await first.connect("n1").call(Request("status", {}), 10 * SECOND)).status == "ok"

    in_world(first, scenario)

    assert left_of(client, first._cluster) + left_of(client, second._cluster) == []


@pytest.mark.long("containers")
def test_a_cluster_that_does_not_come_up_says_why_and_leaves_nothing(tmp_path, client):
    """`up` names the node and shows the tail of its log."""
    parts = ("cluster.nowhere", "Parts")
    world = docker_lab.world(tmp_path / "run", config("n1"), parts=parts)

    async def scenario():
        raise AssertionError

    with pytest.raises(WorldFailed, match=r"(?s)n1 did not come up.*cluster\.nowhere"):
        in_world(world, scenario)

    assert left_of(client, world._cluster) == []


HARNESS = """
import sys
from pathlib import Path
import docker_lab
from reprise.cluster.reference.node.config import NodeConfig

world = docker_lab.world(Path(sys.argv[1]), NodeConfig(name="", peers=("n1", "n2")))

async def main():
    try:
        await world.up()
        await world.cut([("n1", "n2")])
        print(world._cluster, world._docker.label, flush=True)
        await world.sleep(60_000_000_000)
    finally:
        await world.down()

world.run(main())
"""


def test_ctrl_c_leaves_nothing(tmp_path, client):
    """Ctrl-C, which hits a whole process group, takes containers, network and cut down."""
    with subprocess.Popen(
        [sys.executable, "-c", HARNESS, str(tmp_path / "run")],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        env={**os.environ, "PYTHONPATH": f"{ROOT}:{ROOT}/tests/support"},
        start_new_session=True,
    ) as process:
        try:
            run, label = process.stdout.readline().split()
            assert len(left_of(client, run)) == 5
            assert f"reprise_{label}" in docker_lab.tables_of(run)
            assert label not in tables()
        finally:
            os.killpg(process.pid, signal.SIGINT)

    assert left_of(client, run) == []


def test_an_image_that_is_up_to_date_is_not_built_again(client):
    """The image is found by the hash of its inputs, and no step of a build is reported."""
    steps = []
    tag = node_image(client, "", steps.append)

    assert (tag, steps) == (docker_lab.image(), [])
