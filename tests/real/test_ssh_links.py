"""Bad links, limits and mounted disks on remote hosts, as root and through sudo, and that they are
undone.

The tests list the packet rules on the hosts and measure delays.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import msgspec
import pytest
import ssh_lab
from msgspec.structs import replace
from world_lab import CONFIG, MS, NODES, SECOND, between_up_and_down, leader

from reprise import cluster
from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.world import DiskFault, Limits, LinkFault
from reprise.commands.campaign.reference.world_abilities import CAPABILITIES

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("containers")]

ROOT = Path(cluster.__file__).parent.parent
CONNECT = """
import socket, sys, time
began = time.monotonic()
socket.create_connection((sys.argv[1], int(sys.argv[2])), 5).close()
print(time.monotonic() - began)
"""
HOLDS = """
nft list tables | grep reprise; iptables -t mangle -S | grep REPRISE; tc qdisc show | grep 7e57
find /sys/fs/cgroup -name 'reprise*'; ps ax -o args | grep '[c]luster[.]'
mount | grep reprise-power
"""


def held(lab: ssh_lab.Lab, host: int) -> list[str]:
    """Everything that runs have left on a host: rules, queues, groups, processes, mounts."""
    return lab.run(host, "sh", "-c", HOLDS).splitlines()


def wait_until_nothing_is_held(lab: ssh_lab.Lab) -> None:
    hosts = range(len(NODES))
    deadline = time.monotonic() + 60
    while any(held(lab, host) for host in hosts):
        assert time.monotonic() < deadline, [held(lab, host) for host in hosts]
        time.sleep(0.1)


def run(world: Any, statement: Any) -> None:
    world.run(between_up_and_down(world, lambda _: statement()))


def connects_s(lab: ssh_lab.Lab, world: Any, source: int, target: str) -> float:
    """How long a connection from host number `source` to a node takes: one round trip, the best of
    three.
    """
    host, port = world._hosts[target].address
    return min(float(lab.run(source, "python3", "-c", CONNECT, host, str(port))) for _ in range(3))


def wait_until_it_connects_in(lab: ssh_lab.Lab, world: Any, target: str, limit_s: float) -> None:
    """A busy machine can make a connection from the first host slow; only a delay makes all so."""
    deadline = time.monotonic() + 60
    while (took_s := connects_s(lab, world, 0, target)) >= limit_s:
        assert time.monotonic() < deadline, took_s


def test_links_are_degraded_and_nodes_limited_through_sudo(tmp_path: Path) -> None:
    """Delay reaches the packets of the link and no others, bandwidth and limits are set in the
    kernel, healing removes all.
    """
    lab = ssh_lab.lab()
    world = ssh_lab.world(
        tmp_path / "run", CONFIG, reach=lab.reach(ssh_lab.TRUSTED), wall_clocks=True
    )

    async def links() -> None:
        wait_until_it_connects_in(lab, world, "n2", 0.4)
        fault = LinkFault(delay_ns=500 * MS, loss=0.01, duplication=0.05)
        await world.degrade([("n1", "n2")], fault)
        assert connects_s(lab, world, 0, "n2") >= 0.5
        wait_until_it_connects_in(lab, world, "n2", 1.5)
        wait_until_it_connects_in(lab, world, "n3", 0.4)
        await world.degrade([("n1", "n3")], LinkFault(bandwidth_bps=1_000_000, loss=0.2))
        assert "rate 1Mbit" in lab.run(0, "tc", "class", "show", "dev", "eth0")
        await world.cut([("n1", "n2"), ("n2", "n1"), ("n2", "n3"), ("n3", "n2")])
        await world.sleep(500 * MS)  # several heartbeats, whoever leads
        await world.heal()
        wait_until_it_connects_in(lab, world, "n2", 0.4)
        assert not [line for line in held(lab, 0) if "7e57" in line or "NFQUEUE" in line]

    async def limits() -> None:
        await world.limit("n1", Limits(cpu_percent=50, memory_bytes=400_000_000, open_files=300))
        await world.kill("n1")
        await world.start("n1")
        process = world._nodes["n1"].process.pid
        assert "/reprise_" in lab.run(0, "cat", f"/proc/{process}/cgroup")
        assert "Max open files            300 " in lab.run(0, "cat", f"/proc/{process}/limits")
        await world.limit("n1", Limits())
        assert "/reprise_" not in lab.run(0, "cat", f"/proc/{process}/cgroup")
        await world.limit("n1", Limits(cpu_percent=50))

    async def statement() -> None:
        assert world.capabilities == CAPABILITIES["ssh"]
        await leader(world)
        await links()
        await limits()

    run(world, statement)
    drops = [e for e in world.trace() if isinstance(e, Fault) and e.action == "dropped"]
    dropped = {e.target: e.amount for e in drops if e.amount}
    assert dropped["links"] > 0
    wait_until_nothing_is_held(lab)


def test_a_killed_agent_leaves_no_fault(tmp_path: Path) -> None:
    """With filters, a packet queue, a shaped device, a group and a mount in force, its guard
    removes them all, and the next run its folder.
    """
    lab = ssh_lab.lab()
    world = ssh_lab.world(tmp_path / "run", CONFIG, power_disk=True)

    async def statement() -> None:
        await world.cut([("n1", "n2")])
        # The sender shapes its device, and the receiver has the packet queue.
        both_ways = [("n1", "n3"), ("n3", "n1")]
        await world.degrade(both_ways, LinkFault(delay_ns=5 * MS, bandwidth_bps=1_000_000))
        await world.cut_clients(["n1"])
        await world.limit("n1", Limits(cpu_percent=50))
        kinds = " ".join(held(lab, 0))
        for word in ("_clients", "NFQUEUE", "7e57:", "/sys/fs/cgroup", "reprise-power", "guard"):
            assert word in kinds
        lab.run(0, "sh", "-c", "kill -9 $(pgrep -f worlds.ssh.agent$)")
        await world.sleep(20 * SECOND)

    with pytest.raises(WorldFailed, match=f"lost the agent on root@{lab.addresses[0]}:22"):
        run(world, statement)

    wait_until_nothing_is_held(lab)
    assert len(lab.run(0, "ls", "/root/.reprise/runs").split()) == 1
    again = ssh_lab.world(tmp_path / "again", replace(CONFIG, peers=("n1",)))
    run(again, lambda: again.sleep(0))
    assert lab.run(0, "ls", "/root/.reprise/runs") == ""


HARNESS = """
import sys
from pathlib import Path
import msgspec
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.reference.ssh.world import SshOptions, SshWorld
from reprise.cluster.worlds.world import Limits, LinkFault

