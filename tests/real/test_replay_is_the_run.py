"""A simulated run depends neither on where its files are, nor on what the real kernel knows."""

from __future__ import annotations

import shutil
import site
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from beside_linux import TOOLS, check_on_both, printed
from checkout_copy import copy_source
from lossy_project import OPTIONS, write_project
from simulator_lab import output, python, simulated, start

from reprise.cluster.python_path import ROOT
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move, renamed
from reprise.commands.campaign.systems.simulation import simulate_system
from reprise.harness.scenario import Scenario

pytestmark = [pytest.mark.real, pytest.mark.slow]


def installed(folder: Path) -> list[Path | str]:
    """Make a checkout with a virtual environment, and return its command."""
    venv.create(folder / "env", symlinks=True)
    [packages] = folder.glob("env/lib/*/site-packages")
    (packages / "all.pth").write_text(
        "\n".join([str(copy_source(folder)), *site.getsitepackages()])
    )
    return [folder / "env/bin/python", "-P", folder / "commands/cli/__main__.py"]


@pytest.mark.long("simulator")
def test_a_run_replays_from_another_folder_checkout_and_environment(tmp_path: Path) -> None:
    """The server prints all three, and an address. First the old ones are there, then gone."""
    old = tmp_path / "old"
    system = write_project(old / "project")
    text = system.read_text().replace("node.data]", "node.data, sys.modules['reprise'].__file__]")
    system.write_text(text)
    server = old / "project/src/server.py"
    server.write_text(server.read_text().replace('"serving"', "sys.orig_argv, id(log)"))
    words = ["run", "set", "--world=sim", "--system", system, "--store", tmp_path, *OPTIONS]
    assert subprocess.run([*installed(old), *words], check=False).returncode == 1
    run = (tmp_path / "latest").resolve()
    copy = shutil.copytree(old / "project", tmp_path / "a longer name")

    def replay(*words: Path | str) -> str:
        command = [sys.executable, "-P", ROOT / "commands/cli/__main__.py", "replay", *words]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout

    server.write_text("raise SystemExit(3)")
    assert "identical" in replay(run, "--system", copy / "chaos/lossy.py")
    shutil.rmtree(old)
    assert "identical" in replay(run)
    assert (run / "replayed/nodes/n1/node.log").read_text().splitlines()[0].count(str(old)) == 3
    assert not old.exists()


@pytest.mark.parametrize("then", ["/no-such-folder/project", "/usr/no-such-folder"])
def test_a_folder_is_shown_where_this_machine_has_none(then: str, tmp_path: Path) -> None:
    """All stays read-only, and the disk of the node works."""
    (tmp_path / "file").write_text("content")
    script = "echo $0; cp $0/file . && sync file && cat file; ! test -w $0 -o -w $0/.. -o -w /etc"
    moves = (Move(str(tmp_path), then),)

    assert (
        simulated(printed, ["sh", "-c", script, str(tmp_path)], moves=moves) == f"{then}\ncontent"
    )
    assert not Path(then).exists()


def test_only_whole_folders_are_renamed_and_only_once() -> None:
    """The inner of two folders counts."""
    folders = {"/a": "/a/old", "/a/env": "/env"}
    paths = "/a/file:/a/old/file:/a/env/bin:/ab:/b/a"

    assert renamed(paths, folders) == "/a/old/file:/a/old/file:/env/bin:/ab:/b/a"


def test_a_connection_that_a_client_forgets_is_closed_at_the_same_time(tmp_path: Path) -> None:
    """The tape of a replay is more objects, which must not move the collection of garbage."""
    system = write_project(tmp_path)
    forgetting = """
        self._ask(element)
        cycle = [socket.create_connection(self._place), *([] for _ in range(100))]
        cycle.append(cycle)"""
    system.write_text(system.read_text().replace("\n        self._ask(element)", forgetting))
    scenario = Scenario(
        workload="set", system=str(system), nodes=1, nemesis=["none"], time_limit_s=1, rate=20
    )
    tapes = [{f"unused {number}": [0] for number in range(size)} for size in (0, 5000)]

    first, second = (simulate_system(scenario, recorded=tape) for tape in tapes)

    assert first.results.fingerprint == second.results.fingerprint
    assert sum(operation.type == "ok" for operation in first.history) > 3, (
        "the server waits for each close"
    )


