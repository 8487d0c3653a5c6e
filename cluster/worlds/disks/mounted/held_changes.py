"""Delays a program's changes on a FUSE disk that records its operations, until the kernel has
written back the pages of memory-mapped files.

The harness forces such a writeback in *rounds* (`writeback`). So what a program has written to a
mapping is recorded before its next change of a file, and the files that a kill between the two
would leave can be rebuilt. The disk serves all other requests meanwhile, since the pages come as
requests too.
"""

from __future__ import annotations

import os
import select
import struct
import time
from contextlib import suppress
from typing import Final

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted import protocol
from reprise.cluster.worlds.disks.mounted.messages import GOT_PAGE, HOLD_NS, HOLDS_CHANGE

BEGINNING: Final = struct.Struct("4xI8xQ16xI4xQII")
"""Operation and inode; the flags of an open or setattr; offset, length and flags of a write."""
_OTHER_CHANGES: Final = (
    *(protocol.CREATE, protocol.MKNOD, protocol.MKDIR, protocol.SYMLINK, protocol.LINK),
    *(protocol.UNLINK, protocol.RMDIR, protocol.RENAME, protocol.RENAME2, protocol.FALLOCATE),
)
_REPEAT_NS: Final = 50_000_000
"""Writes to one file in a row are moments of one kind, so only one of them in this time is held."""


class HeldChanges:
    """Holds nothing before `begin` and `note_page` were called."""

    def __init__(self) -> None:
        self.requests: list[bytes] = []
        self._news = self._answers = -1
        self._has_mapped_files = False
        self._mapped_inodes: set[int] = set()
        self._until_ns = self._repeat_ns = 0
        self._last_written = 0
        """The inode, if the last change was a write."""

    def begin(self, news: str, answers: str) -> None:
        """Open the pipes of `Writeback`."""
        self._news = os.open(news, os.O_WRONLY | os.O_NONBLOCK)
        self._answers = os.open(answers, os.O_RDONLY | os.O_NONBLOCK)

    def note_page(self) -> None:
        """Note that the disk has got a page of a mapped file."""
        self._has_mapped_files = self._tell(GOT_PAGE)

    def should_hold(self, beginning: bytes) -> bool:
        """Return whether the request with this `BEGINNING` is a change that must wait."""
        operation, inode, flags, offset, length, write_flags = BEGINNING.unpack(beginning)
        if operation == protocol.WRITE and write_flags & protocol.FROM_CACHE:
            self._mapped_inodes.add(inode)
            return False
        if not self._has_mapped_files:
            return False
        if operation == protocol.WRITE:
            # Its bytes are in the cache already. A round would bring only some of its pages.
            would_tear = inode in self._mapped_inodes and offset % PAGE_BYTES + length > PAGE_BYTES
            return self._is_due(inode) and not would_tear
        truncating = {protocol.SETATTR: protocol.SETS_SIZE, protocol.OPEN: os.O_TRUNC}
        if operation in _OTHER_CHANGES or flags & truncating.get(operation, 0):
            self._last_written = 0
            return True
        return False

    def hold(self, request: bytes) -> None:
        """Keep `request`, and ask for a round unless one was asked for."""
        if not self.requests:
            with suppress(BlockingIOError):
                os.read(self._answers, PAGE_BYTES)  # those that came too late
            self._has_mapped_files = self._tell(HOLDS_CHANGE)
            self._until_ns = time.monotonic_ns() + HOLD_NS
        self.requests.append(request)

    def released(self, device: int) -> list[bytes]:
        """Wait until FUSE's `device` has a request, or the held ones may go on; return those."""
        waiting = select.poll()
        for descriptor in (device, self._answers):
            waiting.register(descriptor, select.POLLIN)
        left_ms = (self._until_ns - time.monotonic_ns()) / 1e6
        if left_ms > 0 and [descriptor for descriptor, _ in waiting.poll(left_ms)] == [device]:
            return []
        requests, self.requests = self.requests, []
        return requests

    def _is_due(self, written: int) -> bool:
        is_repeated, self._last_written = written == self._last_written, written
        if not is_repeated:
            self._repeat_ns = 0
        elif (now_ns := time.monotonic_ns()) >= self._repeat_ns:
            self._repeat_ns = now_ns + _REPEAT_NS
        else:
            return False
        return True

    def _tell(self, news: bytes) -> bool:
        """Return whether the harness listens."""
        try:
            return bool(os.write(self._news, news))
        except OSError:
            return False
