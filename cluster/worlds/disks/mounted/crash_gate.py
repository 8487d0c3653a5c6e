"""Crash points at file operations: the FUSE disk holds a program at its n-th matching operation, so
that the harness can kill it exactly there.

The operation does not return before the harness releases it, and then fails with EIO: the program
must be dead by then. Meanwhile the disk serves nobody else.
"""

from __future__ import annotations

import errno
import threading
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

from reprise.cluster.ledger import legible
from reprise.cluster.power_loss import SECTOR_BYTES
from reprise.cluster.worlds.disks.file_kinds import is_of_kind
from reprise.cluster.worlds.disks.mounted.messages import HeldOperation
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.event_watch import EventWatch
from reprise.cluster.worlds.world import DiskCrash


class CrashGate:
    """At most one armed crash. The disk calls `meet` at the begin of each operation."""

    def __init__(self, report: Callable[[HeldOperation], None] | None = None) -> None:
        """`report` tells the harness that an operation is held; the simulator holds none."""
        self._report = report
        self._crash: DiskCrash | None = None
        self._event: EventWatch | None = None
        self._count = 0
        self._fired_count = 0
        self._changing = threading.Lock()
        self._released = threading.Event()

    def arm(self, crash: DiskCrash | None) -> int:
        """Replace the armed crash; None: disarm. Operations are counted from now on. Return how
        many earlier crashes have met their operations.
        """
        with self._changing:
            if crash is not None:
                self._released.clear()
            self._count = 0
            self._event = EventWatch(crash.event) if crash and crash.event else None
            self._crash = crash
            return self._fired_count

    @property
    def is_armed(self) -> bool:
        """Whether a crash is armed."""
        return self._crash is not None

    @property
    def awaits_end_of_sync(self) -> bool:
        """Whether the armed crash fires after a sync."""
        crash = self._crash
        return crash is not None and crash.after and crash.operation.startswith("fsync")

    def release(self) -> None:
        """Let the held operation fail."""
        self._released.set()

    def meet(
        self, operation: str, *paths: str, span: Span = (0, 0), is_open: bool = False
    ) -> DiskCrash | None:
        """Count an operation on `paths`, which writes `span` or `is_open` with O_TRUNC; return the
        armed crash if this is its operation.
        """
        crash = self._crash
        if crash is None or not operation or (is_open and not crash.counts_opens):
            return None
        if not (crash.event or _is_operation_of(crash, operation, paths, span)):
            return None
        with self._changing:
            if crash is not self._crash:  # another thread has just disarmed it
                return None
            if self._event is not None and not self._event.has_come():
                return None
            self._count += 1
            if self._count < crash.number:
                return None
            self._crash = None
            self._fired_count += 1
        return crash

    def hold(self, operation: str, path: str) -> None:
        """Report the operation, wait for `release`, and raise OSError (EIO)."""
        if self._report is not None:
            self._report(HeldOperation(operation, legible(path)))
        self._released.wait()
        raise OSError(errno.EIO, "the program was killed here", path)


def _is_operation_of(crash: DiskCrash, operation: str, paths: Sequence[str], span: Span) -> bool:
    if operation != crash.operation:
        return False
    if crash.torn and span[0] // SECTOR_BYTES >= (span[1] - 1) // SECTOR_BYTES:
        return False
    # A pattern that was learned from the ledger has the name as the ledger shows it.
    names = [name for spelling in paths for name in (spelling, legible(spelling))]
    return any(fnmatchcase(name, crash.path) for name in names) or is_of_kind(paths[-1], crash.path)
