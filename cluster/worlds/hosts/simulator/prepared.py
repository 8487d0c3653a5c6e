"""A cache for the deterministic simulator: runs the commands that prepare a node's files, such as
``initdb``, once for many seeds, and gives each seed a copy of the files.

A run must be the same whether it is the first of its process or not. So no seed uses files that it
has made itself: a simulation of their own makes them, always with one seed. A command is skipped
only if it finds the same files as there, and has changed none outside the folder of its node.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterator, Mapping
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

import msgspec

from reprise.cluster.worlds.disks.mounted.sparse_file import undo_of
from reprise.cluster.worlds.hosts.simulator.disk import GuestDisk
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN, TEMPORARY
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW

_HASHED_BYTES = 1 << 16
"""Longer files are compared by their beginning and their size."""


class _Entry(NamedTuple):
    """A file, folder or symbolic link. Each of `pieces` has an offset in the file, one in the
    archive, and a length.
    """

    mode: int
    size: int
    leads_to: str
    pieces: list[tuple[int, int, int]]


class Kept(msgspec.Struct, frozen=True):
    """What a command has left in the folder of its node, by path, and how long it took."""

    entries: dict[str, _Entry]
    duration_ns: int


class Archive(msgspec.Struct, frozen=True):
    """The commands that are `kept`, by a hash, and the `file` with their bytes. None: this is the
    simulation that fills it.
    """

    file: str
    kept: dict[bytes, Kept] | None = None


class Prepared:
    """The runner calls `restore` before a command, and `keep` if it had to run that."""

    def __init__(
        self,
        archive: Archive | None,
        outside: str,
        disks: Mapping[str, GuestDisk],
        clock: memoryview,
    ) -> None:
        """`outside` leads to the real root folder."""
        self.kept = dict(archive.kept or {}) if archive else {}
        self._file = outside + archive.file if archive else ""
        self.fills = archive is not None and archive.kept is None
        self._disks, self._clock = disks, clock
        self._running: dict[tuple[str, str], tuple[bytes, bytes, int]] = {}
        """Node and command -> its hash, that of the files elsewhere, and when it began."""

    def restore(self, node: str, command: str) -> int | None:
        """Give a node the files of a command and return its duration; None: it must run."""
        if not self.fills and not self.kept:
            return None
        elsewhere = self._elsewhere(node)
        key = blake2b(f"{node} {command}".encode() + elsewhere + _hash(self._own(node))).digest()
        if self.fills:
            self._running[node, command] = (key, elsewhere, self._clock[NOW])
        if self.fills or key not in self.kept:
            return None
        # The model of the disk knows only what is un-synced, so it takes the new files as durable.
        self._disks[node].settle()
        entries = self.kept[key].entries
        for path, found in reversed([*self._own(node)]):
            if path not in entries or stat.S_IFMT(entries[path].mode) != stat.S_IFMT(found.st_mode):
                (shutil.rmtree if stat.S_ISDIR(found.st_mode) else os.unlink)(path)
        with open(self._file, "rb") as archive:
            for path, entry in entries.items():
                _unpack(path, entry, archive.fileno())
        return self.kept[key].duration_ns

    def keep(self, node: str, command: str) -> None:
        """Keep the files of a command that has succeeded, if copies can stand for them."""
        if (node, command) not in self._running:
            return
        key, elsewhere, began_ns = self._running.pop((node, command))
        self._disks[node].settle()  # or removed names would still count as links
        own = [*self._own(node)]
        if elsewhere == self._elsewhere(node) and all(_can_be_copied(found) for _, found in own):
            with open(self._file, "ab", buffering=0) as archive:
                entries = {path: _pack(path, found, archive.fileno()) for path, found in own}
            self.kept[key] = Kept(entries, self._clock[NOW] - began_ns)

    def _own(self, node: str) -> Iterator[tuple[str, os.stat_result]]:
        folder = f"{RUN}/nodes/{node}"
        return _walk(folder, {os.stat(folder).st_dev, self._disks[node].number})

    def _elsewhere(self, node: str) -> bytes:
        """Return a hash of the other files that a guest can change."""
        others = [self._own(name) for name in self._disks if name != node]
        folders = [path for path in TEMPORARY if os.path.isdir(path) and not os.path.islink(path)]
        others += [_walk(path, {os.stat(path).st_dev}) for path in folders]
        return b"".join(map(_hash, others))


def _walk(folder: str, devices: set[int]) -> Iterator[tuple[str, os.stat_result]]:
    """Yield all below `folder` that is on these devices, each folder before its content."""
    for name in sorted(os.listdir(folder)):
        found = os.lstat(path := f"{folder}/{name}")
        if found.st_dev in devices:
            yield path, found
            if stat.S_ISDIR(found.st_mode):
                yield from _walk(path, devices)


def _hash(files: Iterator[tuple[str, os.stat_result]]) -> bytes:
    digest = blake2b()
    for path, found in files:
        digest.update(ascii((path, found.st_mode)).encode())
        if stat.S_ISREG(found.st_mode):
            with open(path, "rb") as file:
                digest.update(b"%d " % found.st_size + file.read(_HASHED_BYTES))
    return digest.digest()


def _can_be_copied(found: os.stat_result) -> bool:
    is_plain = stat.S_ISREG(found.st_mode) or stat.S_ISLNK(found.st_mode)
    return stat.S_ISDIR(found.st_mode) or (is_plain and found.st_nlink == 1)


def _pack(path: str, found: os.stat_result, archive: int) -> _Entry:
    pieces = []
    if stat.S_ISREG(found.st_mode):
        with open(path, "rb") as file:
            for at, _, _, data in undo_of(file.fileno(), (0, found.st_size), found.st_size):
                if data:
                    pieces.append((at, os.fstat(archive).st_size, len(data)))
                    os.write(archive, data)
    leads_to = os.readlink(path) if stat.S_ISLNK(found.st_mode) else ""
    return _Entry(found.st_mode, found.st_size, leads_to, pieces)


def _unpack(path: str, entry: _Entry, archive: int) -> None:
    if entry.leads_to:
        Path(path).unlink(missing_ok=True)
        os.symlink(entry.leads_to, path)
        return
    if stat.S_ISDIR(entry.mode):
        os.makedirs(path, exist_ok=True)
    else:
        with open(path, "wb", buffering=0) as file:
            file.truncate(entry.size)
            for at, start, length in entry.pieces:
                file.seek(at)
                file.write(os.pread(archive, length, start))  # a signal would cut sendfile short
    os.chmod(path, stat.S_IMODE(entry.mode))
