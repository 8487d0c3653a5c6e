"""Computes the files (the *image*) that a crash leaves if it loses certain unsynced operations of a
recorded run, by the rules of ext4. Pure.

No operation is lost alone if the disk cannot do that:

* A page is stored whole, so with a write the later writes to its pages are lost.
* A file grows only as far as all appends have survived or are `zeroed`.
* With a truncate, the later truncates of that file and its writes to new blocks are lost.
* The journal of ext4 commits in order. With a change of a name or a truncate, all later ones of any
  file are lost, and all later writes to new blocks; overwrites can still survive. The same holds
  from a rename or close on that has flushed a lost write, unless that is `zeroed`.

Where no write or sync has failed, these are the outcomes of `Volume.power_loss`, with a commit of
the journal and a writeback of each page at any earlier moment.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from reprise.cluster.power_loss import PAGE_BYTES, Undo
from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.old_bytes import OldBytes
from reprise.cluster.worlds.disks.crash_images.old_files import SharedFiles
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk, made_by
from reprise.cluster.worlds.disks.extended_attributes import Extended
from reprise.cluster.worlds.disks.mounted.spans import (
    Span,
    merged,
    outside,
    stored_by_cut,
    whole_pages,
)
from reprise.cluster.worlds.disks.recorded_operations import ROOT, SHIFTS

_NEVER = 1 << 62


class CrashState(msgspec.Struct, frozen=True, gc=False):
    """A crash after the first `point` operations: a kill, or a power loss that takes `lost`."""

    point: int
    lost: tuple[int, ...] = ()
    """Indexes of operations, oldest first."""
    part: Span | None = None
    """If only writes to one file are lost: only these bytes of them."""
    power: bool = False
    """It matters by itself only after a failed sync: a kill leaves what that has dropped."""
    zeroed: tuple[int, ...] = ()
    """Those of the lost writes that leave zeros: the length that they gave their file survives."""
    within_page: bool = False
    """Whether the last of these has let its file grow only to the end of the last page."""


class CrashImage(msgspec.Struct):
    """All that a crash has left. Each dict is by path, folders before what is in them."""

    mode: int = 0o755
    """That of the folder itself."""
    folders: dict[str, int] = {}
    """With their modes."""
    links: dict[str, str] = {}
    files: dict[str, tuple[int, int, Content]] = {}
    """With number, mode and bytes. They may change with the next `seek` of the disk."""
    undone: dict[int, None] = {}
    """The operations that are lost, wholly or in part."""
    modified_ns: dict[str, int] = {}
    """The modification times, as far as the recording has them."""
    owners: dict[str, tuple[int, int]] = {}
    """The same for users and groups; ``""`` is the folder itself."""
    extended: dict[str, Extended] = {}
    """The same for extended attributes."""
    shared: SharedFiles | None = None
    """What it has in common with all images of its recording. The other fields lack that."""

    def whole(self) -> CrashImage:
        """Return an image that has the shared files in its other fields."""
        return self.with_shared(self.shared.entries) if self.shared else self

    def with_shared(self, paths: Iterable[str]) -> CrashImage:
        """The same, but of the shared files it has only these `paths`."""
        assert self.shared is not None
        image = CrashImage(self.mode, {**self.folders}, {**self.links}, {**self.files}, self.undone)
        image.modified_ns, image.owners = {**self.modified_ns}, {**self.owners}
        image.extended = {**self.extended}
        entries = self.shared.entries
        for path in sorted(path for path in paths if path in entries):
            entry = entries[path]
            if entry.kind == "mkdir":
                image.folders[path] = entry.mode
            elif entry.kind == "symlink":
                image.links[path] = entry.target
            else:
                old = OldBytes(entry.size, entry.extents, self.shared.read)
                image.files[path] = entry.number, entry.mode, Content(old)
            if entry.owner:
                image.owners[path] = entry.owner
            if entry.modified_ns:
                image.modified_ns[path] = entry.modified_ns
            if entry.extended:
                image.extended[path] = entry.extended
        return image

    def copy(self) -> CrashImage:
        """Return an image that stays as it is when its disk goes on."""
        files = {
            path: (number, mode, content.copy())
            for path, (number, mode, content) in self.files.items()
        }
        return msgspec.structs.replace(self, files=files)

    @property
    def digest(self) -> int:
        """Equal for images that hold the same, within one process."""
        first_names: dict[int, str] = {}
        files = [
            (path, first_names.setdefault(number, path), mode, *content.digest)
            for path, (number, mode, content) in self.files.items()
        ]
        mark = self.shared.mark if self.shared and self.shared.pickled else 0
        return hash(repr((self.folders, self.links, files, self.extended, mark)))


def image_of(disk: ReplayedDisk, state: CrashState) -> CrashImage:
    """Return the image of `state`; `disk` is left at its point."""
    disk.seek(state.point)
    image, lost = CrashImage(mode=disk.modes.get(ROOT, 0o755)), frozenset(state.lost)
    image.shared = disk.old.shared if disk.old else None
    contents, folders = disk.contents, disk.folders
    if lost or state.power:
        changed = disk.bytes.files()
        cut = _journal_cut(disk, lost.difference(state.zeroed)) if disk.ext4 else _NEVER
        contents = contents | {
            file: left
            for file, (records, dropped) in changed.items()
            if (left := _Loss(disk, state, cut, image).content(file, records, dropped, lost))
        }
        folders = folders | _folders_left(disk, lost, cut, image)
    if ROOT in disk.owners:
        image.owners[""] = disk.owners[ROOT]
    if disk.extended.get(ROOT):
        image.extended[""] = disk.extended[ROOT]
    waiting = [("", ROOT)]
    for prefix, folder in waiting:
        for name, file in sorted(folders[folder].items()):
            if file in disk.owners:
                image.owners[prefix + name] = disk.owners[file]
            if disk.extended.get(file):
                image.extended[prefix + name] = disk.extended[file]
            if file in disk.modified_ns:
                image.modified_ns[prefix + name] = disk.modified_ns[file]
            if file in contents:
                image.files[prefix + name] = (file, disk.modes[file], contents[file])
            elif file in folders:
                image.folders[prefix + name] = disk.modes[file]
                waiting.append((f"{prefix}{name}/", file))
            elif file in disk.targets:
                image.links[prefix + name] = disk.targets[file]
    return image


def needs_zeros(disk: ReplayedDisk, state: CrashState) -> bool:
    """Return whether only a disk with `zeros` has this state."""
    disk.seek(state.point)
    writes = [index for index in state.lost if disk.operations[index].kind == "write"]
    return any(
        index in state.zeroed or index < disk.flushed.get(disk.operations[index].file, 0)
        for index in writes
    )


def _journal_cut(disk: ReplayedDisk, lost: frozenset[int]) -> int:
    """Return the first operation that the journal of ext4 cannot have committed."""
    cuts = []
    for index in lost:
        operation = disk.operations[index]
        if operation.kind != "write" or operation.frees_pages:
            cuts.append(index)
        elif flushes := disk.flushes.get(operation.file):
            cuts += flushes[bisect_right(flushes, index) :][:1]
    return min(cuts, default=_NEVER)


def _folders_left(
    disk: ReplayedDisk, lost: frozenset[int], cut: int, image: CrashImage
) -> dict[int, dict[str, int]]:
    changes = disk.unsynced_names()
    undone = dict.fromkeys(index for index in changes if index >= cut or index in lost)
    if not undone:
        return {}
    image.undone |= undone
    survives = (index not in undone for index in changes)
    folders = {}
    for folder, names in disk.names.survivors(lambda _: next(survives)).items():
        kept = {name: file for name, file in disk.folders[folder].items() if name not in names}
        folders[folder] = kept | {name: link.inode for name, link in names.items() if link}
    return folders


class _Loss:
    """What one file loses. It takes the file's un-synced changes in the order of their making."""

    def __init__(self, disk: ReplayedDisk, state: CrashState, cut: int, image: CrashImage) -> None:
        self._disk, self._part, self._cut, self._image = disk, state.part, cut, image
        self._zeroed = frozenset(state.zeroed)
        self._within_page = state.zeroed[-1:] if state.within_page else ()
        self._has_zeros = False
        self._undo: list[Undo] = []
        self._old_pages: list[Span] = []
        """Pages that were not stored again after a lost write."""
        self._overwritten: set[tuple[int, int]] = set()
        """The overwrites that are lost; any later one of the same bytes changes nothing."""
        self._size = self._written = 0
        """The length on the disk, and the one that the program saw."""

    def content(
        self, file: int, records: Sequence[Undo], dropped: Sequence[Undo], lost: frozenset[int]
    ) -> Content | None:
        """Return what is left of `file`; None if that is all."""
        whole = self._disk.contents[file]
        self._size = self._written = records[0][2] if records else dropped[0][2]
        for record in records:
            index = made_by(record)
            operation = self._disk.operations[index]
            if record[:2] in self._overwritten and operation.kind == "write":
                self._image.undone[index] = None  # the usual case in a page that is never synced
            elif operation.kind == "truncate":
                self._overwritten.clear()
                self._truncate(record, operation.offset, is_lost=index in lost)
            elif operation.kind in SHIFTS:
                self._overwritten.clear()
                self._shift(record, record[2] + operation.growth, is_lost=index in lost)
            elif index in lost and self._part is not None:
                for piece, is_lost in _split(record, self._part):
                    self._write(piece, is_lost=is_lost)
            else:
                self._write(record, is_lost=index in lost)
        if dropped:
            self._drop(records, dropped)
        if not self._undo and self._size == whole.size:
            return None
        left = whole.copy()
        oldest: dict[Span, bytes | bytearray] = {}
        for first, end, _, old in self._undo:
            oldest.setdefault((first, end), old)
        for (first, end), old in reversed(oldest.items()):
            left.write(first, memoryview(old).tobytes())
            left.punch((first + len(old), end))
        left.resize(self._size)
        return left

    def _truncate(self, record: Undo, size: int, *, is_lost: bool) -> None:
        index, shrinks = made_by(record), record[0] >= size
        self._written = size
        if is_lost or index >= self._cut:
            self._cut = min(self._cut, index)
            self._image.undone[index] = None
            if shrinks:
                self._lose(record)
            return
        if shrinks:
            stored = stored_by_cut(size, self._size, PAGE_BYTES if self._disk.ext4 else 1)
            self._undo = outside(self._undo, [(stored, _NEVER)], size)
            limit = stored + -stored % PAGE_BYTES
            self._old_pages = [(a, min(b, limit)) for a, b in self._old_pages if a < limit]
        self._size = size

    def _shift(self, record: Undo, size: int, *, is_lost: bool) -> None:
        index, self._written = made_by(record), size
        if is_lost or index >= self._cut:
            self._cut = min(self._cut, index)
            self._image.undone[index] = None
            self._lose(record)
        else:
            self._size = size

    def _write(self, record: Undo, *, is_lost: bool) -> None:
        first, end, _, old = record
        index, before = made_by(record), self._written
        self._written = max(before, end)
        if is_lost and index in self._zeroed and index < self._cut and self._size == before:
            self._image.undone[index] = None
            self._size, self._has_zeros = self._written, True
            if index in self._within_page:
                self._size = min(self._size, before + -before % PAGE_BYTES)
            self._lose(record)
            return
        if is_lost or (index >= self._cut and first + len(old) < end):
            self._image.undone[index] = None
            if end <= before:
                self._overwritten.add((first, end))
            # The last page of the file can be stored while its length is not.
            self._lose(record, first + -first % PAGE_BYTES if first >= before else first)
            return
        stale = [(a, b) for a, b in self._old_pages if a < end and first < b]
        if stale:
            self._image.undone[index] = None
            whole = stale[0][0] <= first and end <= stale[0][1]
            pieces = (piece for span in stale for piece, at in _split(record, span) if at)
            self._undo += [record] if whole else pieces
        if end > before and self._size == before:
            gaps = [] if self._has_zeros else [max(a, before) for a, b in stale if b > before]
            self._size = min([end, *gaps])
        elif end > before:
            self._image.undone[index] = None

    def _lose(self, record: Undo, stale_from: int | None = None) -> None:
        self._undo.append(record)
        first = record[0] if stale_from is None else stale_from
        if first < record[1]:
            pages = whole_pages((first, record[1]), PAGE_BYTES)
            self._old_pages = merged([*self._old_pages, pages])

    def _drop(self, records: Sequence[Undo], dropped: Sequence[Undo]) -> None:
        """Undo what a failed sync has dropped, except in pages that were stored again."""
        kept = [record for record in records if made_by(record) not in self._image.undone]
        self._undo[:0] = outside(
            dropped, [whole_pages(record[:2], PAGE_BYTES) for record in kept], 0
        )
        self._image.undone |= dict.fromkeys(map(made_by, dropped))
        if records and self._size == records[0][2]:
            self._size = min(self._size, dropped[0][2])


def _split(record: Undo, span: Span) -> Iterator[tuple[Undo, bool]]:
    """Yield the pieces of `record` in order, each with whether it is in `span`."""
    first, end, length, old = record
    edges = [first, *(min(max(edge, first), end) for edge in span), end]
    for number in range(3):
        if (start := edges[number]) < (stop := edges[number + 1]):
            yield (start, stop, length, old[start - first : stop - first]), number == 1
