"""Simulates the open of a FIFO (named pipe), which blocks until its other end is opened.

The kernel counts a thread that waits there as a reader or a writer. But the deterministic simulator
lets no thread block in the kernel: it *parks* (stops) the thread before its call. So the
simulator's supervisor holds the FIFO open in that thread's place.
"""

from __future__ import annotations

import os
from contextlib import suppress
from stat import S_ISFIFO

from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.waits import WaitCalls
from reprise.cluster.worlds.linux.abi import libc

_WITHOUT_WAITING = 2
"""SPLICE_F_NONBLOCK."""
_STAND_IN = -2
"""In `Thread.copies`, so that it is closed when the thread goes on or ends."""


class Fifos:
    """The FIFOs of a simulation. `opens` is called for each open, once there is a FIFO."""

    def __init__(self, scheduler: ThreadScheduler, waits: WaitCalls) -> None:
        self.exist = False
        self._scheduler, self._waits = scheduler, waits
        self._waiting: dict[Thread, tuple[int, int, int]] = {}
        """Thread -> device and inode of its FIFO, and its mode of access."""

    def opens(self, thread: Thread, path: str, flags: int) -> bool:
        """Park a thread that opens a FIFO, if it must wait. Return whether `path` is one."""
        path, access = f"/proc/{thread.tid}/root{path}", flags & os.O_ACCMODE
        try:
            found = os.stat(path)
        except OSError:
            return False
        if not S_ISFIFO(found.st_mode) or flags & (os.O_PATH | os.O_EXCL | os.O_DIRECTORY):
            return False
        own = (found.st_dev, found.st_ino, access)
        for other, its in [*self._waiting.items()]:
            if not other.again or (its[:2] == own[:2] and its != own):
                del self._waiting[other]
                self._scheduler.wake(other)
        if access != os.O_RDWR and not flags & os.O_NONBLOCK and not _has_partner(path, access):
            reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
            thread.copies[_STAND_IN] = os.open(path, access | os.O_NONBLOCK)
            os.close(reader)
            self._waiting[thread], thread.handler = own, self._wait
            self._wait(thread)
        return True

    def _wait(self, thread: Thread, *_: int) -> None:
        if thread not in self._waiting:
            # Its partner may be gone again, and the kernel must not wait for another.
            both = os.open(f"/proc/self/fd/{thread.copies[_STAND_IN]}", os.O_RDWR)
            thread.then = lambda _: os.close(both)
        elif self._waits.wait(thread, NEVER):
            del self._waiting[thread]


def _has_partner(path: str, access: int) -> bool:
    if access == os.O_WRONLY:
        with suppress(OSError):  # ENXIO
            os.close(os.open(path, os.O_WRONLY | os.O_NONBLOCK))
            return True
        return False
    # Only an empty FIFO without a writer has an end, and `tee` takes no bytes out.
    opened = [os.open(path, os.O_RDONLY | os.O_NONBLOCK), *os.pipe()]
    has_writer = libc.tee(opened[0], opened[2], 1, _WITHOUT_WAITING) != 0
    for descriptor in opened:
        os.close(descriptor)
    return bool(has_writer)
