"""``reprise control`` as the user of the tests. test_control_container.py has all other cases."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_a_run_in_the_control_container_has_its_exit_code_and_its_files_outside(tmp_path, require):
    """The run is invalid, so the exit code cannot be that of Docker alone."""
    require("docker", "runs the control container")
    shutil.copy(Path(__file__).parents[2] / "examples/a1-equal-epoch-replay.toml", tmp_path)
    words = "control run --scenario a1-equal-epoch-replay.toml --bug B-S1 --quiet"

    done = subprocess.run(
        [sys.executable, "-P", "-m", "reprise.commands.cli", *words.split()],
        cwd=tmp_path,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, done.stdout[:7]) == (1, "INVALID"), done.stderr
    assert json.loads((tmp_path / "store/latest/results.json").read_text())["valid"] is False
