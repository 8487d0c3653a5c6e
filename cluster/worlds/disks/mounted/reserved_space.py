"""Tracks the space that programs have reserved with fallocate on a node's disk. Writes there must
succeed even under the fault of a full disk. Pure.

It is a hole in the real file: on ext4 the first write to either changes the file's blocks.
"""

from __future__ import annotations

from collections.abc import Iterable

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.spans import Span, merged, whole_pages


class ReservedSpace:
    """Spans of bytes, by inode."""

    def __init__(self) -> None:
        self._spans: dict[int, list[Span]] = {}

    def reserve(self, file: int, span: Span) -> None:
        """Record that `span` has blocks."""
        self._spans[file] = merged([*self._spans.get(file, ()), whole_pages(span, PAGE_BYTES)])

    def free(self, file: int, first: int = 0, end: int = 1 << 63) -> None:
        """Record that the whole pages of these bytes have lost their blocks."""
        first, end = first + -first % PAGE_BYTES, end - end % PAGE_BYTES
        if file not in self._spans or first >= end:
            return
        left = []
        for start, stop in self._spans.pop(file):
            left += [(start, min(stop, first)), (max(start, end), stop)]
        if left := [(start, stop) for start, stop in left if start < stop]:
            self._spans[file] = left

    def bytes_of(self, file: int) -> int:
        """Return how much a file has reserved."""
        return sum(end - first for first, end in self._spans.get(file, ()))

    def covers(self, file: int, span: Span, written: Iterable[Span]) -> bool:
        """Return whether each byte of `span` is reserved, or among those that were `written`."""
        spans = merged([*self._spans.get(file, ()), *written])
        return any(first <= span[0] and span[1] <= end for first, end in spans)
