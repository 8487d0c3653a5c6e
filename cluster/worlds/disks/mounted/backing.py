"""The real files behind the FUSE disk that simulates power losses, and their rollback to the
durable state after a power loss.

::

    SOURCE/files/           the tree as programs see it
    SOURCE/kept/<link>      a removed or replaced file, until its removal is durable

Files keep their inodes, so that open descriptors stay valid. `unsynced_names` and `unsynced_bytes`
decide what survives a power loss; this module carries it out. Files in ``kept`` at a start are from
a daemon that was killed; its record of un-synced work is lost, so their removal counts as durable.
"""

from __future__ import annotations

import ctypes
import errno
import os
import shutil
import stat
import struct
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Literal

from reprise.cluster.power_loss import Below, Undo
from reprise.cluster.worlds.disks.mounted.spans import (
    any_sectors,
    in_order,
    leaves_zeros,
    with_zeros,
)
from reprise.cluster.worlds.disks.mounted.sparse_file import undo_in_place
from reprise.cluster.worlds.disks.mounted.unsynced_bytes import UnsyncedBytes
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink, UnsyncedNames

Losable = tuple[Literal["bytes", "name"], str]
"""The bytes of files whose path matches a shell pattern, or the changes of such names."""

_AT_CWD, _NO_FOLLOW, _BIRTH = -100, 0x100, 0x800
_STATX = struct.Struct("80xqI164x")
"""The time of birth in a ``struct statx``."""
_libc = ctypes.CDLL(None)


def birth_ns(real_path: str) -> int:
    """Return when a file was created; 0: it is gone, or its file system does not tell."""
    found = ctypes.create_string_buffer(_STATX.size)
    _libc.statx(_AT_CWD, os.fsencode(real_path), _NO_FOLLOW, _BIRTH, found)
    seconds, nanoseconds = _STATX.unpack(found.raw)
    return int(seconds * 10**9 + nanoseconds)


class Backing:
    """The files below `source`. Paths are relative to the mount point; ``""`` is its root."""

    def __init__(self, source: Path, loses_only: Sequence[Losable] | None = None) -> None:
        """Make `source` and its two folders if they are missing.

        With `loses_only`, power losses draw as always but keep everything else.
        """
        self._loses_only = loses_only
        self.files = str(source / "files")
        self._kept = source / "kept"
        Path(self.files).mkdir(parents=True, exist_ok=True)
        shutil.rmtree(self._kept, ignore_errors=True)
        self._kept.mkdir(mode=0o700)

    def at(self, path: str) -> str:
        """Return the real path of a visible file."""
        return f"{self.files}/{path}" if path else self.files

    def kept(self, link: FileLink) -> str:
        """Return the real path of a removed or replaced file."""
        return f"{self._kept}/{link.number}"

    def paths(self) -> dict[int, str]:
        """Return the path of each visible inode; one of them if it has several."""
        return dict(_walk(self.files, ""))

    def names(self, path: str) -> list[tuple[str, int, int]]:
        """Return the names in a directory, each with its inode and its type, as in a mode."""
        with os.scandir(self.at(path)) as entries:
            return [(entry.name, entry.inode(), _type_of(entry)) for entry in entries]

    def used_bytes(self) -> int:
        """Return the total length of all visible files."""
        paths = (self.at(path) for path in self.paths().values())
        return sum(
            found.st_size for path in paths if stat.S_ISREG((found := os.lstat(path)).st_mode)
        )

    def require_empty(self, path: str) -> None:
        """Raise OSError if a directory has entries."""
        with os.scandir(self.at(path)) as entries:
            if any(True for _ in entries):
                raise OSError(errno.ENOTEMPTY, "the directory is not empty", path)

    def give_to(self, path: str, user: int, group: int) -> None:
        """Set the owner of a new file. A directory with the set-group-ID bit decides the group."""
        directory = os.stat(self.at(path.rpartition("/")[0]))
        group = -1 if directory.st_mode & stat.S_ISGID else group
        os.chown(self.at(path), user, group, follow_symlinks=False)

    def unsynced(
        self, content: UnsyncedBytes, names: UnsyncedNames
    ) -> tuple[list[tuple[str, int, int]], list[tuple[str, str]]]:
        """Return un-synced work: (path, first byte, end) of files, and (directory, name)
        of names.
        """
        if content.clean and names.clean:
            return [], []
        paths = self.paths()
        files = [
            (paths[inode], *content.range(inode)) for inode in content.files() if inode in paths
        ]
        entries = [
            (paths[directory], name)
            for directory, changed in names.entries().items()
            if directory in paths
            for name in changed
        ]
        return files, entries

    def roll_back(
        self,
        content: UnsyncedBytes,
        names: UnsyncedNames,
        below: Below | None,
        ordered: Mapping[int, Below] | None = None,
        *,
        zeros: bool = False,
    ) -> list[str]:
        """Undo un-synced work, except for a part drawn with `below` (None: undo all).

        With `ordered`, `below` draws only names; these files tear `in_order`, and no others. With
        `zeros`, half of those with new blocks tear `with_zeros`. Return the paths of the files that
        have zeros because their length was stored without their bytes.
        """
        real_paths = dict(_walk(str(self._kept), str(self._kept)))
        real_paths |= {inode: self.at(path) for inode, path in self.paths().items()}
        files, zeroed = content.files(), set()
        sizes = {
            inode: os.stat(real_paths[inode]).st_size for inode in files if inode in real_paths
        }
        for inode, lost in _drawn_losses(content, sizes, below, ordered, zeros=zeros).items():
            if self._may_lose("bytes", real_paths[inode].removeprefix(f"{self.files}/")):
                undo_in_place(real_paths[inode], lost)
                undo, dropped = files[inode]
                since = 0 if inode in content.unwritten else (dropped or undo)[0][2]
                if zeros and leaves_zeros(lost, since):
                    zeroed.add(inode)
        content.lost_power()
        self._restore_names(real_paths, names, below)
        names.lost_power()
        shutil.rmtree(self._kept)
        self._kept.mkdir(mode=0o700)
        paths = self.paths() if zeroed else {}
        return sorted(paths[inode] for inode in zeroed if inode in paths)

    def _may_lose(self, what: str, path: str) -> bool:
        return self._loses_only is None or any(
            kind == what and fnmatchcase(path, pattern) for kind, pattern in self._loses_only
        )

    def _restore_names(
        self, real_paths: dict[int, str], names: UnsyncedNames, below: Below | None
    ) -> None:
        """Move all files with un-synced names to ``kept``, then move the survivors to their names.

        Directories are opened first, because they are moved too.
        """
        before = names.now()
        after = names.survivors(below, lambda name: self._may_lose("name", name))
        open_directories: dict[int, int] = {}
        try:
            for directory in before:
                flags = os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC
                open_directories[directory] = os.open(real_paths[directory], flags)
            for directory, entries in before.items():
                for name, link in entries.items():
                    if link is not None:
                        _rename(name, open_directories[directory], self.kept(link), None)
            for directory, entries in after.items():
                for name, link in entries.items():
                    if link is not None:
                        _rename(self.kept(link), None, name, open_directories[directory])
        finally:
            for descriptor in open_directories.values():
                os.close(descriptor)


