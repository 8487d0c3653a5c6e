"""Saves and restores ranges of a real file, and keeps its holes as holes. With that, the FUSE disk
undoes un-synced writes at a simulated power loss.
"""

from __future__ import annotations

import ctypes
import errno
import os
import stat
from collections.abc import Iterator, Sequence

from reprise.cluster.power_loss import PAGE_BYTES, Undo
from reprise.cluster.worlds.disks.mounted.spans import Span, whole_pages

KEEP_SIZE, PUNCH_HOLE = 0x01, 0x02
"""Modes of fallocate(2)."""
SHIFTING_MODES = {0x08: "FALLOC_FL_COLLAPSE_RANGE", 0x20: "FALLOC_FL_INSERT_RANGE"}
"""Those that only ext4 has, of the disks of nodes."""

_CHUNK_BYTES = 1 << 24
_fallocate = ctypes.CDLL(None).fallocate
_fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long)


def undo_of(descriptor: int, span: Span, size: int) -> list[Undo]:
    """Return how to undo a change of `span` in a file of `size` bytes; holes are not read."""
    at, end = span
    undo: list[Undo] = []
    while at < end:
        until = os.lseek(descriptor, at, os.SEEK_HOLE) if at < size else at
        if at < until:
            until = min(until, end, at + _CHUNK_BYTES)
            undo.append((at, until, size, os.pread(descriptor, until - at, at)))
        else:
            until = min(_next_data(descriptor, at, end), end) if at < size else end
            undo.append((at, until, size, b""))
        at = until
    return undo


def data_spans(descriptor: int, span: Span) -> Iterator[Span]:
    """Yield the parts of `span`, which is inside the file, that are no holes."""
    at, end = span
    while at < end and (at := _next_data(descriptor, at, end)) < end:
        first, at = at, min(os.lseek(descriptor, at, os.SEEK_HOLE), end)
        yield first, at


def punch(descriptor: int, span: Span) -> None:
    """Make `span` read as zeros: a hole, if the machine's file system can punch one."""
    first, end = span
    if _fallocate(descriptor, PUNCH_HOLE | KEEP_SIZE, first, end - first) != 0:
        for at in range(first, end, _CHUNK_BYTES):
            _write(descriptor, bytes(min(_CHUNK_BYTES, end - at)), at)


def undo_in_place(path: str, undo: Sequence[Undo]) -> None:
    """Undo the changes `undo`, given oldest first; the file gets the length before the oldest."""
    mode = stat.S_IMODE(os.stat(path).st_mode)
    if not mode & stat.S_IWUSR or not mode & stat.S_IRUSR:
        os.chmod(path, mode | stat.S_IRUSR | stat.S_IWUSR)
    descriptor = os.open(path, os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        length = undo[0][2]
        os.ftruncate(descriptor, length)
        for first, end, _, old in reversed(undo):
            _write(descriptor, old[: max(0, length - first)], first)
            if first + len(old) < min(end, length):
                _restore_hole(descriptor, (first + len(old), min(end, length)), length)
        os.fchmod(descriptor, mode)
    finally:
        os.close(descriptor)


def _restore_hole(descriptor: int, span: Span, length: int) -> None:
    """Punch `span`, with the rest of its first and last page if that has only zeros."""
    first, end = span
    start, stop = whole_pages(span, PAGE_BYTES)
    if not os.pread(descriptor, first - start, start).strip(b"\0"):
        first = start
    if not os.pread(descriptor, stop - end, end).strip(b"\0"):
        end = min(stop, length)
    punch(descriptor, (first, end))


def _next_data(descriptor: int, at: int, otherwise: int) -> int:
    try:
        return os.lseek(descriptor, at, os.SEEK_DATA)
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
        return otherwise


def _write(descriptor: int, data: bytes | bytearray, offset: int) -> None:
    done = 0
    while done < len(data):
        done += os.pwrite(descriptor, data[done:], offset + done)
