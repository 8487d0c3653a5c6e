"""In every world, assertions of nodes and client programs survive their file, with their times."""

from __future__ import annotations

import shutil
import sys
from math import inf
from pathlib import Path

import docker_lab
import pytest
import ssh_lab

import reprise
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.system.client_assertions import ClientAssertions
from reprise.commands.campaign.run.cutting_off import cutting_off
from reprise.commands.campaign.systems import testbed

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEM = f"""
[system]
command = ["{sys.executable}", "{{here}}/erasing.py", "{{address}}", "{{data}}", "{{habit}}"]
client = ["{sys.executable}", "{{here}}/erasing.py", "{{address}}"]
port = 7000
options = {{ habit = ["none", "unmodelled", "panics"] }}
"""
FULL_DISK = {
    "f": "disk-fault",
    "when": {"kind": "at", "time_s": 0.1},
    "value": {
        "kind": "full",
        "path": "",
        "extra_ns": 0,
        "duration_ns": 20 * 10**9,
        "target": "one",
        "order": ["n1"],
    },
}
AT_THE_START = {
    'n1: always "the first start is fine" was false',
    'a client: always "the client is content" was false',
}
AFTER_THE_FAULT = 'n1: always "the log is whole" was false'


def run(folder: Path, world: str, **fields) -> reprise.Result:
    shutil.copy(Path(__file__).parents[1] / "support/asserting/erasing.py", folder)
    (folder / "db.toml").write_text(SYSTEM)
    fields = {"time_limit_s": 2.0, "rate": 30.0, "concurrency": 1, "faults": [FULL_DISK], **fields}
    return reprise.run(
        "set", system=str(folder / "db.toml"), world=world, store=folder / "store", **fields
    )


def failed(result: reprise.Result) -> dict[str, int]:
    """Return the findings about assertions, with their times."""
    assert result.valid is False
    evidence = result.data["checkers"]["assertions"]["evidence"]
    return {finding["what"]: finding["time_ns"] for finding in evidence}


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["local", "sim", "docker", "ssh"])
def test_only_a_broken_disk_excuses_an_assertion(world, tmp_path, require, monkeypatch) -> None:
    """The node fails assertions before its disk is full, meanwhile, and at its next start."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    if world == "docker":
        docker_lab.image()
    if world == "ssh":
        reach = ssh_lab.lab().reach(ssh_lab.TRUSTED)
        monkeypatch.setenv("REPRISE_HOSTS", reach.hosts[0])
        monkeypatch.setenv("REPRISE_SSH_KEY", reach.key)
        monkeypatch.setenv("REPRISE_KNOWN_HOSTS", reach.known_hosts)

    result = run(tmp_path, world)

    times, facts = failed(result), result.data["facts"]
    assert times.pop(AFTER_THE_FAULT) > 10**8
    assert times == dict.fromkeys(AT_THE_START, 0)
    assert (facts["assertions_excused"], facts["assertion_lines_torn"]) == (2, 1)
    assert [path.name for path in (result.folder / "nodes/n1/data").iterdir()] == ["log"]
    assert not (result.folder / "client-assertions").exists()
    if world == "sim":
        again = run(tmp_path, world)
        assert again.data["fingerprint"] == result.data["fingerprint"]
        assert failed(again) == failed(result)


@pytest.mark.long("runs")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_broken_disk_excuses_no_earlier_panic_and_hides_no_later_one(world, tmp_path) -> None:
    """The first process goes on after its panic, and logs many more when its disk is full."""
    result = run(tmp_path, world, options={"habit": "panics"})

    found = {finding["what"] for finding in result.data["checkers"]["log"]["evidence"]}
    assert found == {f"n1 logged: panic: at the {which} start" for which in ("first", "next")}
    assert result.data["facts"]["logged_errors_expected"] > 0


@pytest.mark.long("runs")
def test_a_run_that_is_cut_off_keeps_its_assertions(tmp_path, require, monkeypatch) -> None:
    """The cut comes as soon as the history has begun."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")

    def has_begun() -> bool:
        return any(path.stat().st_size for path in tmp_path.glob("store/*/*/history.jsonl"))

    monkeypatch.setattr(testbed, "is_cut", has_begun)
    with cutting_off(inf, is_first=False):
        result = run(tmp_path, "local", time_limit_s=60.0)

    assert "budget" in result.data["checkers"]
    assert {*failed(result)} >= AT_THE_START


@pytest.mark.long("runs")
def test_a_simulation_that_cannot_go_on_keeps_its_assertions(tmp_path, require) -> None:
    """Its runner returns no trace, as when it is cut off while a node spins."""
    require("namespaces", "isolates the simulation")

    result = run(tmp_path, "sim", options={"habit": "unmodelled"})

    assert result.data["checkers"]["simulation"]["valid"] == "unknown"
    assert {*failed(result)} == {*AT_THE_START, AFTER_THE_FAULT}


def test_without_fuse_each_client_program_gets_a_plain_file(tmp_path, monkeypatch) -> None:
    """So one does not erase what another wrote."""

    def start(_disk: PowerDisk) -> None:
        raise WorldMissing("/dev/fuse is missing")

    monkeypatch.setattr(PowerDisk, "start", start)
    files = ClientAssertions(tmp_path / "clients")
    files.file().write_text("1")
    files.file().write_text("2")

    assert [write.data for write in files.writes()] == [b"1", b"2"]
    files.close()
    assert not any(tmp_path.iterdir())
