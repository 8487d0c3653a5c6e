"""The undo log of `real_disk`: it rolls a directory of real files back to their fsynced state.

The log itself is never fsynced. The page cache outlives a killed process, so another process can
still simulate the power loss after SIGKILL.

Records use inode numbers, because names may change by un-synced renames. ``ROOT/.undo/log`` has the
records. ``ROOT/.undo/<inode>`` is a file or directory whose last name was removed or replaced; it
is kept until that change is fsynced.

    record:    length u32 of the rest, kind u8, fields (little-endian)
    WRITE      inode u64, first u64, end u64, size before u64, the replaced bytes
    SYNCED     inode u64: the file was fsynced or durably removed
    CHANGE     directory inode u64, moved inode u64, replaced inode u64, length of the removed
               name u16, both names: one change of a directory
    DIR_SYNCED directory inode u64

A WRITE is recorded before the write, a CHANGE after the change. If the process is killed between
the two, a write that never happened is undone, or a change counts as durable. POSIX allows both.
"""

import os
import shutil
import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from reprise.cluster.power_loss import (
    UNDO_DIRECTORY,
    Below,
    EntryChange,
    Undo,
    surviving_content,
    surviving_entries,
)

_LOG_BYTES_MAX = 8 << 20
"""Size at which the log is rewritten without obsolete records."""

_WRITE, _SYNCED, _CHANGE, _DIR_SYNCED = 1, 2, 3, 4
_HEAD = struct.Struct("<IB")
_WRITE_FIELDS = struct.Struct("<QQQQ")
_CHANGE_FIELDS = struct.Struct("<QQQH")
_INODE = struct.Struct("<Q")


@dataclass(frozen=True, slots=True)
class DirectoryChange:
    """One change of a directory: the name `gone` is removed and `come` added; either may be ``""``.

    `inode` is the inode of these names and `replaced` the earlier one of `come`, or 0.
    """

    gone: str
    come: str
    inode: int
    replaced: int = 0


@dataclass(slots=True)
class PendingChanges:
    """All un-synced writes by file inode and changes by directory inode, oldest first."""

    writes: dict[int, list[Undo]] = field(default_factory=dict)
    changes: dict[int, list[DirectoryChange]] = field(default_factory=dict)


class UndoFile:
    """Appends records to ``ROOT/.undo/log``."""

    def __init__(self, root: Path) -> None:
        self._root = root
        directory = root / UNDO_DIRECTORY
        directory.mkdir(exist_ok=True)
        self._path = directory / "log"
        self._descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        self._size = os.fstat(self._descriptor).st_size
        self._compact_at = _LOG_BYTES_MAX

    def pending(self) -> PendingChanges:
        """Return the un-synced changes of an earlier process."""
        return _read_pending(self._path)

    def write(self, inode: int, undo: Undo) -> None:
        """Record a write or truncate. Call this before it."""
        first, end, length, old = undo
        self._append(_write_record(inode, first, end, length, old))

    def synced(self, inode: int) -> None:
        """Record the fsync of a file. Call this after it."""
        self._append(_record(_SYNCED, _INODE.pack(inode)))

    def change(self, directory: int, change: DirectoryChange) -> None:
        """Record a change of a directory. Call this after it."""
        self._append(_change_record(directory, change))

    def directory_synced(self, directory: int) -> None:
        """Record the fsync of a directory. Call this after it."""
        self._append(_record(_DIR_SYNCED, _INODE.pack(directory)))

    def clear(self) -> None:
        """Remove all records. Call this when everything is synced."""
        if self._size:
            os.ftruncate(self._descriptor, 0)
            self._size = 0

    def keep_path(self, inode: int) -> Path:
        """Return the path where a file or directory is kept after its last name was removed."""
        return self._root / UNDO_DIRECTORY / str(inode)

    def close(self) -> None:
        """Close the log; it stays for `roll_back`."""
        os.close(self._descriptor)

    def _append(self, record: bytes) -> None:
        _write_all(self._descriptor, record)
        self._size += len(record)
        if self._size > self._compact_at:
            self._compact()

    def _compact(self) -> None:
        pending = _read_pending(self._path)
        records = [
            _write_record(inode, *undo) for inode, undos in pending.writes.items() for undo in undos
        ]
        records += [
            _change_record(directory, change)
            for directory, changes in pending.changes.items()
            for change in changes
        ]
        data = b"".join(records)
        fresh = self._path.with_name("log.new")
        fresh.write_bytes(data)
        fresh.rename(self._path)
        os.close(self._descriptor)
        self._descriptor = os.open(self._path, os.O_RDWR | os.O_APPEND)
        self._size = len(data)
        self._compact_at = max(_LOG_BYTES_MAX, 2 * self._size)


