"""The file into which a node's FUSE disk streams its operations while a run is recorded, and the
reader that turns it into a `FileRecording`. The disks that a crash could have left are built from
that.

It lasts for one run and is never stored, so its format may change.
"""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable
from contextlib import suppress
from typing import IO, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.disks.recorded_operations import CallStack, FileOperation, FileRecording

OPERATIONS_MAX: Final = 100_000
BYTES_MAX: Final = 128 << 20
"""The limits for one disk, without the files that it begins with. A search holds the recordings of
all nodes in memory.
"""


class StreamEnd(msgspec.Struct, frozen=True):
    """The last record. With a `reason`, the disk has gone on after `at_ns` (CLOCK_MONOTONIC)."""

    at_ns: int
    reason: str = ""


class Streamed(msgspec.Struct, frozen=True):
    """What one disk has recorded. The positions in its operations are those of `data`, but for the
    old bytes that `read_stream` has handed on.
    """

    recording: FileRecording
    data: bytes
    cut: StreamEnd

    def read(self, size: int, position: int) -> bytes:
        """See `ReplayedDisk`."""
        return self.data[position : position + size]


class StreamWriter:
    """Writes operations until a limit is reached."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._operations = self._bytes = 0
        self._has_begun = False

    def add(self, operation: FileOperation, data: bytes = b"") -> None:
        """Append an operation with the bytes that it writes."""
        if self._file.closed:
            return
        # Some programs fill their logs with zeros ahead of time, so only their number is kept.
        is_blank = data == bytes(len(data))
        if self._has_begun:
            self._operations += 1
            self._bytes += 0 if is_blank else len(data)
        self._has_begun |= operation.kind == "sync"
        if self._operations > OPERATIONS_MAX or self._bytes > BYTES_MAX:
            limits = f"{OPERATIONS_MAX:,} operations or {BYTES_MAX >> 20} MiB"
            self.close(f"passed the limit of {limits}", operation.at_ns)
            return
        try:
            pickle.dump((operation, len(data) if is_blank else data), self._file)
        except OSError:  # a full disk of ours must not fail the program's write
            with suppress(OSError):
                self._file.close()

    def close(self, reason: str = "", at_ns: int = 0) -> None:
        """End the stream, unless it has ended."""
        if not self._file.closed:
            with suppress(OSError), self._file:
                pickle.dump((StreamEnd(at_ns or time.monotonic_ns(), reason), 0), self._file)


def read_stream(file: IO[bytes], keep_old: Callable[[bytes], int] | None = None) -> Streamed:
    """Return what `file` holds. Its first ``sync`` ends the files that the disk began with.

    `keep_old` stores their bytes, and returns the position. Without it they stay in memory, as far
    as the limit allows.
    """
    operations: list[FileOperation] = []
    data = bytearray()
    zeros_at = zeros = start = 0
    while True:
        try:
            record, written = pickle.load(file)  # noqa: S301 - from our own daemon
            if isinstance(written, bytes) and keep_old and not start:
                record, written = replace(record, data_at=keep_old(written)), 0
        except (EOFError, pickle.UnpicklingError, OSError):
            at_ns = operations[-1].at_ns if operations else 0
            record = StreamEnd(at_ns, "could not be written to the temporary folder")
        if not start and len(data) > BYTES_MAX:
            reason = f"began with more than {BYTES_MAX >> 20} MiB, too much for other machines"
            record = StreamEnd(record.at_ns, reason)
        if isinstance(record, StreamEnd):
            break
        if isinstance(written, bytes):
            record = replace(record, data_at=len(data))
            data += written
        elif written:
            if written > zeros:
                zeros_at, zeros = len(data), 2 * written
                data += bytes(zeros)
            record = replace(record, data_at=zeros_at)
        operations.append(record)
        if not start and record.kind == "sync":
            start = len(operations)
    start = start or len(operations)
    recording = FileRecording(operations=operations, start=start, data="", stacks=[CallStack()])
    return Streamed(recording, bytes(data), record)
