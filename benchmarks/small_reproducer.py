"""Whether a failure of a long episode shrinks to the one crash that it needs.

    python benchmarks/small_reproducer.py [--budget 10m]

A small server applies its log twice after a crash in a checkpoint. The run that shows this has nine
crashes or more. The exit code is 1 if the shrunk run misses the targets.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
CHECKPOINT_WRITES = 40
"""The server makes no checkpoint with fewer writes, so no run with fewer can fail."""
FAULTS_BEFORE_MIN = 9
FAULTS_MAX = 2
SEEDS = range(100, 300)
OPERATIONS_MAX = CHECKPOINT_WRITES + 5
SCENARIO = """
workload = "counter"
system = "./tally.py"
world = "sim"
concurrency = 9
rate = 40.0
time_limit_s = 2.0
nemesis = ["episodes"]
options = { recovery_timeout_s = 2 }

[drawn]
kind = "episodes"
episodes = ["crashes_in_recovery", "crash_at_step", "torn_writes", "clean_restarts"]
writes_max = 100
burst = 3
waiting_rate = 20.0
ends_early = true
"""


def reprise(folder: Path, *words: str) -> dict[str, Any]:
    """Return the JSON of a command."""
    command = [ROOT / "reprise", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, check=False)
    if not done.stdout:
        sys.exit(done.returncode)
    return json.loads(done.stdout.splitlines()[-1])


def failing_run(folder: Path) -> str:
    """Build the server in `folder`, and return the first run that fails after enough crashes."""
    for name in ("tally.c", "tally.py"):
        shutil.copy(ROOT / "tests/support/programs" / name, folder)
    (folder / "bugs.h").write_text("#define TORN\n#define TWICE\n")
    (folder / "found.toml").write_text(SCENARIO)
    (folder / "build").mkdir()
    build = ["cc", "-O1", "-o", "build/tally", "tally.c"]
    subprocess.run(build, cwd=folder, check=True)
    for seed in SEEDS:
        run = reprise(folder, "run", "--scenario", "found.toml", "--seed", str(seed))
        crashes = run["facts"]["kills"] + run["facts"]["power_losses"]
        is_twice = run["valid"] is False and run["evidence"][0].get("message") == "too high"
        if is_twice and crashes >= FAULTS_BEFORE_MIN:
            return run["run"]
    sys.exit("no seed gives the failure that is to be measured")


def main() -> None:
    """Shrink the run, and print its size before and after."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--budget", default="10m")
    budget = parser.parse_args().budget
    with tempfile.TemporaryDirectory() as folder:
        shrunk = reprise(Path(folder), "shrink", failing_run(Path(folder)), "--budget", budget)
    before = shrunk["before"]
    print(f"faults: {shrunk['faults']} of {before['faults']} (target: {FAULTS_MAX})")
    print(
        f"operations: {shrunk['operations']} of {before['operations']} (target: {OPERATIONS_MAX})"
    )
    print(f"shrinking took {shrunk['wall_s']} s")
    sys.exit(shrunk["faults"] > FAULTS_MAX or shrunk["operations"] > OPERATIONS_MAX)


if __name__ == "__main__":
    main()
