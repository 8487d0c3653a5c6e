"""A temporary clone of the user's repository, in which ``reprise bisect`` checks out the commits
that it tests, with their submodules and large files.

A worktree would be cheaper, but git records it in the user's repository. That is only read here.
"""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from reprise.commands.campaign.run.swept_folder import remove_tree, swept_folder
from reprise.harness.errors import UserMistake
from reprise.harness.git import GitFailed, git_bytes, git_text

_PREFIX: Final = "reprise-bisect-"
_CLONE: Final = "clone"
_LFS_POINTER: Final = b"version https://git-lfs.github.com/spec/"
_SUBMODULE_MODE: Final = "160000"
_CREATE_REF: Final = "create %(refname) %(objectname)"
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
    """Return the files below `folder` that git tracks, also in submodules, as paths from there."""
    names = git_bytes(folder, "ls-files", "-z", "--recurse-submodules")
    return {*filter(None, os.fsdecode(names).split("\0"))}


def has_changes(folder: Path) -> bool:
    """Return whether files below `folder` differ from the current commit."""
    return bool(git_text(folder, "status", "--porcelain", "."))


class Clone:
    """The files of one commit of `original` at a time, in `folder`.

    Methods raise UserMistake if git fails.
    """

    def __init__(self, scratch: Path, folder: Path, original: Path) -> None:
        self.scratch, self.folder, self.original = scratch, folder, original
        self.today = scratch / "link" / "today"
        """Leads to the user's checkout, also while the clone lies at its path."""
        self.today.parent.mkdir()
        self.today.symlink_to(original)
        storage = git_text(original, "rev-parse", "--path-format=absolute", "--git-common-dir")
        self._storage = Path(storage)
        self._borrow(folder, self._storage, git_text(original, "rev-parse", "--show-object-format"))
        # A build may ask for the last tag.
        tags = git_bytes(original, "for-each-ref", f"--format={_CREATE_REF}", "refs/tags")
        git_bytes(folder, "update-ref", "--stdin", stdin=tags)
        _take_over_remotes(original, folder, self.today)

    def check_out(self, commit: str) -> None:
        """Leave only the files of `commit`: the program of another one must not be tested again."""
        for path in _submodules(self.folder):
            if (self.folder / path).resolve() == self.folder / path:
                remove_tree(self.folder / path)
        self._check_out(self.folder, commit, self._storage)
        # Git may be set up to leave pointers, and a program that reads one is not the commit's.
        for name in self._lfs_pointers():
            # LFS takes a list of patterns, in which these signs would not stand for themselves.
            pattern = "/" + re.sub(r"[,\\\[\] ]", "?", name)
            git_text(self.folder, "lfs", "pull", f"--include={pattern}", "--exclude=")
        if missing := self._lfs_pointers():
            raise UserMistake(f"Git LFS has not fetched {missing[0]}")

    def _check_out(self, folder: Path, commit: str, storage: Path) -> None:
        """Each submodule comes from the user's copy. One that the user does without stays empty."""
        options = ("--quiet", "--force", "--detach", "--no-recurse-submodules")
        git_text(folder, "checkout", *options, commit)
        git_text(folder, "clean", "--quiet", "-ffdx")
        for path, pinned in _submodules(folder).items():
            if (own := self._storage_of(folder, path, storage)) is None:
                continue
            self._borrow(folder / path, own, git_text(folder, "rev-parse", "--show-object-format"))
            try:
                self._check_out(folder / path, pinned, own)
            except GitFailed:  # the user's copy may be shallow
                remove_tree(folder / path)
                update = ("submodule", "update", "--init", "--checkout", "--recursive")
                git_text(folder, *update, "--", path)

    def _storage_of(self, folder: Path, path: str, storage: Path) -> Path | None:
        """Return the user's folder ``.git`` of a submodule, which may have moved or be gone."""
        query = ("config", "--file=.gitmodules", "--null", "--get-regexp", r"^submodule\..*\.path$")
        entries = [
            entry.partition("\n") for entry in git_text(folder, *query, allowed=1).split("\0")
        ]
        names = [key[len("submodule.") : -len(".path")] for key, _, at in entries if at == path]
        places = [storage / "modules" / name for name in names]
        places.append(self.original / folder.relative_to(self.folder) / path / ".git")
        for place in places:
            # From the clone, because git may distrust a submodule of another user.
            if found := git_text(folder, "rev-parse", "--resolve-git-dir", str(place), allowed=128):
                return Path(found).resolve()
        return None

    def _borrow(self, folder: Path, storage: Path, object_format: str) -> None:
        """Make a repository in `folder` that reads the objects in the user's `storage`.

        ``git clone`` would copy the hooks of the user's template, and want `storage` trusted.
        """
        git_text(folder, "init", "--quiet", "--template=", f"--object-format={object_format}")
        if (storage / "shallow").exists():
            shutil.copyfile(storage / "shallow", folder / ".git/shallow")
        if storage.is_relative_to(self.original):
            storage = self.today / storage.relative_to(self.original)
        (folder / ".git/objects/info/alternates").write_bytes(os.fsencode(f"{storage}/objects\n"))

    def _lfs_pointers(self) -> list[str]:
        """Return the files that lack their content, except those that the user does without."""
        names = git_text(self.folder, "ls-files", "-z", ":(attr:filter=lfs)").split("\0")
        pointers = [name for name in names if _is_lfs_pointer(self.folder / name)]
        return [name for name in pointers if not _is_lfs_pointer(self.original / name)]


def _is_lfs_pointer(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as content:
        return content.read(len(_LFS_POINTER)) == _LFS_POINTER
    return False


def _submodules(folder: Path) -> dict[str, str]:
    """Return the path and the commit of each submodule."""
    entries = os.fsdecode(git_bytes(folder, "ls-files", "-z", "--stage")).split("\0")
    pairs = (entry.split("\t", 1) for entry in entries if entry.startswith(_SUBMODULE_MODE))
    return {path: head.split()[1] for head, path in pairs}


@contextmanager
def scratch_folder() -> Iterator[Path]:
    """Yield a temporary folder. If this process is killed, the next bisection removes it."""
    with swept_folder(_PREFIX, _CLONE) as top:
        (top / _CLONE).mkdir()
        (top / _CLONE).chmod(0o711)
        yield top.resolve()


@contextmanager
def cloned(repository: Path, around: Path | None = None) -> Iterator[Clone]:
    """Yield a clone, and remove it afterwards. It lies as deep in a folder of its own as
    `repository` lies in the folder `around` it, so that there is room for the files beside it.
    """
    with scratch_folder() as scratch:
        # Its name cannot be guessed, and it is as open to others as the original.
        parent = Path(tempfile.mkdtemp(dir=scratch / _CLONE))
        folder = parent / repository.relative_to(around or repository)
        folder.mkdir(parents=True, exist_ok=True)
        for own in {parent, folder}:
            own.chmod(repository.stat().st_mode & 0o755 | 0o700)
        yield Clone(scratch, folder, repository)


def _take_over_remotes(repository: Path, clone: Path, today: Path) -> None:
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
    if "origin" not in addresses:  # git asks for this name while no branch is checked out
        settings.append(("remote.origin.url", next(iter(addresses.values()), str(today))))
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
