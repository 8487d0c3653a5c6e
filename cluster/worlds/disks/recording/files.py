"""Keeps the state of a *recording* while a traced program runs: the files below the recorded
folder, and the list of the program's operations on them so far.
"""

from __future__ import annotations

import os
import stat
import time
from math import inf
from typing import Any, BinaryIO

import msgspec

from reprise.cluster.worlds.disks.extended_attributes import extended_of
from reprise.cluster.worlds.disks.mounted.sparse_file import data_spans
from reprise.cluster.worlds.disks.recorded_operations import (
    ROOT,
    FileOperation,
    FileOperationKind,
    FolderEntry,
    TooLong,
)

OPERATIONS_MAX = 200_000
DATA_BYTES_MAX = 512 << 20
"""Limits of a recording. The files that it begins with do not count."""
_SCAN_BYTES = 1 << 20
OUTPUTS_IN_A_ROW = 4
UNNAMED = "(unnamed)"
"""In place of the name of a file that has had none yet."""


class RecordedFile:
    """A file, folder or symbolic link. Its open `descriptor` keeps the inode from being reused."""

    def __init__(self, number: int, descriptor: int, entry: FolderEntry) -> None:
        self.number, self.descriptor = number, descriptor
        self.entry = entry
        """Its newest name."""
        found = os.fstat(descriptor)
        self.identity = (found.st_dev, found.st_ino)
        self.is_folder = stat.S_ISDIR(found.st_mode)

    @property
    def size(self) -> int:
        return os.fstat(self.descriptor).st_size


