"""The bytes that a file had when its recording began. They stay where the recording has put them,
and are read when they are needed, so a large database takes no memory. Pure.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator
from functools import cached_property
from hashlib import sha1
from typing import Final

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.spans import Span

Read = Callable[[int, int], bytes]
"""Returns so many bytes of a recording's data, from a position."""
Extent = tuple[int, int, int]
"""First byte and end of a run of data in a file, and its position in the recording's data."""

WINDOW_BYTES: Final = 1 << 18
"""Files are copied and compared in *windows* of this size, which fit the processor's cache."""
ZERO_PAGE: Final = bytes(PAGE_BYTES)


def page_digest(number: int, page: bytes) -> int:
    """Return what a page adds to the digest of its file; zeros add nothing, like a hole."""
    if page == ZERO_PAGE:
        return 0
    return int.from_bytes(sha1(page + number.to_bytes(8), usedforsecurity=False).digest())


class OldBytes:
    """A file of `size` bytes, with holes between its `extents`, which are in order."""

    def __init__(self, size: int, extents: tuple[Extent, ...], read: Read) -> None:
        self.size, self._extents, self._read = size, extents, read

    @cached_property
    def digest(self) -> int:
        """That of all its pages."""
        total = 0
        for number in self.numbers((0, self.size)):
            total ^= page_digest(number, self.page(number))
        return total

    def page(self, number: int) -> bytes:
        """Return a whole page."""
        return self.read((number * PAGE_BYTES, (number + 1) * PAGE_BYTES))

    def read(self, span: Span) -> bytes:
        """Return the bytes of `span`, with zeros for holes and after the end."""
        parts, at = [], span[0]
        for first, end, position in self._within(span):
            parts += [bytes(first - at)] if first > at else []
            parts.append(self._read(end - first, position))
            at = end
        return b"".join([*parts, bytes(span[1] - at)] if at < span[1] else parts)

    def numbers(self, span: Span, unit_bytes: int = PAGE_BYTES) -> list[int]:
        """Return the pages, or other units, that have data within `span`, in order."""
        ranges = (
            range(first // unit_bytes, -(-end // unit_bytes))
            for first, end, _ in self._within(span)
        )
        return [*dict.fromkeys(number for numbers in ranges for number in numbers)]

    def _within(self, span: Span) -> Iterator[Extent]:
        after = bisect_right(self._extents, span[0], key=lambda extent: extent[1])
        for index in range(after, len(self._extents)):
            start, stop, position = self._extents[index]
            first, end = max(start, span[0]), min(stop, span[1])
            if first >= end:
                return
            yield first, end, position + first - start
