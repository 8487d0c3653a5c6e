"""In every world, the real nodes of the main job exercise each guarantee without any luck.

The load only writes keys and no nemesis runs, so all that a verdict rests on was aimed at.
"""

import json
import re
from pathlib import Path

import pytest
import ssh_lab

from reprise.commands.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("reference")]

CALM = ["--nodes", "3", "--time-limit", "1", "--nemesis", "none", "-o", "put_percent=100"]


@pytest.fixture
def job(world, tmp_path, require, capsys, monkeypatch):
    """Run the job with one simulated seed; return its exit code, its text and its real part."""
    monkeypatch.setattr("reprise.commands.campaign.search.choices.MAIN_JOB_SEEDS", 1)
    where = ["--world", world, "--store", str(tmp_path)]
    if world == "docker":
        require("docker", "runs the nodes")
    if world == "ssh":
        reach = ssh_lab.lab().reach()
        where += ["--hosts", ",".join(reach.hosts[:3]), "--ssh-key", reach.key]
        where += ["--known-hosts", reach.known_hosts]

    def run_job(*words):
        code = main(["run", *CALM, "-o", "durability=data", *where, *words, "--json"])
        text, _, last_line = capsys.readouterr().out.rstrip().rpartition("\n")
        simulated, real = json.loads(last_line)["runs"]
        assert (simulated["world"], real["world"]) == ("sim", world)
        return code, text, real

    return run_job


@pytest.mark.parametrize("world", ["docker", "ssh"])
def test_the_correct_cluster_earns_every_tick(job):
    """``tests/property/test_printed_figures.py`` has this run for processes."""
    code, text, real = job()

    assert (code, text.count("✓")) == (0, 5), text
    assert real["facts"]["replayed_older_epochs"] >= 1
    assert real["facts"]["acked_before_majority_power_loss"] >= 2
    assert real["facts"]["failing_starts_in_a_row"] == 2


@pytest.mark.parametrize("world", ["local", "docker", "ssh"])
def test_real_nodes_show_the_bug_of_the_original_rules(job):
    """The command on the job's page shrinks it."""
    code, text, real = job("--compat", "original")

    assert (code, real["valid"]) == (1, False)
    assert re.findall(r"✗ (.*?)  ", text) == ["replays of an older epoch changed nothing"]
    shrink = ["shrink", real["run"]]
    then = " --hosts " if real["world"] == "ssh" else "<"
    for page in ("summary.html", "report.html"):
        assert f"reprise shrink {real['run']}{then}" in Path(real["run"], page).read_text()
    if real["world"] == "local":
        assert main([*shrink, "--jobs", "1", "--quiet"]) == 0