def _record(kind: int, body: bytes) -> bytes:
    return _HEAD.pack(1 + len(body), kind) + body


def _write_record(inode: int, first: int, end: int, length: int, old: bytes | bytearray) -> bytes:
    return _record(_WRITE, _WRITE_FIELDS.pack(inode, first, end, length) + old)


def _change_record(directory: int, change: DirectoryChange) -> bytes:
    gone, come = change.gone.encode(), change.come.encode()
    fields = _CHANGE_FIELDS.pack(directory, change.inode, change.replaced, len(gone))
    return _record(_CHANGE, fields + gone + come)


def _write_all(descriptor: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(descriptor, view) :]


def _records(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the complete records; the write of a truncated one at the end never happened."""
    offset = 0
    while offset + _HEAD.size <= len(data):
        length, kind = _HEAD.unpack_from(data, offset)
        end = offset + 4 + length
        if end > len(data):
            return
        yield kind, data[offset + _HEAD.size : end]
        offset = end


def _read_pending(path: Path) -> PendingChanges:
    pending = PendingChanges()
    for kind, body in _records(path.read_bytes() if path.exists() else b""):
        if kind == _WRITE:
            inode, first, end, length = _WRITE_FIELDS.unpack_from(body)
            undo = (first, end, length, body[_WRITE_FIELDS.size :])
            pending.writes.setdefault(inode, []).append(undo)
        elif kind == _SYNCED:
            pending.writes.pop(_INODE.unpack(body)[0], None)
        elif kind == _CHANGE:
            directory, inode, replaced, length = _CHANGE_FIELDS.unpack_from(body)
            names = body[_CHANGE_FIELDS.size :]
            change = DirectoryChange(
                names[:length].decode(), names[length:].decode(), inode, replaced
            )
            pending.changes.setdefault(directory, []).append(change)
        elif kind == _DIR_SYNCED:
            pending.changes.pop(_INODE.unpack(body)[0], None)
    return pending


# -- the power loss -------------------------------------------------------------------------------


def roll_back(root: Path, below: Below | None) -> None:
    """Undo all un-synced changes below `root` except a part drawn by `below`; None undoes all.

    No process may use the directory during the call, or open files of it afterwards.
    """
    pending = _read_pending(root / UNDO_DIRECTORY / "log")
    paths = inodes_below(root)
    for inode, undo in pending.writes.items():
        if inode in paths:
            written = bytearray(paths[inode].read_bytes())
            paths[inode].write_bytes(surviving_content(written, undo, below))
    targets = {
        directory: _surviving_targets(changes, below)
        for directory, changes in pending.changes.items()
    }
    for directory, names in targets.items():
        _stage(root, directory, names)
    for directory, names in targets.items():
        _place(root, directory, names)
    shutil.rmtree(root / UNDO_DIRECTORY, ignore_errors=False)


def inodes_below(root: Path) -> dict[int, Path]:
    """Return inode number -> path for `root` and everything below it, including the kept files."""
    found = {root.stat().st_ino: root}
    for path in sorted(root.rglob("*")):
        found[path.stat().st_ino] = path
    return found


def _surviving_targets(changes: list[DirectoryChange], below: Below | None) -> dict[str, int]:
    """Return the inode after the power loss for each name in `changes`; 0 if the name is gone."""
    durable: dict[str, int] = {}
    for change in changes:
        if change.gone and change.gone not in durable:
            durable[change.gone] = change.inode
        if change.come and change.come not in durable:
            durable[change.come] = change.replaced
    steps: list[EntryChange[int]] = [(c.gone, c.come, c.inode if c.come else None) for c in changes]
    present = {name: inode for name, inode in durable.items() if inode}
    survived = surviving_entries(present, steps, below)
    return {name: survived.get(name, 0) for name in durable}


def _stage(root: Path, directory: int, names: dict[str, int]) -> None:
    """Move the current targets of `names` to the undo directory, named by inode number."""
    at = inodes_below(root).get(directory)
    if at is None:
        return
    for name in names:
        path = at / name
        if path.exists():
            kept = root / UNDO_DIRECTORY / str(path.stat().st_ino)
            if kept.exists():
                path.unlink()
            else:
                path.rename(kept)


def _place(root: Path, directory: int, names: dict[str, int]) -> None:
    """Move the surviving targets from the undo directory to their names.

    `_stage` and `_place` look the directory up again, because they also move directories.
    """
    at = inodes_below(root).get(directory)
    if at is None:
        return
    for name, inode in names.items():
        kept = root / UNDO_DIRECTORY / str(inode)
        if inode and kept.exists():
            kept.rename(at / name)
