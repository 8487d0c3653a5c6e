"""Nights and searches on dask run a system in real time without root, as ``run`` does."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import memory_system
import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("nights")]

WITHOUT_ROOT = [] if os.geteuid() else ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
SYSTEM = ["--system", memory_system.__file__, "--nemesis", "none", "--time-limit", "0.3"]


@pytest.fixture(autouse=True)
def _needs(require) -> None:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")


def reprise(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    command = [
        *WITHOUT_ROOT,
        sys.executable,
        "-m",
        "reprise.commands.cli",
        *words,
        "--json",
        "--quiet",
    ]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.second_python
def test_a_local_scheduler_needs_no_root(tmp_path: Path) -> None:
    """The worker sends its run, which is unpacked into the store."""
    options = ["--scheduler", "local", "--jobs", "1", "--seeds", "1"]
    done = reprise(tmp_path, "search", "register", *SYSTEM, *options)

    assert done.returncode == 0, done.stderr
    assert Path(tmp_path, json.loads(done.stdout)["run"], "history.jsonl").exists()


def test_a_search_on_other_workers_says_what_it_needs(tmp_path: Path) -> None:
    """To learn the workloads it would have to start the system here, and lose its network."""
    done = reprise(tmp_path, "search", *SYSTEM, "--scheduler", "tcp://127.0.0.1:1")

    assert done.returncode == 254
    assert "name a workload" in done.stderr


def test_a_night_needs_no_root(tmp_path: Path) -> None:
    """Its entry enters a user namespace alone."""
    (tmp_path / "plan.toml").write_text(
        'name = "night"\n[[entries]]\nname = "one"\nrun = "set"\nbudget = "5m"\n'
        f'[entries.scenario]\nsystem = "{memory_system.__file__}"\n'
        'nemesis = ["none"]\ntime_limit_s = 0.3\n'
    )
    done = reprise(tmp_path, "nightly", "plan.toml")

    assert json.loads(done.stdout)["counts"] == {"passed": 1}, done.stdout
