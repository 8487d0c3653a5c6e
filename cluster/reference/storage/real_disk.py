"""`RealDisk`: a `Disk` on real files below one directory.

With an undo log it can simulate a power loss: it records how to undo every un-synced write and
rename (`undo_file`). The files are then rolled back to their fsynced state by the process itself
(`roll_back`) or, after a kill, by another one (`recover_power_loss`). Without an undo log there is
no overhead, and `unsynced` is always empty.
"""

from __future__ import annotations

import errno
import fcntl
import os
from pathlib import Path
from typing import NoReturn

from reprise.cluster.power_loss import UNDO_DIRECTORY, Below
from reprise.cluster.reference.storage.disk import (
    DiskFault,
    DiskFile,
    DiskFull,
    Lines,
    Lock,
    LockHeld,
)
from reprise.cluster.reference.storage.undo_file import (
    DirectoryChange,
    UndoFile,
    inodes_below,
    roll_back,
)
from reprise.cluster.reference.storage.unsynced import TrackedFile, Unsynced


class _RealFile:
    """An open file without an undo log."""

    def __init__(self, descriptor: int, path: str) -> None:
        self._descriptor = descriptor
        self._path = path

    def read(self, offset: int, length: int) -> bytes:
        try:
            data = os.pread(self._descriptor, length, offset)
            while 0 < len(data) < length:
                more = os.pread(self._descriptor, length - len(data), offset + len(data))
                if not more:
                    break
                data += more
        except OSError as error:
            _translate(error, self._path)
        return data

    def write(self, offset: int, data: bytes) -> None:
        try:
            written = os.pwrite(self._descriptor, data, offset)
            while written < len(data):
                written += os.pwrite(self._descriptor, data[written:], offset + written)
        except OSError as error:
            _translate(error, self._path)

    def truncate(self, size: int) -> None:
        try:
            os.ftruncate(self._descriptor, size)
        except OSError as error:
            _translate(error, self._path)

    def size(self) -> int:
        return os.fstat(self._descriptor).st_size

    def fsync(self) -> None:
        try:
            os.fdatasync(self._descriptor)
        except OSError as error:
            _translate(error, self._path)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


class _UndoableFile(_RealFile):
    """An open file whose un-synced writes can be undone."""

    def __init__(self, descriptor: int, path: str, disk: RealDisk, undo: UndoFile) -> None:
        super().__init__(descriptor, path)
        self._disk = disk
        self._undo = undo
        self._inode = os.fstat(descriptor).st_ino
        self._tracked: TrackedFile = disk.ledger.file(path)

    def write(self, offset: int, data: bytes) -> None:
        if not data:
            return
        size = self.size()
        end = offset + len(data)
        old = self.read(offset, min(end, size) - offset) if offset < size else b""
        first = min(offset, size)
        self._undo.write(self._inode, (first, end, size, old))
        self._disk.ledger.wrote(self._tracked, first, end)
        super().write(offset, data)

    def truncate(self, size: int) -> None:
        length = self.size()
        if size == length:
            return
        old = self.read(size, length - size) if size < length else b""
        first, end = min(size, length), max(size, length)
        self._undo.write(self._inode, (first, end, length, old))
        self._disk.ledger.wrote(self._tracked, first, end)
        super().truncate(size)

    def fsync(self) -> None:
        super().fsync()
        self._disk.ledger.synced(self._tracked)
        if not self._disk.settled():
            self._undo.synced(self._inode)