ASKS_THE_KERNEL = """
from socket import *
import select, struct
sockets = [socket(AF_NETLINK, SOCK_RAW) for _ in range(4)]
ways = [
    lambda one: one.recv(1 << 16),
    lambda one: one.recvmsg(1 << 16)[0],
    lambda one: os.read(one.fileno(), 1 << 16),
    lambda one: os.readv(one.fileno(), two := [bytearray(99), bytearray(9999)]) and b"".join(two),
]
for one, receive in zip(sockets, ways):
    one.bind((0, 0))
    for kind in (18, 22, 26, 30, 66):
        for family in (0, AF_INET6):
            one.send(struct.pack("IHHIIB3x", 20, kind, 0x301, 1, 0, family))
            while select.select([one], [], [], 0)[0]:
                print(kind, receive(one).hex())
(unix := socket(AF_UNIX)).bind("")
print(unix.getsockname(), os.readlink("/proc/self/ns/net"))
attempt(unix.getsockopt, SOL_SOCKET, 57, 8)
"""


@pytest.mark.long("simulator")
def test_devices_addresses_and_names_of_sockets_repeat() -> None:
    """Linux tells their age, draws a timeout and names, and counts sockets and namespaces."""
    first, second = (simulated(printed, python(TOOLS + ASKS_THE_KERNEL)) for _ in range(2))

    assert first.splitlines() == second.splitlines()
    assert bytes([10, 77, 0, 1]).hex() in first
    assert first.endswith("ENOPROTOOPT")


STAMPED = """
for option, unit in ((29, 1e6), (35, 1e9), (63, 1e6), (64, 1e9)):
    one = socket.socket(type=socket.SOCK_DGRAM)
    one.bind(("127.0.0.1", 0)), one.setsockopt(1, option, 1)
    before = time.time()
    one.sendto(b"", one.getsockname())
    seconds, part = struct.unpack("qq", one.recvmsg(9, 64)[1][0][2])
    show(before - 1e-5 < seconds + part / unit < time.time() + 1e-5)
"""


def test_the_timestamp_of_a_datagram_is_of_the_clock_of_its_node(tmp_path: Path) -> None:
    """In all four forms."""
    check_on_both({"stamps": (STAMPED, "True True True True")}, "recvmsg", tmp_path)


async def broadcast(hosts, cut_links) -> str:
    """Return who answers a broadcast of the first node."""
    begin = TOOLS + "from socket import *\none = socket(type=SOCK_DGRAM)\n"
    echo = "one.bind(('', 7))\nwhile True: one.sendto(*one.recvfrom(9))"
    ask = """
import select, time
time.sleep(1), attempt(one.sendto, b"", ("10.77.0.255", 7))
one.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
one.sendto(b"", ("10.77.0.255", 7)), one.sendto(b"", ("255.255.255.255", 7))
while select.select([one], [], [], 1)[0]:
    print(one.recvfrom(9)[1][0])
"""
    for host in hosts.hosts.values():
        await start(host, python(begin + echo))
    hosts.network.cut(cut_links)
    return await output(hosts.hosts["n1"], python(begin + ask))


def test_a_broadcast_reaches_every_node_that_is_not_cut_off() -> None:
    """Its sender too. As on Linux, a socket must ask for it."""
    whole, cut = (sorted(simulated(broadcast, links).split()) for links in ([], [("n1", "n2")]))

    assert whole == ["10.77.0.1", "10.77.0.1", "10.77.0.2", "10.77.0.2", "EACCES"]
    assert cut == ["10.77.0.1", "10.77.0.1", "EACCES"]
