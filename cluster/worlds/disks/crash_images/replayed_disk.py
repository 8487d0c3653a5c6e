"""Replays the first n recorded file operations of a program in memory. The result is its disk at
that moment, with the operations that a power loss could still take. Pure.

It passes each operation to `Syncs`, the rules of what a sync stores, as the FUSE disk's `Volume`
does for real files.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from reprise.cluster.power_loss import PAGE_BYTES, Undo
from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.old_files import OldFiles
from reprise.cluster.worlds.disks.extended_attributes import Extended
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.mounted.sync_order import PendingChange
from reprise.cluster.worlds.disks.mounted.syncs import Sync, Syncs
from reprise.cluster.worlds.disks.mounted.unsynced_bytes import UnsyncedBytes
from reprise.cluster.worlds.disks.mounted.unsynced_names import UnsyncedNames
from reprise.cluster.worlds.disks.recorded_operations import (
    HOLE,
    ROOT,
    SHIFTS,
    FileOperation,
    FileRecording,
)

UNSYNCED_MAX = 2048
"""With more un-synced changes of one file the older half counts as written back. So the time for
an image does not grow with a file that is never synced.
"""


class Replaced(bytes):
    """What the operation with the index `by` has replaced. Its parts remember that too."""

    by: int

    @classmethod
    def of(cls, old: bytes, by: int) -> Replaced:
        replaced = cls(old)
        replaced.by = by
        return replaced

    def __getitem__(self, part: Any) -> Any:
        return Replaced.of(super().__getitem__(part), self.by)

    def __bool__(self) -> bool:
        """True also for an append, which `UnsyncedBytes` then keeps apart from the one before."""
        return True


def made_by(undo: Undo) -> int:
    """Return the index of the operation that a record of a `ReplayedDisk` undoes."""
    assert isinstance(undo[3], Replaced)
    return undo[3].by


class ReplayedDisk:
    """The disk after the first `point` operations. Files, folders and links are their numbers."""

    def __init__(
        self,
        recording: FileRecording,
        read: Callable[[int, int], bytes],
        *,
        ext4: bool,
        zeros: bool = True,
        old: OldFiles | None = None,
    ) -> None:
        """`read(size, position)` returns bytes of the recording's data. With the `old` files of the
        recording, the disk begins at its start, and leaves out those that are shared.
        """
        self.recording, self.operations, self.ext4 = recording, recording.operations, ext4
        self.read, self.old = read, old
        self.zeros = zeros
        """Whether the new length of a file can survive without its new bytes."""
        self._begin()

    def _begin(self) -> None:
        self.point = 0
        self.output = b""
        self.folders: dict[int, dict[str, int]] = {ROOT: {}}
        self.contents: dict[int, Content] = {}
        self.targets: dict[int, str] = {}
        """Where symbolic links lead."""
        self.modes: dict[int, int] = {}
        self.extended: dict[int, Extended] = {}
        self.owners: dict[int, tuple[int, int]] = {}
        self.modified_ns: dict[int, int] = {}
        self.flushes: dict[int, list[int]] = {}
        """File -> the operations at which ext4 has begun to store it by itself."""
        self.flushed: dict[int, int] = {}
        """With `zeros` a commit takes them out of `flushes`, and leaves the last one here."""
        page_bytes = PAGE_BYTES if self.ext4 else 1
        self.bytes = UnsyncedBytes(records_max=UNSYNCED_MAX, page_bytes=page_bytes)
        self.names = UnsyncedNames()
        self._syncs = Syncs(self.bytes, self.names, ext4=self.ext4, zeros=self.zeros)
        self._holes: list[PendingChange] = []
        """They wait for a commit."""
        self._changed_by: dict[int, int] = {}
        """Number of a change of `names` -> its operation."""
        self._links: dict[int, int] = {}
        """File -> how many names it has, with those whose removal is not durable."""
        if self.old:
            for index in self.old.replayed:
                self.point = index
                self._apply(self.operations[index])
            self.contents |= {file: Content(old) for file, old in self.old.contents.items()}
            self.point = self.recording.start

    def seek(self, point: int) -> None:
        """Go to the moment after the first `point` operations; backwards, by beginning again."""
        if point < self.point:
            self._begin()
        while self.point < point:
            self._apply(self.operations[self.point])
            self.point += 1

    def names_in(self, folder: int) -> dict[str, int]:
        """Return all that is in a folder, also what is shared."""
        shared = self.old.shared_names.get(folder, {}) if self.old else {}
        return shared | self.folders.get(folder, {})

    def unsynced_names(self) -> list[int]:
        """Return the operations on names that are not durable, oldest first."""
        return [self._changed_by[number] for number in self.names.changes]

    def unsynced(self) -> list[int]:
        """Return all operations that a power loss could still take, oldest first."""
        changes = [
            made_by(record) for records, _ in self.bytes.files().values() for record in records
        ]
        return sorted({*changes, *self.unsynced_names()})

    def unsynced_growth(self) -> set[int]:
        """Return those of them that are appends, or writes that a flush has begun to store."""
        return {
            index
            for file, (records, _) in self.bytes.files().items()
            for record in records
            if self.operations[index := made_by(record)].kind == "write"
            and (record[1] > record[2] or index < self.flushes.get(file, [0])[-1])
        }

    def printed(self, output: FileOperation) -> bytes:
        """Return the bytes of an output."""
        return self.read(output.length, output.data_at)

    def _apply(self, operation: FileOperation) -> None:
        kind, file = operation.kind, operation.file
        if operation.owner:
            self.owners[file] = operation.owner
        if operation.modified_ns:
            self.modified_ns[file] = operation.modified_ns
        if operation.folder_modified_ns:
            self.modified_ns[operation.entry[0]] = operation.folder_modified_ns
        if kind == "output":
            self.output += self.printed(operation)
        elif kind == "sync":
            self._sync_all()
        elif kind == "tmpfile":
            self.contents[file], self.modes[file], self._links[file] = Content(), operation.mode, 0
            self._syncs.journal.reshaped(file)
        elif kind in ("create", "mkdir", "symlink", "link"):
            self._add_name(operation)
        elif file == ROOT or file in self._links:  # else it is open, but no crash brings it back
            self._change(operation)

    def _change(self, operation: FileOperation) -> None:
        kind, file, journal = operation.kind, operation.file, self._syncs.journal
        if kind in ("fsync", "fsync_dir"):
            self._sync(operation)
        elif kind in ("rename", "unlink", "rmdir"):
            self._remove_name(operation)
        elif kind == "exchange":
            self._exchange(operation)
        elif kind in SHIFTS:
            self._shift(operation)
        elif kind == "write" and not operation.error:
            self._write(operation)
        elif kind == "truncate":
            self._truncate(file, operation.offset)
        elif kind == "reserve":
            journal.reshaped(file)
        elif kind == "chmod":
            self.modes[file], self.extended[file] = operation.mode, operation.extended
            journal.touched(file)
        elif kind == "close" and self._syncs.closed(file):
            self.flushes.setdefault(file, []).append(self.point)

    def _add_name(self, operation: FileOperation) -> None:
        file, (folder, name) = operation.file, operation.entry
        if operation.kind == "link":
            self._syncs.journal.touched(file)
        else:
            self._syncs.journal.reshaped(file)
            self.modes[file] = operation.mode
        if operation.kind == "create":
            self.contents[file] = Content()
        elif operation.kind == "mkdir":
            self.folders[file] = {}
        elif operation.kind == "symlink":
            self.targets[file] = operation.source
        self.folders[folder][name] = file
        self._links[file] = self._links.get(file, 0) + 1
        self.names.created(folder, name, file)
        self._changed_by[self.names.newest] = self.point

    def _remove_name(self, operation: FileOperation) -> None:
        file, (folder, name) = operation.file, operation.entry
        self._syncs.journal.touched(file)
        if operation.kind == "rename":
            other = self.folders[folder].get(name)
            replaced = None if other is None else self.names.link(folder, name, other)
            del self.folders[operation.old_entry[0]][operation.old_entry[1]]
            self.folders[folder][name] = file
            self.names.moved(operation.old_entry, operation.entry, file, replaced)
            if replaced is not None and self._syncs.renamed_over_another(file):
                self.flushes.setdefault(file, []).append(self.point)
        else:
            del self.folders[folder][name]
            self.names.removed(folder, name, file)
        self._changed_by[self.names.newest] = self.point

    def _exchange(self, operation: FileOperation) -> None:
        """Make two changes that survive together. Unlike a rename, it lets ext4 flush nothing."""
        file, old, new = operation.file, operation.old_entry, operation.entry
        other = self.folders[new[0]][new[1]]
        self._links[other] += 1  # the first change takes its name, and the second gives it one
        for moved, source, target, replaced in (
            (file, old, new, self.names.link(*new, other)),
            (other, (new[0], ""), old, None),
        ):
            self._syncs.journal.touched(moved)
            self.folders[target[0]][target[1]] = moved
            self.names.moved(source, target, moved, replaced)
            self._changed_by[self.names.newest] = self.point

    def _shift(self, operation: FileOperation) -> None:
        """ext4 writes the rest of the file back, and moves it by one change in its journal."""
        file, offset, content = operation.file, operation.offset, self.contents[operation.file]
        before, size = content.size, content.size + operation.growth
        undo = self._undo_of(content, (offset, max(before, size)))
        timeline = self._syncs.timeline
        timeline.now(file, partial(self.bytes.synced_span, file, (offset, before), before))
        timeline.now(file, partial(self.bytes.resizing, file, undo, size))
        self._syncs.journal.reshaped(file)
        rest = [*content.pieces((max(offset, offset - operation.growth), before))]
        content.resize(offset)
        for first, _, data in rest:
            content.write(first + operation.growth, data)
        content.resize(size)

    def _write(self, operation: FileOperation) -> None:
        file, offset, end = operation.file, operation.offset, operation.offset + operation.length
        content = self.contents[file]
        self._syncs.journal.touched(file)
        if self.point >= self.recording.start:
            for undo in self._undo_of(content, (min(offset, content.size), end)):
                self._syncs.timeline.now(file, partial(self.bytes.changing, file, undo))
        if self.ext4 and operation.frees_pages:
            store = partial(self.bytes.synced_span, file, (offset, end), content.size)
            self._holes.append(self._syncs.timeline.later(file, store))
        if operation.data_at == HOLE:
            content.punch((offset, end))
        else:
            content.write(offset, self.read(operation.length, operation.data_at))

    def _truncate(self, file: int, size: int) -> None:
        content = self.contents[file]
        self._syncs.journal.touched(file)
        if self.point >= self.recording.start:
            self._syncs.truncated(file, size)
        if size != content.size:
            self._syncs.journal.reshaped(file)
            undo = self._undo_of(content, (min(size, content.size), max(size, content.size)))
            self._syncs.timeline.now(file, partial(self.bytes.resizing, file, undo, size))
            content.resize(size)

    def _undo_of(self, content: Content, span: Span) -> list[Undo]:
        return [
            (first, end, content.size, Replaced.of(old, self.point))
            for first, end, old in content.pieces(span)
        ]

    def _sync(self, operation: FileOperation) -> None:
        file, first = operation.file, operation.offset
        if operation.kind == "fsync_dir":
            sync = self._syncs.begin_directory(file)
        else:
            span = (first, first + operation.length) if operation.length else None
            size = self.contents[file].size
            sync = self._syncs.begin_file(file, size, span, data_only=operation.data_only)
        if operation.error:
            self._syncs.fail(sync)
        else:
            self._store(sync)

    def _sync_all(self) -> None:
        for file in self.bytes.files():
            stored = partial(self.bytes.synced, file, size=self.contents[file].size)
            self._syncs.timeline.now(file, stored)
        self._store(self._syncs.begin_commit())

    def _store(self, sync: Sync) -> None:
        if sync.transaction is not None:
            sync.flushes += self._holes
            self._holes.clear()
        gone = self._syncs.end(sync)
        if self.zeros and sync.transaction is not None:
            self.flushed |= {file: flushes[-1] for file, flushes in self.flushes.items()}
            self.flushes.clear()
        while gone:
            file = gone.pop().inode
            self._links[file] -= 1
            if not self._links[file]:
                del self._links[file]
                self.contents.pop(file, None)
                self.flushes.pop(file, None)
                self._syncs.gone(file)
                if self.folders.pop(file, None) is not None:
                    gone += self.names.directory_gone(file)
