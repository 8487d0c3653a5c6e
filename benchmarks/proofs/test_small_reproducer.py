"""A failure of a long episode shrinks to the one crash that it needs."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real]

ROOT = Path(__file__).parents[2]
CHECKPOINT_WRITES = 40
"""The server makes no checkpoint with fewer writes, so no run with fewer can fail."""
SCENARIO = """
workload = "counter"
system = "./tally.py"
world = "sim"
concurrency = 9
rate = 40.0
time_limit_s = 2.0
seed = 105
nemesis = ["episodes"]
options = { recovery_timeout_s = 2, workload_rules = 5 }  # the seed fails under these rules

[drawn]
kind = "episodes"
episodes = ["crashes_in_recovery", "crash_at_step", "torn_writes", "clean_restarts"]
writes_max = 100
burst = 3
waiting_rate = 20.0
ends_early = true
"""


def reprise(folder, *words):
    command = [ROOT / "reprise", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, check=False)
    return json.loads(done.stdout.splitlines()[-1])


def test_a_log_that_is_applied_twice_needs_one_checkpoint_and_one_crash(tmp_path):
    """The run has nine crashes and hundreds of operations."""
    for name in ("tally.c", "tally.py"):
        shutil.copy(ROOT / "tests/support/programs" / name, tmp_path)
    (tmp_path / "bugs.h").write_text("#define TORN\n#define TWICE\n")
    (tmp_path / "found.toml").write_text(SCENARIO)
    subprocess.run(
        "mkdir build; cc -O1 -o build/tally tally.c", shell=True, cwd=tmp_path, check=True
    )
    run = reprise(tmp_path, "run", "--scenario", "found.toml")["run"]

    shrunk = reprise(tmp_path, "shrink", run, "--budget", "10m")

    print({name: shrunk[name] for name in ("before", "faults", "operations", "wall_s")})
    assert shrunk["cause"]["message"] == "too high"
    assert shrunk["before"]["faults"] >= 9
    assert shrunk["faults"] <= 2
    assert shrunk["operations"] <= CHECKPOINT_WRITES + 5
