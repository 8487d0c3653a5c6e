"""Asks git about the repository of a program, with a limit."""

from __future__ import annotations

import subprocess
from pathlib import Path

from reprise.cluster.worlds.waits import GIT_S
from reprise.harness.errors import RunFailed


def git_output(folder: Path, *arguments: str) -> bytes:
    """Return what git prints. Raises OSError, CalledProcessError, and RunFailed at the limit."""
    command = ["git", "--no-optional-locks", "-c", "core.quotePath=false", *arguments]
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, check=True, timeout=GIT_S)
    except subprocess.TimeoutExpired:
        raise RunFailed(
            f"git {arguments[0]} has not ended within {GIT_S:g} s; try it by hand in {folder}"
        ) from None
    return done.stdout
