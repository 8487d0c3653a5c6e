"""A temporary clone of the user's repository, in which ``reprise bisect`` drives ``git bisect`` to
find the commit that introduced a failure.

A worktree would be cheaper, but git records it in the user's repository. That is only read here.
"""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.commands.campaign.run.swept_folder import swept_folder
from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text
from reprise.harness.records.bisection import Mark

_PREFIX: Final = "reprise-bisect-"
_CLONE: Final = "clone"
_LFS_POINTER: Final = b"version https://git-lfs.github.com/spec/"
_ONLY_SKIPPED_LEFT: Final = 2
"""An exit code of ``git bisect``."""
_FETCH_SETTINGS: Final = (
    r"^(remote|url|http|credential|protocol|filter)\.|^submodule\..*\.url$"
    r"|^lfs\.(url|fetch(in|ex)clude|.*\.access)$|^core\.(sshcommand|askpass|gitproxy)$"
)
"""The keys of git's configuration that say where objects come from, and how to get in there."""


def top_of(folder: Path) -> Path | None:
    """Return the top folder of the repository that contains `folder`, if there is one."""
    top = git_text(folder, "rev-parse", "--show-toplevel", allowed=128)
    return Path(top) if top else None


def tracked_files(folder: Path) -> set[str]:
    """Return the files below `folder` that the current commit has, as paths from there."""
    return {*git_text(folder, "ls-tree", "-rz", "--name-only", "HEAD").split("\0")}


def has_changes(folder: Path) -> bool:
    """Return whether files below `folder` differ from the current commit."""
    return bool(git_text(folder, "status", "--porcelain", "."))


def commit_range(repository: Path, good: str, bad: str) -> tuple[str, str]:
    """Return the commits that the user's two revisions name. Raises UserMistake."""
    first = _commit(repository, "--good", good)
    last = _commit(repository, "--bad", bad)
    if first == last or git_text(repository, "merge-base", first, last, allowed=1) != first:
        raise UserMistake(f"--good {good} must be a commit that {bad} descends from")
    return first, last


def last_common_commit(repository: Path, commit: str, other: str) -> str:
    """Return the newest commit that both descend from; ``""`` if the repository has none."""
    with suppress(UserMistake):
        return git_text(repository, "merge-base", commit, other)
    return ""


class Clone:
    """A bisection in `folder`. Methods raise UserMistake if git fails."""

    def __init__(self, folder: Path, original: Path, good: str, bad: str) -> None:
        self.folder, self._original = folder, original
        git_text(folder, "update-ref", "--no-deref", "HEAD", bad)
        self.begin(good, bad)

    def begin(self, good: str, bad: str) -> None:
        """Forget all marks."""
        git_text(self.folder, "bisect", "start", "--no-checkout", bad, good)

    def next_commit(self) -> str:
        """Return the commit that git wants tested. At the end it is one that was tested before."""
        return git_text(self.folder, "rev-parse", "BISECT_HEAD")

    def mark(self, commit: str, mark: Mark) -> None:
        """Tell git what a commit is."""
        git_text(self.folder, "bisect", mark, commit, allowed=_ONLY_SKIPPED_LEFT)

    def candidates(self) -> list[str]:
        """Return the commits that may still be the first bad one, the newest first."""
        revisions = ("refs/bisect/bad", "--not", "--glob=refs/bisect/good-*")
        return git_text(self.folder, "rev-list", *revisions).split()

    def parent(self, commit: str) -> str:
        """Return the first parent of a commit."""
        return git_text(self.folder, "rev-parse", f"{commit}^")

    def subject(self, commit: str) -> str:
        """Return the first line of a commit's message."""
        return git_text(self.folder, "log", "-1", "--no-show-signature", "--format=%s", commit)

    def check_out(self, commit: str) -> None:
        """Leave only the files of `commit`: the program of another one must not be tested again."""
        git_text(self.folder, "checkout", "--quiet", "--force", "--detach", commit)
        git_text(self.folder, "clean", "--quiet", "-ffdx")
        # Git may be set up to leave pointers, and a program that reads one is not the commit's.
        for name in self._lfs_pointers():
            # LFS takes a list of patterns, in which these signs would not stand for themselves.
            pattern = "/" + re.sub(r"[,\\\[\] ]", "?", name)
            git_text(self.folder, "lfs", "pull", f"--include={pattern}", "--exclude=")
        if missing := self._lfs_pointers():
            raise UserMistake(f"Git LFS has not fetched {missing[0]}")

    def _lfs_pointers(self) -> list[str]:
        """Return the files that lack their content, except those that the user does without."""
        names = git_text(self.folder, "ls-files", "-z", ":(attr:filter=lfs)").split("\0")
        pointers = [name for name in names if _is_lfs_pointer(self.folder / name)]
        return [name for name in pointers if not _is_lfs_pointer(self._original / name)]


