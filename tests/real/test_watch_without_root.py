"""Without root, only a short run is watched for opened files, so no verdict depends on that."""

import json
import os
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from billing_project import API, PROJECT, WITHOUT_ROOT, write

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("runs")]

FLOOD = """
import signal

def is_interrupted():
    # Without the watch, no signal interrupts the opening of a folder.
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.0001, 0.0001)
    try:
        for _ in range(20_000):
            os.scandir("/").close()
    except InterruptedError:
        (TOP / "interrupted").touch()
        return True
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    return False
"""
JOBS = "jobs --system ./system.py --nemesis none --time-limit 0.5"


@pytest.fixture
def project(tmp_path, require) -> Path:
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    venv.create(tmp_path / "env", symlinks=True)
    write(tmp_path, PROJECT)
    return tmp_path


def reprise(project: Path, words: str, user=WITHOUT_ROOT) -> int:
    command = [*user, sys.executable, "-P", "-m", "reprise.commands.cli", *words.split()]
    return subprocess.run(command, cwd=project, check=False).returncode


@pytest.mark.parametrize(
    ("copies", "code"),
    [
        pytest.param("2 if is_interrupted() else 1", 0, id="wrong answers"),
        pytest.param("os._exit(1) if is_interrupted() else 1", 0, id="no start"),
        pytest.param("1 if is_interrupted() else 2", 1, id="a hidden bug"),
    ],
)
def test_a_program_that_is_flooded_with_signals_gets_the_verdict_of_root(project, copies, code):
    """It behaves otherwise if a signal interrupts the opening of a file, as in the short run."""
    write(project, {"shop/api.py": f"{API}{FLOOD}\ncopies = {copies}\n"})

    if os.geteuid() == 0:
        assert reprise(project, f"run {JOBS}", user=[]) == code
        assert not (project / "interrupted").exists()
    assert reprise(project, f"run {JOBS}") == code
    assert (project / "interrupted").exists()


def test_a_search_watches_once_and_copies_what_it_saw_but_no_other_tracked_file(project):
    """Nothing names the migration. The short run has two starts, and each seed has one."""
    counting = 'with open(TOP / "starts", "a") as starts:\n    starts.write(".")\n'
    tracked = {"shop/rarely_imported.py": "", "shop/prod.tfvars": "", "other/tool.py": ""}
    write(project, {"shop/api.py": API + counting, **tracked})
    subprocess.run(["git", "init", "-q"], cwd=project, check=True)
    subprocess.run(["git", "add", *tracked], cwd=project, check=True)

    assert reprise(project, f"search {JOBS} --seeds 2 --jobs 2 --keep-going") == 1

    kept = json.loads((project / "store/latest/project.json").read_text())["files"]
    assert "migrations/001" in kept
    assert not kept.keys() & tracked
    assert (project / "starts").read_text() == "." * 4
