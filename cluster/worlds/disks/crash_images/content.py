"""The bytes of a file in memory, as copy-on-write pages. Pure. The disks that crashes could leave
are built from these, many of them for each recorded run.

A copy shares its pages, a hole takes no room, and a digest costs only what has changed since the
last one. An old file has only the pages in memory that have changed.
"""

from __future__ import annotations

from collections.abc import Iterator

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.crash_images.old_bytes import (
    WINDOW_BYTES,
    ZERO_PAGE,
    OldBytes,
    page_digest,
)
from reprise.cluster.worlds.disks.mounted.spans import Span

_WINDOW_PAGES = WINDOW_BYTES // PAGE_BYTES


class Content:
    """A file of `size` bytes. Pages are whole, with zeros after the end of the file."""

    __slots__ = ("_changed", "_digests", "_old", "_pages", "_replaced", "_sum", "size")

    def __init__(self, old: OldBytes | None = None) -> None:
        self.size = old.size if old else 0
        self._old = old
        self._replaced: set[int] = set()
        """The pages in which `_old` no longer counts."""
        self._pages: dict[int, bytes] = {}
        self._digests: dict[int, int] = {}
        self._changed: dict[int, None] = {}
        """Pages whose digest is out of date."""
        self._sum = 0

    def copy(self) -> Content:
        """Return a file with the same bytes, which can change apart."""
        other = Content(self._old)
        other.size, other._sum = self.size, self._own_sum()
        other._replaced = self._replaced.copy()
        other._pages, other._digests = self._pages.copy(), self._digests.copy()
        return other

    @property
    def digest(self) -> tuple[int, int]:
        """Equal for equal bytes, whether zeros are holes or not."""
        return self.size, self._own_sum() ^ (self._old.digest if self._old else 0)

    @property
    def is_old(self) -> bool:
        """Whether its recording began with it."""
        return self._old is not None

    def windows(self) -> list[int]:
        """Return the windows that may have data, in order."""
        old = self._old.numbers((0, self.size), WINDOW_BYTES) if self._old else []
        return sorted({*old, *(number // _WINDOW_PAGES for number in self._pages)})

    def changed_windows(self) -> set[int]:
        """Return the windows that may differ from those of the old file."""
        return {number // _WINDOW_PAGES for number in (*self._pages, *self._replaced)}

    def window(self, window: int) -> bytes:
        """Return the bytes of a window, with zeros for holes."""
        first, pages = window * WINDOW_BYTES, range(_WINDOW_PAGES)
        span = first, max(first, min(first + WINDOW_BYTES, self.size))
        if self._old and self._replaced.isdisjoint(first // PAGE_BYTES + page for page in pages):
            return self._old.read(span)
        return b"".join([data or bytes(end - at) for at, end, data in self.pieces(span)])

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Put `data` at `offset`; the file grows as far as needed."""
        end = offset + len(data)
        for number in range(offset // PAGE_BYTES, -(-end // PAGE_BYTES)) if data else ():
            start = number * PAGE_BYTES
            piece = bytes(data[max(0, start - offset) : start + PAGE_BYTES - offset])
            if len(piece) < PAGE_BYTES:
                page, at = self._page(number), max(0, offset - start)
                piece = page[:at] + piece + page[at + len(piece) :]
            # Logs that are filled with zeros ahead of time share one page, also when pickled.
            self._pages[number] = ZERO_PAGE if piece == ZERO_PAGE else piece
            self._note_change(number)
        self.size = max(self.size, end if data else 0)

    def punch(self, span: Span) -> None:
        """Make `span` read as zeros, and whole pages in it a hole."""
        size = self.size
        for number in self._numbers(span):
            first = max(span[0], number * PAGE_BYTES)
            end = min(span[1], (number + 1) * PAGE_BYTES)
            if end - first < PAGE_BYTES:
                self.write(first, ZERO_PAGE[: end - first])
            else:
                self._pages.pop(number, None)
                self._note_change(number)
        self.size = size

    def resize(self, size: int) -> None:
        """Set the length."""
        if size < self.size:
            self.punch((size, self.size + -self.size % PAGE_BYTES))
        self.size = size

    def pieces(self, span: Span) -> Iterator[tuple[int, int, bytes]]:
        """Yield first byte, end and content of each run of data in `span`, and of each hole."""
        at, end = span
        numbers = self._numbers((at, min(end, self.size)))
        index = 0
        while index < len(numbers):
            after = index + 1
            while after < len(numbers) and numbers[after] == numbers[after - 1] + 1:
                after += 1
            start = numbers[index] * PAGE_BYTES
            if at < start:
                yield at, start, b""
                at = start
            until = min(end, self.size, start + (after - index) * PAGE_BYTES)
            run = self._run(numbers[index:after])
            yield at, until, run[at - start : until - start]
            at, index = until, after
        if at < end:
            yield at, end, b""

    def _numbers(self, span: Span) -> list[int]:
        """Return the pages with data that `span` touches, in order."""
        touched = range(span[0] // PAGE_BYTES, -(-span[1] // PAGE_BYTES) * (span[0] < span[1]))
        if len(touched) > len(self._pages):
            numbers = [number for number in self._pages if number in touched]
        else:
            numbers = [number for number in touched if number in self._pages]
        if self._old:
            old = self._old.numbers((touched.start * PAGE_BYTES, touched.stop * PAGE_BYTES))
            numbers += [number for number in old if number not in self._replaced]
        return sorted(numbers)

    def _page(self, number: int) -> bytes:
        if self._old and number not in self._replaced:
            return self._old.page(number)
        return self._pages.get(number, ZERO_PAGE)

    def _run(self, numbers: list[int]) -> bytes:
        """Return pages that follow each other."""
        if self._old and self._replaced.isdisjoint(numbers):
            return self._old.read((numbers[0] * PAGE_BYTES, (numbers[-1] + 1) * PAGE_BYTES))
        return b"".join(map(self._page, numbers))

    def _note_change(self, number: int) -> None:
        self._changed[number] = None
        if self._old and number not in self._replaced:
            self._replaced.add(number)
            self._digests[number] = page_digest(number, self._old.page(number))

    def _own_sum(self) -> int:
        """Return by what the digest differs from that of the old file."""
        for number in self._changed:
            self._sum ^= self._digests.pop(number, 0)
            if digest := page_digest(number, self._page(number)):
                self._digests[number] = digest
                self._sum ^= digest
        self._changed.clear()
        return self._sum
