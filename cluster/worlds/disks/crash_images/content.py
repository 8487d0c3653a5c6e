"""The bytes of a file in memory, as copy-on-write pages. Pure. The disks that crashes could leave
are built from these, many of them for each recorded run.

A copy shares its pages, a hole takes no room, and a digest costs only what has changed since the
last one.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.spans import Span

_ZEROS = bytes(PAGE_BYTES)


class Content:
    """A file of `size` bytes. Pages are whole, with zeros after the end of the file."""

    __slots__ = ("_changed", "_digests", "_pages", "_sum", "size")

    def __init__(self) -> None:
        self.size = 0
        self._pages: dict[int, bytes] = {}
        self._digests: dict[int, int] = {}
        self._changed: dict[int, None] = {}
        """Pages whose digest is out of date."""
        self._sum = 0

    def copy(self) -> Content:
        """Return a file with the same bytes, which can change apart."""
        other = Content()
        other.size, other._sum = self.size, self.digest[1]
        other._pages, other._digests = self._pages.copy(), self._digests.copy()
        return other

    @property
    def digest(self) -> tuple[int, int]:
        """Equal for equal bytes, whether zeros are holes or not."""
        for number in self._changed:
            self._sum ^= self._digests.pop(number, 0)
            if (page := self._pages.get(number, _ZEROS)) != _ZEROS:
                hashed = sha1(page + number.to_bytes(8), usedforsecurity=False).digest()
                self._digests[number] = digest = int.from_bytes(hashed)
                self._sum ^= digest
        self._changed.clear()
        return self.size, self._sum

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Put `data` at `offset`; the file grows as far as needed."""
        end = offset + len(data)
        for number in range(offset // PAGE_BYTES, -(-end // PAGE_BYTES)) if data else ():
            start = number * PAGE_BYTES
            piece = bytes(data[max(0, start - offset) : start + PAGE_BYTES - offset])
            if len(piece) < PAGE_BYTES:
                page, at = self._pages.get(number, _ZEROS), max(0, offset - start)
                piece = page[:at] + piece + page[at + len(piece) :]
            # Logs that are filled with zeros ahead of time share one page, also when pickled.
            self._pages[number], self._changed[number] = _ZEROS if piece == _ZEROS else piece, None
        self.size = max(self.size, end if data else 0)

    def punch(self, span: Span) -> None:
        """Make `span` read as zeros, and whole pages in it a hole."""
        size = self.size
        for number in self._numbers(span):
            first = max(span[0], number * PAGE_BYTES)
            end = min(span[1], (number + 1) * PAGE_BYTES)
            if end - first < PAGE_BYTES:
                self.write(first, _ZEROS[: end - first])
            else:
                del self._pages[number]
                self._changed[number] = None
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
            run = b"".join([self._pages[number] for number in numbers[index:after]])
            yield at, until, run[at - start : until - start]
            at, index = until, after
        if at < end:
            yield at, end, b""

    def _numbers(self, span: Span) -> list[int]:
        """Return the pages with data that `span` touches, in order."""
        touched = range(span[0] // PAGE_BYTES, -(-span[1] // PAGE_BYTES) * (span[0] < span[1]))
        if len(touched) > len(self._pages):
            return sorted([number for number in self._pages if number in touched])
        return [number for number in touched if number in self._pages]
