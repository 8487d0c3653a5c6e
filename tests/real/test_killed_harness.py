"""``kill -9`` of the harness while every fault is active: the next command repairs the machine, and
says so.

A harness in a process of its own injects all faults into two containers and is killed; then another
run starts in containers, with another TMPDIR. Both keep their journals in a folder of the test, so
that no other run repairs them first.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import docker_lab
import pytest

from benchmarks.soak_machine import machine
from reprise import cluster
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.commands.campaign.run.cleanup import clean_up_killed_runs

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(cluster.__file__).parent.parent

HARNESS = """
import sys
from pathlib import Path
import docker_lab
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.worlds.world import DiskFault, Limits, LinkFault

nodes = ("n1", "n2")
config = NodeConfig(name="", peers=nodes, inspection=True, crash_points=True)
world = docker_lab.world(Path(sys.argv[1]), config, power_disk=True, wall_clocks=True)

async def main():
    await world.up()
    await world.limit("n1", Limits(cpu_percent=50, memory_bytes=400_000_000, open_files=300))
    await world.set_realtime("n1", 3_600_000_000_000, 0)
    await world.clock_rate("n2", 100_000)
    await world.disk_fault("n2", DiskFault(kind="slow", extra_ns=1_000_000))
    await world.limit_disk("n2", 1_000_000)
    await world.cut([("n1", "n2")])
    await world.degrade([("n2", "n1")], LinkFault(delay_ns=5_000_000, loss=0.1))
    await world.cut_clients(["n1"])
    await world.pause("n2")
    print(world._cluster, world._docker.label, flush=True)
    await world.sleep(60_000_000_000)

world.run(main())
"""


@pytest.fixture
def journals(tmp_path, monkeypatch, require):
    """The folder of the test's journals. Whatever the test leaves is undone, also if it fails."""
    require("fuse", "mounts disks that lose power")
    docker_lab.image()
    monkeypatch.setenv("REPRISE_RUNTIME_DIR", str(tmp_path / "journals"))
    monkeypatch.setenv("PYTHONPATH", f"{ROOT}:{ROOT}/tests/support")
    yield tmp_path / "journals"
    clean_up_killed_runs(containers=True)


@pytest.fixture
def left(tmp_path, journals):
    """Kill a harness with all faults in force; return a function that lists what is left of it."""
    with subprocess.Popen(
        [sys.executable, "-c", HARNESS, str(tmp_path / "run")],
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(tmp_path)},
        start_new_session=True,
    ) as harness:
        try:
            names = harness.stdout.readline().split()
        finally:
            harness.kill()
    assert len(names) == 2
    marks = [*names, str(tmp_path)]
    (records,) = journals.iterdir()
    lasting = {f"file {records}/changes"}
    return lambda: [thing for thing in machine() - lasting if any(mark in thing for mark in marks)]


def wait_until_empty(left):
    deadline = time.monotonic() + 60
    while found := left():
        assert time.monotonic() < deadline, found
        time.sleep(0.2)


@pytest.mark.long("containers")
def test_rules_are_removed_also_if_the_journal_is_lost(journals, left):
    """They end with the containers, which are found by their labels."""
    (journal,) = journals.glob("*/changes/*.json")
    journal.unlink()

    assert "reprise_" in docker_lab.tables_of(journal.stem)
    clean_up_killed_runs(containers=True)
    wait_until_empty(left)


def test_the_next_command_undoes_what_a_killed_harness_left_and_says_it(tmp_path, left):
    """No container, network, rule, mount, process or file is left; a container of somebody
    else is.
    """
    kinds = {thing.split(" ")[0] for thing in left()}
    assert kinds >= {"container", "file", "network"}
    assert not kinds & {"nft", "iptables"}, "the machine's own tables were changed"
    words = (
        "run set --world docker --nodes 1 --time-limit 3 -o election_timeout_ms=300 --nemesis "
        "none --store"
    )
    with closing(connect()) as client:
        other = client.containers.create(docker_lab.image(), labels={"somebody": "else"})
        try:
            following = subprocess.run(
                [
                    sys.executable,
                    "-m",
                    "reprise.commands.cli",
                    *words.split(),
                    str(tmp_path / "store"),
                ],
                capture_output=True,
                text=True,
                check=False,
            )
        finally:
            other.remove()  # raises if it is gone

    output = following.stdout + following.stderr
    assert following.returncode == 0, output
    for what in ("n1", "reprise-run-", "n1-network", "kernel-file"):
        assert what in output, output
    wait_until_empty(left)
