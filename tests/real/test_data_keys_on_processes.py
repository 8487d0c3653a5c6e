"""Data keys on real processes: the life cycle under crashes, and the command that
administers them.
"""

import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from plaintext import KEYS, files_of, late_values, readable

from reprise.commands.campaign.reference.real_nodes import execute
from reprise.commands.campaign.run.storing import store_finished
from reprise.commands.cli.reference.keys import command
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store
from reprise.reports.loading import write_report

ROOT = Path(__file__).parents[2]

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.long("reference")
def test_a_life_cycle_on_processes_leaves_no_secret(tmp_path):
    """Both cutovers under kills and power losses; then no file of the run has a key or one of the
    last values.
    """
    folder = Store(tmp_path).create("lifecycle", "20260101T000000.000Z")
    scenario = Scenario(
        workload="lifecycle", world="local", nodes=3, seed=3, time_limit_s=6, keep_disks=True
    )
    finished = execute(scenario, folder)
    store_finished(finished, folder)
    write_report(folder)
    files = files_of(folder.path)
    late = late_values(finished.history)

    assert finished.results.valid is True, finished.results.evidence
    assert len(files) > 10
    assert late
    assert readable(files, [*late, *KEYS]) == []


def free_port():
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        return one.getsockname()[1]


def keys(*arguments):
    """The exit code of a command."""
    return command.main([str(argument) for argument in arguments], standalone_mode=False)


def test_an_administrator_encrypts_a_cluster(tmp_path, capsys):
    """A key file that others can read is refused; then each step takes effect, and may be repeated;
    a start can replace both keys.
    """
    key = tmp_path / "node.key"
    key.write_bytes(os.urandom(32))
    key.chmod(0o644)
    nodes = f"n1=127.0.0.1:{free_port()}"
    start = [
        sys.executable,
        "-m",
        "reprise.reference_node",
        "--name",
        "n1",
        "--nodes",
        nodes,
    ]
    start += ["--directory", str(tmp_path), "--key-file", str(key)]
    refused = subprocess.run(start, cwd=ROOT, capture_output=True, text=True, check=False)
    assert refused.returncode == 1
    assert "chmod 600" in refused.stderr

    key.chmod(0o600)
    with (tmp_path / "log").open("w") as log:
        node = subprocess.Popen(start, cwd=ROOT, stdout=log, stderr=log)
    try:
        deadline = time.monotonic() + 60
        while keys("bootstrap", "--nodes", nodes, "--key-file", key) != 0:
            assert time.monotonic() < deadline
        for step in (["encrypt-values"], ["encrypt-values"], ["encrypt-log"]):
            assert keys(*step, "--nodes", nodes) == 0
        assert keys("rotate", "raft", "--nodes", nodes, "--key-file", key) == 0
        capsys.readouterr()
        assert keys("status", "--nodes", nodes) == 0
        assert "values: key 1, encrypted since entry" in capsys.readouterr().out
        node.terminate()
        assert node.wait(30) == 0
        with (tmp_path / "log").open("a") as log:
            node = subprocess.Popen([*start, "--rotate-on-start"], cwd=ROOT, stdout=log, stderr=log)
        shown = ""
        while "values: key 4, encrypted" not in shown or "log: key 5, encrypted" not in shown:
            assert time.monotonic() < deadline + 60
            keys("status", "--nodes", nodes)
            shown = capsys.readouterr().out
    finally:
        node.terminate()
        node.wait(30)
