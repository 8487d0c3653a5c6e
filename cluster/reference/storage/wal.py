"""`WriteAheadLog`: an append-only log of opaque records on a `Disk`, in segments.

`wal_frames` has the encoding; `cluster.reference.node.journal` defines the records.

The order of operations makes the log durable:

* `append` writes one frame; with `sync` an fsync follows, and only then is the frame claimed as
  durable;
* a new segment starts after the old one is completely fsynced, and its name is durable before any
  record in it is claimed;
* old segments are removed one by one, oldest first, each with a directory sync, so that the
  remaining ones are always consecutive;
* recovery writes the last segment again and fsyncs it before `open` returns: a killed process
  leaves records that are visible but not durable, and after a failed fsync the kernel has marked
  them clean, so that an fsync alone would not store them.

Recovery truncates a torn tail. It refuses damage in the middle, because the records after it were
acknowledged. A device error is final: it is unknown which bytes are durable (fsyncgate), so the log
must not be used any more.
"""

from __future__ import annotations

import errno
import itertools
from collections.abc import Sequence
from contextlib import closing
from typing import NoReturn

from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.directories import make_directories
from reprise.cluster.reference.storage.disk import Disk, DiskFile
from reprise.cluster.reference.storage.wal_frames import (
    SEGMENT_HEADER_BYTES,
    Record,
    decode_segment_header,
    encode_frame,
    encode_segment_header,
    find_later_durable_frame,
    read_frames,
)

__all__ = ["LogDamaged", "LogFailed", "Record", "WriteAheadLog"]

_SUFFIX = ".wal"


class LogDamaged(Exception):
    """Durable records are damaged or missing; the log is refused and left unchanged.

    The message names the file and the byte. The node must not vote with a truncated log: delete its
    directory and add it to the cluster under a new name.
    """


class LogFailed(Exception):
    """The disk failed (EIO, ENOSPC). This is final: every later call raises it again."""


