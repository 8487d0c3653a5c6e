"""Ctrl-C while the process of an entry still imports its modules."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real]

# A spawned process imports the main module again, under another name.
NIGHT = """
import os, signal, sys
from reprise.commands.cli import main

if __name__ == "__main__":
    sys.exit(main(["nightly", "night.toml"]))
os.killpg(0, signal.SIGINT)
"""
PLAN = 'name = "n"\n[[entries]]\nname = "e"\nsearch = "registry"\nbudget = "1m"\n'


@pytest.mark.long("nights")
def test_an_early_interrupt_prints_no_traceback(tmp_path):
    """Until it leads its own session, the entry gets the signals of the terminal."""
    (tmp_path / "night.py").write_text(NIGHT)
    (tmp_path / "night.toml").write_text(PLAN)

    done = subprocess.run(
        [sys.executable, "night.py"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )

    assert done.returncode == 130, done.stderr
    assert "Traceback" not in done.stderr
