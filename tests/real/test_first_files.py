"""A key that the first start never syncs is found, in every world."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import reprise
from reprise.harness.checkers.run.episode_facts import FIRST_FILES_LOST
from reprise.harness.planned_fault_names import AFTER_FIRST_START
from reprise.harness.store import RunFolder
from reprise.reports.services import limit_phrases

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("disks")]

ROOT = Path(__file__).parents[2]
SYSTEM = '''
import json, socket
import reprise

SERVER = """
import os, socket, sys, time
if not os.path.exists("key"):
    with open("key", "w") as key:
        print("secret", file=key, flush=True)
        if sys.argv[1] == "synced":
            os.fsync(key.fileno())
    if sys.argv[1] == "old":
        time.sleep(31)
elif os.path.exists("log"):
    for name in ("key", "of-command", "of-after_start", "of-setup", "of-run"):
        if not os.path.getsize(name):
            sys.exit(f"error: cannot load {name}")
log = open("log", "a+")
log.seek(0)
# A power loss may tear the last record, or leave zeros in its place.
*records, torn = log.read().split(chr(10))
if torn:
    log.truncate(sum(len(record) + 1 for record in records))
values = dict(record.split() for record in records)
server = socket.create_server(("", 7000))
while True:
    with server.accept()[0] as connection:
        words = connection.recv(1000).decode().split()
        if len(words) == 2:
            print(*words, file=log, flush=True)
            os.fsync(log.fileno())
            values[words[0]] = words[1]
        if words:
            connection.sendall(values.get(words[0], "null").encode())
"""


class Client:
    def __init__(self, node):
        self.address = (node.address, node.port)

    def ask(self, text):
        with socket.create_connection(self.address) as connection:
            connection.sendall(text.encode())
            if not (answer := connection.recv(1000)):
                raise ConnectionError("the server has ended")
            return json.loads(answer)

    def read(self, key):
        return self.ask(key)

    def write(self, key, value):
        self.ask(f"{key} {value}")


class Keyed(reprise.System):
    """Its hooks write files in every way, and sync none."""

    port = 7000
    options = {"key": ("unsynced", "synced", "old")}
    ready_timeout_s, recovery_timeout_s = 60, 2

    def write_once(self, node, name):
        if not (node.data / name).exists():
            (node.data / name).write_text("settings")

    def command(self, node):
        self.write_once(node, "of-command")
        return ["python3", "-S", "-B", "-c", SERVER, self.options["key"]]

    def after_start(self, node):
        self.write_once(node, "of-after_start")

    def setup(self, nodes):
        self.write_once(nodes[0], "of-setup")
        nodes[0].run(["sh", "-c", "env -i /bin/sh -c 'echo settings >of-run'; true"])

    def client(self, node):
        return Client(node)
'''
COMPOSE = """
services:
  db:
    image: reprise-example-redis
    entrypoint: [sh, -c]
    command:
      - cd /data; test -e key || echo secret >key; test -s key || { echo cannot load key; exit 1; };
        exec redis-server --requirepass word --appendonly yes --appendfsync always
    volumes: ["data:/data"]
    x-reprise: {protocol: redis, password: word}
volumes: {data: {}}
"""
worlds = pytest.mark.parametrize("world", ["sim", "local"])


@pytest.fixture
def system(tmp_path, require):
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    (tmp_path / "keyed.py").write_text(SYSTEM)
    return tmp_path / "keyed.py"


def run(system, world, *steps, **options):
    when = {"kind": "at", "time_s": 0.0}
    faults = [{"f": "episode", "when": when, "value": {"steps": [*steps, "await-calm"]}}]
    load = {"time_limit_s": 0.5, "rate": 100, "seed": 1, "options": options}
    store = system.parent / "store"
    return reprise.run(
        "register", system=str(system), world=world, store=store, faults=faults, **load
    )


def limits_of(result):
    return limit_phrases(RunFolder(result.folder).read_results())


@worlds
def test_the_step_takes_the_key_and_the_finding_names_it(system, world):
    """No file of a hook is among the lost ones."""
    result = run(system, world, "first-power all")

    assert result.valid is False
    assert result.findings[0]["message"].endswith("cannot load key")
    assert result.findings[0]["unsynced"] == ["key"]


@worlds
def test_a_program_that_syncs_its_key_passes_with_the_files_of_its_hooks(system, world):
    """It needs them at each start. The step has nothing to take, and no limit is named."""
    result = run(system, world, "first-power all", key="synced")

    assert result.valid is True, result.findings
    assert result.data["facts"]["power_losses"] == 1
    assert FIRST_FILES_LOST not in result.data["facts"]["episodes"]
    assert limits_of(result) == []


@worlds
def test_another_power_loss_trusts_the_key_and_the_verdict_says_so(system, world):
    """It also says how to test it."""
    result = run(system, world, "await-writes 5", "power all")

    assert result.valid is True, result.findings
    assert limits_of(result) == [
        (
            "power losses kept files that the first start never synced (key); "
            'the step "first-power all" tests them: see docs/power-loss.md'
        )
    ]


@worlds
def test_a_key_that_linux_would_have_written_back_stays(system, world):
    """The first start goes on for 31 s after it."""
    result = run(system, world, "first-power all", key="old")

    assert result.valid is True, result.findings


def search(system, world):
    given = {"system": str(system), "world": world, "store": system.parent / "store"}
    return reprise.search("register", seed=1, seeds=20, jobs=1, **given).data


@worlds
def test_a_search_finds_the_key_with_its_first_seed(system, world):
    """Nobody has asked for the fault."""
    found = search(system, world)

    assert (found["valid"], found["seed"]) == (False, 1)
    assert found["everyday"]["system"][AFTER_FIRST_START] == "tried"


@worlds
def test_the_failure_of_a_search_shrinks_to_the_step(system, world):
    """The shrunk scenario needs no entry of the list."""
    found = search(system, world)

    subprocess.run([ROOT / "reprise", "shrink", found["run"], "--quiet"], check=False)

    assert "first-power all" in Path(found["run"], "shrunk/scenario.toml").read_text()


@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_the_key_of_a_container_is_found_too(tmp_path, world, require):
    """Its entrypoint writes it into a volume."""
    require("compose", "resolves the file")
    require("redis", "is the program of the image")
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)
    (file := tmp_path / "compose.yaml").write_text(COMPOSE)

    result = run(file, world, "first-power all", recovery_timeout_s=3)

    assert result.valid is False
    assert any(path.endswith("key") for path in result.findings[0]["unsynced"])