def _is_lfs_pointer(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as content:
        return content.read(len(_LFS_POINTER)) == _LFS_POINTER
    return False


@contextmanager
def cloned(repository: Path, good: str, bad: str) -> Iterator[Clone]:
    """Begin a bisection in a clone, and remove that afterwards."""
    with swept_folder(_PREFIX, _CLONE) as top:
        # Its name cannot be guessed, and it is as open to others as the original.
        parent = top / _CLONE
        parent.mkdir()
        parent.chmod(0o711)
        folder = Path(tempfile.mkdtemp(dir=parent)).resolve()
        folder.chmod(repository.stat().st_mode & 0o755 | 0o700)
        options = ("--quiet", "--shared", "--no-checkout", "--origin=origin")
        git_text(repository, "clone", *options, ".", str(folder))
        _take_over_remotes(repository, folder)
        yield Clone(folder, repository, good, bad)


def _take_over_remotes(repository: Path, clone: Path) -> None:
    """Let `clone` fetch from where `repository` does. A partial clone lacks old files, and both
    LFS and relative addresses of submodules start from the address of the remote.
    """
    query = ("config", "--local", "--includes", "--null", "--get-regexp", _FETCH_SETTINGS)
    settings = []
    addresses = {}
    for entry in filter(None, git_text(repository, *query, allowed=1).split("\0")):
        key, has_value, value = entry.partition("\n")
        if remote := re.fullmatch(r"remote\.(.+)\.url", key):
            if ":" not in value and os.path.lexists(repository / value):
                value = os.path.normpath(repository / value)
            addresses[remote[1]] = value
        settings.append((key, value if has_value else "true"))
    if addresses:
        git_text(clone, "config", "--remove-section", "remote.origin")
        if "origin" not in addresses:  # git asks for this name while no branch is checked out
            settings.append(("remote.origin.url", next(iter(addresses.values()))))
    # A value may be a token, which other users could read among the arguments of ``git config``.
    file = clone / ".git" / "remotes.config"
    file.touch(0o600)
    file.write_text("".join(_setting(key, value) for key, value in settings), encoding="utf-8")
    git_text(clone, "config", "include.path", file.name)


def _setting(key: str, value: str) -> str:
    """Return one setting in the syntax of git's files."""

    def quoted(text: str) -> str:
        return '"' + re.sub(r'["\\]', r"\\\g<0>", text).replace("\n", r"\n") + '"'

    section, *middle, name = key.split(".")
    subsection = f" {quoted('.'.join(middle))}" if middle else ""
    return f"[{section}{subsection}]\n{name} = {quoted(value)}\n"


def _commit(repository: Path, option: str, revision: str) -> str:
    arguments = ("rev-parse", "--quiet", "--verify", "--end-of-options", f"{revision}^{{commit}}")
    if commit := git_text(repository, *arguments, allowed=1):
        return commit
    raise UserMistake(
        f"{option} {revision} is no commit of {repository}; "
        "a shallow clone needs git fetch --unshallow"
    )
