"""A node's paths are short wherever the store is, and a huge log costs no memory."""

import json
import sys
from pathlib import Path

import pytest

from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import run_simulator
from reprise.commands.cli import main
from reprise.harness.scenario import Scenario
from reprise.harness.toml_writer import dumps

pytestmark = [pytest.mark.real, pytest.mark.slow]

REDIS = "exec redis-server --protected-mode no --save ''"
QUICK = ["--nemesis", "none", "--time-limit", "0.5", "--rate", "20", "--json"]
FLOOD = "import os; [os.write(1, b'x' * 2**20) for _ in range({})]"


@pytest.fixture
def system(require, tmp_path):
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require("redis", "is the program")

    def written(script: str, **keys) -> str:
        keys |= {"command": ["sh", "-c", script], "protocol": "redis"}
        (tmp_path / "db.toml").write_text(dumps({"system": keys}))
        return str(tmp_path / "db.toml")

    return written


@pytest.fixture
def run(capsys, tmp_path):
    def summary(*words: str) -> dict:
        store = tmp_path / ("deep" * 30)
        main(["run", "register", *QUICK, "--store", str(store), "--system", *words])
        out, error = capsys.readouterr()
        assert out, error
        return json.loads(out.splitlines()[-1])

    return summary


@pytest.mark.long("runs")
@pytest.mark.parametrize("user", ["", "nobody"])
def test_a_unix_socket_fits_on_the_disk_of_a_node_in_a_deep_store(system, run, user):
    """Also if the program resolves the path. The short name is gone afterwards."""
    summary = run(system(f"echo {{data}}; {REDIS} --unixsocket $(pwd -P)/db.sock", user=user))

    data = Path(summary["run"], "nodes/n1/node.log").read_text().partition("\n")[0]
    assert (summary["valid"], Path(data).parents[1].is_symlink()) == (True, False)


def flood(megabytes: int) -> str:
    return f'{sys.executable} -Sc "{FLOOD.format(megabytes)}"'


@pytest.mark.long("runs")
def test_a_simulation_does_not_keep_a_huge_log_in_memory(system, tmp_path):
    """Neither the supervisor nor the file system in memory holds it; the stored log is whole."""
    file = system(f"{flood(150)}; stat -c ' %b' ../node.log; {REDIS}", log_errors=[])
    scenario = Scenario(workload="register", system=file, nodes=1, nemesis=["none"])

    ending = run_simulator(resolve(scenario), load=False, folder=str(tmp_path))

    with (tmp_path / "nodes/n1/node.log").open("rb") as log:
        assert all(log.read(2**20) == b"x" * 2**20 for _ in range(150))
        assert int(log.readline()) * 512 < 20 << 20
    assert ending.memory_bytes < 140 << 20


@pytest.mark.long("runs")
def test_an_error_in_the_middle_of_a_huge_simulated_log_is_found(system, run):
    """The run that failed keeps all of the log."""
    script = f"{flood(3)}; echo; echo 'panic: in the middle'; {flood(20)}; {REDIS}"

    summary = run(system(script), "--world", "sim")

    assert "panic: in the middle" in summary["evidence"][0]["what"]
    assert Path(summary["run"], "nodes/n1/node.log").stat().st_size > 23 << 20


def test_a_run_that_passed_keeps_the_two_ends_of_a_long_log(system, run):
    """The times of the log fit what is left."""
    summary = run(system(f"echo first; {flood(3)}; {REDIS}"))

    log = Path(summary["run"], "nodes/n1/node.log").read_text()
    times = json.loads(Path(summary["run"], "nodes/n1/node.times").read_text())
    assert (summary["valid"], log[:6], len(log) < 1.01 * 2**20) == (True, "first\n", True)
    assert "Ready to accept connections" in log.partition(" bytes left out")[2]
    assert times["offsets"] == sorted(times["offsets"])
    assert times["offsets"][-1] < times["size"] == len(log.encode())
