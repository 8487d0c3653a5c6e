"""Habits that real Raft stores have: the correct ones pass, and the others are told apart."""

import json
import os
import runpy
import subprocess
from pathlib import Path

import pytest

import reprise

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
SYSTEM = ROOT / "tests/support/habits/system.py"
SUITE = runpy.run_path(str(SYSTEM))
BEHIND = ["kill follower", "await-writes 150", "await-calm"]


def run(store, habit, steps=(), workload="register", **options):
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 1.0}, "value": {"steps": steps}}
    return reprise.run(
        workload,
        system=str(SYSTEM),
        world="sim",
        options={"habit": habit, "recovery_timeout_s": 4, **options},
        rate=60.0,
        time_limit_s=1.5,
        seed=1,
        store=store,
        **({"faults": [episode]} if steps else {"nemesis": ["none"]}),
    ).data


@pytest.mark.long("explore")
@pytest.mark.parametrize("habit", ["ShortKeys", "LeaderOnly", "LeaderReads"])
def test_a_correct_habit_causes_no_alarm_and_no_long_wait(tmp_path, habit):
    """The time is simulated."""
    results = run(tmp_path, habit, value_bytes=256, recovery_timeout_s=30)

    assert results["valid"] is True
    assert results["duration_ns"] < 15e9


@pytest.mark.long("explore")
@pytest.mark.parametrize(("timeout_s", "kills"), [(3, 1), (12, 0)])
def test_a_clean_stop_gets_the_time_that_the_system_names(tmp_path, timeout_s, kills):
    """This one takes 9.5 s."""
    results = run(tmp_path, "SlowStop", ["stop follower", "await-calm"], stop_timeout_s=timeout_s)

    assert results["facts"]["kills"] == kills


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("habit", "steps", "words"),
    [
        ("StuckAfterInstall", BEHIND, ["is stuck", "attempt to read non-existent data"]),
        ("LateAfterInstall", BEHIND, ["was only late"]),
        ("SlowStart", ["roll-back follower"], ["installed a snapshot"]),
    ],
    ids=["stuck", "late", "in a rollback"],
)
def test_a_finding_says_what_became_of_the_replica(tmp_path, habit, steps, words):
    """Each differs after the install of a snapshot."""
    [found] = run(tmp_path, habit, steps, snapshot_every=20)["checkers"]["nodes"]["evidence"]

    assert [word for word in words if word not in found["circumstances"]] == []


@pytest.mark.long("explore")
@pytest.mark.parametrize("habit", ["Server", "WaitsForAll"])
def test_its_entry_shows_a_node_that_waits_for_all_its_peers(tmp_path, habit):
    """The correct store earns the tick."""
    results = reprise.run(
        "register",
        system=str(SYSTEM),
        world="sim",
        nemesis=["episodes"],
        options={"habit": habit, "recovery_timeout_s": 5},
        drawn={"kind": "everyday faults", "entries": ["system: restart while a minority is down"]},
        rate=20.0,
        time_limit_s=30.0,
        seed=1,
        store=tmp_path,
    ).data

    is_correct = habit == "Server"
    assert results["valid"] is results["checkers"]["majority"]["valid"] is is_correct
    assert (results["facts"]["restarts_without_minority"] > 0) is is_correct


def explored(store, habit, *words):
    """Return the JSON of a few crash states, from a recording with many snapshots."""
    command = [ROOT / "reprise", "explore", "--system", SYSTEM, "--phase", "life", "--power"]
    command += ["-o", f"habit={habit}", "-o", "snapshot_every=50", *words]
    command += ["--store", store, "--json", "--quiet"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


def with_its_needs(habit):
    """Only root can run a program as another user."""
    lacks_root = "AnotherUser" in SUITE["names_in"](habit) and os.geteuid() != 0
    return pytest.param(habit, marks=pytest.mark.skipif(lacks_root, reason="needs root"))


@pytest.mark.long("explore")
@pytest.mark.parametrize("habit", [*map(with_its_needs, [*SUITE["HABITS"], "All"])])
def test_the_correct_store_passes_crash_states_with_each_habit(tmp_path, habit):
    """Only what the habit rules out is missing, and no state waits until its time is over. A log
    beside the disk loses nothing in a power loss, so the disk control denies that store its pass.
    """
    found = explored(tmp_path, habit, "--crashes", "6")

    counts = found["crash_states"]
    is_beside_disk = habit == "SecondDisk"
    assert (found["valid"], found["causes"]) == ("unknown" if is_beside_disk else True, [])
    assert ("depends on files elsewhere" in str(found["evidence"])) is is_beside_disk
    assert SUITE["wrong_gaps"](habit, counts["gaps"]) == []
    assert (counts["states"], counts["unknown"]) == (6, 0)
    assert counts["losses"]["kill"] > 0
    assert not counts["waited_out"]


SNAPSHOT = ["await-writes 20", "maintain n2 snapshot", "await-maintenance", "await-writes 5"]
RESTART = ["kill n2", "restore n2", "await-ready n2"]
IN_SNAPSHOT = ["arm-disk n2 kill before rename snapshot.new 1", "maintain n2 snapshot"]
AWAY = ["lead n1", "kill n2", "await-writes 30", "maintain n1 snapshot", "await-maintenance"]
CRASH = ["await-crash", "restore n2"]
AIMED = {
    "CommitBeforeSnapshot": (
        [*AWAY, "arm-disk n2 kill before rename snapshot.new 1", "restore n2", *CRASH],
        "is beyond the log",
    ),
    "MarkOutlastsInstall": (
        [*SNAPSHOT, *AWAY, "arm-disk n2 kill after rename snapshot.new 1", "restore n2", *CRASH],
        "n2 differs",
    ),
    "MarkBeforeSnapshot": ([*SNAPSHOT, *IN_SNAPSHOT, *CRASH], "n2 differs"),
    "IdleEpochs": (
        ["lead n1", "await-writes 5", "hold-clients", *[*RESTART, "sleep 2000"] * 4],
        "the epoch of n2 went from",
    ),
    "DiesOfZeros": (
        ["arm-disk n2 power before fsync */log 1", *CRASH, "await-ready n2"] * 8,
        "the log has zeros",
    ),
    "CleansUpTooMuch": (
        [*SNAPSHOT, *IN_SNAPSHOT, *CRASH, "await-ready n2", "kill n2", "restore n2"],
        "the snapshot is gone",
    ),
}


@pytest.mark.long("bugs")
@pytest.mark.skipif(os.geteuid() != 0, reason="one habit needs root")
@pytest.mark.parametrize("defect", AIMED)
def test_all_habits_together_hide_no_defect_from_a_real_crash(tmp_path, defect):
    """Otherwise a search that misses one would be blamed wrongly."""
    steps, words = AIMED[defect]
    # A large record spans several blocks, so a power loss can tear it in preallocated space.
    options = {"snapshot_every": 10_000, "value_bytes": 9000 if defect == "DiesOfZeros" else 0}
    workload = "register" if options["value_bytes"] else "append"

    results = run(tmp_path, f"All+{defect}", [*steps, "await-calm"], workload, **options)

    assert words in " ".join(found["what"] for found in results["evidence"])