class RecordedFiles:
    """The recording of `folder` as it grows; bytes go to the file `data`. Methods raise TooLong."""

    def __init__(self, folder: str, data: BinaryIO) -> None:
        self.operations: list[FileOperation] = []
        self._data = data
        self._line_is_open = False
        self._operations_max: float = OPERATIONS_MAX
        self._bytes_max: float = DATA_BYTES_MAX
        self._by_identity: dict[tuple[int, int], RecordedFile] = {}
        self._by_number: dict[int, RecordedFile] = {}
        self._names: dict[FolderEntry, RecordedFile] = {}
        self._root = self._open(folder, (0, ""))
        self._folder = folder

    def close(self) -> None:
        """Close all descriptors."""
        for file in self._by_number.values():
            os.close(file.descriptor)

    def scan(self) -> None:
        """Add the operations that make what the folder holds now, and a sync of all."""
        self._operations_max = self._bytes_max = inf
        self.attributes_changed(self._root)
        waiting = [(self._root, self._folder)]
        while waiting:
            parent, folder = waiting.pop()
            for name in sorted(os.listdir(folder)):
                path = f"{folder}/{name}"
                known = self.at(path, follow=False)
                file = self.named(path, (parent.number, name))
                if file is not None and extended_of(file.descriptor):
                    self.attributes_changed(file)
                if file is not None and file.is_folder:
                    waiting.append((file, path))
                elif file is not None and not known and not os.path.islink(path):
                    self._scan_bytes(file)
        self.add("sync")
        self._operations_max = len(self.operations) + OPERATIONS_MAX
        self._bytes_max = self._data.tell() + DATA_BYTES_MAX

    def at(self, path: str, *, follow: bool = True) -> RecordedFile | None:
        """Return what is at `path`, if it is recorded."""
        try:
            found = os.stat(path, follow_symlinks=follow)
        except (OSError, ValueError):
            return None
        return self._by_identity.get((found.st_dev, found.st_ino))

    def is_root(self, path: str) -> bool:
        """Return whether `path` is the name of the folder itself."""
        return self.at(path.rstrip("/"), follow=False) is self._root

    def shares_disk(self, path: str) -> bool:
        """Return whether `path` is on the file system of the folder."""
        return os.path.exists(path) and os.stat(path).st_dev == self._root.identity[0]

    def entry_of(self, path: str) -> FolderEntry | None:
        """Return folder and name of `path`, if that folder is recorded."""
        parent, _, name = path.rstrip("/").rpartition("/")
        folder = self.at(f"{parent}/")
        return None if folder is None else (folder.number, name)

    def named(self, path: str, entry: FolderEntry, **more: Any) -> RecordedFile | None:
        """Add the new name `entry`, which `path` leads to. Sockets and pipes are left out."""
        mode = os.lstat(path).st_mode
        file = self.at(path, follow=False)
        kind: FileOperationKind = "link"
        if file is None:
            if not (stat.S_ISREG(mode) or stat.S_ISDIR(mode) or stat.S_ISLNK(mode)):
                return None
            file = self._open(path, entry, is_link=stat.S_ISLNK(mode))
            kind = "mkdir" if file.is_folder else "symlink" if stat.S_ISLNK(mode) else "create"
        file.entry, self._names[entry] = entry, file
        source = os.readlink(path) if kind == "symlink" else ""
        self.add(kind, file, entry=entry, mode=stat.S_IMODE(mode), source=source, **more)
        return file

    def unnamed(self, link: str, folder: RecordedFile) -> None:
        """Add a file that O_TMPFILE has made in `folder`; `link` in /proc leads to it."""
        file = self._open(link, (folder.number, UNNAMED))
        self.add("tmpfile", file, mode=stat.S_IMODE(os.fstat(file.descriptor).st_mode))

    def attributes_changed(self, file: RecordedFile) -> None:
        """Add the mode and the extended attributes that a file has now."""
        mode = stat.S_IMODE(os.fstat(file.descriptor).st_mode)
        self.add("chmod", file, mode=mode, extended=extended_of(file.descriptor))

    def exchanged(self, entry: FolderEntry, other: FolderEntry, **more: Any) -> None:
        """Add an exchange of two names."""
        first, second = self._names.get(entry), self._names.get(other)
        if first is None or second is None:  # a socket or pipe
            self.renamed(*((entry, other) if first else (other, entry)), **more)
        elif first is not second:
            first.entry, second.entry = other, entry
            self._names |= {other: first, entry: second}
            self.add(
                "exchange", first, entry=other, old_entry=entry, source=self._path(entry), **more
            )

    def renamed(self, old: FolderEntry, new: FolderEntry, **more: Any) -> None:
        """Add a rename within the folder."""
        file = self._names.get(old)
        if file is not None and self._names.get(new) is not file:
            source = self._path(old)
            file.entry, self._names[new] = new, self._names.pop(old)
            self.add("rename", file, entry=new, old_entry=old, source=source, **more)

    def removed(self, entry: FolderEntry, **more: Any) -> None:
        """Add the removal of a name."""
        if (file := self._names.pop(entry, None)) is not None:
            file.entry = entry
            self.add("rmdir" if file.is_folder else "unlink", file, entry=entry, **more)
            if os.fstat(file.descriptor).st_nlink:
                file.entry = next((at for at, named in self._names.items() if named is file), entry)

    @property
    def joins_output(self) -> bool:
        """Whether an output now counts with the one before: no crash falls into a line, or between
        many outputs in a row.
        """
        last = self.operations[-OUTPUTS_IN_A_ROW:]
        return (
            self._line_is_open
            or [operation.kind for operation in last].count("output") == OUTPUTS_IN_A_ROW
        )

    def add(
        self,
        kind: FileOperationKind,
        file: RecordedFile | None = None,
        data: bytes = b"",
        **more: Any,
    ) -> None:
        """Add an operation; `more` are its other fields."""
        if data:
            more |= {"data_at": self._data.tell(), "length": len(data)}
            self._data.write(data)
        if file is not None:
            more |= {"file": file.number, "path": self._path(file.entry)}
        operation = FileOperation(kind, at_ns=time.monotonic_ns(), **more)
        if kind == "output" and self.joins_output:
            earlier = self.operations.pop()
            operation = msgspec.structs.replace(earlier, length=earlier.length + len(data))
        self._line_is_open = kind == "output" and not data.endswith(b"\n")
        self.operations.append(operation)
        if len(self.operations) > self._operations_max:
            raise TooLong(f"{OPERATIONS_MAX:,} operations")
        self.make_room(0)

    def make_room(self, size: int) -> None:
        """Make sure that `size` more bytes fit into the recording."""
        if self._data.tell() + size > self._bytes_max:
            raise TooLong(f"{DATA_BYTES_MAX >> 20} MiB of written data")

    def _scan_bytes(self, file: RecordedFile) -> None:
        self.add("truncate", file, offset=file.size)
        for first, end in data_spans(file.descriptor, (0, file.size)):
            for at in range(first, end, _SCAN_BYTES):
                if data := os.pread(file.descriptor, min(_SCAN_BYTES, end - at), at):
                    self.add("write", file, data, offset=at)

    def _path(self, entry: FolderEntry) -> str:
        folder, name = entry
        return name if folder <= ROOT else f"{self._path(self._by_number[folder].entry)}/{name}"

    def _open(self, path: str, entry: FolderEntry, *, is_link: bool = False) -> RecordedFile:
        link = os.O_PATH | os.O_NOFOLLOW if is_link else 0
        file = RecordedFile(len(self._by_number) + ROOT, os.open(path, os.O_RDONLY | link), entry)
        self._by_number[file.number] = self._by_identity[file.identity] = file
        return file
