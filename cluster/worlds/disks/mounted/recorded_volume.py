"""A `Volume` (the file system of a node's FUSE disk) that can record all its operations in a file.
From these records, Reprise later builds the disks that a crash of the cluster could have left.

Each operation gets its time before the program gets its answer. So whatever follows from an
operation, on any node or in the history, has a later time.
"""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from itertools import count
from typing import IO, Any

from msgspec.structs import replace

from reprise.cluster.worlds.disks.extended_attributes import extended_of
from reprise.cluster.worlds.disks.mounted.handle import Handle, is_mapped
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.mounted.stream import StreamWriter
from reprise.cluster.worlds.disks.mounted.syncs import Sync
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink
from reprise.cluster.worlds.disks.mounted.volume import FileOwner, Volume
from reprise.cluster.worlds.disks.recorded_operations import (
    ROOT,
    FileOperation,
    FileOperationKind,
    FolderEntry,
)
from reprise.cluster.worlds.file_tree import entries_below
from reprise.cluster.worlds.linux.sparse_files import data_blocks

_KINDS: dict[int, FileOperationKind] = {
    stat.S_IFREG: "create",
    stat.S_IFDIR: "mkdir",
    stat.S_IFLNK: "symlink",
}


class RecordedVolume(Volume):
    """Records nothing until `record` is called. Sockets and pipes are left out."""

    def __init__(self, *arguments: Any, **rules: Any) -> None:
        super().__init__(*arguments, **rules)
        self._stream: StreamWriter | None = None
        self._numbers: dict[int, int] = {}
        """By inode, which the machine reuses."""
        self._unused_numbers = count(ROOT + 1)
        self._newest: list[tuple[FileOperation, bytes]] = []
        """Not streamed yet: their times may be missing."""
        self._sync_fields: dict[str, Any] = {}
        self._paths: dict[int, str] = {}
        """By inode; filled when needed, and emptied by each change of a name."""
        self._cached: set[int] = set()
        """The inodes of which the kernel may have pages. It drops them at each open."""
        self._mapped_paths: set[str] = set()
        """The files that were written through memory before the recording."""
        self._without_data: Sequence[str] = ()
        self._note_page: Callable[[], None] = lambda: None

    def record(
        self,
        file: IO[bytes],
        files_without_data: Sequence[str] = (),
        note_page: Callable[[], None] = lambda: None,
    ) -> None:
        """Stream the present files into `file`, which makes them durable, and all that follows.

        A write through memory counts as `mapped`, and is told to `note_page`, unless its file is
        among the `files_without_data`.
        """
        self._without_data, self._note_page = files_without_data, note_page
        if any(map(self._may_hold_data, self._mapped_paths)):
            note_page()
        self._stream = StreamWriter(file)
        self._numbers[os.stat(self._backing.files).st_ino] = ROOT
        self._note_attributes("")
        for path, _ in entries_below(self._backing.files):
            self._note_first(os.path.relpath(path, self._backing.files))
        self.settle()

    def end_recording(self, reason: str = "") -> None:
        """End the stream; with a `reason` before the disk ends."""
        if self._stream:
            self._flush()
            self._stream.close(reason)
        self._stream = None
        self._numbers.clear()

    def next_operation(self) -> None:
        """Stream the operations so far, which are complete."""
        self._flush()

    def take_name(self, path: str, last_name: str) -> None:
        super().take_name(path, last_name)
        found = self.attributes(last_name)
        self._cached.discard(found.st_ino)
        if self._stream:
            self._numbers[found.st_ino] = next(self._unused_numbers)
            mode, owner = stat.S_IMODE(found.st_mode), (found.st_uid, found.st_gid)
            self._note("tmpfile", found.st_ino, "", mode=mode, owner=owner)

    def open(self, path: str, flags: int) -> int:
        if self._stream:
            inode = self.attributes(path).st_ino
            if all(file.inode != inode for file in self._handles.values()):  # so nothing maps it
                self._cached.discard(inode)
        return super().open(path, flags)

    def read(self, handle: int, size: int, offset: int) -> bytes:
        self._cached.add(self._handle(handle).inode)
        return super().read(handle, size, offset)

    def write(
        self, path: str, handle: int, data: bytes, offset: int, flags: int | None = None
    ) -> int:
        first = len(self._newest)
        written = super().write(path, handle, data, offset, flags)
        file, mapped = self._handle(handle), is_mapped(flags) and self._may_hold_data(path)
        self._cached.add(file.inode)
        self._complete(first, file, mapped=mapped)
        if mapped and self._stream:
            self._note_page()
        elif mapped:
            self._mapped_paths.add(path)
        return written

    def allocate(self, path: str, handle: int, mode: int, offset: int, length: int) -> None:
        first = len(self._newest)
        super().allocate(path, handle, mode, offset, length)
        self._note("reserve", self._handle(handle).inode, path)
        self._complete(first, self._handle(handle))

    def begin_sync(self, handle: int, *, data_only: bool, span: Span | None) -> Sync:
        first, end = span or (0, 0)
        self._sync_fields = {"data_only": data_only, "offset": first, "length": end - first}
        return super().begin_sync(handle, data_only=data_only, span=span)

    def end_sync(self, path: str, sync: Sync, *, may_fail: bool = True) -> None:
        if self.device.faults:
            self.end_recording("met a fault of its disk")
        super().end_sync(path, sync, may_fail=may_fail)
        if sync.is_directory:
            self._note("fsync_dir", sync.inode, path)
        else:
            self._note("fsync", sync.inode, path, **self._sync_fields)

    def release(self, handle: int) -> None:
        file = self._handles.get(handle)
        if file and file.inode in self._syncs.emptied:
            self._note("close", file.inode, "")
        super().release(handle)

    def link(self, source: str, path: str) -> None:
        super().link(source, path)
        if self._stream:
            self._note_name("link", self.attributes(path).st_ino, path)

    def rename(self, source: str, path: str, last_name: str = "") -> None:
        super().rename(source, path, last_name)
        if self._stream and not os.path.lexists(self._backing.at(source)):
            self._note_move("rename", source, path)

    def exchange(self, source: str, path: str) -> None:
        super().exchange(source, path)
        if self._stream:
            self._note_move("exchange", source, path)

    def set_attribute(self, change: Callable[[str], None], path: str) -> None:
        super().set_attribute(change, path)
        if self._stream:
            self._note_attributes(path)

    def settle(self) -> None:
        super().settle()
        if self._stream:
            self._newest.append((FileOperation("sync", at_ns=time.monotonic_ns()), b""))

    def _lose_power(self, *arguments: Any, **how: Any) -> None:
        self.end_recording("met a power loss")
        super()._lose_power(*arguments, **how)

    def _record_new(self, operation: str, path: str, inode: int, owner: FileOwner) -> None:
        super()._record_new(operation, path, inode, owner)
        self._cached.discard(inode)
        if self._stream:
            self._note_new(path, self.attributes(path))

    def _remove(self, operation: str, path: str, last_name: str) -> FileLink:
        link = super()._remove(operation, path, last_name)
        if self._stream:
            self._note_name("rmdir" if operation == "rmdir" else "unlink", link.inode, path)
        return link

    def _truncate(self, path: str, file: Handle, size: int) -> None:
        super()._truncate(path, file, size)
        first = len(self._newest)
        self._note("truncate", file.inode, path, offset=size)
        self._complete(first, file, mapped=file.inode in self._cached)

    def _change(
        self, path: str, file: Handle, span: Span, operation: str, data: bytes = b""
    ) -> None:
        super()._change(path, file, span, operation, data)
        if operation == "write":
            self._note("write", file.inode, path, data, offset=span[0], length=span[1] - span[0])

    def _may_hold_data(self, path: str) -> bool:
        names = path, path.rpartition("/")[2]
        return not any(
            fnmatchcase(name, pattern) for name in names for pattern in self._without_data
        )

    def _note_first(self, path: str) -> None:
        found = self.attributes(path)
        if found.st_ino in self._numbers:
            self._note_name("link", found.st_ino, path)
            return
        self._note_new(path, found)
        self._note_attributes(path)
        if stat.S_ISREG(found.st_mode):
            with open(self._backing.at(path), "rb", buffering=0) as file:
                for offset, block in data_blocks(file.fileno()):
                    self._note("write", found.st_ino, path, block, offset=offset, length=len(block))
                    self._flush()
            self._note("truncate", found.st_ino, path, offset=found.st_size)

    def _note_new(self, path: str, found: os.stat_result) -> None:
        self._numbers.pop(found.st_ino, None)
        if kind := _KINDS.get(stat.S_IFMT(found.st_mode)):
            self._numbers[found.st_ino] = next(self._unused_numbers)
            self._note_name(
                kind,
                found.st_ino,
                path,
                source=self.read_link(path) if kind == "symlink" else "",
                mode=stat.S_IMODE(found.st_mode),
                owner=(found.st_uid, found.st_gid),
                modified_ns=found.st_mtime_ns,
            )

    def _note_attributes(self, path: str) -> None:
        found = self.attributes(path)
        mode, owner = stat.S_IMODE(found.st_mode), (found.st_uid, found.st_gid)
        extended = () if stat.S_ISLNK(found.st_mode) else extended_of(self.real_path(path))
        rights: dict[str, Any] = {"mode": mode, "owner": owner, "extended": extended}
        self._note("chmod", found.st_ino, path, modified_ns=found.st_mtime_ns, **rights)

    def _note_move(self, kind: FileOperationKind, source: str, path: str) -> None:
        inode = self.attributes(path).st_ino
        self._note_name(kind, inode, path, source=source, old_entry=self._entry_of(source))

    def _note_name(self, kind: FileOperationKind, inode: int, path: str, **fields: Any) -> None:
        folder_ns = self.attributes(path.rpartition("/")[0]).st_mtime_ns
        entry = self._entry_of(path)
        self._paths = {}
        self._note(kind, inode, path, entry=entry, folder_modified_ns=folder_ns, **fields)

    def _entry_of(self, path: str) -> FolderEntry:
        folder, name = self._directory_and_name(path)
        return self._numbers[folder], name

    def _note(
        self, kind: FileOperationKind, inode: int, path: str, data: bytes = b"", **fields: Any
    ) -> None:
        if number := self._numbers.get(inode):
            name, now_ns = self._present_name(inode, path), time.monotonic_ns()
            self._newest.append((FileOperation(kind, number, name, at_ns=now_ns, **fields), data))

    def _present_name(self, inode: int, path: str) -> str:
        """Return `path`; if that was removed, another hard link of the file, or else ``""``."""
        if path not in self._kept.last_names:
            return path
        if not self.links(self.attributes(path)):
            return ""
        self._paths = self._paths or self._backing.paths()
        return self._paths.get(inode, "")

    def _complete(self, position: int, file: Handle, *, mapped: bool = False) -> None:
        """Give a change among the newest operations the time that `file` has got from it."""
        if position < len(self._newest):
            operation, data = self._newest[position]
            time_ns = os.fstat(file.descriptor).st_mtime_ns
            self._newest[position] = replace(operation, modified_ns=time_ns, mapped=mapped), data

    def _flush(self) -> None:
        if self._stream:
            for operation, data in self._newest:
                self._stream.add(operation, data)
            self._newest.clear()
