"""What each system call of a program means for its recording."""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Iterator
from contextlib import suppress
from mmap import MAP_ANONYMOUS, MAP_SHARED, PROT_WRITE
from struct import iter_unpack
from typing import Any

from cluster.worlds.host.power_disk.sparse_file import KEEP_SIZE, PUNCH_HOLE
from cluster.worlds.host.recording.files import File, Files
from cluster.worlds.host.recording.mappings import Mappings
from cluster.worlds.host.recording.operations import Kind, Recording
from cluster.worlds.host.recording.stacks import Stacks
from cluster.worlds.host.recording.tracer import Call, Handler, Killed, Tracer
from cluster.worlds.lockstep.linux import AT_CWD, int32, read_file
from cluster.worlds.lockstep.system_calls import NUMBERS

_TEMPORARY = os.O_TMPFILE & ~os.O_DIRECTORY
_CHANGES_AT_OPEN = os.O_CREAT | os.O_TRUNC | _TEMPORARY
_MS_SYNC, _ZERO_RANGE, _RENAME_NO_REPLACE = 4, 0x10, 1
_FLAGS_OF_A_WRITE = {os.RWF_DSYNC: os.O_DSYNC, os.RWF_SYNC: os.O_SYNC, os.RWF_APPEND: os.O_APPEND}
_FILTERED = {
    "open": (1, _CHANGES_AT_OPEN),
    "openat": (2, _CHANGES_AT_OPEN),
    "mmap": (3, MAP_SHARED),
    "mprotect": (2, PROT_WRITE),
}
"""Calls that matter only with one of these bits in one argument."""


