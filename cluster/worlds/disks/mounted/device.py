"""The faults that can be injected into a node's FUSE disk, by prefix or pattern of the path, and
its size limit. Pure.

``eio``    every fsync of a file or directory fails, and what it should have stored is lost
``full``   every write that needs new blocks fails with ENOSPC; as on ext4, an overwrite does not
``worn``   every write fails with ENOSPC
``short``  a write takes at most `amount` bytes (at least one); the program must write the rest
``slow``   every fsync takes `amount` nanoseconds longer

`cluster.reference.storage.sim_faults` has the faults of the simulated disk.
"""

from __future__ import annotations

import errno
from fnmatch import fnmatchcase
from typing import Literal

import msgspec

from reprise.cluster.worlds.disks.file_kinds import is_of_kind


class DeviceFault(msgspec.Struct, frozen=True):
    """One fault, for all paths that begin with `path` (relative to the mount point; ``""``: all)
    or match it as a shell pattern or a kind of file.
    """

    kind: Literal["eio", "full", "worn", "short", "slow"]
    path: str = ""
    amount: int = 0
    once: bool = False
    """Whether an ``eio`` fails only one fsync, as Linux reports a lost page only once. From then on
    it is ``worn``, so that no later write stores that page by luck.
    """


class Device:
    """The current faults and the size limit."""

    def __init__(self) -> None:
        self.faults: list[DeviceFault] = []
        self.room_bytes = 0
        """Limit of the total size of all files; 0: none. Existing files are kept."""
        self.errors = 0
        """How many writes and fsyncs one of `faults` or the limit has failed."""

    def fsync_fails(self, path: str) -> bool:
        """Return whether an fsync of `path` fails with EIO."""
        return any(self._faults_of("eio", path))

    def report_failure(self, path: str) -> None:
        """Note that an fsync of `path` has failed."""
        self.errors += 1
        for fault in self._faults_of("eio", path):
            if fault.once:
                self.faults[self.faults.index(fault)] = DeviceFault("worn", fault.path)

    def fsync_delay_ns(self, path: str) -> int:
        """Return the extra time of an fsync of `path`."""
        return sum(fault.amount for fault in self._faults_of("slow", path))

    def accepted(self, path: str, length: int, *, has_blocks: bool = False) -> int:
        """Return how many of `length` bytes a write to `path` accepts. Raises OSError (ENOSPC)."""
        if self._faults_of("worn", path) or (not has_blocks and self._faults_of("full", path)):
            self.errors += 1
            raise OSError(errno.ENOSPC, "no space left on the disk", path)
        for fault in self._faults_of("short", path):
            length = min(length, max(1, fault.amount))
        return length

    def fitting(self, path: str, used_bytes: int, growth_bytes: int) -> int:
        """Return by how many of `growth_bytes` a file may grow, if all files use `used_bytes`.

        Raises OSError (ENOSPC) if the disk is full.
        """
        if not self.room_bytes or growth_bytes <= 0:
            return growth_bytes
        left = self.room_bytes - used_bytes
        self.errors += left < growth_bytes
        if left <= 0:
            raise OSError(errno.ENOSPC, "no space left on the disk", path)
        return min(growth_bytes, left)

    def _faults_of(self, kind: str, path: str) -> list[DeviceFault]:
        return [
            fault for fault in self.faults if fault.kind == kind and _is_meant(path, fault.path)
        ]


def _is_meant(path: str, files: str) -> bool:
    return path.startswith(files) or fnmatchcase(path, files) or is_of_kind(path, files)
