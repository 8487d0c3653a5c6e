"""Nodes crash exactly at their messages, in simulation and for real."""

from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEMS = Path(__file__).parents[1] / "support" / "messaging"
SEEDS = range(1, 9)
MISTAKES = {"with_worker.py": "applies again", "two_phases.py": "forgets its decision"}


def run(store, system, mistake, **fields):
    usual = {"world": "sim", "rate": 20.0, "concurrency": 2, "time_limit_s": 1.0, "seed": 1}
    return reprise.run(
        "set",
        system=str(SYSTEMS / system),
        options={"mistake": mistake},
        store=store,
        **usual | fields,
    )


def episode(*steps):
    value = {"steps": [*steps, "sleep 500", "await-calm"]}  # TCP would send again in this time
    return [{"f": "episode", "when": {"kind": "at", "time_s": 0.2}, "value": value}]


@pytest.mark.long("explore")
@pytest.mark.parametrize("how", ["kill", "power"])
@pytest.mark.parametrize("world", ["sim", "local"])
@pytest.mark.parametrize(("side", "valid"), [("before", True), ("after", False)])
def test_a_message_arrives_only_if_the_crash_comes_after_it(tmp_path, world, how, side, valid):
    """The first commit decides, and the coordinator never sends the second."""
    faults = episode(f"crash-at-send n1 {how} {side} store-1 commit 2")

    result = run(tmp_path, "two_phases.py", "forgets its decision", world=world, faults=faults)

    # The nodes have no files, so a power loss that breaks nothing proves nothing.
    assert result.valid == ("unknown" if valid and how == "power" else valid)
    assert result.data["facts"]["episodes"]["crashes at messages"] == 1
    step = 'n1 crashed just after the send of "commit" to store-1'
    assert valid or step in result.data["evidence"][0]["circumstances"]


@pytest.mark.long("explore", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_crash_before_an_answer_leaves_the_work_done(tmp_path, world):
    """The client does not learn the outcome of its add, and later reads have the element."""
    faults = episode("crash-at-send n1 kill before clients null 1")

    result = run(tmp_path, "two_phases.py", "none", world=world, faults=faults)

    history = RunFolder(result.folder).read_history().operations
    unanswered = {
        operation.value for operation in history if (operation.f, operation.type) == ("add", "info")
    }
    last_read = [
        operation for operation in history if (operation.f, operation.type) == ("read", "ok")
    ][-1]
    assert result.valid is True
    assert unanswered & {*last_read.value}


@pytest.mark.long("explore")
@pytest.mark.parametrize("world", ["sim", "local"])
@pytest.mark.parametrize("mistake", ["applies again", "none"])
def test_the_first_single_crashes_come_at_the_work_among_heartbeats(tmp_path, world, mistake):
    """Each is recorded as an exact step, and by the name of its kind."""
    crash = "crash-at-next-message worker-1 kill 1"
    faults = episode(crash, "restore worker-1", crash)

    result = run(tmp_path, "with_worker.py", mistake, world=world, faults=faults)

    history = RunFolder(result.folder).read_history().operations
    done = next(
        operation.value
        for operation in history
        if operation.f == "episode" and "messages" in operation.value
    )
    assert result.valid is (mistake == "none")
    assert done["messages"] == ["worker to store: acknowledge", "worker to store: apply"]
    assert done["messages_left"] >= 1
    assert done["steps"][2] == "crash-at-send worker-1 kill after store-1 apply 1"


@pytest.mark.long("explore", gate=["add-1-sim"])
@pytest.mark.parametrize("world", ["sim", "local"])
@pytest.mark.parametrize(("asked", "crashes"), [("add", 1), ("elements", 0)])
def test_an_answer_is_awaited_by_its_request(tmp_path, world, asked, crashes):
    """Only an add is answered with null."""
    faults = episode(f"crash-at-send n1 kill before clients null 1 '' {asked}")

    result = run(tmp_path, "two_phases.py", "none", world=world, faults=faults)

    assert result.data["facts"]["episodes"].get("crashes at messages", 0) == crashes


@pytest.mark.long("explore")
@pytest.mark.parametrize("system", MISTAKES)
def test_a_seed_learns_the_message_that_shows_a_bug(tmp_path, system):
    """The run replays exactly, and the program without the bug passes the same seed."""
    drawn = {"kind": "messages"}
    if system == "with_worker.py":
        drawn = {"kind": "everyday faults", "entries": ["worker: crashes at messages"]}
    plan = {"nemesis": ["episodes"], "drawn": drawn}
    results = ((seed, run(tmp_path, system, MISTAKES[system], seed=seed, **plan)) for seed in SEEDS)

    seed, failed = next((seed, result) for seed, result in results if result.valid is False)

    assert main(["replay", str(failed.folder), f"--store={tmp_path}"]) == Exit.VALID
    assert run(tmp_path, system, "none", seed=seed, **plan).valid is True
