"""Adds a hidden file to the FUSE disk of a node, to which programs write their assertions (with an
SDK of Antithesis).

It is always there and empty, like /dev/null, and each write is recorded with its time. It is not
among the disk's real files, so faults, armed crashes and the ledger of writes do not know it.
"""

from __future__ import annotations

import errno
import stat
import time
from pathlib import Path

from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE, RECORD, AssertionWrite
from reprise.cluster.worlds.disks.mounted.operations import EXTRA_HANDLE, Operations
from reprise.cluster.worlds.disks.mounted.protocol import InodeStatus
from reprise.cluster.worlds.disks.mounted.recorded_volume import RecordedVolume

_HANDLE = (1 << 63) - 1
"""Above the handles of the volume, so the kernel caches none of its pages."""


class WithAssertionFile(Operations):
    """The operations of a disk that has this file."""

    def __init__(self, volume: RecordedVolume, source: Path) -> None:
        """The record is kept in the folder `source`."""
        super().__init__(volume)
        self._record = source / RECORD
        self._paths = {MOUNTED_FILE}
        """Its path, and those that it has got by a rename or a removal."""

    def getattr(self, path: str) -> InodeStatus:
        if path in self._paths:
            return InodeStatus(EXTRA_HANDLE + 1, stat.S_IFREG | 0o666)
        return super().getattr(path)

    def open(self, path: str, flags: int) -> int:
        return _HANDLE if path in self._paths else super().open(path, flags)

    def read(self, size: int, offset: int, handle: int) -> bytes:
        return b"" if handle == _HANDLE else super().read(size, offset, handle)

    def write(self, path: str, data: bytes, offset: int, handle: int, flags: int) -> int:
        if handle != _HANDLE:
            return super().write(path, data, offset, handle, flags)
        write = AssertionWrite(time.monotonic_ns(), self.caller.thread, data)
        self._record.touch(0o644)  # the daemon has no umask
        with self._record.open("ab") as record:  # its reader removes it
            record.write(write.line())
        return len(data)

    def truncate(self, path: str, length: int) -> None:
        if path not in self._paths:
            super().truncate(path, length)

    def fsync(self, path: str, handle: int, *, data_only: bool) -> None:
        if handle != _HANDLE:
            super().fsync(path, handle, data_only=data_only)

    def chmod(self, path: str, mode: int) -> None:
        if path not in self._paths:
            super().chmod(path, mode)

    def chown(self, path: str, user: int, group: int) -> None:
        if path not in self._paths:
            super().chown(path, user, group)

    def utimens(self, path: str, accessed_ns: int | None, modified_ns: int | None) -> None:
        if path not in self._paths:
            super().utimens(path, accessed_ns, modified_ns)

    def getxattr(self, path: str, name: str) -> bytes:
        if path in self._paths:
            raise OSError(errno.ENODATA, "the file of assertions has no attributes", path)
        return super().getxattr(path, name)

    def listxattr(self, path: str) -> list[str]:
        return [] if path in self._paths else super().listxattr(path)

    def unlink(self, path: str, last_name: str) -> None:
        if path not in self._paths:
            super().unlink(path, last_name)
            return
        if path != MOUNTED_FILE:
            self._paths.remove(path)
        if last_name:
            self._paths.add(last_name)

    def rename(self, old: str, new: str, last_name: str) -> None:
        if old in self._paths:
            self._paths.add(new)
        elif new in self._paths:
            raise OSError(errno.EBUSY, "the file of assertions cannot be replaced", new)
        else:
            super().rename(old, new, last_name)