class WriteAheadLog:
    """The log. Use `WriteAheadLog.open` to create one.

    `torn_bytes` is the size of the torn tail that `open` truncated.
    """

    def __init__(self, disk: Disk, directory: str, probe: Probe, segment_bytes: int) -> None:
        self._disk = disk
        self._directory = directory
        self._probe = probe
        self._segment_bytes = segment_bytes
        self._failure: OSError | None = None
        self._file: DiskFile | None = None
        self._base = 0
        self._size = 0
        """The offset in the current segment for the next frame."""
        self._horizon = 0
        """Every byte below this position is on stable storage."""
        self._segments: list[int] = []
        self.torn_bytes = 0

    @classmethod
    def open(
        cls, disk: Disk, directory: str, probe: Probe, segment_bytes: int
    ) -> tuple[WriteAheadLog, list[Record]]:
        """Open the log in `directory`, or create it; return it and all its records.

        `segment_bytes` is the size for `full`. Raise LogDamaged, or LogFailed if the disk fails.
        """
        log = cls(disk, directory, probe, segment_bytes)
        try:
            make_directories(disk, directory)
            records = log._recover()
        except OSError as error:
            log.close()
            log._fail(error)
        probe.claim("D5", directory)
        return log, records

    @property
    def current_segment(self) -> int:
        """The number of the segment for the next record."""
        return self._segments[-1]

    @property
    def segments(self) -> tuple[int, ...]:
        """The consecutive numbers of all segments; the last one is the current segment."""
        return tuple(self._segments)

    @property
    def full(self) -> bool:
        """Whether the current segment has reached `segment_bytes`: call `roll`."""
        return self._size >= self._segment_bytes

    def append(self, records: Sequence[Record], *, sync: bool) -> None:
        """Write `records` as one frame: after a power loss either all or none of them exist.

        With `sync` they and all earlier records are durable on return. Raise LogFailed.
        """
        probe = self._probe
        probe.reach("wal.before_append")
        file = self._usable()
        try:
            frame = encode_frame(records, self._base + self._size, self._horizon)
            if probe.armed("wal.torn_tail"):
                half = len(frame) // 2
                file.write(self._size, frame[:half])
                probe.reach("wal.torn_tail")
                file.write(self._size + half, frame[half:])
            else:
                file.write(self._size, frame)
            self._size += len(frame)
            probe.reach("wal.after_write_before_fsync")
            if sync:
                file.fsync()
                self._horizon = self._base + self._size
        except OSError as error:
            self._fail(error)
        if sync:
            probe.reach("wal.after_fsync")
            probe.claim("D5", self._directory)

    def sync(self) -> None:
        """Make all appended records durable. Raise LogFailed."""
        file = self._usable()
        try:
            file.fsync()
        except OSError as error:
            self._fail(error)
        self._horizon = self._base + self._size
        self._probe.reach("wal.after_fsync")
        self._probe.claim("D5", self._directory)

    def roll(self, records: Sequence[Record]) -> int:
        """Start a new segment with the first frame `records`, durably; return its number.

        If `records` contain everything that is still needed from the older segments, those may be
        released. Raise LogFailed.
        """
        self._usable()
        try:
            self._begin_segment()
        except OSError as error:
            self._fail(error)
        self.append(records, sync=True)
        return self.current_segment

    def release(self, before_segment: int) -> None:
        """Remove all segments below `before_segment`, except the current one. Raise LogFailed."""
        self._usable()
        try:
            while len(self._segments) > 1 and self._segments[0] < before_segment:
                self._disk.unlink(self._path(self._segments[0]))
                self._disk.fsync_dir(self._directory)
                del self._segments[0]
        except OSError as error:
            self._fail(error)

    def close(self) -> None:
        """Close the file without a sync. A second call does nothing."""
        if self._file is not None:
            self._file.close()

    # -- segments
    # -----------------------------------------------------------------------------------

    def _begin_segment(self) -> DiskFile:
        """Sync the current segment, then create the next one, durable and empty."""
        base = self._base
        number = 1
        if self._file is not None:
            self._file.fsync()
            self._file.close()
            base += self._size
            number = self.current_segment + 1
        file = self._file = self._disk.open(self._path(number), create=True)
        file.truncate(0)
        self._probe.reach("segment.created")
        file.write(0, encode_segment_header(number, base))
        self._probe.reach("segment.written")
        file.fsync()
        self._disk.fsync_dir(self._directory)
        self._probe.claim("D5", self._directory)
        self._segments.append(number)
        self._base = base
        self._size = SEGMENT_HEADER_BYTES
        self._horizon = base + SEGMENT_HEADER_BYTES
        return file

    def _path(self, number: int) -> str:
        return f"{self._directory}/{number:08d}{_SUFFIX}"

    def _usable(self) -> DiskFile:
        if self._failure is not None or self._file is None:
            raise LogFailed(f"{self._directory}: the log is finished") from self._failure
        return self._file

    def _fail(self, error: OSError) -> NoReturn:
        self._failure = error
        raise LogFailed(f"{self._directory}: {error}") from error

    # -- recovery
    # -----------------------------------------------------------------------------------

    def _recover(self) -> list[Record]:
        numbers = self._present_segments()
        unfinished = bool(numbers) and self._is_unfinished(self._path(numbers[-1]))
        if unfinished:
            self._disk.unlink(self._path(numbers.pop()))
        records: list[Record] = []
        for number in numbers:
            sealed = unfinished or number < numbers[-1]
            records += self._read_segment(number, sealed=sealed)
        self._disk.fsync_dir(self._directory)
        if numbers:
            self._take_over()
        else:
            self._begin_segment()
        return records

    def _present_segments(self) -> list[int]:
        """Return the segment numbers on disk. Raise LogDamaged if one between them is missing."""
        names = [name for name in self._disk.list(self._directory) if name.endswith(_SUFFIX)]
        numbers = [int(name.removesuffix(_SUFFIX)) for name in names]
        for before, after in itertools.pairwise(numbers):
            if after != before + 1:
                raise _damaged(self._path(before + 1), 0, "the segment is missing")
        return numbers

    def _is_unfinished(self, path: str) -> bool:
        """Whether the newest segment has no valid header, because its creation was interrupted."""
        data = self._read(path)
        if decode_segment_header(data) is not None:
            return False
        if len(data) > SEGMENT_HEADER_BYTES:
            raise _damaged(path, 0, "the header of a segment with records is damaged")
        self.torn_bytes += len(data)
        return True

    def _read_segment(self, number: int, *, sealed: bool) -> list[Record]:
        path = self._path(number)
        data = self._read(path)
        header = decode_segment_header(data)
        if header is None or header[0] != number:
            raise _damaged(path, 0, "the segment's header is damaged")
        base = header[1]
        if self._segments and base != self._base + self._size:
            raise _damaged(path, 0, "the segment does not begin where the one before it ends")
        records, end = read_frames(data, base)
        if end < len(data):
            self._judge_tail(path, data, base, end, sealed=sealed)
        self._segments.append(number)
        self._base, self._size = base, end
        return records

    def _judge_tail(self, path: str, data: bytes, base: int, end: int, *, sealed: bool) -> None:
        """Raise LogDamaged unless the bytes after `end` are the torn tail of the log.

        A sealed segment has no torn tail: it was completely fsynced before the next one was
        created.
        """
        if sealed:
            raise _damaged(path, end, "a frame is damaged, and a later segment was begun")
        later = find_later_durable_frame(data, base, end)
        if later is not None:
            reason = f"a frame is damaged, and the one at byte {later} was written after its fsync"
            raise _damaged(path, end, reason)
        self.torn_bytes += len(data) - end

    def _take_over(self) -> None:
        """Continue the last segment: truncate its torn tail and make the rest durable."""
        file = self._file = self._disk.open(self._path(self.current_segment))
        file.truncate(self._size)
        file.write(0, file.read(0, self._size))
        file.fsync()
        self._horizon = self._base + self._size

    def _read(self, path: str) -> bytes:
        with closing(self._disk.open(path)) as file:
            size = file.size()
            data = file.read(0, size)
        if len(data) < size:
            raise OSError(errno.EIO, f"read {len(data)} of {size} bytes", path)
        return data


def _damaged(path: str, offset: int, reason: str) -> LogDamaged:
    return LogDamaged(
        f"{path}: byte {offset}: {reason}; this log was durable once, so it is refused: "
        "wipe the node and let it join again under a new name"
    )
