"""A store is not blamed for what its disk does unlike ext4."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest
from explored_programs import command

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("disks")]

SERVER = """
import ctypes, os, socketserver, sys
libc, long = ctypes.CDLL(None), ctypes.c_long
log = os.open(sys.argv[2] + "/log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
{start}
class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line.strip():
                os.write(log, line)
                {sync}
            lines = os.pread(log, 1 << 20, 0).split(b"\\n")[:-1]
            self.wfile.write(b" ".join(one for one in lines if one.isdigit()) + b"\\n")
os.write(log, b"x\\n")
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.request_queue_size = 100
socketserver.ThreadingTCPServer((sys.argv[1], 7000), Connection).serve_forever()
"""
SYSTEM = f"""
import socket
from pathlib import Path
from reprise import System

class Store(System):
    port = 7000
    def command(self, node):
        return [{sys.executable!r}, Path(__file__).with_name("server.py"), node.address, node.data]
    def client(self, node):
        return Client(node)

class Client:
    def __init__(self, node):
        self.lines = socket.create_connection((node.address, node.port)).makefile("rwb")
    def add(self, element):
        self.ask(element)
    def elements(self):
        return [int(word) for word in self.ask("").split()]
    def ask(self, text):
        self.lines.write(f"{{text}}\\n".encode())
        self.lines.flush()
        if not (line := self.lines.readline()).endswith(b"\\n"):
            raise ConnectionError("the connection was lost")
        return line
"""
SCENARIO = """
workload = "set"
system = "./store.py"
time_limit_s = 1.0
rate = 40.0

[[faults]]
f = "episode"
when = { kind = "at", time_s = 0.1 }
value = { steps = ["await-writes 10", "power all", "await-calm"] }
"""
COLLAPSE = "libc.fallocate(log, 8, long(0), long(4096))"


@pytest.fixture(autouse=True)
def _machine(require) -> None:
    require("fuse", "mounts disks that lose power")
    require("namespaces", "isolates nodes")


def run(folder: Path, world: str, *, sync: str, start: str = ""):
    (folder / "server.py").write_text(SERVER.format(start=start, sync=sync))
    (folder / "store.py").write_text(SYSTEM)
    (folder / "power.toml").write_text(SCENARIO)
    words = ("run", "--scenario", "power.toml", "--world", world, "--json", "--quiet")
    return command(*words, folder=folder)


@pytest.mark.parametrize(
    ("sync", "valid"), [("libc.syncfs(log)", True), ("os.system('sync')", True), ("pass", False)]
)
def test_a_store_may_sync_its_whole_disk(tmp_path: Path, sync: str, *, valid: bool) -> None:
    """Also by a child process. Without any sync it loses elements."""
    done = run(tmp_path, "local", sync=sync)

    assert json.loads(done.stdout)["valid"] is valid, done.stdout


@pytest.mark.parametrize(("sync", "valid"), [("libc.syncfs(log)", "unknown"), ("pass", False)])
def test_in_docker_a_loss_after_syncfs_is_unknown(tmp_path, require, sync: str, valid) -> None:
    """No filter holds the calls of a container, but they are counted."""
    require("docker", "runs the node")
    results = json.loads(run(tmp_path, "docker", sync=sync).stdout)

    assert results["valid"] == valid
    assert ("syncfs" in str(results["evidence"])) is (valid == "unknown")


@pytest.mark.parametrize(
    ("call", "valid"),
    [
        (COLLAPSE, "unknown"),
        ("libc.ioctl(log, ctypes.c_ulong(0xC020660B), bytes(32))", "unknown"),
        ("libc.pwritev2(log, bytes(16), 1, long(0), 8)", "unknown"),
        ("libc.fallocate(log, 1, long(0), long(4096))", False),
    ],
    ids=["collapse", "fiemap", "nowait", "reserve"],
)
def test_in_docker_a_loss_after_a_refused_call_is_unknown(tmp_path, require, call, valid) -> None:
    """Linux refuses the first three without asking the disk, and the disk carries out the last."""
    require("docker", "runs the node")
    results = json.loads(run(tmp_path, "docker", sync=call).stdout)

    assert results["valid"] == valid
    assert ("did not carry out" in str(results["evidence"])) is (valid == "unknown")


@pytest.mark.parametrize("world", ["local", "sim"])
@pytest.mark.parametrize(("sync", "valid"), [("pass", "unknown"), ("os.fsync(log)", True)])
def test_only_a_failure_is_unknown_after_a_refused_call(
    tmp_path: Path, world: str, sync: str, valid: object
) -> None:
    """The verdict names the call."""
    results = json.loads(run(tmp_path, world, sync=sync, start=COLLAPSE).stdout)

    assert results["valid"] == valid
    assert ("FALLOC_FL_COLLAPSE_RANGE" in str(results["evidence"])) is (valid == "unknown")


def test_a_start_that_fails_after_a_refused_call_names_it(tmp_path: Path) -> None:
    """The program's own message seldom does."""
    done = run(tmp_path, "local", sync="pass", start=f"assert {COLLAPSE} == 0")

    assert done.returncode not in (0, 1)
    assert "did not carry out FALLOC_FL_COLLAPSE_RANGE" in done.stdout + done.stderr
