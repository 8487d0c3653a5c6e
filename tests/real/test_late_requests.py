"""A held connection delivers after newer ones in every world, and reads return parts."""

from __future__ import annotations

import sys
from pathlib import Path

import docker_lab
import pytest
import ssh_lab

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

SERVER = """
import itertools, os, socket, socketserver, sys, threading, time
name, address, habit = sys.argv[1:]
values, newest = {}, 0

def count():
    '''Tell n2 each number until it answers, over a new connection after each timeout.'''
    link = None
    for number in itertools.count(1):
        try:
            link = link or socket.create_connection(("n2", 6379), 0.3)
            link.sendall(b"*2\\r\\n$5\\r\\nCOUNT\\r\\n$5\\r\\n%05d\\r\\n" % number)
            link.recv(9)
        except OSError:
            link = None
        time.sleep(0.1)

def answer(command, key=b"", value=b"", *_):
    global newest
    if command == b"COUNT":
        if int(key) < newest:
            print("an old number", flush=True)
            if habit == "trusts-order":
                os._exit(1)
        newest = max(newest, int(key))
    if command == b"SET":
        values[key] = value
    if command != b"GET":
        return b"+OK"
    return b"$%d\\r\\n%s" % (len(values[key]), values[key]) if key in values else b"$-1"

class Connection(socketserver.StreamRequestHandler):
    def lines(self):
        if habit == "one-recv":
            return self.request.recv(9999).split(b"\\r\\n")[:-1]
        header = self.rfile.readline()
        return [header, *(self.rfile.readline() for _ in range(2 * int(header[1:] or 0)))]

    def handle(self):
        while (lines := self.lines()) and lines[0]:
            if len(lines) != 1 + 2 * int(lines[0][1:]):
                print("half a request", flush=True)
                os._exit(1)
            self.wfile.write(answer(*(line.strip() for line in lines[2::2])) + b"\\r\\n")

class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    def handle_error(self, *_): pass

if name == "n1" and habit != "one-recv":
    threading.Thread(target=count, daemon=True).start()
Server((address, 6379), Connection).serve_forever()
"""


def run(folder: Path, habit: str, *, nodes: int = 2, world: str = "sim", **more):
    """Each of two nodes has data of its own, so only the checker of exits means something."""
    (folder / "server.py").write_text(SERVER)
    python = sys.executable if world in ("sim", "local") else "python3"
    command = f'["{python}", "-S", "{{here}}/server.py", "{{name}}", "{{address}}", "{habit}"]'
    system = folder / "system.toml"
    keys = f'nodes = {nodes}\nfaults = ["partition"]\nfailover_timeout_s = 2'
    system.write_text(f'[system]\nprotocol = "redis"\ncommand = {command}\n{keys}\n')
    return reprise.run(
        "register", system=str(system), world=world, store=folder, seed=1, rate=20.0, **more
    )


def episode(*steps: str) -> dict:
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.5}, "value": {"steps": [*steps]}}
    return {"faults": [fault], "time_limit_s": 1.0}


def listed(fault: str) -> dict:
    drawn = {"kind": "everyday faults", "entries": [f"system: {fault}"]}
    return {"nemesis": ["episodes"], "drawn": drawn, "time_limit_s": 60.0}


@pytest.mark.long("runs", gate=["local"])
@pytest.mark.parametrize("world", ["sim", "local", "docker", "ssh"])
def test_a_held_connection_delivers_after_newer_ones(tmp_path, monkeypatch, require, world):
    """Its sender has closed it by then. The node that only answers gets nothing so large."""
    if world in ("local", "docker"):
        require("fuse", "mounts the disks")
    if world == "docker":
        docker_lab.image()
    if world == "ssh":
        reach = ssh_lab.lab().reach()
        monkeypatch.setenv("REPRISE_HOSTS", ",".join(reach.hosts[:2]))
        monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
        monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)
    steps = ["hold-connection n2 peers", "hold-connection n1 peers 500", "sleep 1000", "release"]

    result = run(tmp_path, "none", world=world, **episode(*steps, "await-log n2 'an old number'"))

    assert (result.folder / "nodes/n2/node.log").read_text().count("an old number") == 1
    assert result.data["facts"]["faults_struck"]["hold-connection"] == 1
    assert result.data["facts"]["faults_without_effect"] == {"hold-connection": 1}
    if world == "ssh":
        assert "reprise" not in ssh_lab.lab().run(1, "nft", "list", "tables")


def test_a_node_that_trusts_the_order_of_requests_is_caught(tmp_path):
    """Its report names the fault."""
    steps = episode("hold-connection n2 peers", "sleep 1000", "release", "sleep 500")

    result = run(tmp_path, "trusts-order", **steps)

    [found] = result.data["checkers"]["errors"]["evidence"]
    assert found["what"] == "n2 ended with exit code 1: an old number"
    assert "a held connection to n2" in (result.folder / "report.html").read_text()


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_client_gives_up_on_its_late_request(tmp_path, require, world):
    """A correct store passes, whenever that request takes effect."""
    if world == "local":
        require("fuse", "mounts the disks")

    result = run(tmp_path, "none", nodes=1, world=world, **listed("late request of a client"))

    assert result.valid is True
    assert [*result.data["facts"]["everyday_faults_done"]] == ["system: late request of a client"]
    assert "TimeoutError" in (result.folder / "history.jsonl").read_text()


@pytest.mark.long("runs")
@pytest.mark.parametrize(("habit", "valid"), [("one-recv", False), ("none", True)])
def test_a_server_must_not_take_one_read_for_one_request(tmp_path, habit, valid):
    """The fault excuses no exit."""
    result = run(tmp_path, habit, nodes=1, **listed("sliced messages"))

    assert result.valid is valid
    assert result.data["checkers"]["errors"]["valid"] is valid
