"""The undo log of a disk that simulates power losses: for each file, the bytes that un-synced
writes have replaced, oldest first.

Pure; a file is its inode number. `spans` decides what survives.

Memory is bounded: if a file has more un-synced work than the limits below, the older half counts as
written back, as in a kernel that runs out of memory for dirty pages. `written_back` counts how
often.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from reprise.cluster.power_loss import Undo
from reprise.cluster.worlds.disks.mounted.spans import Span, outside, stored_by_cut, whole_pages

_RECORDS_MAX = 1 << 16
_REPLACED_BYTES_MAX = 256 << 20
APPENDS_APART = 64
"""Enough for a power loss to fall between two appends, and few enough to cost nothing."""

FileState = tuple[list[Undo], list[Undo], tuple[int, list[Undo]] | None]
"""All that `UnsyncedBytes` knows about one file."""


class UnsyncedBytes:
    """Un-synced writes by file. Call `changing` before every write, `resizing` before
    a truncate.
    """

    def __init__(
        self,
        *,
        records_max: int = _RECORDS_MAX,
        replaced_bytes_max: int = _REPLACED_BYTES_MAX,
        page_bytes: int = 1,
        appends_apart: int = 0,
    ) -> None:
        """The limits apply to each file: the number of its records, and the bytes in them.

        A sync stores whole pages of `page_bytes`. Appends in a row become one record once a file
        has more than `appends_apart` records.
        """
        self.written_back = 0
        self.unwritten: set[int] = set()
        """Files of which `store_growth` has stored the length, and no sync the bytes."""
        self._appends_apart = appends_apart
        self._records_max = records_max
        self._replaced_bytes_max = replaced_bytes_max
        self._page_bytes = page_bytes
        self._files: dict[int, list[Undo]] = {}
        self._replaced: dict[int, int] = {}
        self._dropped: dict[int, list[Undo]] = {}
        """What failed fsyncs should have stored."""
        self._resized: dict[int, tuple[int, list[Undo]]] = {}
        """File -> the length that was set last, and its records without those of truncates."""

    @property
    def clean(self) -> bool:
        """Return whether every byte is durable."""
        return not self._files and not self._dropped

    def changing(self, file: int, undo: Undo) -> None:
        """Record a change of `file` before it is made; `undo` holds the current content."""
        if file in self._resized:
            _append(self._resized[file][1], undo, self._appends_apart)
        self._add(file, [undo])

    def resizing(self, file: int, undo: Sequence[Undo], size: int) -> None:
        """Record that the length of `file` is set to `size`; `undo` covers what comes or goes."""
        writes = self._resized[file][1] if file in self._resized else [*self._files.get(file, ())]
        if size < undo[0][2]:
            shortest = min(length for _, _, length, _ in self._files.get(file, undo))
            first = stored_by_cut(size, shortest, self._page_bytes)
            writes = outside(writes, [(first, undo[0][2])], size)
        self._resized[file] = (size, writes)
        self._add(file, undo)

    def store_lengths(self, only: int | None = None) -> None:
        """Make the truncates of all files durable, or of `only` one, but not their writes."""
        for file in [inode for inode in self._resized if only in (None, inode)]:
            length, writes = self._resized.pop(file)
            if file not in self._dropped:
                self._set(file, outside(writes, [], length))

    def store_growth(self, file: int) -> None:
        """Make the present length of `file` durable, but not its writes: they can leave zeros."""
        if file in self._dropped:
            return
        self.store_lengths(file)
        if records := self._files.get(file):
            length = max(records[0][2], *(end for _, end, _, _ in records))
            self._set(file, outside(records, [], length))
            self.unwritten.add(file)

    def resized(self) -> list[int]:
        """Return the files with a truncate that is not durable."""
        return [*self._resized]

    def state(self, file: int) -> FileState:
        """Return a copy of what is known about `file`, for one `restore`."""
        resized = self._resized.get(file)
        copy = (resized[0], [*resized[1]]) if resized else None
        return [*self._files.get(file, ())], [*self._dropped.get(file, ())], copy

    def restore(self, file: int, state: FileState) -> None:
        """Go back to an earlier `state` of `file`."""
        records, dropped, resized = state
        self._set(file, records)
        self._dropped.pop(file, None)
        self._resized.pop(file, None)
        if dropped:
            self._dropped[file] = dropped
        if resized:
            self._resized[file] = resized

    def needs_blocks(self, file: int, span: Span | None = None) -> bool:
        """Return whether un-synced writes, of those in `span`, have filled a hole or appended."""
        return any(
            first + len(old) < end and (not span or (first + len(old) < span[1] and span[0] < end))
            for first, end, _, old in self._files.get(file, ())
        )

    def synced(
        self, file: int, read: Callable[[], bytearray] | None = None, *, size: int | None = None
    ) -> None:
        """Record a successful sync of the file.

        What an earlier failed sync dropped stays lost unless it was written again; to tell, give
        the file's `size`, or `read` for its content. Without them such a file stays un-synced.
        """
        if file in self._dropped:
            size = len(read()) if read else size
            if size is None:
                return
            self._store_again(file, size)
        self._resized.pop(file, None)
        self._set(file, [])

    def synced_span(self, file: int, span: Span, size: int) -> None:
        """Record a successful sync of only `span` of a file of `size` bytes."""
        if file in self._dropped:
            self.synced(file, size=size)
            return
        self.store_lengths(file)
        if records := self._files.get(file):
            first, end = whole_pages(span, self._page_bytes)
            length = max(records[0][2], min(end, size)) if first < size else records[0][2]
            self._set(file, outside(records, [(first, end)], length))

    def records(self, file: int) -> int:
        """Return how many records a sync of the file would store."""
        return len(self._files.get(file, ()))

    def doom(self, file: int) -> None:
        """Record a failed sync of the file: what it should have stored is dropped."""
        if file in self._files:
            self._dropped[file] = [*self._dropped.get(file, ()), *self._files.pop(file)]
            self._resized.pop(file, None)
            self._replaced.pop(file, None)

    def gone(self, file: int) -> None:
        """Forget a deleted file; its inode number may be reused."""
        self._dropped.pop(file, None)
        self.synced(file)

    def lost_power(self) -> None:
        """Record a power loss: everything that survived is durable."""
        self._files.clear()
        self._replaced.clear()
        self._dropped.clear()
        self._resized.clear()
        self.unwritten.clear()

    def files(self) -> dict[int, tuple[list[Undo], list[Undo]]]:
        """Return what un-synced writes replaced in each file, oldest first: those that an fsync may
        still store, and those that a failed one dropped.
        """
        inodes = {**self._files, **self._dropped}
        return {
            inode: (self._files.get(inode, []), self._dropped.get(inode, [])) for inode in inodes
        }

    def range(self, file: int) -> tuple[int, int]:
        """Return first byte and end of the un-synced part of a file in `files`."""
        records = [*self._files.get(file, ()), *self._dropped.get(file, ())]
        return min(record[0] for record in records), max(record[1] for record in records)

    def _add(self, file: int, undo: Sequence[Undo]) -> None:
        records = self._files.setdefault(file, [])
        for record in undo:
            _append(records, record, self._appends_apart)
        total = self._replaced[file] = self._replaced.get(file, 0) + sum(len(u[3]) for u in undo)
        if len(records) > self._records_max or total > self._replaced_bytes_max:
            self.written_back += 1
            self.store_lengths(file)
            records = self._files.get(file, [])
            self._set(file, records[(len(records) + 1) // 2 :])

    def _set(self, file: int, records: list[Undo]) -> None:
        if records:
            self._files[file] = records
            self._replaced[file] = sum(len(old) for _, _, _, old in records)
        else:
            self.unwritten.discard(file)
            self._files.pop(file, None)
            self._replaced.pop(file, None)

    def _store_again(self, file: int, size: int) -> None:
        """Take the pages that were written again out of what failed syncs have dropped."""
        dropped = self._dropped.pop(file)
        length, stored = dropped[0][2], []
        for first, end, _, _ in self._files.get(file, ()):
            stored.append(whole_pages((first, end), self._page_bytes))
            length = size if end > size else max(length, min(stored[-1][1], size))
        left = [
            record for record in outside(dropped, stored, length) if record[0] < max(length, size)
        ]
        if left:
            self._dropped[file] = left


def _append(records: list[Undo], undo: Undo, apart: int) -> None:
    """Add `undo` to `records`; after the first `apart`, appends in a row are one record."""
    first, end, length, old = undo
    if not old and first == length and len(records) > apart and records[-1][1] == length:
        start, _, old_length, replaced = records[-1]
        records[-1] = (start, end, old_length, replaced)
    else:
        records.append(undo)
