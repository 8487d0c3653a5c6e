"""Each built-in workload works alone in a search, its crash states, shrinking and bisection."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from reprise.harness.history.joint import JOINABLE
from reprise.workloads.resuming import RESUMABLE

pytestmark = [pytest.mark.real, pytest.mark.slow]

SOURCE = Path(__file__).parents[1] / "support" / "every_workload"
METHODS = {
    "append": ("txn",),
    "bank": ("transfer", "balances"),
    "counter": ("increment", "count"),
    "jobs": ("submit", "effects"),
    "lock": ("acquire", "release"),
    "queue": ("enqueue", "dequeue"),
    "register": ("read", "write"),
    "repeat": ("add_once", "added_once"),
    "set": ("add", "elements"),
    "watch": ("write", "watch"),
}
SYNC = "os.fsync(log.fileno())  # before the reply"


def reprise(folder, *words):
    command = [sys.executable, "-P", "-m", "reprise.commands.cli", *words, "--json", "--quiet"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return done.returncode, json.loads(done.stdout.splitlines()[-1]) if done.stdout else done.stderr


def commit(folder, subject, file, old, new):
    path = folder / file
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "add", "store.py", "server.py"], check=True)
    subprocess.run([*git, "commit", "-qm", subject], check=True)


def test_the_table_has_every_workload():
    """A new one needs its row, and its methods in the store."""
    assert {*METHODS} == {*JOINABLE}


@pytest.mark.long("systems")
@pytest.mark.parametrize("workload", METHODS)
def test_a_missing_fsync_is_found_shrunk_and_traced_to_its_commit(workload, tmp_path):
    """The client has no method of another workload. The store passes before that commit."""
    folder = shutil.copytree(SOURCE, tmp_path / "checkout")
    subprocess.run(["git", "init", "-q", folder], check=True)
    commit(folder, "Begin", "store.py", "in METHODS:", f"in {METHODS[workload]}:")
    search = ["search", workload, "--system", "./store.py", "--world", "sim", "--seed", "1"]
    search += ["--nodes", "1", "--nemesis", "power", "--time-limit", "2", "-o", "interval_s=0.3"]
    explore = ["explore", "--system", "./store.py", "--phase", "life", "--crashes", "2"]

    assert reprise(folder, *search, "--seeds", "2")[0] == 0
    code, explored = reprise(folder, *explore)
    if workload in RESUMABLE:
        assert (code, explored["crash_states"]["kinds_tried"] > 0) == (0, True), explored
    else:
        assert (code, "need one of the workloads" in explored) == (254, True), explored

    commit(folder, "Reply sooner", "server.py", SYNC, "pass")
    commit(folder, "Wait longer", "server.py", "timeout=1", "timeout=2")
    code, found = reprise(folder, *search)
    assert code == 1, found
    code, shrunk = reprise(folder, "shrink", found["run"], "--budget", "10m")
    assert code == 0, shrunk
    code, bisected = reprise(folder, "bisect", found["run"], "--good", "HEAD~2")
    assert code == 0, bisected
    assert [*bisected["candidates"].values()] == ["Reply sooner"]
