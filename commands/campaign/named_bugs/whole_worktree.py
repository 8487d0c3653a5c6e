"""Make a worktree of git so that it is whole or absent, whatever interrupts that.

It is filled under another name, and then renamed. The next call removes what a kill has left.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.user_cache import cache_folder
from reprise.commands.campaign.run.swept_folder import remove_tree
from reprise.harness.git import git_bytes, git_text
from reprise.harness.records.night_evidence import digest

_DRAFT: Final = ".part"


class Worktrees:
    """The worktrees of `repository` in `folder`, whose `lock` is held."""

    def __init__(self, repository: Path, folder: Path, lock: int) -> None:
        self._repository, self.folder, self._lock = repository, folder, lock

    @contextmanager
    def adding(self, name: str, inner: Path, commit: str, files: str) -> Iterator[Path]:
        """Yield the draft of the folder `name`, to which the block may add files.

        At the path `inner` it has the worktree of `commit`, with the files of the commit `files`.
        """
        draft, final = self.folder / f"{name}{_DRAFT}", self.folder / name
        try:
            # With --force, git does not mind that it still lists a worktree which was deleted.
            add = ("worktree", "add", "--force", "--detach", "--no-checkout")
            self._git(self._repository, *add, str(draft / inner), commit)
            self._git(draft / inner, "read-tree", "-u", "--reset", "--no-recurse-submodules", files)
            yield draft
            remove_tree(final)  # ``git worktree remove`` leaves the files beside the repository
            self._forget(final)
            # Git learns the new path first: it can do with a listed worktree that is missing.
            own = Path(git_text(draft / inner, "rev-parse", "--absolute-git-dir"))
            write_atomically(own / "gitdir", os.fsencode(f"{final / inner / '.git'}\n"))
            draft.rename(final)
        finally:
            self.remove_drafts()

    def remove_drafts(self) -> None:
        """Remove them, also from the list in the repository."""
        for draft in self.folder.glob(f"*{_DRAFT}"):
            remove_tree(draft)
        for name in {name for name in self._listed().values() if name.endswith(_DRAFT)}:
            self._forget(self.folder / name)

    def _forget(self, gone: Path) -> None:
        for top, name in self._listed().items():
            if name == gone.name:  # the second --force is for one that git has left locked
                self._git(self._repository, "worktree", "remove", "--force", "--force", str(top))

    def _listed(self) -> dict[Path, str]:
        """Return those that git knows, each with its name in `folder`."""
        lines = os.fsdecode(self._git(self._repository, "worktree", "list", "--porcelain"))
        rows = (line.partition(" ") for line in lines.split("\n"))
        tops = [Path(value) for key, _, value in rows if key == "worktree"]
        ours = (top for top in tops if self.folder in top.parents)
        return {top: top.relative_to(self.folder).parts[0] for top in ours}

    def _git(self, folder: Path, *arguments: str) -> bytes:
        return git_bytes(folder, *arguments, locks=[self._lock])


@contextmanager
def worktrees_of(repository: Path) -> Iterator[Worktrees]:
    """Yield them, once no other process is making one."""
    top = cache_folder() / "worktrees"
    folder = top / digest(str(repository))
    folder.mkdir(parents=True, exist_ok=True)
    # Git knows neither the modes of the user's files, nor those of the folders above them.
    top.chmod(0o700)
    lock = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        worktrees = Worktrees(repository, folder.resolve(), lock)
        worktrees.remove_drafts()
        yield worktrees
    finally:
        os.close(lock)