def _drawn_losses(
    content: UnsyncedBytes,
    sizes: Mapping[int, int],
    below: Below | None,
    ordered: Mapping[int, Below] | None,
    *,
    zeros: bool,
) -> dict[int, list[Undo]]:
    """Return what to undo in each of the files with these `sizes`, see `Backing.roll_back`."""
    files = content.files()
    torn = {
        inode: ordered[inode]
        for inode in sizes
        if ordered and inode in ordered and not files[inode][1]
    }
    losses = {}
    for inode, size in sizes.items():
        undo, dropped = files[inode]
        if below and undo and ordered is None:
            losses[inode] = any_sectors(undo, dropped, size, below)
        elif inode in torn:
            losses[inode] = in_order(undo, size, torn[inode])
        else:
            losses[inode] = [*dropped, *undo]
    # These draws come last, so that a seed tears the other files as it does without zeros.
    for inode, draw in torn.items():
        if zeros and content.needs_blocks(inode) and draw(2):
            losses[inode] = with_zeros(files[inode][0], sizes[inode], draw)
    return losses


def _type_of(entry: os.DirEntry[str]) -> int:
    if entry.is_file(follow_symlinks=False):  # this needs no system call
        return stat.S_IFREG
    return stat.S_IFMT(entry.stat(follow_symlinks=False).st_mode)


def _rename(old: str, old_directory: int | None, new: str, new_directory: int | None) -> None:
    os.rename(old, new, src_dir_fd=old_directory, dst_dir_fd=new_directory)


def _walk(folder: str, path: str) -> Iterator[tuple[int, str]]:
    """Yield (inode, path) of `folder` and everything below it; paths begin with `path`."""
    yield os.stat(folder).st_ino, path
    waiting = [(folder, path)]
    while waiting:
        folder, path = waiting.pop()
        with os.scandir(folder) as entries:
            for entry in entries:
                at = f"{path}/{entry.name}" if path else entry.name
                yield entry.inode(), at
                if entry.is_dir(follow_symlinks=False):
                    waiting.append((entry.path, at))
