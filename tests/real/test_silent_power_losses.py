"""A peer sees of a power loss what it sees on Linux when the link of a machine is taken away."""

import asyncio
import subprocess
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
from hosts_lab import logged, on_hosts
from simulator_lab import python, start

from reprise.cluster.worlds.hosts.namespaces.namespaces import NetworkNamespace, join
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.world import DiskCrash

pytestmark = [pytest.mark.slow, pytest.mark.real]

SERVER = """
import os, socket, time
server = socket.create_server(("", 7000))
print("listens")
kept = [server.accept()[0] for _ in range(7)]
kept[0].setblocking(False)
try:
    while True:
        kept[0].send(bytes(1 << 16))
except BlockingIOError:
    print("accepted")
while True:
    os.mkdir("step"), os.rmdir("step"), time.sleep(0.05)
"""
PEER = """
import errno, os, sys, time
from socket import *

def wait_for(name):
    while not os.path.exists(f"{sys.argv[2]}/{name}"):
        time.sleep(0.02)

def see(name, one, seconds):
    one.settimeout(seconds)
    try:
        while one.recv(1 << 20):
            pass
        print(name, "closed")
    except OSError as error:
        print(name, errno.errorcode.get(error.errno, "silent"))

def keep_alive(one, probes):
    for option, value in (TCP_KEEPIDLE, 1), (TCP_KEEPINTVL, 1), (TCP_KEEPCNT, probes):
        one.setsockopt(IPPROTO_TCP, option, value)
    one.setsockopt(SOL_SOCKET, SO_KEEPALIVE, 1)

address = (sys.argv[1], 7000)
full, idle, early, late, limited, hasty, patient = (create_connection(address) for _ in range(7))
limited.setsockopt(IPPROTO_TCP, TCP_USER_TIMEOUT, 500)
wait_for("off")
keep_alive(hasty, 1), keep_alive(patient, 100)
early.send(b"?"), limited.send(b"?")
new = socket()
new.setblocking(False), new.connect_ex(address)
see("limited", limited, 20), see("hasty", hasty, 20)
see("new", new, 0.1), see("early", early, 0.1), see("patient", patient, 0.1)
print("waits")
wait_for("on")
late.send(b"?")
see("late", late, 20), see("early", early, 20), see("patient", patient, 20)
see("idle", idle, 2)
full.send(b"?"), see("full", full, 20)
print("done")
"""
SEEN = [
    *("limited ETIMEDOUT", "hasty ETIMEDOUT", "new silent", "early silent", "patient silent"),
    "waits",
    *("late ECONNRESET", "early ECONNRESET", "patient ECONNRESET", "idle silent"),
    *("full ECONNRESET", "done"),
]


async def seen_by_peer(hosts, how):
    node, peer = hosts.hosts["n1"], hosts.hosts["n2"]
    node.silence_power_losses(hosts.network)
    await start(node, hosts.command(python(SERVER), ""))
    await logged(node, "listens")
    await start(peer, hosts.command(python(PEER, node.address, peer.folder), ""))
    await logged(node, "accepted")
    if how == "cut":
        hosts.network.cut([("n1", "n2"), ("n2", "n1")])
    if how == "armed":
        node.arm(DiskCrash("mkdir", power=True))
        await node.wait(20)
    else:
        await (node.kill if how == "kill" else node.lose_power)()
    hosts.network.heal()
    peer.write("off", "")
    await logged(peer, "waits")
    if how != "kill":
        await start(node, hosts.command(python(SERVER), ""))
        peer.write("on", "")
        await logged(peer, "done")
    return peer.log.read_text().splitlines()


@pytest.mark.long("disks")
@pytest.mark.parametrize("how", ["plain", "armed", "cut"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_a_peer_learns_of_a_power_loss_only_by_asking(world, how, tmp_path, require):
    """That also holds at a crash point, and if a partition is healed while the node is off."""
    assert on_hosts(world, tmp_path, require, seen_by_peer, how) == SEEN


@pytest.mark.long("disks", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_peer_learns_of_a_kill_at_once(world, tmp_path, require):
    """The kernel of a killed program closes its connections, and refuses new ones."""
    seen = on_hosts(world, tmp_path, require, seen_by_peer, "kill")

    assert {"hasty closed", "new ECONNREFUSED"} <= {*seen}


@pytest.mark.long("disks")
def test_linux_shows_the_same_when_a_link_is_taken_away(tmp_path, require):
    """The device moves to a new namespace, which knows as little as a kernel that has booted."""
    require("namespaces", "makes the machines")
    with ExitStack() as undo:
        hub, old, new, other = (undo.enter_context(closing(NetworkNamespace())) for _ in range(4))
        join(hub, {"n1": (old, "10.77.0.1"), "n2": (other, "10.77.0.2")})

        def run(namespace, name, command):
            with namespace.entered(), (tmp_path / name).open("w") as log:
                process = undo.enter_context(subprocess.Popen(command, stdout=log, cwd=tmp_path))
            undo.callback(process.kill)
            return SimpleNamespace(name=name, log=tmp_path / name)

        node = run(old, "n1", python(SERVER))
        asyncio.run(logged(node, "listens"))
        peer = run(other, "n2", python(PEER, "10.77.0.1", tmp_path))
        asyncio.run(logged(node, "accepted"))
        LocalRunner(old.path)(["ip", "link", "set", "eth0", "netns", new.path])
        (tmp_path / "off").touch()
        asyncio.run(logged(peer, "waits"))
        boot = "address add 10.77.0.1/24 dev eth0\nlink set eth0 up\n"
        LocalRunner(new.path)(["ip", "-batch", "-"], boot)
        (tmp_path / "on").touch()
        asyncio.run(logged(peer, "done"))

    assert peer.log.read_text().splitlines() == SEEN
