"""Ask git about the program that a run tests: its commit, the commits before it, and the text and
last change of its files. Runs store the commit, and nightly runs list the commits since a pass.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.harness.git import NOBODY, GitFailed, git_bytes, git_text
from reprise.harness.own_release import installed_commit
from reprise.harness.records.changes import ChangedFiles
from reprise.harness.records.night_evidence import Commit

_TRUST = re.compile(r"git config .*safe\.directory .*")


def commit_in(folder: Path) -> Commit:
    """Return the commit of the repository around `folder`. Only tracked files make it dirty, since
    the store and the results of a build often lie there too.
    """
    try:
        head = git_text(folder, "log", "-1", "--no-show-signature", "--format=%H %s")
        changes = git_text(folder, "status", "--porcelain", "--untracked-files=no")
    except GitFailed:
        return Commit()
    commit, _, subject = head.partition(" ")
    return Commit(commit, subject, is_dirty=bool(changes))


def why_no_commit(folders: Sequence[Path]) -> str:
    """Return why `commit_in` has none for any of `folders`."""
    if not shutil.which("git"):
        return "git is not installed"
    if reason := distrust_of(folders):
        return reason
    for folder in folders:
        with suppress(GitFailed):
            git_text(folder, "rev-parse", "--git-dir")
            return "the repository has no commit of the program"
    return "the program and the plan are in no git repository"


def distrust_of(folders: Sequence[Path]) -> str:
    """Return what to do if git refuses the repository around one of `folders` for its owner."""
    for folder in folders:
        try:
            git_text(folder, "rev-parse", "--git-dir")
        except GitFailed as error:
            if advice := _TRUST.search(error.stderr):
                return f"git distrusts a repository of another user; first run: {advice[0]}"
    return ""


def commit_of_files(repository: Path, parent: str) -> str:
    """Return a new commit with the files as they are now. No branch leads to it.

    Only files that git tracks count: the others may be secrets, or the output of a build.
    """
    index = repository / git_text(repository, "rev-parse", "--git-path", "index")
    with TemporaryDirectory(prefix="reprise-") as folder:
        # By the time of an index, git knows which of its entries may be out of date.
        variables = {**NOBODY, "GIT_INDEX_FILE": shutil.copy2(index, f"{folder}/index")}

        def git(*arguments: str) -> str:
            return git_bytes(repository, *arguments, variables=variables).decode().strip()

        git("add", "--update")
        tree = git("write-tree")
        return git("commit-tree", "--no-gpg-sign", "-p", parent, "-m", "The change", tree)


def commit_of_system(system: str) -> Commit:
    """Return the commit of the repository that has the file of a system, if it has a file."""
    return commit_in(Path(system).parent) if Path(system).is_absolute() else Commit()


def commit_of_checkout() -> Commit:
    """Return the commit of Reprise itself. A copy that lies in another repository has none."""
    try:
        is_tracked = IN_CHECKOUT and git_text(ROOT, "ls-files", "reprise")
    except GitFailed:
        return Commit()
    return commit_in(ROOT) if is_tracked else Commit()


def own_commit() -> Commit:
    """Return the commit of the reference cluster, also if Reprise was installed from a git URL."""
    return commit_of_checkout() if IN_CHECKOUT else Commit(installed_commit())


def has_commit(folder: Path, commit: str) -> bool:
    """Return whether the repository around `folder` has `commit`."""
    with suppress(GitFailed):
        git_text(folder, "cat-file", "-e", "--end-of-options", f"{commit}^{{commit}}")
        return True
    return False


def commits_between(folder: Path, good: str, bad: Commit) -> list[ChangedFiles] | None:
    """Return the commits after `good`, newest first; None if this repository lacks either."""
    listing = ["--no-show-signature", "--name-only", "--format=%x00%H %s", f"{good}..{bad.id}"]
    try:
        log = git_text(folder, "log", "--no-color", *listing, "--")
        dirty = git_text(folder, "diff", "--name-only", bad.id, "--") if bad.is_dirty else ""
    except GitFailed:
        return None
    commits = [ChangedFiles("", "not committed", (*dirty.splitlines(),))] if dirty else []
    for entry in log.split("\0")[1:]:
        head, *files = filter(None, entry.split("\n"))
        commit, _, subject = head.partition(" ")
        commits.append(ChangedFiles(commit, subject, tuple(files)))
    return commits


def text_at(folder: Path, file: str, commit: str) -> str:
    """Return the text of a file at `commit`; ``""`` if the repository lacks it."""
    with suppress(GitFailed):
        return git_bytes(folder, "cat-file", "blob", f"{commit}:./{file}").decode(errors="replace")
    return ""


def commits_of_lines(folder: Path, file: str) -> list[str]:
    """Return the last commit of each line of a file; nothing if git does not know it."""
    with suppress(GitFailed):
        # The user's settings may name a list of revisions that is missing, or change other formats.
        blame = git_text(folder, "blame", "--porcelain", "--no-ignore-revs-file", "--", file)
        return re.findall(r"^([0-9a-f]{40,}) \d", blame, re.MULTILINE)
    return []
