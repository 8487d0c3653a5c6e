"""The commit of the program that a run tests."""

from __future__ import annotations

import subprocess
from pathlib import Path

from harness.manual import HOME, IN_CHECKOUT
from harness.records.night_evidence import Commit


def commit_in(folder: Path) -> Commit:
    """Return the commit of the repository around `folder`. Only tracked files make it dirty, since
    the store and the results of a build often lie there too.
    """
    try:
        head = _git(folder, "log", "-1", "--no-show-signature", "--format=%H %s")
        changes = _git(folder, "status", "--porcelain", "--untracked-files=no")
    except (OSError, subprocess.CalledProcessError):
        return Commit()
    commit, _, subject = head.partition(" ")
    return Commit(commit, subject, is_dirty=bool(changes))


def commit_of_system(system: str) -> Commit:
    """Return the commit of the repository that has the file of a system, if it has a file."""
    return commit_in(Path(system).parent) if Path(system).is_absolute() else Commit()


def commit_of_checkout() -> Commit:
    """Return the commit of Reprise itself. A copy that lies in another repository has none."""
    try:
        is_tracked = IN_CHECKOUT and _git(HOME, "ls-files", "reprise")
    except (OSError, subprocess.CalledProcessError):
        return Commit()
    return commit_in(HOME) if is_tracked else Commit()


def _git(folder: Path, *arguments: str) -> str:
    command = ["git", "--no-optional-locks", *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, check=True)
    return done.stdout.decode(errors="replace").strip()