class Calls:
    """The handlers of one recording, which begins with the operations that `files` has.

    Writes to `terminal`, the path of a device, are its output.
    With `failing` = (n, errno), the n-th write or sync on the disk fails.
    """

    def __init__(
        self,
        files: Files,
        stacks: Stacks,
        *,
        terminal: str = "",
        failing: tuple[int, int] = (0, 0),
        filtered: bool,
    ) -> None:
        self._start = len(files.operations)
        self._may_fail: list[int] = []
        self._writes_back = False
        self._refused: dict[str, None] = {}
        self._uncertain: dict[int, None] = {}
        self._files, self._stacks, self._terminal = files, stacks, terminal
        self._failing, self._error = failing
        self._emptied: dict[File, str] = {}
        """Files that were truncated to nothing, each with the descriptor in /proc that had it."""
        self._handlers = {
            NUMBERS[name]: (name, self._guarded(handler))
            for names, handler in self._table(filtered=filtered)
            for name in names.split()
        }
        self.tracer = Tracer(self._handlers, filtered=filtered)
        self._mappings = Mappings(files, self.tracer)

    @property
    def filter(self) -> dict[int, tuple[int, int] | None]:
        """The calls for `install_filter`."""
        return {number: _FILTERED.get(name) for number, (name, _) in self._handlers.items()}

    def recording(self, data: str) -> Recording:
        """Return what has happened so far; `data` is the path of the file with its bytes."""
        self.catch_up()
        return Recording(
            operations=self._files.operations,
            start=self._start,
            data=data,
            stacks=self._stacks.all,
            may_fail=[one for one in self._may_fail if one < len(self._files.operations)],
            refused=[*self._refused],
            writes_back=self._writes_back,
            uncertain=[*self._uncertain],
        )

    def catch_up(self) -> None:
        """Add what has happened without a stop: writes through memory, and closes that matter."""
        self._mappings.compare()
        for file, link in [*self._emptied.items()]:
            if self._files.at(link) is not file and not self._mappings.has(file):
                links = (one for one in self._descriptors() if self._files.at(one) is file)
                self._emptied[file] = next(links, "")
                if not self._emptied[file]:
                    del self._emptied[file]
                    self._files.add("close", file)

    def _table(self, *, filtered: bool) -> list[tuple[str, Handler]]:
        def here(handler: Handler) -> Handler:
            return lambda call, *arguments: handler(call, AT_CWD, *arguments)

        creat = os.O_CREAT | os.O_TRUNC
        return [
            ("write writev pwrite64 pwritev pwritev2 sendfile", self._write),
            ("splice copy_file_range", self._copy),
            ("open", here(self._open)),
            ("creat", lambda call, path, *_: self._open(call, AT_CWD, path, creat)),
            ("openat", self._open),
            ("mkdir mknod", here(self._make)),
            ("mkdirat mknodat", self._make),
            ("symlink", lambda call, _, path, *__: self._make(call, AT_CWD, path)),
            ("symlinkat", lambda call, _, *arguments: self._make(call, *arguments)),
            ("link rename", lambda call, old, new, *_: self._move(call, AT_CWD, old, AT_CWD, new)),
            ("linkat renameat renameat2", self._move),
            ("unlink rmdir", here(self._remove)),
            ("unlinkat", self._remove),
            ("truncate ftruncate", self._truncate),
            ("fallocate", self._allocate),
            ("chmod", here(self._change_mode)),
            ("fchmod fchmodat fchmodat2", self._change_mode),
            ("fsync fdatasync", self._sync_file),
            ("msync", self._sync_mapping),
            ("sync syncfs", self._sync_all),
            ("sync_file_range", self._write_back),
            ("mmap", self._map),
            ("mprotect", lambda call, at, size, *_: self._mappings.protect(call, at, size)),
            ("io_setup io_uring_setup openat2", lambda call, *_: self._refuse(call, errno.ENOSYS)),
            ("rt_sigreturn", lambda *_: None),  # it ends `Call.handle_signal`
            # Without a terminal, a server acknowledges by these.
            ("" if filtered else "sendto sendmsg sendmmsg", lambda *_: self.catch_up()),
        ]

    def _guarded(self, handler: Handler) -> Handler:
        def handle(call: Call, *arguments: int) -> None:
            try:
                handler(call, *arguments)
            except (FileNotFoundError, ProcessLookupError):
                raise Killed from None  # its folder in /proc is gone

        return handle

    # -- content -----------------------------------------------------------------------------------

    def _write(self, call: Call, descriptor: int, *arguments: int) -> None:
        link = _link(call, descriptor)
        file = self._files.at(link)
        if file is None:
            if not self._terminal:
                self.catch_up()
            elif self._is_terminal(link):
                self._print(call, *arguments)
            return
        position, flags = _position_and_flags(call, descriptor)
        if call.name.startswith("p") and arguments[2] != -1:
            position = arguments[2]
        if call.name == "pwritev2":
            for own, like in _FLAGS_OF_A_WRITE.items():
                flags |= like if arguments[4] & own else 0
        if not flags & os.O_ACCMODE or (not arguments[1] and call.name != "sendfile"):
            return
        self.catch_up()
        offset = file.size if flags & os.O_APPEND else position
        length = arguments[1] if call.name in ("write", "pwrite64") else 0
        if self._fails(call, "write", file, offset=offset, length=length):
            return
        if (count := self._carry_out(call, file)) > 0:
            self._files.make_room(count)
            data = os.pread(file.descriptor, count, offset)
            self._mappings.changed(file, (offset, offset + count))
            stack = self._stacks.of(call)
            self._files.add("write", file, data, offset=offset, stack=stack)
            if flags & os.O_DSYNC:
                data_only = flags & os.O_SYNC != os.O_SYNC
                span = {"offset": offset, "length": count, "data_only": data_only}
                self._files.add("fsync", file, b"", stack=stack, **span)

    def _print(self, call: Call, address: int, count: int, *_: int) -> None:
        """Take the output from memory. Nobody reads the terminal, so it never gets a write."""
        if call.name not in ("write", "writev"):
            call.answer(-errno.EINVAL)
            return
        pieces = [(address, count)]
        if call.name == "writev":
            pieces = [*iter_unpack("QQ", call.read(address, 16 * count))]
        self._files.make_room(sum(size for _, size in pieces))
        data = b"".join(call.read(*piece) for piece in pieces if piece[1])
        self.catch_up()
        call.answer(len(data))
        if data:
            stack = 0 if self._files.joins_output else self._stacks.of(call)
            self._files.add("output", None, data, stack=stack)

    def _copy(self, call: Call, _: int, __: int, target: int, *___: int) -> None:
        """Refuse a copy within the kernel as some file systems do; programs then read and write."""
        link = _link(call, target)
        if self._files.at(link) is not None or self._is_terminal(link):
            call.answer(-errno.EINVAL if call.name == "splice" else -errno.EXDEV)

    def _truncate(self, call: Call, which: int, size: int, *_: int) -> None:
        path = _link(call, which) if call.name == "ftruncate" else _path(call, AT_CWD, which)
        if (file := self._files.at(path)) is not None:
            self.catch_up()
            if self._carry_out(call, file) == 0:
                self._resized(call, file, size, path if call.name == "ftruncate" else "")

    def _resized(self, call: Call, file: File, size: int, link: str) -> None:
        self._mappings.changed(file)
        self._files.add("truncate", file, offset=size, stack=self._stacks.of(call))
        if not size and link:
            self._emptied[file] = link

    def _allocate(self, call: Call, descriptor: int, mode: int, *span: int) -> None:
        if (file := self._files.at(_link(call, descriptor))) is None:
            return
        mode, offset, end = int32(mode), span[0], span[0] + span[1]
        if mode & ~(KEEP_SIZE | PUNCH_HOLE | _ZERO_RANGE):
            self._refuse(call, errno.EOPNOTSUPP)
            return
        self.catch_up()
        size = file.size
        if self._carry_out(call, file) != 0:
            return
        if mode & (PUNCH_HOLE | _ZERO_RANGE) and offset < size:
            self._mappings.changed(file)
            hole = {"offset": offset, "length": min(end, size) - offset}
            self._files.add("write", file, b"", stack=self._stacks.of(call), **hole)
        self._files.add("reserve", file)
        if file.size != size:
            self._resized(call, file, file.size, "")

    def _map(self, call: Call, _: int, __: int, protection: int, *more: int) -> None:
        flags, descriptor = more[:2]
        if flags & MAP_SHARED and not flags & MAP_ANONYMOUS:
            file = self._files.at(_link(call, descriptor))
            if file and _position_and_flags(call, descriptor)[1] & os.O_ACCMODE == os.O_RDWR:
                self._mappings.add(file, writable=bool(protection & PROT_WRITE))

    # -- syncs -------------------------------------------------------------------------------------

    def _sync_file(self, call: Call, descriptor: int, *_: int) -> None:
        if (file := self._files.at(_link(call, descriptor))) is not None:
            kind: Kind = "fsync_dir" if file.is_folder else "fsync"
            self._sync(call, kind, [(file, {"data_only": call.name == "fdatasync"})])

    def _sync_mapping(self, call: Call, address: int, size: int, flags: int, *_: int) -> None:
        spans = self._mappings.at(call, address, size) if flags & _MS_SYNC else []
        synced = [
            (file, {"offset": first, "length": end - first, "data_only": True})
            for file, (first, end) in spans
        ]
        if synced:
            self._sync(call, "fsync", synced)

    def _sync(self, call: Call, kind: Kind, synced: list[tuple[File, dict[str, Any]]]) -> None:
        self.catch_up()
        if not self._fails(call, kind, synced[0][0], **synced[0][1]) and call.carry_out() == 0:
            stack = self._stacks.of(call)
            for file, more in synced:
                self._files.add(kind, file, stack=stack, **more)

    def _sync_all(self, call: Call, descriptor: int, *_: int) -> None:
        if call.name == "sync" or self._files.at(_link(call, descriptor)) is not None:
            self.catch_up()
            call.answer(0)  # the machine's other disks are not ours to flush
            self._files.add("sync", stack=self._stacks.of(call))

    def _write_back(self, call: Call, descriptor: int, *_: int) -> None:
        self._writes_back |= self._files.at(_link(call, descriptor)) is not None

    # -- names -------------------------------------------------------------------------------------

    def _open(self, call: Call, folder: int, address: int, flags: int, *_: int) -> None:
        if not flags & _CHANGES_AT_OPEN:
            return
        path = _path(call, folder, address)
        file = self._files.at(path)
        if flags & _TEMPORARY:
            if file is not None:
                self._refuse(call, errno.EOPNOTSUPP, "O_TMPFILE")
            return
        # What exists elsewhere may be a pipe, whose open waits for another thread.
        if not flags & os.O_TRUNC if file else os.path.exists(path):
            return
        self.catch_up()
        if (descriptor := self._carry_out(call, file)) < 0:
            return
        link = _link(call, descriptor)
        if file is not None:
            self._resized(call, file, 0, link)
        elif place := self._files.place_of(real := _within(call, os.readlink(link))):
            self._files.named(real, place, stack=self._stacks.of(call))

    def _make(self, call: Call, folder: int, address: int, *_: int) -> None:
        path = _path(call, folder, address).rstrip("/")
        if place := self._files.place_of(path):
            self.catch_up()
            if call.carry_out() == 0:
                self._files.named(path, place, stack=self._stacks.of(call))

    def _move(self, call: Call, *arguments: int) -> None:
        """Handle a rename or a hard link. The folder is a file system of its own."""
        old, new = _path(call, *arguments[:2]), _path(call, *arguments[2:4])
        source, target = self._files.place_of(old), self._files.place_of(new)
        is_link = call.name.startswith("link")
        inside = source is not None or (is_link and self._files.at(old) is not None)
        if self._files.is_root(old) or self._files.is_root(new):
            call.answer(-errno.EBUSY)
            return
        if not inside and target is None:
            return
        if not inside or target is None:
            if os.path.lexists(old) and os.path.isdir(os.path.dirname(new.rstrip("/"))):
                call.answer(-errno.EXDEV)
        elif call.name == "renameat2" and int32(arguments[4]) & ~_RENAME_NO_REPLACE:
            self._refuse(call, errno.EINVAL, "RENAME_EXCHANGE")
        else:
            self.catch_up()
            if call.carry_out() != 0:
                return
            if is_link or source is None:
                self._files.named(new, target, stack=self._stacks.of(call))
            else:
                self._files.renamed(source, target, stack=self._stacks.of(call))

    def _remove(self, call: Call, folder: int, address: int, *_: int) -> None:
        if self._files.is_root(path := _path(call, folder, address)):
            call.answer(-errno.EBUSY)  # as for a mount point
        elif place := self._files.place_of(path):
            self.catch_up()
            if call.carry_out() == 0:
                self._files.removed(place, stack=self._stacks.of(call))

    def _change_mode(self, call: Call, folder: int, address: int, *_: int) -> None:
        path = _link(call, folder) if call.name == "fchmod" else _path(call, folder, address)
        if (file := self._files.at(path)) is not None and call.carry_out() == 0:
            self._files.add("chmod", file, mode=stat.S_IMODE(os.fstat(file.descriptor).st_mode))

    # -- private -----------------------------------------------------------------------------------

    def _carry_out(self, call: Call, file: File | None) -> int:
        """Make a call that changes `file`; a thread that is killed in it may have done a part."""
        try:
            return call.carry_out()
        except Killed:
            self._uncertain[file.number if file else 0] = None
            raise

    def _fails(self, call: Call, kind: Kind, file: File, **more: Any) -> bool:
        """Count a write or sync, and let it fail if it is the chosen one."""
        self._may_fail.append(len(self._files.operations))
        if len(self._may_fail) != self._failing:
            return False
        call.answer(-self._error)
        self._stacks.begin()
        self._files.add(kind, file, error=self._error, stack=self._stacks.of(call), **more)
        return True

    def _refuse(self, call: Call, error: int, what: str = "") -> None:
        self._refused[what or call.name] = None
        call.answer(-error)

    def _is_terminal(self, link: str) -> bool:
        with suppress(OSError):
            return os.readlink(link) == self._terminal
        return False

    def _descriptors(self) -> Iterator[str]:
        for thread in self.tracer.threads:
            with suppress(OSError):  # it is ending
                yield from (f"/proc/{thread}/fd/{one}" for one in os.listdir(f"/proc/{thread}/fd"))


def _link(call: Call, descriptor: int) -> str:
    return f"/proc/{call.thread}/fd/{int32(descriptor)}"


def _path(call: Call, folder: int, address: int) -> str:
    """Return a path that leads this process where the path at `address` leads the thread."""
    path = call.text(address)
    if path.startswith("/"):
        return _within(call, path)
    start = f"/proc/{call.thread}/cwd" if int32(folder) == AT_CWD else _link(call, folder)
    return f"{start}/{path}" if path else start


def _within(call: Call, path: str) -> str:
    own = re.match(r"/proc/(?:thread-)?self/|/dev/(?=fd/)", path)
    return f"/proc/{call.thread}/{path[own.end() :] if own else f'root{path}'}"


def _position_and_flags(call: Call, descriptor: int) -> tuple[int, int]:
    words = read_file(f"/proc/{call.thread}/fdinfo/{int32(descriptor)}").split(maxsplit=4)
    return int(words[1]), int(words[3], 8)
