"""`NodeLog`: reads parts of a node's stored log for a report, with the time at which each line was
written. Logs can be huge, so it never holds more than a part in memory.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple, Self

import msgspec
from msgspec.structs import replace

from reprise.cluster.backtraces import announces_uncaught
from reprise.cluster.worlds.log_times import LOG, TIMES, LogTimes
from reprise.cluster.worlds.system.log_search import BLOCK_BYTES, undecorated
from reprise.reports.log_without_events import LogWithoutEvents

_PAUSE_NS: Final = 100_000_000
"""What is added to a line after such a pause is a line of its own: some logs have no newlines."""


class Piece(NamedTuple):
    """A line, or a part of one, and the offset of its first byte."""

    offset: int
    data: bytes


class ReadLimit(NamedTuple):
    """How much may be read."""

    lines: int
    size: int

    def part(self, parts: int) -> "ReadLimit":
        return ReadLimit(max(1, self.lines // parts), max(1, self.size // parts))


class NodeLog:
    """The log of one node. Without `times` its lines cannot be merged with others. If it
    `has_events` of Raft, their lines are left out, and no offset counts them.
    """

    def __init__(
        self, node: str, path: Path, times: LogTimes | None, *, has_events: bool = False
    ) -> None:
        self.node, self.size, self.times = node, path.stat().st_size, times
        self._path = path
        self._view = view = LogWithoutEvents(path) if has_events else None
        if view is not None:
            self.size = view.size
            if times is not None:
                offsets = [*map(view.offset_of, times.offsets)]
                self.times = replace(times, offsets=offsets, size=view.offset_of(times.size))

    @classmethod
    def read(cls, folder: Path, *, has_events: bool = False) -> Self | None:
        """Return the log in the `folder` of a node; None if it has none, or an empty one."""
        path = folder / LOG
        # Pages are passed on, so a link must not bring another file of this machine into one.
        if folder.is_symlink() or path.is_symlink() or not path.is_file():
            return None
        size = path.stat().st_size
        log = cls(folder.name, path, _read_times(folder / TIMES, size), has_events=has_events)
        return log if log.size else None

    def time_of(self, offset: int) -> int:
        """Return when the byte at `offset` was written."""
        assert self.times is not None
        return self.times.times_ns[max(0, bisect_right(self.times.offsets, offset) - 1)]

    def offset_at(self, at_ns: int) -> int:
        """Return how long the log was at this time."""
        assert self.times is not None
        later = bisect_right(self.times.times_ns, at_ns)
        return self.times.offsets[later] if later < len(self.times.offsets) else self.size

    def whole(self, room: ReadLimit) -> list[Piece]:
        """Return all lines; none if they need more than this `room`."""
        if self.size > room.size:
            return []
        pieces = self.after(0, ReadLimit(room.lines + 1, room.size))
        return pieces if len(pieces) <= room.lines else []

    def after(self, offset: int, room: ReadLimit) -> list[Piece]:
        """Return the first lines from `offset` on."""
        data = self._bytes(offset, room.size)
        rest = data.split(b"\n", room.lines)[room.lines :]
        pieces = [*self._pieces(offset, data[: len(data) - sum(map(len, rest))])]
        is_cut = not rest and offset + len(data) < self.size and not data.endswith(b"\n")
        return (pieces[:-1] if is_cut and len(pieces) > 1 else pieces)[: room.lines]

    def before(self, offset: int, room: ReadLimit) -> list[Piece]:
        """Return the last lines before `offset`."""
        start = max(0, offset - room.size)
        data = self._bytes(start, offset - start)
        skipped = sum(map(len, data.rsplit(b"\n", room.lines + 1)[: -room.lines - 1]))
        pieces = [*self._pieces(start + skipped, data[skipped:])]
        return (pieces[1:] if start + skipped and len(pieces) > 1 else pieces)[-room.lines :]

    def find(self, lines: Sequence[str]) -> Mapping[str, int]:
        """Return the offsets of `lines`, which `find_matches` has found in this order."""
        offsets: dict[str, int] = {}
        with self._open() as log:
            for line in dict.fromkeys(lines):
                # That function shortens lines, and adds the exception to one about a thread.
                text = line.removeprefix("...").partition("\ufffd")[0]
                text = text.partition(": ")[0] if announces_uncaught(text) else text
                if (offset := _find(log, text.encode())) < 0:
                    break
                offsets[line] = log.seek(offset)
        return offsets

    def blocks(self, start: int, end: int) -> Iterator[Piece]:
        """Yield the bytes between two offsets. A block ends with a line, unless that is huge."""
        with self._open() as log:
            log.seek(start)
            while (offset := log.tell()) < end and (
                block := log.read(min(BLOCK_BYTES, end - offset))
            ):
                rest = b"" if block.endswith(b"\n") else log.readline(BLOCK_BYTES)
                yield Piece(offset, block + rest)

    def _open(self) -> BinaryIO:
        return self._view.open() if self._view else self._path.open("rb")

    def _bytes(self, offset: int, size: int) -> bytes:
        with self._open() as log:
            log.seek(offset)
            return log.read(size)

    def _pieces(self, offset: int, data: bytes) -> Iterator[Piece]:
        at = 0
        while at < len(data):
            end = data.find(b"\n", at) + 1 or len(data)
            if self.times is not None:
                offsets, times_ns = self.times.offsets, self.times.times_ns
                later = bisect_left(times_ns, self.time_of(offset + at) + _PAUSE_NS)
                end = min(end, offsets[later] - offset) if later < len(offsets) else end
            yield Piece(offset + at, data[at:end])
            at = end


def _read_times(path: Path, size: int) -> LogTimes | None:
    """Return the times of a log of this `size`; None if they are missing, damaged or outdated."""
    try:
        times = msgspec.json.decode(path.read_bytes(), type=LogTimes)
    except (OSError, msgspec.DecodeError):
        return None
    in_order = all(column == sorted(column) for column in (times.offsets, times.times_ns))
    fits = times.size <= size and len(times.offsets) == len(times.times_ns) > 0
    return times if in_order and fits else None


def _find(log: BinaryIO, text: bytes) -> int:
    """Return the offset of the next line with `text`; -1 if there is none."""
    while block := log.read(BLOCK_BYTES) + log.readline(BLOCK_BYTES):
        if text not in undecorated(block):
            continue
        offset = log.tell() - len(block)
        for line in block.split(b"\n"):
            if text in undecorated(line):
                return offset
            offset += len(line) + 1
    return -1
