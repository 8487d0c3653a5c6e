"""The commit of the program that a run tests, and the commits before it."""

from __future__ import annotations

import subprocess
from contextlib import suppress
from pathlib import Path

from commands.campaign.project.git import git_output
from harness.manual import HOME, IN_CHECKOUT
from harness.records.changes import ChangedFiles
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


def commits_between(folder: Path, good: str, bad: Commit) -> list[ChangedFiles] | None:
    """Return the commits after `good`, newest first; None if this repository lacks either."""
    listing = ["--no-show-signature", "--name-only", "--format=%x00%H %s", f"{good}..{bad.id}"]
    try:
        log = _git(folder, "log", *listing, "--")
        dirty = _git(folder, "diff", "--name-only", bad.id, "--") if bad.is_dirty else ""
    except (OSError, subprocess.CalledProcessError):
        return None
    commits = [ChangedFiles("", "not committed", (*dirty.splitlines(),))] if dirty else []
    for entry in log.split("\0")[1:]:
        head, *files = filter(None, entry.split("\n"))
        commit, _, subject = head.partition(" ")
        commits.append(ChangedFiles(commit, subject, tuple(files)))
    return commits


def past_of_file(folder: Path, file: str, commit: str) -> tuple[str, list[str]]:
    """Return the text of a file at `commit`, and the last commit of each of its present lines."""
    text, blame = "", ""
    with suppress(subprocess.CalledProcessError):  # it may be new
        blame = _git(folder, "blame", "-s", "--", file)
        text = _git(folder, "show", f"{commit}:./{file}") + "\n"
    return text, [line.partition(" ")[0].lstrip("^") for line in blame.split("\n")]


def _git(folder: Path, *arguments: str) -> str:
    return git_output(folder, *arguments).decode(errors="replace").strip()
