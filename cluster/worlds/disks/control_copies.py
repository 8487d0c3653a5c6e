"""Saves and restores one node's disk and folder for the *disk control*. Methods block.

The disk control is a short run that puts the disks back to their state before the load. The data
must then be gone. Otherwise the program keeps it where simulated power losses do not reach, and a
pass would mean nothing.
"""

from __future__ import annotations

import filecmp
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from reprise.cluster.worlds.disks.directory_tree import DirectoryTree
from reprise.cluster.worlds.disks.written_files import OURS
from reprise.cluster.worlds.file_tree import files_below
from reprise.cluster.worlds.linux.sparse_files import copy_file


class Copies(Protocol):
    """The saved copies of a node's files, on any host. Its program must be paused or stopped."""

    def keep(self) -> None:
        """Copy the disk and the folder, before the load."""

    def put_disk_back(self) -> list[str]:
        """Restore the disk as it was before the load. Return the files that the load has changed in
        the folder.
        """

    def put_folder_back(self, changed: Sequence[str]) -> None:
        """Restore the disk as it was after the load, and these files of the folder as they were
        before it.
        """


class ControlCopies:
    """The copies of a node on this machine. `folder` is the node's; its disk is ``data`` there. A
    container has no folder of its own.
    """

    def __init__(self, folder: Path, *, has_folder: bool) -> None:
        self._folder, self._has_folder = folder, has_folder
        copies = folder / "kept" / "%control"
        self._first_disk = DirectoryTree(folder / "data", copies / "first disk")
        self._last_disk = DirectoryTree(folder / "data", copies / "last disk")
        self._first_folder = copies / "folder"

    def keep(self) -> None:
        """See `Copies`."""
        self._first_disk.keep("")
        for name in self._names():
            (self._first_folder / name).parent.mkdir(parents=True, exist_ok=True)
            copy_file(self._folder / name, self._first_folder / name)

    def put_disk_back(self) -> list[str]:
        """See `Copies`."""
        self._last_disk.keep("")
        self._first_disk.restore("")
        return [str(name) for name in self._names() if not self._is_unchanged(name)]

    def put_folder_back(self, changed: Sequence[str]) -> None:
        """See `Copies`."""
        self._last_disk.restore("")
        for name in changed:
            if (self._first_folder / name).exists():
                copy_file(self._first_folder / name, self._folder / name)
            else:
                (self._folder / name).unlink(missing_ok=True)

    def _names(self) -> list[Path]:
        files = files_below(self._folder, OURS) if self._has_folder else ()
        return [path.relative_to(self._folder) for path, _ in files]

    def _is_unchanged(self, name: Path) -> bool:
        first = self._first_folder / name
        return first.exists() and filecmp.cmp(first, self._folder / name, shallow=False)
