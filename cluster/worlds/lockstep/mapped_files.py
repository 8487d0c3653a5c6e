"""Finds what guests have written to files through shared memory, by comparing the files with
copies.
"""

from __future__ import annotations

import os
from collections.abc import Callable

from cluster.worlds.host.power_disk.spans import PAGE_BYTES, Span, whole_pages
from cluster.worlds.host.power_disk.sparse_file import undo_of

_CHUNK_BYTES = 16 * PAGE_BYTES
_ZEROS = bytes(_CHUNK_BYTES)
_ALL: Span = (0, 1 << 62)


class MappedFile:
    """A file that a guest has mapped. Call `compare` before it is synced or changed in another way,
    and `copy` after such a change.
    """

    def __init__(self, descriptor: int) -> None:
        """The object owns `descriptor`, which can read."""
        self.descriptor = descriptor
        self.writable = False
        """Whether a mapping can write; only then is there a copy."""
        self._chunks: dict[int, bytes] = {}
        """Offset -> the content as the disk model knows it; holes are left out."""

    def copy(self, span: Span = _ALL) -> None:
        """Note that the disk model knows the present content of `span`."""
        if self.writable:
            if span == _ALL:
                self._chunks.clear()
            self._chunks |= self._read(span)

    def compare(self, overwritten: Callable[[Span, bytes], None], span: Span = _ALL) -> None:
        """Call `overwritten` with each page in `span` that has changed, and its earlier content."""
        for start, new in self._read(span).items() if self.writable else ():
            old = self._chunks.get(start, b"")
            if old == new:
                continue
            self._chunks[start] = new
            for at in range(0, len(new), PAGE_BYTES):
                before, now = old[at : at + PAGE_BYTES], new[at : at + PAGE_BYTES]
                if before.ljust(len(now), b"\0") != now:
                    blank = _ZEROS.startswith(before)
                    overwritten((start + at, start + at + len(now)), b"" if blank else before)

    def _read(self, span: Span) -> dict[int, bytes]:
        size = os.fstat(self.descriptor).st_size
        first, end = whole_pages(span, _CHUNK_BYTES)
        starts = {
            start: None
            for at, until, _, data in undo_of(self.descriptor, (first, min(end, size)), size)
            if data
            for start in range(at - at % _CHUNK_BYTES, until, _CHUNK_BYTES)
        }
        return {start: os.pread(self.descriptor, _CHUNK_BYTES, start) for start in starts}
