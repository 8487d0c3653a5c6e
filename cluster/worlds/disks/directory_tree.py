"""`DirectoryTree` lets faults damage the files in a real directory: it flips bits, truncates,
removes, saves and restores. It is the `DamageTarget` that `cluster.worlds.damage` changes.

It works on any directory that the harness can write, also of other databases. Every change is
fsynced. If the directory has an undo log (`cluster.reference.storage.undo_file`), that is removed
first: everything written counts as durable.
"""

from __future__ import annotations

import os
import shutil
import stat
from pathlib import Path
from urllib.parse import quote

from reprise.cluster.power_loss import UNDO_DIRECTORY
from reprise.cluster.worlds.file_tree import entries_below, files_below, is_folder
from reprise.cluster.worlds.images.node_files import FILLED
from reprise.cluster.worlds.linux.sparse_files import copy_file

_TEMPORARY = ".reprise-swap"


class DirectoryTree:
    """The tree below `root`. `copies` is a directory elsewhere for the copies that `keep` makes."""

    def __init__(self, root: Path, copies: Path) -> None:
        self._root = root
        self._copies = copies

    def files(self) -> dict[str, int]:
        """See `DamageTarget`: regular files, but not those from the image of a container. Makes
        all un-synced work durable.
        """
        shutil.rmtree(self._root / UNDO_DIRECTORY, ignore_errors=True)
        _sync_below(self._root)
        filled = self._root / FILLED
        since_ns = filled.stat().st_mtime_ns if filled.exists() else -1
        return {
            path.relative_to(self._root).as_posix(): status.st_size
            for path, status in files_below(self._root)
            if status.st_mtime_ns > since_ns
        }

    def flip(self, path: str, offset: int, bit: int) -> None:
        with (self._root / path).open("r+b") as file:
            file.seek(offset)
            [byte] = file.read(1)
            file.seek(offset)
            file.write(bytes([byte ^ 1 << bit]))
            file.flush()
            os.fsync(file.fileno())

    def truncate(self, path: str, size: int) -> None:
        with (self._root / path).open("r+b") as file:
            file.truncate(size)
            os.fsync(file.fileno())

    def keep(self, path: str) -> None:
        copy = self._copy_of(path)
        _remove(copy)
        copy.parent.mkdir(parents=True, exist_ok=True)
        _copy(self._root / path, copy)

    def restore(self, path: str) -> None:
        shutil.rmtree(self._root / UNDO_DIRECTORY, ignore_errors=True)
        for above in reversed(Path(path).parents[:-1]):
            if (self._root / above).is_symlink():  # it was a folder when the copy was made
                (self._root / above).unlink()
        self.remove(path)
        (self._root / path).parent.mkdir(parents=True, exist_ok=True)
        _copy(self._copy_of(path), self._root / path)
        _sync_below(self._root)

    def remove(self, path: str) -> None:
        """See `DamageTarget`. Of a directory only the content is removed."""
        target = self._root / path
        if is_folder(target):
            for child in target.iterdir():
                _remove(child)
        else:
            _remove(target)
        _sync_below(self._root)

    def _copy_of(self, path: str) -> Path:
        return self._copies / (quote(os.fsencode(path), safe="") or "%")


def swap_directories(first: Path, second: Path) -> None:
    """Exchange the contents of two directories.

    The directories stay, because they may be mounted elsewhere.
    """
    temporary = first / _TEMPORARY
    temporary.mkdir()
    _move_children(first, temporary)
    _move_children(second, first)
    _move_children(temporary, second)
    temporary.rmdir()
    for directory in (first, second):
        shutil.rmtree(directory / UNDO_DIRECTORY, ignore_errors=True)
        _sync_below(directory)


def _move_children(source: Path, target: Path) -> None:
    for child in sorted(source.iterdir()):
        if child.name != _TEMPORARY:
            shutil.move(child, target / child.name, copy_file)


def _remove(path: Path) -> None:
    if is_folder(path):
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def _copy(source: Path, target: Path) -> None:
    """Copy a file or directory with its owners, modes and hard links; overwrite what is at
    `target`.
    """
    copies: dict[int, str] = {}

    def copy_or_link(file: str, copy: str) -> None:
        status = os.lstat(file)
        if status.st_nlink > 1 and (first := copies.setdefault(status.st_ino, copy)) != copy:
            Path(copy).unlink(missing_ok=True)
            os.link(first, copy)
        else:
            _copy_file(file, copy)

    if is_folder(source):
        shutil.copytree(
            source, target, symlinks=True, dirs_exist_ok=True, copy_function=copy_or_link
        )
        _copy_owner(source, target)
        for path, status in entries_below(source):
            if not stat.S_ISREG(status.st_mode):
                _copy_owner(path, target / path.relative_to(source))
    else:
        _copy_file(str(source), str(target))


def _copy_file(source: str, target: str) -> None:
    copy_file(source, target)
    _copy_owner(Path(source), Path(target))


def _copy_owner(source: Path, target: Path) -> None:
    """Give `target` the owner of `source`, if we are root; other users copy only their
    own files.
    """
    if os.geteuid() == 0:
        owner = source.stat(follow_symlinks=False)
        os.chown(target, owner.st_uid, owner.st_gid, follow_symlinks=False)


def _sync_below(root: Path) -> None:
    """Fsync all files and directories below `root`."""
    for path, status in [(root, root.stat()), *entries_below(root)]:
        if not (stat.S_ISDIR(status.st_mode) or stat.S_ISREG(status.st_mode)):
            continue
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
