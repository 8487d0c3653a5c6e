"""Waits for programs and locks end at a limit, and say what they were for."""

from __future__ import annotations

import ast
import fcntl
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.waits import lock_within, run_within

ROOT = Path(__file__).parents[3]
WITHOUT_LIMIT = {
    "cluster/worlds/hosts/simulator/server.py": "copies files from memory",
    "cluster/worlds/linux/programs.py": "`sudo -n` asks nothing",
    "commands/campaign/bisect/cluster_runs.py": "a run of Reprise, which has its own limits",
    "commands/campaign/doctor/parts.py": "the probe has a limit",
    "commands/campaign/doctor/probe_image.py": "the probe has a limit",
    "commands/campaign/explore/program/workplace.py": "copies local files",
    "commands/cli/environment.py": "the installer has timeouts for its network",
    "harness/fetching.py": "the installer has timeouts for its network",
}


def test_a_program_that_does_not_end_is_named():
    """It is killed."""
    with pytest.raises(WorldFailed, match=r"^the nap has not ended within 0.01 s$"):
        run_within(0.01, "the nap", ["sleep", "60"])


def test_a_lock_that_stays_taken_is_named(tmp_path):
    """A run that is suspended while it has the lock held up all others."""
    with (tmp_path / "lock").open("w") as theirs, (tmp_path / "lock").open() as ours:
        fcntl.flock(theirs, fcntl.LOCK_EX)
        with pytest.raises(WorldFailed, match=r"another run has locked the journals for 0.01 s"):
            lock_within(0.01, "the journals", ours)
        theirs.close()
        lock_within(0, "the journals", ours)


@pytest.mark.slow
def test_no_program_is_run_without_a_limit():
    """Use `run_within`, or give the reason above."""
    packages = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
    found = {
        str(file.relative_to(ROOT))
        for package in packages
        for file in (ROOT / package).rglob("*.py")
        if "subprocess.run(" in (text := file.read_text())
        for call in ast.walk(ast.parse(text))
        if isinstance(call, ast.Call) and ast.unparse(call.func) == "subprocess.run"
        if "timeout" not in [keyword.arg for keyword in call.keywords]
    }

    assert found <= WITHOUT_LIMIT.keys()
