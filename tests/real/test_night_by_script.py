"""A nightly run started as ``./reprise`` starts it: by the path of a file, which its processes import again."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.real, pytest.mark.slow]

MAIN = Path(__file__).parents[2] / "commands" / "cli" / "__main__.py"
PLAN = """
name = "short"

[[entries]]
name = "set"
run = "set"
budget = "1m"
scenario = { seed = 1, time_limit_s = 2 }
"""


def test_the_processes_of_a_night_do_not_start_it_again(tmp_path: Path) -> None:
    """Its one entry passes."""
    (tmp_path / "short.toml").write_text(PLAN)

    done = subprocess.run(
        [sys.executable, "-P", MAIN, "nightly", "short.toml", "--quiet"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout
