"""A search accounts for every run that it began, seen only through its command line.

Programs that must be waited for are in tests/real/test_stuck_programs.py.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

ELUSIVE = Path(__file__).parents[1] / "support/elusive"
SHORT = "--time-limit 1 --rate 50"
PANICS = "-o bug=panics-on-mix -o recovery_timeout_s=1 -o failover_timeout_s=1 -o final_timeout_s=1"
"""The store panics after each start, and is started again until these timeouts end."""


def search(store: Path, words: str, system: str = "system.py") -> tuple[int, dict, str]:
    """Return the exit code, the JSON and the text of a search, whose runs must add up."""
    command = [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "search",
        "--seed",
        "0",
        *words.split(),
    ]
    command += ["--system", ELUSIVE / system, "--store", store, "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    text, _, data = done.stdout.rstrip().rpartition("\n")
    found = json.loads(data)
    outcomes = ("valid", "invalid", "unknown", "not_started", "cut_off")
    begun = found["runs"]["begun"]
    assert begun == sum(found["runs"][outcome] for outcome in outcomes)
    assert begun == found["seeds"] + sum(group["runs"] for group in found["set_aside"])
    return done.returncode, found, text + done.stderr


@pytest.mark.parametrize("world", ["local", "sim"])
def test_a_panic_in_the_trial_of_joint_workloads_is_a_finding(tmp_path, world):
    """Shared keys cannot excuse it, and the output does not say that they might."""
    code, found, text = search(tmp_path, f"{PANICS} --seeds 2 --world {world} {SHORT}")

    assert (code, found["workload"]) == (1, "register+set")
    assert "panic: keys and a set in one process" in text
    assert "share keys" not in text


def test_workloads_that_fail_only_together_are_a_failure(tmp_path):
    """Nothing shows that they share data, and their own seeds would pass."""
    words = f"-o bug=loses-on-mix --seeds 2 --world sim --nemesis none --quiet {SHORT}"

    code, found, _ = search(tmp_path, words)

    assert (code, found["workload"], found["confirmed"]) == (1, "register+set", True)
    assert json.loads(Path(found["run"], "results.json").read_text())["valid"] is False


@pytest.mark.parametrize("where", ["--world local", "--world sim", "--scheduler local"])
def test_a_later_seed_that_does_not_start_ends_the_search(tmp_path, where):
    """The first seed starts, and is counted too."""
    words = f"register --seeds 4 --jobs 1 --nemesis none {where} {SHORT}"

    code, found, text = search(tmp_path, words, "drawn.toml")

    assert (code, found["valid"]) == (255, "unknown")
    assert found["runs"]["not_started"] >= 1
    assert found["runs"]["valid"] >= 1
    assert "panic: index out of range" in text


def test_a_search_that_goes_on_has_its_seeds_after_a_panic_in_the_trial(tmp_path):
    """The trial counts beside them."""
    words = f"{PANICS} --keep-going --seeds 2 --world sim --nemesis none {SHORT}"

    code, found, _ = search(tmp_path, words)

    assert (code, found["seeds"], found["runs"]["invalid"]) == (1, 3, 1)


@pytest.mark.parametrize("faults", ["none", "episodes,kill"])
def test_a_seed_in_real_time_ends_once_its_history_is_invalid(tmp_path, faults):
    """It would last for ten minutes. It is not cut off, so all checkers judge it."""
    words = f"register+set -o bug=loses-on-mix --seeds 1 --time-limit 600 --nemesis {faults}"

    code, found, _ = search(tmp_path, f"{words} --rate 50")

    assert (code, "budget" in found["checkers"]) == (1, False)
    assert found["duration_ns"] < 300 * 10**9
    assert found["checkers"]["rejoin"]["valid"] is True


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_failure_that_was_announced_survives_a_signal(tmp_path, number):
    """The signal goes to the whole group, as from `timeout`, while the failure is confirmed."""
    words = f"register+set -o bug=loses-on-mix --world sim --nemesis none {SHORT} --jobs 1"
    command = [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "search",
        *words.split(),
        "--seed",
        "0",
    ]
    command += ["--keep-going", "--budget", "1h", "--system", ELUSIVE / "system.py"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}

    with subprocess.Popen([*command, "--store", tmp_path], start_new_session=True, **pipes) as one:
        try:
            line = next(line for line in one.stderr if " is invalid: " in line)
        finally:
            os.killpg(one.pid, number)
        text, _ = one.communicate()

    assert json.loads(Path(line.split()[-1], "results.json").read_text())["valid"] is False
    if number == signal.SIGTERM:
        assert (one.returncode, text.split()[0]) == (130, "INVALID")
