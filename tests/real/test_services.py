"""Systems of several services: who gets clients, and whom faults hit."""

from __future__ import annotations

import json
import sys

import docker_lab
import pytest

import reprise
from reprise.harness.errors import HarnessError

pytestmark = [pytest.mark.real, pytest.mark.slow]

SERVER = """
'''A store of words, or with a further argument a front that keeps nothing and asks a store.'''
import os, socket, sys

address, port, then = sys.argv[1:]
log = open("log", "a+")
listener = socket.create_server((address, int(port)), backlog=100)
while True:
    with listener.accept()[0] as connection:
        try:
            line = connection.makefile("rb").readline()
            if ":" in then:
                with socket.create_connection(then.split(":"), timeout=0.5) as store:
                    store.sendall(line or b"\\n")
                    connection.sendall(store.makefile("rb").read())
                continue
            print(line.decode().strip(), file=log, flush=True)
            if then == "yes":
                os.fsync(log.fileno())
            log.seek(0)
            connection.sendall(" ".join(["ok", *log.read().replace("\\0", " ").split()]).encode())
        except OSError:
            pass
"""

CLIENT = """
import json, socket, sys

print(json.dumps({"methods": ["add", "elements"]}), flush=True)
for request in map(json.loads, sys.stdin):
    try:
        with socket.create_connection(sys.argv[1:], timeout=1) as connection:
            connection.sendall(" ".join(map(str, request["arguments"])).encode() + b"\\n")
            ok, *elements = connection.makefile().read().split()
        answer = {"ok": [*map(int, elements)] if request["method"] == "elements" else None}
    except (OSError, ValueError) as error:
        answer = {"error": str(error)}
    print(json.dumps(answer), flush=True)
"""

PYTHON = f'"{sys.executable}", "-S"'
IN_TOML = f"""
[system]
nodes = 2
port = 7000
command = [{PYTHON}, "{{here}}/server.py", "{{address}}", "{{port}}", "{{store}}"]
client = [{PYTHON}, "{{here}}/client.py", "{{address}}", "{{port}}"]
options = {{ sync = ["yes", "no"] }}

[services.store]
port = 7001
command = [{PYTHON}, "{{here}}/server.py", "{{address}}", "{{port}}", "{{sync}}"]
ready = [["test", "-e", "{{data}}/log"]]
"""

IN_PYTHON = """
import socket, sys
from pathlib import Path

from reprise import Service, System

SERVER = [sys.executable, "-S", Path(__file__).with_name("server.py")]


class Client:
    def __init__(self, node):
        self._place = (node.address, node.port)

    def add(self, element=""):
        with socket.create_connection(self._place, timeout=1) as connection:
            connection.sendall(f"{element}\\n".encode())
            ok, *elements = connection.makefile().read().split()
        return [*map(int, elements)]

    def elements(self):
        return self.add()


class Store(Service):
    port = 7001

    def command(self, node):
        return [*SERVER, node.address, node.port, self.options["sync"]]


class Gateway(Service):
    nodes, port, faults = 3, 7002, ()

    def command(self, node):
        [store] = node.services["store"]
        return [*SERVER, node.address, node.port, f"{store.address}:{store.port}"]

    def client(self, node):
        if node.number == 1:
            raise ConnectionError("it stands by")
        return Client(node)

    def leader(self, nodes):
        return max(node.name for node in nodes)


class Fronts(System):
    nodes, sizes, port, faults = 2, (1, 2), 7000, ("power",)
    services = {"store": Store}
    options = {"sync": ("yes", "no")}
    command = Gateway.command

    def client(self, node):
        return Client(node)
"""


@pytest.fixture
def files(tmp_path):
    gateways = IN_PYTHON.replace('"store": Store', '"store": Store, "gateway": Gateway')
    texts = {"server.py": SERVER, "client.py": CLIENT, "fronts.toml": IN_TOML}
    for name, text in {**texts, "fronts.py": IN_PYTHON, "gateways.py": gateways}.items():
        (tmp_path / name).write_text(text)
    return lambda name: {"system": str(tmp_path / name), "store": tmp_path / "store", "seed": 1}


def scenario(f: str, targets: list[str], world: str = "sim") -> str:
    return f"""
workload = "set"
world = "{world}"
rate = 10.0
time_limit_s = 1.0

[[faults]]
f = "{f}"
targets = {json.dumps(targets)}
value = {{ duration_ns = 50_000_000 }}
when = {{ kind = "at", time_s = 0.5 }}
"""


def asked(result) -> set[str]:
    return {
        operation.node for operation in result.history if operation.process >= 0 and operation.node
    }


def hit(result, f: str) -> list[str]:
    return [operation for operation in result.history if operation.f == f][-1].value["nodes"]


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["local", "docker"])
def test_a_system_in_toml_has_a_service_without_clients(files, world):
    """On real processes; ``all`` are the own nodes."""
    if world == "docker":
        docker_lab.image()
    given = {**files("fronts.toml"), "options": {"sync": "no"}}

    result = reprise.run(scenario=scenario("power-loss", ["all", "store"], world), **given)

    assert result.valid is False
    assert result.data["evidence"][0]["checker"] == "set"
    assert result.data["facts"]["elements_lost"] > 0
    assert asked(result) == {"n1", "n2"}
    assert hit(result, "power-loss") == ["n1", "n2", "store-1"]


@pytest.mark.long("runs")
def test_a_service_has_its_own_clients_and_leader(files):
    """The number of nodes is that of the system's own. A node may refuse all clients."""
    faults = scenario("kill", ["gateway:leader", "majority"])

    result = reprise.run(scenario=faults, nodes=1, **files("gateways.py"))

    assert result.valid is True, result.data["evidence"]
    assert asked(result) == {"n1", "gateway-1", "gateway-2", "gateway-3"}
    assert hit(result, "kill") == ["n1", "gateway-3"]


def test_a_world_without_services_refuses_them(files):
    """In one line, before anything starts."""
    with pytest.raises(HarnessError, match="has services, which do not run over SSH"):
        reprise.run("set", world="ssh", **files("fronts.toml"))