nodes = ("n1", "n2")
config = NodeConfig(name="", peers=nodes, inspection=True, crash_points=True)
options = SshOptions(reach=msgspec.json.decode(sys.argv[2], type=SshAccess), power_disk=True)
world = SshWorld(nodes, directory=Path(sys.argv[1]), config=config, options=options)

async def main():
    try:
        await world.up()
        await world.cut([("n1", "n2")])
        await world.degrade([("n1", "n2")], LinkFault(delay_ns=5_000_000, bandwidth_bps=1_000_000))
        await world.cut_clients(["n1"])
        await world.limit("n1", Limits(cpu_percent=50, memory_bytes=400_000_000))
        await world.pause("n2")
        print("broken", flush=True)
        await world.sleep(600_000_000_000)
    finally:
        await world.down()

world.run(main())
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_harness_that_ends_in_the_middle_leaves_no_fault(
    tmp_path: Path, number: signal.Signals
) -> None:
    """Ctrl-C or ``kill -9`` while every fault holds: soon the hosts hold nothing of the run, and no
    process is stopped for ever.
    """
    lab = ssh_lab.lab()
    reach = msgspec.json.encode(lab.reach()).decode()
    harness = subprocess.Popen(
        [sys.executable, "-c", HARNESS, str(tmp_path / "run"), reach],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
        start_new_session=True,
    )
    assert harness.stdout is not None
    assert harness.stdout.readline() == b"broken\n"
    assert len(held(lab, 0)) > 5
    harness.send_signal(number)
    harness.wait()
    harness.stdout.close()

    wait_until_nothing_is_held(lab)


def test_mounted_disks_lose_power_on_hosts(tmp_path: Path) -> None:
    """The disk is mounted on the host, takes faults and a power loss, and is copied here at the
    end.
    """
    lab = ssh_lab.lab()
    world = ssh_lab.world(tmp_path / "run", replace(CONFIG, peers=("n1",)), power_disk=True)

    async def statement() -> None:
        name = await leader(world)
        await world.disk_fault(name, DiskFault(kind="slow", extra_ns=MS))
        await world.power_loss(name)
        await world.disk_heal(name)
        await world.start(name)
        assert (await world.inspect(name))["node"] == name
        assert any("reprise-power" in line for line in held(lab, NODES.index(name)))

    run(world, statement)
    causes = [event.cause for event in world.trace() if isinstance(event, Stopped)]
    assert causes.count("power") == 1
    assert (tmp_path / "run/nodes/n1/data/g0").is_dir()
    wait_until_nothing_is_held(lab)