class _RealLock:
    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def release(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


class RealDisk:
    """The files below `root`, which is created if missing; no other process may write there."""

    def __init__(self, root: str | Path, *, undo_log: bool = False) -> None:
        self._root = Path(root)
        _make_durably(self._root)
        self.ledger = Unsynced()
        self._undo = UndoFile(self._root) if undo_log else None
        self._removed_inodes: dict[int, list[int]] = {}
        """Directory inode -> removed inodes that are kept until that directory is fsynced."""
        if self._undo is not None:
            self._load_pending(self._undo)

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, mode: int = 0o644
    ) -> DiskFile:
        if self._undo is None:
            flags = os.O_RDWR | os.O_CLOEXEC
            flags |= os.O_CREAT if create else 0
            flags |= os.O_EXCL if create and exclusive else 0
            return _RealFile(self._open(path, flags, mode), path)
        if create:
            try:
                descriptor = self._open(
                    path, os.O_RDWR | os.O_CLOEXEC | os.O_CREAT | os.O_EXCL, mode
                )
            except FileExistsError:
                if exclusive:
                    raise
            else:
                inode = os.fstat(descriptor).st_ino
                self._record_change(self._undo, path, DirectoryChange("", _name(path), inode))
                self.ledger.changed(path)
                return _UndoableFile(descriptor, path, self, self._undo)
        descriptor = self._open(path, os.O_RDWR | os.O_CLOEXEC, mode)
        return _UndoableFile(descriptor, path, self, self._undo)

    def exists(self, path: str) -> bool:
        return self._at(path).exists()

    def rename(self, source: str, target: str) -> None:
        old, new = self._at(source), self._at(target)
        if old.parent != new.parent:
            raise OSError(errno.EXDEV, "rename between two directories", source, None, target)
        if not old.exists():
            raise FileNotFoundError(errno.ENOENT, "no such file or directory", source)
        if new.exists() and (new.is_dir() or old.is_dir()):
            raise FileExistsError(errno.EEXIST, "the name is taken", target)
        if self._undo is None:
            self._call(os.rename, old, new, path=source)
            return
        inode = old.stat().st_ino
        replaced = 0
        if new.exists():
            replaced = new.stat().st_ino
            if replaced == inode:
                return
            kept = self._undo.keep_path(replaced)
            kept.unlink(missing_ok=True)
            kept.hardlink_to(new)
        self._call(os.rename, old, new, path=source)
        change = DirectoryChange(_name(source), _name(target), inode, replaced)
        self._record_change(self._undo, source, change)
        self.ledger.moved(source, target)

    def unlink(self, path: str) -> None:
        if self._undo is None:
            self._call(os.unlink, self._at(path), path=path)
            return
        if self._at(path).is_dir():
            raise IsADirectoryError(errno.EISDIR, "a directory", path)
        self._remove(self._undo, path)

    def mkdir(self, path: str) -> None:
        self._call(os.mkdir, self._at(path), path=path)
        if self._undo is not None:
            inode = self._at(path).stat().st_ino
            self._record_change(self._undo, path, DirectoryChange("", _name(path), inode))
            self.ledger.changed(path)

    def rmdir(self, path: str) -> None:
        if self._undo is None:
            self._call(os.rmdir, self._at(path), path=path)
            return
        if self.list(path):
            raise OSError(errno.ENOTEMPTY, "the directory is not empty", path)
        self._remove(self._undo, path)

    def list(self, path: str) -> Lines:
        names = [at.name for at in self._at(path).iterdir()]
        return sorted(name for name in names if name != UNDO_DIRECTORY)

    def fsync_dir(self, path: str) -> None:
        descriptor = self._open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, 0)
        try:
            os.fsync(descriptor)
            inode = os.fstat(descriptor).st_ino
        except OSError as error:
            _translate(error, path)
        finally:
            os.close(descriptor)
        if self._undo is not None:
            self.ledger.directory_synced(path)
            if not self.settled():
                self._undo.directory_synced(inode)
            self._release_removed(self._undo, inode)

    def lock(self, path: str) -> Lock:
        descriptor = self._open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            os.close(descriptor)
            raise LockHeld(errno.EWOULDBLOCK, "the lock is held", path) from error
        return _RealLock(descriptor)

    def unsynced(self, path: str) -> Lines:
        """See `Disk.unsynced`; empty without an undo log."""
        return self.ledger.lines(path)

    # -- power
    # ----------------------------------------------------------------------------------------

    def roll_back(self, below: Below | None) -> None:
        """Simulate a power loss: undo all un-synced changes except a part drawn by `below`.

        None undoes all. The process must exit directly afterwards. Needs an undo log.
        """
        assert self._undo is not None, "a power loss needs an undo log"
        self._undo.close()
        roll_back(self._root, below)

    @staticmethod
    def recover_power_loss(root: str | Path, below: Below | None) -> None:
        """Do the same for the directory of a process that has ended."""
        if (Path(root) / UNDO_DIRECTORY).exists():
            roll_back(Path(root), below)

    def settled(self) -> bool:
        """If everything is synced, clear the undo log and return True."""
        if self._undo is not None and self.ledger.clean:
            self._undo.clear()
            return True
        return False

    # -- undo log and system calls
    # ------------------------------------------------------------------

    def _load_pending(self, undo: UndoFile) -> None:
        """Load the un-synced changes that a killed process left in the page cache."""
        pending = undo.pending()
        if not pending.writes and not pending.changes:
            return
        paths = {
            inode: path.relative_to(self._root) for inode, path in inodes_below(self._root).items()
        }
        names = {
            inode: path.as_posix()
            for inode, path in paths.items()
            if UNDO_DIRECTORY not in path.parts
        }
        for inode, records in pending.writes.items():
            if inode in names:
                first = min(record[0] for record in records)
                end = max(record[1] for record in records)
                self.ledger.wrote(self.ledger.file(names[inode]), first, end)
        for directory, changes in pending.changes.items():
            if directory not in names:
                continue
            at = "" if names[directory] == "." else f"{names[directory]}/"
            for change in changes:
                for name in filter(None, (change.gone, change.come)):
                    self.ledger.changed(at + name)
                self._keep_removed(directory, change)

    def _remove(self, undo: UndoFile, path: str) -> None:
        """Remove a name, but keep the file or directory until the removal is fsynced."""
        at = self._at(path)
        inode = at.stat().st_ino
        self._call(os.rename, at, undo.keep_path(inode), path=path)
        self._record_change(undo, path, DirectoryChange(_name(path), "", inode))
        self.ledger.removed(path)

    def _record_change(self, undo: UndoFile, path: str, change: DirectoryChange) -> None:
        directory = self._at(path).parent.stat().st_ino
        undo.change(directory, change)
        self._keep_removed(directory, change)

    def _keep_removed(self, directory: int, change: DirectoryChange) -> None:
        """Remember the inode that lost its name by `change`, if any."""
        removed = change.replaced if change.come else change.inode
        if removed:
            self._removed_inodes.setdefault(directory, []).append(removed)

    def _release_removed(self, undo: UndoFile, directory: int) -> None:
        """Delete the inodes that were removed from a directory, after its fsync or durable removal.

        Their undo records are closed before an inode is deleted, because another file may get its
        number at once.
        """
        for inode in self._removed_inodes.pop(directory, ()):
            if not self.ledger.clean:
                undo.synced(inode)
                undo.directory_synced(inode)
            self._release_removed(undo, inode)
            kept = undo.keep_path(inode)
            if kept.is_dir():
                kept.rmdir()
            else:
                kept.unlink(missing_ok=True)

    def _at(self, path: str) -> Path:
        return self._root / path

    def _open(self, path: str, flags: int, mode: int) -> int:
        try:
            return os.open(self._at(path), flags, mode)
        except OSError as error:
            _translate(error, path)

    def _call(self, function: object, *arguments: Path, path: str) -> None:
        assert callable(function)
        try:
            function(*arguments)
        except OSError as error:
            _translate(error, path)


def _make_durably(folder: Path) -> None:
    """Create `folder` and its missing parents, each durable in its own parent.

    Otherwise a node could come back from a power loss empty under its old name, and vote again.
    """
    if folder.is_dir():
        return
    _make_durably(folder.parent)
    folder.mkdir(exist_ok=True)
    descriptor = os.open(folder.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _name(path: str) -> str:
    return path.rpartition("/")[2]


def _translate(error: OSError, path: str) -> NoReturn:
    """Raise `error` as the exception of the `Disk` protocol, with the path on this disk."""
    kinds = {errno.EIO: DiskFault, errno.ENOSPC: DiskFull, errno.EDQUOT: DiskFull}
    kind = kinds.get(error.errno or 0, type(error))
    raise kind(error.errno, error.strerror, path) from error
