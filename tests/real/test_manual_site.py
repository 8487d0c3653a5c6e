"""The manual builds as a site, whose reference comes from the code."""

import subprocess
import sys
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli.error_handling import COMMANDS

pytestmark = [pytest.mark.slow, pytest.mark.real]

ROOT = Path(__file__).parents[2]


@pytest.mark.long("pages")
def test_the_site_builds_without_a_warning_and_has_all_names_and_commands(tmp_path):
    """A dead link or a docstring that Sphinx cannot read is a warning."""
    command = [sys.executable, "-m", "sphinx", "-q", "-W", "-c", "docs/site", ".", tmp_path]

    built = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert built.returncode == 0, built.stderr
    api, options = ((tmp_path / f"docs/site/{page}.html").read_text() for page in ("api", "help"))
    names = [name for name in reprise.__all__ if not name.startswith("_")]
    assert [name for name in names if f'id="reprise.{name}"' not in api] == []
    assert [name for name in COMMANDS if f"Usage: reprise {name} " not in options] == []
    assert "Test your Raft store" in (tmp_path / "searchindex.js").read_text()
