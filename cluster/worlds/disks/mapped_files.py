"""Finds what a traced program (a *guest*) has written to a file through mmap, by comparing the file
with a copy. Such writes make no system call, so the model of the disk would miss them.

Not every kernel can tell which pages were written, so each sync compares all data in its range.
That is a memcmp; only what has changed is read and recorded.
"""

from __future__ import annotations

import mmap
import os
from collections.abc import Callable, Iterator

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.spans import Span, whole_pages
from reprise.cluster.worlds.disks.mounted.sparse_file import data_spans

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
        self._view = memoryview(b"")
        """The whole file, in which chunks are compared without reading them."""

    def close(self) -> None:
        """Give up the file."""
        self._view = memoryview(b"")
        os.close(self.descriptor)

    def copy(self, span: Span = _ALL) -> None:
        """Note that the disk model knows the present content of `span`."""
        if self.writable:
            if span == _ALL:
                self._chunks.clear()
            self._chunks |= self._changed(span)

    def compare(self, overwritten: Callable[[Span, bytes], None], span: Span = _ALL) -> None:
        """Call `overwritten` with each page in `span` that has changed, and its earlier content."""
        for start, new in self._changed(span) if self.writable else ():
            old, self._chunks[start] = self._chunks.get(start, b""), new
            for at in range(0, len(new), PAGE_BYTES):
                before, now = old[at : at + PAGE_BYTES], new[at : at + PAGE_BYTES]
                if before.ljust(len(now), b"\0") != now:
                    blank = _ZEROS.startswith(before)
                    overwritten((start + at, start + at + len(now)), b"" if blank else before)

    def _changed(self, span: Span) -> Iterator[tuple[int, bytes]]:
        """Yield offset and content of the chunks with data in `span` that differ from the copy."""
        size = os.fstat(self.descriptor).st_size
        if size and size != len(self._view):
            self._view = memoryview(mmap.mmap(self.descriptor, size, prot=mmap.PROT_READ))
        first, end = whole_pages(span, _CHUNK_BYTES)
        chunks, view, done = self._chunks, self._view, first
        for at, until in data_spans(self.descriptor, (first, min(end, size))):
            for start in range(max(done, at - at % _CHUNK_BYTES), until, _CHUNK_BYTES):
                old, done = chunks.get(start, b""), start + _CHUNK_BYTES
                # To look at a hole through the mapping would fill it, which guests can see.
                is_whole = at <= start and done <= until and len(old) == _CHUNK_BYTES
                if is_whole and old.startswith(view[start:done]):
                    continue
                if (new := os.pread(self.descriptor, _CHUNK_BYTES, start)) != old:
                    yield start, new
