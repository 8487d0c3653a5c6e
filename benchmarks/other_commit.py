"""The source of another commit, for comparisons that use the packages of this checkout."""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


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
