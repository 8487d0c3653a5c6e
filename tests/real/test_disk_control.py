"""No pass through power losses without the control which shows that the data is on the disks."""

import json
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli.error_handling import run_command

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE = str(Path(__file__).parents[1] / "support" / "every_workload" / "store.py")
WRITES = {
    "append": "txn",
    "bank": "transfer",
    "counter": "increment",
    "jobs": "submit",
    "queue": "enqueue,dequeue",
    "register": "write",
    "repeat": "add_once",
    "set": "add",
    "watch": "write",
}
NOT_ON_DISKS = "the data is not on the disks that Reprise controls"
POWER_LOSS = {"f": "power-loss", "targets": ["n1"], "value": {"duration_ns": 10_000_000}}
SHORT = {"system": STORE, "world": "sim", "nodes": 1, "time_limit_s": 0.8, "concurrency": 2}


def run(workload, store, outside="", fault=POWER_LOSS, habit="", *, elsewhere="", **settings):
    faults = [{**fault, "when": {"kind": "at", "time_s": 0.4}}]
    options = {"outside": outside, "habit": habit, "elsewhere": elsewhere}
    return reprise.run(workload, store=store, faults=faults, options=options, **SHORT | settings)


@pytest.mark.long("disks")
@pytest.mark.parametrize("workload", WRITES)
def test_records_beside_the_disk_earn_no_pass(workload, tmp_path):
    """The same store passes with its records on the disk, and its control leaves nothing."""
    outside, inside = run(workload, tmp_path, WRITES[workload]), run(workload, tmp_path)

    assert (outside.valid, inside.valid) == ("unknown", True)
    assert NOT_ON_DISKS in outside.findings[0]["what"]
    assert (outside.folder / "disk-control" / "history.jsonl").exists()
    assert not (inside.folder / "disk-control").exists()


@pytest.mark.long("disks")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_one_workload_with_its_records_elsewhere_is_enough(world, tmp_path):
    """All other data of the joint run goes with the disks."""
    joint = "+".join([*WRITES, "lock"])

    result = run(joint, tmp_path, "increment", world=world, nodes=2, rate=300, time_limit_s=3)

    assert result.valid == "unknown"
    assert "answered counter/read with" in result.findings[0]["what"]


@pytest.mark.long("disks")
@pytest.mark.parametrize(("workload", "world"), [("set", "local"), ("jobs", "sim")])
def test_an_index_on_the_disk_is_not_enough(workload, world, tmp_path):
    """The records go with their index, but a file that no start needs may lie beside the disk."""
    indexed = run(workload, tmp_path, WRITES[workload], habit="index", world=world)
    logging = run(workload, tmp_path, habit="requests", world=world)

    assert (indexed.valid, logging.valid) == ("unknown", True)
    assert "it was gone when only log in the nodes' folders" in indexed.findings[0]["what"]


@pytest.mark.long("disks")
def test_the_ids_of_requests_belong_on_the_disk_too(tmp_path):
    """All elements are there, and only the workload's own repeats show what is missing."""
    result = run("repeat", tmp_path, habit="ids")

    assert result.valid == "unknown"
    assert "only ids in the nodes' folders" in result.findings[0]["what"]
    assert "took effect 2 times" in result.findings[0]["what"]


@pytest.mark.long("disks")
def test_a_file_that_cannot_be_put_back_is_named(tmp_path):
    """The records lie outside the node's folder, and go with their index."""
    result = run(
        "set", tmp_path / "store", "add", habit="index", elsewhere=str(tmp_path), world="local"
    )

    assert result.valid == "unknown"
    assert f"the load has changed {tmp_path / 'log'}" in result.findings[0]["what"]


@pytest.mark.long("disks")
@pytest.mark.parametrize("world", ["local", "sim"])
def test_every_workload_passes_its_own_ending_beside_a_file_that_no_start_needs(world, tmp_path):
    """The control puts that file back, and all checkers of data judge what follows."""
    joint = "+".join([*WRITES, "lock"])

    result = run(joint, tmp_path, habit="requests", world=world, nodes=2, rate=300, time_limit_s=3)

    assert result.valid is True, result.findings


@pytest.mark.long("disks")
@pytest.mark.parametrize("world", ["local", "sim"])
@pytest.mark.parametrize("habit", ["moves-at-start", "moves-later"])
def test_records_that_leave_the_disk_later_earn_no_pass(habit, world, tmp_path):
    """A short control would find them all on the disk. The node must run for a second after its
    restart, which is late on a busy machine.
    """
    limit_s = 2 if world == "sim" else 6
    result = run("set", tmp_path, habit=habit, world=world, time_limit_s=limit_s)

    assert result.valid == "unknown"
    assert NOT_ON_DISKS in result.findings[0]["what"]


@pytest.mark.long("disks")
def test_a_run_that_touches_no_disk_needs_no_control(tmp_path):
    """A kill loses nothing, wherever the files are."""
    assert run("set", tmp_path, "add", {**POWER_LOSS, "f": "kill"}).valid is True


@pytest.mark.long("disks")
def test_a_replay_has_the_verdict_of_the_control_too(tmp_path):
    """It would differ from its run otherwise."""
    assert reprise.replay(run("set", tmp_path, "add")).data["identical"]


@pytest.mark.long("disks")
@pytest.mark.parametrize(
    ("option", "code"), [("outside=add", 2), ("habit=moves-at-start", 2), ("outside=", 0)]
)
def test_a_search_has_one_control_for_all_its_seeds(option, code, tmp_path, capsys):
    """A control that passes is not among the runs that the search accounts for."""
    search = ["search", "set", "--system", STORE, "--world", "sim", "--nemesis", "power"]
    search += ["--nodes", "1", "--seeds", "2", "--seed", "1", "--time-limit", "1.5"]
    search += ["-o", option, "-o", "interval_s=0.5", "--store", str(tmp_path)]

    assert run_command([*search, "--json", "--quiet"]) == code
    summary = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert summary["runs"]["begun"] == 2 + bool(code)
    assert (NOT_ON_DISKS in str(summary["evidence"])) is bool(code)
    assert summary["disk_control_s"] > 0


@pytest.mark.long("disks", gate=["load"])
@pytest.mark.parametrize("phase", ["load", "cluster"])
def test_no_exploration_passes_with_the_records_elsewhere(phase, tmp_path, capsys):
    """Its crashes can take nothing from them."""
    explore = ["explore", "--system", STORE, "--phase", phase, "--power", "--crashes", "2"]
    explore += ["--budget", "30s"]  # a tenth of it is spent on the wait for a rename
    explore += ["-o", "outside=write,add", "--store", str(tmp_path), "--quiet"]

    assert run_command(explore) == 2
    assert NOT_ON_DISKS in " ".join(capsys.readouterr().out.split())
