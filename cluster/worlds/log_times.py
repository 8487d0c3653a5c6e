"""When each part of a node's log was written: the file ``node.times`` beside ``node.log``. Pure.

The timestamps in the logs of other people's programs have any form and any clock, or are missing.
So a run notes the times itself, and its page merges the logs by them.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from typing import NamedTuple, Protocol

import msgspec

LOG, TIMES = "node.log", "node.times"
BLOCK_BYTES = 1 << 20
MARKS_MAX = 1 << 17
_FIRST_GRAIN_NS = 100_000


class LogTimes(msgspec.Struct, frozen=True):
    """The bytes from ``offsets[i]`` to the next offset were written at ``times_ns[i]``.

    Times count from the beginning of the load, so those of the first start are negative. `size` is
    the length of the log that the offsets are valid for.
    """

    size: int
    offsets: list[int]
    times_ns: list[int]


class LogBlock(NamedTuple):
    """The bytes of a log from `start` on, and their `times` as readings of CLOCK_MONOTONIC."""

    start: int
    data: bytes
    times: LogTimes

    def time_of(self, offset: int) -> int:
        """Return when the byte at this offset of the log was written."""
        return self.times.times_ns[max(0, bisect_right(self.times.offsets, offset) - 1)]


class TimedLogs(Protocol):
    """The logs of the nodes while they grow."""

    def block(self, node: str, start: int) -> LogBlock:
        """Return up to `BLOCK_BYTES` from `start` on, none only at the end of the log. If the
        program has truncated its log to less than that, return its beginning.
        """


class LogMarks:
    """Collects the times of one log. Beyond `MARKS_MAX`, parts close in time become one."""

    def __init__(self) -> None:
        self._offsets, self._times_ns = array("q"), array("q")
        self._grain_ns = 1

    def add(self, offset: int, at_ns: int) -> None:
        """Note that the bytes from `offset` on are written now."""
        while self._offsets and self._offsets[-1] >= offset:  # the program has truncated its log
            self._offsets.pop()
            self._times_ns.pop()
        if not self._offsets or at_ns - self._times_ns[-1] >= self._grain_ns:
            self._offsets.append(offset)
            self._times_ns.append(at_ns)
        if len(self._offsets) > MARKS_MAX:
            self._coarsen()

    def block(self, start: int, data: bytes) -> LogBlock:
        """Return the `data` that the log has from `start` on, with their times."""
        end = start + len(data)
        first = max(0, bisect_right(self._offsets, start) - 1)
        marks = slice(first, max(first + 1, bisect_left(self._offsets, end)))
        times = LogTimes(end, [*self._offsets[marks]], [*self._times_ns[marks]])
        return LogBlock(start, data if times.offsets else b"", times)

    def encoded(self, size: int, began_ns: int, slowdown: int = 1) -> bytes:
        """Return the content of `TIMES` for a log of `size` bytes; the load began at `began_ns`."""
        times_ns = [(at_ns - began_ns) // slowdown for at_ns in self._times_ns]
        return msgspec.json.encode(LogTimes(size, [*self._offsets], times_ns))

    def _coarsen(self) -> None:
        marks = zip(self._offsets, self._times_ns, strict=True)
        self._offsets, self._times_ns = array("q"), array("q")
        self._grain_ns = max(_FIRST_GRAIN_NS, 2 * self._grain_ns)
        for offset, at_ns in marks:
            if not self._offsets or at_ns - self._times_ns[-1] >= self._grain_ns:
                self._offsets.append(offset)
                self._times_ns.append(at_ns)
