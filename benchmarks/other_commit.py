"""The source of another commit, for comparisons that use the packages of this checkout."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def variables_for(checkout: Path) -> dict[str, str]:
    """Return the environment of a Python that imports the Reprise of `checkout`, of any release."""
    return {**os.environ, "PYTHONPATH": f"{checkout}/src:{checkout}"}


def program_of(checkout: Path) -> list[str]:
    """Return the command line of `checkout`. Start it with `variables_for`."""
    return [sys.executable, "-P", f"{checkout}/commands/cli/__main__.py"]


def clone_commit(commit: str, clone: Path) -> None:
    """Make `clone` a checkout of `commit`."""
    revision = subprocess.check_output(["git", "-C", ROOT, "rev-parse", commit], text=True).strip()
    subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], check=True)
    subprocess.run(["git", "-C", clone, "checkout", "--quiet", "--detach", revision], check=True)


@contextmanager
def checkout_of(commit: str) -> Iterator[Path]:
    """Yield a temporary checkout of `commit`."""
    with tempfile.TemporaryDirectory() as folder:
        clone_commit(commit, Path(folder))
        yield Path(folder)
