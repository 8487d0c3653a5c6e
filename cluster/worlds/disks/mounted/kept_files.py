"""Keeps the removed or replaced files of a disk that simulates power losses: the removal is not
durable yet, so a power loss may bring them back, or a program still has them open. `Backing` says
where they are.

A path cannot lead to such a file, so its user gives it a *last name*: a stand-in for a path, which
no directory shows.
"""

from __future__ import annotations

import os
import stat

from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink


class KeptFiles:
    """The kept links of one disk. Methods raise OSError."""

    def __init__(self, backing: Backing) -> None:
        self._backing = backing
        self.counts: dict[int, int] = {}
        """Inode -> number of its kept links."""
        self.last_names: dict[str, FileLink] = {}
        self.only_open: set[FileLink] = set()
        """Links that no power loss brings back: each is deleted with its last name."""

    def real_path(self, path: str) -> str:
        """Return where the file with this path or last name is."""
        link = self.last_names.get(path)
        return self._backing.at(path) if link is None else self._backing.kept(link)

    def keep(self, link: FileLink, path: str, last_name: str) -> None:
        """Take a file away from `path`."""
        os.rename(self._backing.at(path), self._backing.kept(link))
        self._count(link, last_name)

    def replace(self, link: FileLink, source: str, path: str, last_name: str) -> None:
        """Rename `source` to `path`, and keep the file that had this name.

        A file gets a hard link, so that the rename stays atomic; a directory is moved.
        """
        real, kept = self._backing.at(path), self._backing.kept(link)
        is_directory = stat.S_ISDIR(os.lstat(real).st_mode)
        if is_directory:
            self._backing.require_empty(path)
            os.rename(real, kept)
        else:
            os.link(real, kept, follow_symlinks=False)
        try:
            os.rename(self._backing.at(source), real)
        except OSError:
            if is_directory:
                os.rename(kept, real)
            else:
                os.unlink(kept)
            raise
        self._count(link, last_name)

    def exchange(self, link: FileLink, first: str, second: str) -> None:
        """Exchange two names; `link` is that of the first."""
        paths = [self._backing.at(first), self._backing.kept(link), self._backing.at(second)]
        for old, new in ((0, 1), (2, 0), (1, 2)):
            os.rename(paths[old], paths[new])

    def delete(self, link: FileLink, *, is_directory: bool) -> None:
        """Delete a kept link for good."""
        (os.rmdir if is_directory else os.unlink)(self._backing.kept(link))
        if (left := self.counts.pop(link.inode, 0) - 1) > 0:
            self.counts[link.inode] = left

    def lost_power(self) -> None:
        """Record a power loss, after which nothing is kept."""
        self.counts.clear()
        self.last_names.clear()
        self.only_open.clear()

    def _count(self, link: FileLink, last_name: str) -> None:
        self.counts[link.inode] = self.counts.get(link.inode, 0) + 1
        if last_name:
            self.last_names.setdefault(last_name, link)
