"""The data types of a *recording*: the ordered list of the file operations that a program has made
in one run, such as writes, syncs and renames. Data only.

`cluster.worlds.disks.crash_images` builds from it the disks that a crash could have left.
"""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.extended_attributes import Extended

FileOperationKind = Literal[
    "create",
    "tmpfile",
    "mkdir",
    "symlink",
    "link",
    "rename",
    "exchange",
    "unlink",
    "rmdir",
    "write",
    "truncate",
    "collapse",
    "insert",
    "reserve",
    "chmod",
    "close",
    "fsync",
    "fsync_dir",
    "sync",
    "output",
]
SYNCS: Final = ("fsync", "fsync_dir", "sync")
SHIFTS: Final = ("collapse", "insert")
"""Modes of fallocate that move the rest of a file."""
UNSEEN: Final = ("tmpfile", "reserve", "chmod", "close")
"""These matter to the rules of the disk, but a crash after them is like one before."""

ROOT: Final = 1
"""The number of the folder that is recorded."""
HOLE: Final = -1
"""In place of the position of data: zeros, without blocks."""

FolderEntry = tuple[int, str]
"""A folder, and a name in it."""


class CallStack(msgspec.Struct, frozen=True):
    """The stack of the code that has made a call; the innermost call comes first."""

    native: tuple[tuple[str, int], ...] = ()
    """Program files, each with a position in it."""
    traceback: str = ""
    """Python's own."""
    program: str = ""
    """Its name, and its command if it has one: ``git commit``."""


class FileOperation(msgspec.Struct, frozen=True, gc=False):
    """One operation on `file`, a number that a file or folder keeps through renames.

    `offset` and `length` are the bytes of a write or of a sync (length 0: the whole file); a
    truncate sets the size to `offset`.
    """

    kind: FileOperationKind
    file: int = 0
    path: str = ""
    """The name at that moment; of a rename the new one."""
    source: str = ""
    """The old name of a rename, or where a symbolic link leads."""
    entry: FolderEntry = (0, "")
    """The name that comes or goes."""
    old_entry: FolderEntry = (0, "")
    offset: int = 0
    length: int = 0
    data_at: int = HOLE
    """Where the bytes of a write or an output are in `FileRecording.data`."""
    mode: int = 0
    owner: tuple[int, int] | None = None
    """The user and the group that it gives to `file`; None: unknown, or none."""
    extended: Extended = ()
    """Of a chmod: all extended attributes that `file` has after it."""
    data_only: bool = False
    """Whether a sync is an fdatasync."""
    mapped: bool = False
    """Whether a write went through memory. The order of such writes in a row is not known.

    Of a truncate on a mounted disk: whether its file may have had such writes that were not seen.
    """
    error: int = 0
    """The error with which it was made to fail."""
    short: bool = False
    """Whether a write was made to stop after `length` bytes."""
    exclusive: bool = False
    """Whether a file was created with O_EXCL, as those with a random name are."""
    stack: int = 0
    """An index of `FileRecording.stacks`."""
    at_ns: int = 0
    """CLOCK_MONOTONIC before its caller went on."""
    modified_ns: int = 0
    folder_modified_ns: int = 0
    """The modification times that it gives to `file` and to the folder of `entry`; 0: unknown."""

    @property
    def frees_pages(self) -> bool:
        """Whether it turns whole pages into a hole, which ext4 does in its journal."""
        is_hole = self.kind == "write" and self.data_at == HOLE and not self.error
        return is_hole and self.length > 0 and not (self.offset | self.length) % PAGE_BYTES

    @property
    def growth(self) -> int:
        """How many bytes one of the `SHIFTS` adds to its file."""
        return self.length if self.kind == "insert" else -self.length

    @property
    def description(self) -> str:
        """How it is shown, such as ``write db[0+512]``."""
        path = legible(self.path) or "."
        if self.kind == "write":
            return f"write {path}[{self.offset}+{self.length}]{' (mapped)' if self.mapped else ''}"
        if self.kind == "truncate":
            return f"truncate {path} {self.offset}"
        if self.kind in SHIFTS:
            return f"{self.kind} {path}[{self.offset}+{self.length}]"
        if self.kind in ("rename", "exchange"):
            return f"{self.kind} {legible(self.source)} {path}"
        if self.kind in ("fsync", "fsync_dir"):
            span = f"[{self.offset}+{self.length}]" if self.length else ""
            return f"{'fdatasync' if self.data_only else 'fsync'} {path}{span}"
        return self.kind if self.kind in ("sync", "output") else f"{self.kind} {path}"


class WriteFault(msgspec.Struct, frozen=True):
    """The `number`-th write or sync fails with `error`. Or it writes `only` so many bytes, and an
    `error` is that of the next write to its file.
    """

    number: int = 0
    error: int = 0
    only: int = 0


NO_FAULT: Final = WriteFault()


class FileRecording(msgspec.Struct, kw_only=True):
    """The file operations of one run. Those before `start` make the files that it found, which are
    durable.
    """

    operations: list[FileOperation]
    start: int
    data: str
    """The path of the file with all bytes that were written or printed."""
    stacks: list[CallStack]
    """The first one is empty."""
    resumed_at: int = 0
    """If the run follows a kill: where its operations begin, after those of the killed one."""
    may_fail: list[int] = []
    """The writes and syncs that can be made to fail, in the order in which they are counted."""
    short_writes: list[WriteFault] = []
    """Those of them that can stop in their middle."""
    refused: list[str] = []
    """What was refused because it cannot be recorded: keys of `calls.CURES`."""
    outside: list[str] = []
    """The files outside the folder that it has changed."""
    removed_outside: list[str] = []
    """Those of them that were there before, and that it has removed or renamed."""
    binds: bool = False
    """Whether it has given a socket an address."""
    late_output: bool = False
    """Whether a line was held back on its way from the program to the terminal."""
    needs_disk: bool = False
    """Whether it has made calls that a file system in memory lacks."""
    writes_back: bool = False
    """Whether it has called sync_file_range, which is no sync."""
    uncertain: list[int] = []
    """Files whose writer was killed in a call, so that their last change may be missing."""

    @property
    def first_point(self) -> int:
        """The number of operations before the first of this run."""
        return self.resumed_at or self.start


class TooLong(Exception):
    """A recording has passed its limits; the text says which."""
