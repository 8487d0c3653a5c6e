"""Turns the system calls of a program under ptrace into a *recording*: the ordered list of its
writes, syncs, changes of names and outputs. The disks that a crash could have left are built from
that list.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import pairwise
from mmap import MAP_ANONYMOUS, MAP_SHARED, PROT_WRITE
from struct import unpack
from typing import Any

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mounted.sparse_file import KEEP_SIZE, PUNCH_HOLE
from reprise.cluster.worlds.disks.recorded_operations import (
    NO_FAULT,
    FileOperationKind,
    FileRecording,
    WriteFault,
)
from reprise.cluster.worlds.disks.recording import allocation
from reprise.cluster.worlds.disks.recording.accesses import entry_at, is_stored
from reprise.cluster.worlds.disks.recording.files import RecordedFile, RecordedFiles
from reprise.cluster.worlds.disks.recording.filters import Filters
from reprise.cluster.worlds.disks.recording.mappings import Mappings
from reprise.cluster.worlds.disks.recording.stacks import Stacks
from reprise.cluster.worlds.disks.recording.tracer import (
    Handler,
    Killed,
    RecordingTracer,
    TracedCall,
    from_here,
)
from reprise.cluster.worlds.disks.recording.write_calls import WriteCall, short_length
from reprise.cluster.worlds.linux.abi import AT_CWD, int32
from reprise.cluster.worlds.linux.call_numbers import NUMBERS

_TEMPORARY = os.O_TMPFILE & ~os.O_DIRECTORY
_CHANGES_AT_OPEN = os.O_CREAT | os.O_TRUNC | _TEMPORARY
_MS_SYNC, _RENAME_EXCHANGE, _RENAME_WHITEOUT, _RESOLVE_IN_ROOT = 4, 2, 4, 0x10
_OPEN_HOW_BYTES, _MESSAGE_BYTES_MAX = 24, 1 << 16
_SHIFTS: dict[int, FileOperationKind] = {
    allocation.COLLAPSE_RANGE: "collapse",
    allocation.INSERT_RANGE: "insert",
}
_FILTERED = {
    "open": (1, _CHANGES_AT_OPEN),
    "openat": (2, _CHANGES_AT_OPEN),
    "mmap": (3, MAP_SHARED),
    "mprotect": (2, PROT_WRITE),
}
"""Calls that matter only with one of these bits in one argument."""

MOVE_ACROSS = "a rename or link across the border of {data}"
COPY_ACROSS = "copy_file_range across the border of {data}"
_OWN_FOLDER = "to remove or rename {data} itself"
CURES = {
    "io_uring_setup": "switch io_uring off in the program",
    "io_setup": "switch native asynchronous I/O off in the program",
    "RESOLVE_IN_ROOT": "let the program fall back to openat",
    "RENAME_WHITEOUT": "let the program rename without it",
    "a mode of fallocate": "let the program fall back to writes",
    MOVE_ACROSS: "keep both names below {data}, which is a file system of its own",
    COPY_ACROSS: "keep both files below {data}, which is a file system of its own",
    _OWN_FOLDER: "give the program a folder below it, such as {data}/db",
}
"""What is refused, and what helps a program that cannot do without."""
UNLIKE_EXT4 = ("RENAME_WHITEOUT", "a mode of fallocate")
"""Those of them that no kernel and no mount point would refuse on ext4."""


class CallRecorder:
    """The handlers of one recording, which begins with the operations that `files` has.

    Writes to `terminal`, the path of a device, are its output.
    """

    def __init__(
        self,
        files: RecordedFiles,
        stacks: Stacks,
        *,
        terminal: str = "",
        fault: WriteFault = NO_FAULT,
        filtered: bool,
    ) -> None:
        self._start = len(files.operations)
        self._may_fail: list[int] = []
        self._writes_back = self._needs_disk = self._binds = False
        self._refused: dict[str, None] = {}
        self._uncertain: dict[int, None] = {}
        self._files, self._stacks, self._terminal = files, stacks, terminal
        self._fault = fault
        self._full: RecordedFile | None = None
        """The file whose next write fails, after a short one."""
        self._short_writes: list[WriteFault] = []
        self._outside: dict[str, None] = {}
        self._removed_outside: list[str] = []
        self._filters = Filters()
        self._emptied: dict[RecordedFile, str] = {}
        """Files that were truncated to nothing, each with the descriptor in /proc that had it."""
        self._handlers = {
            NUMBERS[name]: (name, handler)
            for names, handler in self._table()
            for name in names.split()
        }
        self.tracer = RecordingTracer(self._handlers, filtered=filtered)
        self._mappings = Mappings(files, self.tracer)

    @property
    def filter(self) -> dict[int, tuple[int, int] | None]:
        """The calls for `install_filter`."""
        return {number: _FILTERED.get(name) for number, (name, _) in self._handlers.items()}

    def recording(self, data: str) -> FileRecording:
        """Return what has happened so far; `data` is the path of the file with its bytes."""
        self.catch_up()
        return FileRecording(
            operations=self._files.operations,
            start=self._start,
            data=data,
            stacks=self._stacks.all,
            may_fail=[index for index in self._may_fail if index < len(self._files.operations)],
            refused=[*self._refused],
            short_writes=self._short_writes,
            outside=[*self._outside],
            removed_outside=self._removed_outside,
            binds=self._binds,
            late_output=self._filters.late,
            needs_disk=self._needs_disk,
            writes_back=self._writes_back,
            uncertain=[*self._uncertain],
        )

    def catch_up(self) -> None:
        """Add what has happened without a stop: writes through memory, and closes that matter."""
        self._mappings.compare()
        for file, link in [*self._emptied.items()]:
            if self._files.at(link) is not file and not self._mappings.has(file):
                links = (link for link in self._descriptors() if self._files.at(link) is file)
                self._emptied[file] = next(links, "")
                if not self._emptied[file]:
                    del self._emptied[file]
                    self._files.add("close", file)

    def _table(self) -> list[tuple[str, Handler]]:
        creat = os.O_CREAT | os.O_TRUNC
        return [
            ("write writev pwrite64 pwritev pwritev2", self._write),
            ("sendfile splice copy_file_range", self._write),
            ("open", from_here(self._open)),
            ("creat", lambda call, path, *_: self._open(call, AT_CWD, path, creat)),
            ("openat", self._open),
            ("openat2", self._open_with_how),
            ("mkdir mknod", from_here(self._make)),
            ("mkdirat mknodat", self._make),
            ("symlink", lambda call, _, path, *__: self._make(call, AT_CWD, path)),
            ("symlinkat", lambda call, _, *arguments: self._make(call, *arguments)),
            ("link rename", lambda call, old, new, *_: self._move(call, AT_CWD, old, AT_CWD, new)),
            ("linkat renameat renameat2", self._move),
            ("unlink rmdir", from_here(self._remove)),
            ("unlinkat", self._remove),
            ("truncate ftruncate", self._truncate),
            ("fallocate", self._allocate),
            ("chmod setxattr lsetxattr", from_here(self._change_attributes)),
            ("removexattr lremovexattr", from_here(self._change_attributes)),
            ("fchmod fchmodat fchmodat2 fsetxattr fremovexattr", self._change_attributes),
            ("fsync fdatasync", self._sync_file),
            ("msync", self._sync_mapping),
            ("sync syncfs", self._sync_all),
            ("sync_file_range", self._write_back),
            ("mmap", self._map),
            ("mprotect", lambda call, at, size, *_: self._mappings.protect(call, at, size)),
            ("io_setup io_uring_setup", lambda call, *_: self._refuse(call, errno.ENOSYS)),
            ("rt_sigreturn", lambda *_: None),  # it ends `TracedCall.handle_signal`
            ("sendto sendmsg sendmmsg", self._send),
            ("bind", self._bind),
        ]

    # -- content -----------------------------------------------------------------------------------

    def _write(self, call: TracedCall, *arguments: int) -> None:
        write = WriteCall(call, arguments)
        if (file := self._files.at(call.link(write.descriptor))) is not None:
            self._write_file(call, write, file)
        elif not self._terminal:
            self._send(call)
        elif (name := call.name_of(write.descriptor)) == self._terminal:
            self._print(call, write)
        elif name and name != os.devnull:
            is_file = os.path.isfile(call.link(write.descriptor))
            if is_file:
                self._changed_outside(name)
            if not is_file or int32(write.descriptor) == 1:
                self._send(call)
                self._filters.sent(call, name, write.data(_MESSAGE_BYTES_MAX))

    def _write_file(self, call: TracedCall, write: WriteCall, file: RecordedFile) -> None:
        size, length = file.size, write.length
        offset, flags = write.offset_and_flags(size)
        if not flags & os.O_ACCMODE or not length:
            return
        self._begin(call)
        if self._fails(call, "write", file, offset=offset, length=0 if write.is_copy else length):
            return
        number = len(self._may_fail)
        short = number == self._fault.number and self._fault.only < length
        with self._changing(file):
            count = write.carry_out(self._fault.only if short else 0)
        if count is None:
            self._may_fail.pop()
        elif count == -errno.EXDEV:
            self._refused[COPY_ACROSS] = None
        elif count > 0:
            appends = offset >= size and not flags & os.O_DIRECT
            if only := short_length(offset, count, appends=appends):
                self._short_writes.append(WriteFault(number, only=only))
            if short:
                self._stacks.begin()
                self._full = file if self._fault.error else None
            self._files.make_room(count)
            data = os.pread(file.descriptor, count, offset)
            self._mappings.changed(file, (offset, offset + count))
            stack = self._stacks.of(call)
            self._files.add("write", file, data, offset=offset, short=short, stack=stack)
            if flags & os.O_DSYNC:
                data_only = flags & os.O_SYNC != os.O_SYNC
                span = {"offset": offset, "length": count, "data_only": data_only}
                self._files.add("fsync", file, b"", stack=stack, **span)

    def _print(self, call: TracedCall, write: WriteCall) -> None:
        """Take the output from memory. Nobody reads the terminal, so it never gets a write."""
        if call.name not in ("write", "writev"):
            call.answer(-errno.EINVAL)
            return
        self._files.make_room(write.length)
        data = write.data(write.length)
        self.catch_up()
        call.answer(len(data))
        if data:
            self._filters.printed(call, data)
            stack = 0 if self._files.joins_output else self._stacks.of(call)
            self._files.add("output", None, data, stack=stack)

    def _send(self, _: TracedCall, *__: int) -> None:
        """Note what may be an acknowledgement. Without a terminal, its reader is not traced."""
        if self._terminal:
            self.tracer.has_message = True
        else:
            self.catch_up()

    def _bind(self, *_: object) -> None:
        self._binds = True

    def _truncate(self, call: TracedCall, which: int, size: int, *_: int) -> None:
        path = call.link(which) if call.name == "ftruncate" else call.path(AT_CWD, which)
        if (file := self._files.at(path)) is None:
            self._changed_outside(path)
            return
        self._begin(call)
        with self._changing(file):
            if call.carry_out() == 0:
                self._resized(call, file, size, path if call.name == "ftruncate" else "")

    def _resized(self, call: TracedCall, file: RecordedFile, size: int, link: str) -> None:
        self._mappings.changed(file)
        self._files.add("truncate", file, offset=size, stack=self._stacks.of(call))
        if not size and link:
            self._emptied[file] = link

    def _allocate(self, call: TracedCall, descriptor: int, mode: int, *span: int) -> None:
        if (file := self._files.at(call.link(descriptor))) is None:
            return
        mode, offset, end = int32(mode), span[0], span[0] + span[1]
        if mode & ~(KEEP_SIZE | PUNCH_HOLE) and mode not in allocation.ONLY_ON_DISKS:
            self._refuse(call, errno.EOPNOTSUPP, "a mode of fallocate")
            return
        self._begin(call)
        self._needs_disk |= mode in allocation.ONLY_ON_DISKS
        size = file.size
        with self._changing(file):
            if allocation.allocate(call, descriptor, mode, *span) != 0:
                return
        if mode in _SHIFTS:
            self._mappings.changed(file)
            stack = self._stacks.of(call)
            self._files.add(_SHIFTS[mode], file, offset=offset, length=span[1], stack=stack)
            return
        if mode & (PUNCH_HOLE | allocation.ZERO_RANGE) and offset < size:
            self._mappings.changed(file)
            stack, end = self._stacks.of(call), min(end, size)
            pages = range(offset + -offset % PAGE_BYTES, end + 1, PAGE_BYTES)
            for first, until in pairwise(sorted({offset, *pages[:1], *pages[-1:], end})):
                self._files.add("write", file, offset=first, length=until - first, stack=stack)
        self._files.add("reserve", file)
        if file.size != size:
            self._resized(call, file, file.size, "")

    def _map(self, call: TracedCall, _: int, __: int, protection: int, *more: int) -> None:
        flags, descriptor = more[:2]
        if flags & MAP_SHARED and not flags & MAP_ANONYMOUS:
            file = self._files.at(call.link(descriptor))
            if file and call.position_and_flags(descriptor)[1] & os.O_ACCMODE == os.O_RDWR:
                self._mappings.add(file, writable=bool(protection & PROT_WRITE))
            elif protection & PROT_WRITE and not file:
                self._changed_outside(call.link(descriptor))

    # -- syncs -------------------------------------------------------------------------------------

    def _sync_file(self, call: TracedCall, descriptor: int, *_: int) -> None:
        if (file := self._files.at(call.link(descriptor))) is not None:
            kind: FileOperationKind = "fsync_dir" if file.is_folder else "fsync"
            self._sync(call, kind, [(file, {"data_only": call.name == "fdatasync"})])

    def _sync_mapping(self, call: TracedCall, address: int, size: int, flags: int, *_: int) -> None:
        spans = self._mappings.at(call, address, size) if flags & _MS_SYNC else []
        synced = [
            (file, {"offset": first, "length": end - first, "data_only": True})
            for file, (first, end) in spans
        ]
        if synced:
            self._sync(call, "fsync", synced)

    def _sync(
        self,
        call: TracedCall,
        kind: FileOperationKind,
        synced: list[tuple[RecordedFile, dict[str, Any]]],
    ) -> None:
        self._begin(call)
        if not self._fails(call, kind, synced[0][0], **synced[0][1]) and call.carry_out() == 0:
            stack = self._stacks.of(call)
            for file, more in synced:
                self._files.add(kind, file, stack=stack, **more)

    def _sync_all(self, call: TracedCall, descriptor: int, *_: int) -> None:
        if call.name == "sync" or self._files.shares_disk(call.link(descriptor)):
            self._begin(call)
            call.answer(0)  # the machine's other disks are not ours to flush
            self._files.add("sync", stack=self._stacks.of(call))

    def _write_back(self, call: TracedCall, descriptor: int, *_: int) -> None:
        self._writes_back |= self._files.at(call.link(descriptor)) is not None

    # -- names -------------------------------------------------------------------------------------

    def _open(self, call: TracedCall, folder: int, address: int, flags: int, *_: int) -> None:
        if not flags & _CHANGES_AT_OPEN:
            return
        path = call.path(folder, address)
        file = self._files.at(path)
        if flags & _TEMPORARY:
            if file is not None and (descriptor := call.carry_out()) >= 0:
                self._files.unnamed(call.link(descriptor), file)
            return
        if file is None and os.path.exists(path):  # it may be a pipe, whose open waits
            if flags & os.O_TRUNC:
                self._changed_outside(path)
            return
        if file is not None and not flags & os.O_TRUNC:
            return
        if file is not None or self._files.entry_of(path) or os.path.islink(path):
            self._begin(call)
        with self._changing(file):
            if (descriptor := call.carry_out()) < 0:
                return
        link = call.link(descriptor)
        if file is not None:
            self._resized(call, file, 0, link)
        elif entry := self._files.entry_of(real := call.within(os.readlink(link))):
            exclusive = bool(flags & os.O_EXCL)
            self._files.named(real, entry, exclusive=exclusive, stack=self._stacks.of(call))
        else:
            self._changed_outside(link)

    def _open_with_how(
        self, call: TracedCall, folder: int, address: int, how: int, *_: int
    ) -> None:
        open_how = call.read(how, _OPEN_HOW_BYTES).ljust(_OPEN_HOW_BYTES, b"\0")
        flags, resolve = unpack("Q8xQ", open_how)
        if resolve & _RESOLVE_IN_ROOT:
            self._refuse(call, errno.ENOSYS, "RESOLVE_IN_ROOT")
        else:
            self._open(call, folder, address, flags)

    def _make(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        path = call.path(folder, address).rstrip("/")
        if entry := self._files.entry_of(path):
            self._begin(call)
            if call.carry_out() == 0:
                self._files.named(path, entry, stack=self._stacks.of(call))
        elif self._terminal and call.carry_out() == 0:
            self._name_changed_outside(path)

    def _move(self, call: TracedCall, *arguments: int) -> None:
        """Handle a rename or a hard link. The folder is a file system of its own."""
        old, new = call.path(*arguments[:2]), call.path(*arguments[2:4])
        source, target = self._files.entry_of(old), self._files.entry_of(new)
        is_link = call.name.startswith("link")
        flags = arguments[4] if call.name == "renameat2" else 0
        inside = source is not None or (is_link and self._files.at(old) is not None)
        if self._files.is_root(old) or self._files.is_root(new):
            self._refuse(call, errno.EBUSY, _OWN_FOLDER)
        elif not inside and target is None:
            self._moved_outside(old, new)
            if not is_link and os.path.lexists(old):
                self._name_changed_outside(old, is_removed=True)
        elif not inside or target is None:
            if os.path.lexists(old) and os.path.isdir(os.path.dirname(new.rstrip("/"))):
                self._refuse(call, errno.EXDEV, MOVE_ACROSS)
        elif flags & _RENAME_WHITEOUT:
            self._refuse(call, errno.EINVAL, "RENAME_WHITEOUT")
        else:
            self._begin(call)
            if call.carry_out() != 0:
                return
            if is_link or source is None:
                self._files.named(new, target, stack=self._stacks.of(call))
            elif flags & _RENAME_EXCHANGE:
                self._files.exchanged(source, target, stack=self._stacks.of(call))
            else:
                self._files.renamed(source, target, stack=self._stacks.of(call))

    def _remove(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        if self._files.is_root(path := call.path(folder, address)):
            self._refuse(call, errno.EBUSY, _OWN_FOLDER)  # as for a mount point
        elif entry := self._files.entry_of(path):
            self._begin(call)
            if call.carry_out() == 0:
                self._files.removed(entry, stack=self._stacks.of(call))
        elif os.path.isfile(path) or os.path.isdir(path) or os.path.islink(path):
            self._name_changed_outside(path, is_removed=True)

    def _change_attributes(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        is_open = call.name in ("fchmod", "fsetxattr", "fremovexattr")
        path = call.link(folder) if is_open else call.path(folder, address)
        if (file := self._files.at(path)) is not None:
            if call.carry_out() == 0:
                self._files.attributes_changed(file)
        elif self._terminal and call.name.endswith("xattr") and call.carry_out() == 0:
            self._changed_outside(path)

    # -- private -----------------------------------------------------------------------------------

    def _begin(self, call: TracedCall) -> None:
        """Before an operation: let all come first that was written or acknowledged earlier."""
        call.let_readers_go_first()
        self._filters.operated(call)
        self.catch_up()

    def _changed_outside(self, path: str) -> None:
        if self._terminal and path not in self._outside:
            with suppress(OSError):  # a link in /proc is gone
                if is_stored(real := os.path.realpath(path)):
                    self._outside[real] = None

    def _name_changed_outside(self, path: str, *, is_removed: bool = False) -> None:
        """Like `_changed_outside`, but of a link it notes the link, and not its target."""
        with suppress(OSError):  # a link in /proc is gone
            if self._terminal and is_stored(entry := entry_at(path)):
                if is_removed and entry not in self._outside:
                    self._removed_outside.append(entry)
                self._outside[entry] = None

    def _moved_outside(self, old: str, new: str) -> None:
        self._name_changed_outside(new)
        folder = f"{os.path.realpath(old)}/"
        for path in [outside for outside in self._outside if outside.startswith(folder)]:
            self._name_changed_outside(f"{new}/{path.removeprefix(folder)}")

    @contextmanager
    def _changing(self, file: RecordedFile | None) -> Iterator[None]:
        """Around a call that changes `file`: a thread that is killed in it may have done a part."""
        try:
            yield
        except Killed:
            self._uncertain[file.number if file else 0] = None
            raise

    def _fails(
        self, call: TracedCall, kind: FileOperationKind, file: RecordedFile, **more: Any
    ) -> bool:
        """Count a write or sync, and let it fail if it is the chosen one."""
        self._may_fail.append(len(self._files.operations))
        if kind == "write" and file is self._full:
            self._full = None
        elif len(self._may_fail) != self._fault.number or self._fault.only:
            return False
        call.answer(-self._fault.error)
        self._stacks.begin()
        self._files.add(kind, file, error=self._fault.error, stack=self._stacks.of(call), **more)
        return True

    def _refuse(self, call: TracedCall, error: int, what: str = "") -> None:
        self._refused[what or call.name] = None
        call.answer(-error)

    def _descriptors(self) -> Iterator[str]:
        for thread in self.tracer.threads:
            with suppress(OSError):  # it is ending
                yield from (
                    f"/proc/{thread}/fd/{descriptor}"
                    for descriptor in os.listdir(f"/proc/{thread}/fd")
                )
