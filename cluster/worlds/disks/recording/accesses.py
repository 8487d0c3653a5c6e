"""Watches with ptrace which files a program reads, looks for or lists, and which ports it uses.
Unlike `calls`, this records no operations from which disks could be rebuilt.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Collection, Iterator
from contextlib import suppress
from mmap import MAP_ANONYMOUS
from struct import pack

from reprise.cluster.worlds.disks.recording.allocation import allocate
from reprise.cluster.worlds.disks.recording.tracer import (
    Handler,
    RecordingTracer,
    TracedCall,
    from_here,
)
from reprise.cluster.worlds.linux.abi import AT_CWD
from reprise.cluster.worlds.linux.call_numbers import NUMBERS

_ADDRESS_BYTES_MAX = 128
_ENTRY_LENGTH = slice(16, 18)
_NAME_STARTS = {"getdents": 18, "getdents64": 19}
"""Both: where the entry of a listing has these."""


def is_stored(path: str) -> bool:
    """Return whether a name from /proc can be that of a file with data."""
    special = path.startswith(("/proc/", "/sys/", "/dev/")) and not path.startswith("/dev/shm/")  # noqa: S108 - only a name
    return path.startswith("/") and not special and not path.endswith(" (deleted)")


def entry_at(path: str) -> str:
    """Return `path` without links, except for its last name. Raises OSError."""
    folder, name = os.path.split(path.rstrip("/"))
    return os.path.normpath(f"{os.path.realpath(folder)}/{name}")


class AccessWatch:
    """The handlers of system calls for one run of a program whose own folder is `own_folder`. Paths
    lead through no links. The program's listings of folders lack those of the files `undone` that
    exist, and have those that do not.
    """

    def __init__(self, own_folder: str, undone: Collection[str] = ()) -> None:
        self.read: set[str] = set()
        """The files that it has read or executed, unless it had replaced them before."""
        self.claimed: set[str] = set()
        """The files and ports at which two such runs would get in each other's way."""
        self._own_folder = f"{own_folder}/"
        self._replaced: set[str] = set()
        self._changed: set[str] = set()
        self._looked_for: set[str] = set()
        self._opened_folders: set[str] = set()
        """Only those in `own_folder`, where no interpreter looks for its modules."""
        self._listed: set[str] = set()
        self._attributes_read: set[str] = set()
        self._hidden = {*filter(os.path.lexists, undone)}
        self._added = sorted({*undone} - self._hidden)
        self._to_add: dict[str, list[str]] = {}
        """Folder -> the names that its listing under way has yet to get."""
        handlers = {
            NUMBERS[name]: (name, handler)
            for names, handler in self._table()
            for name in names.split()
        }
        self.filter: dict[int, tuple[int, int] | None] = dict.fromkeys(handlers)
        self.tracer = RecordingTracer(handlers, filtered=True)

    def has_read(self, file: str) -> bool:
        """Return whether it has read the content or the extended attributes of `file`."""
        return file in self.read or file in self._attributes_read

    def has_asked_for(self, file: str) -> bool:
        """Return whether it has looked for `file`, without writing to it as to a log."""
        asked = file in self._looked_for or os.path.dirname(file) in self._opened_folders
        return asked and file not in self._changed

    def has_listed(self, file: str) -> bool:
        """Return whether it has listed the folder of `file`, without writing to that file."""
        return os.path.dirname(file) in self._listed and file not in self._changed

    def _table(self) -> list[tuple[str, Handler]]:
        return [
            ("read readv pread64 preadv preadv2 splice copy_file_range", self._read),
            ("sendfile", lambda call, _, source, *__: self._read(call, source)),
            ("mmap", self._map),
            ("execve", lambda call, path, *_: self.read.add(call.real_path(AT_CWD, path))),
            ("open", from_here(self._open)),
            ("openat", self._open),
            ("stat lstat access readlink", from_here(self._look_for)),
            ("newfstatat statx faccessat faccessat2 readlinkat", self._look_for),
            ("getdents getdents64", self._list),
            ("getxattr lgetxattr listxattr llistxattr", from_here(self._read_attributes)),
            ("fgetxattr flistxattr", self._read_attributes),
            ("mkdir mknod", from_here(self._make)),
            ("mkdirat mknodat", self._make),
            ("symlink", lambda call, _, path, *__: self._make(call, AT_CWD, path)),
            ("symlinkat", lambda call, _, *arguments: self._make(call, *arguments)),
            ("creat unlink rmdir", from_here(self._replace)),
            ("unlinkat", self._replace),
            ("rename", lambda call, old, new, *_: self._rename(call, AT_CWD, old, AT_CWD, new)),
            ("renameat renameat2", self._rename),
            ("bind", self._bind),
            ("fallocate", allocate),
        ]

    def _read(self, call: TracedCall, descriptor: int, *_: int) -> None:
        if is_stored(path := call.name_of(descriptor)) and path not in self._replaced:
            self.read.add(path)

    def _map(self, call: TracedCall, *arguments: int) -> None:
        flags, descriptor = arguments[3:5]
        if not flags & MAP_ANONYMOUS:
            self._read(call, descriptor)

    def _open(self, call: TracedCall, folder: int, address: int, flags: int, *_: int) -> None:
        path = call.real_path(folder, address)
        if flags & os.O_DIRECTORY:
            if call.text(address).startswith(self._own_folder):
                self._opened_folders.add(path)
        elif flags & (os.O_TRUNC | os.O_EXCL) or (flags & os.O_CREAT and not os.path.exists(path)):
            self._replace(call, folder, address)
        elif flags & os.O_ACCMODE and os.path.exists(path):
            self._changed.add(path)
            if not flags & os.O_APPEND:
                self._claim(path)
        else:
            self._look_for(call, folder, address)

    def _look_for(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        self._looked_for.add(real := call.real_path(folder, address))
        # A link into its own folder only shows the way to the data.
        if not real.startswith(self._own_folder):
            self._looked_for.add(_entry_of(call, folder, address))

    def _list(self, call: TracedCall, descriptor: int, address: int, *_: int) -> None:
        self._listed.add(folder := call.name_of(descriptor))
        if not (self._hidden or self._added) or (size := call.carry_out()) < 0:
            return
        if not size:
            self._add_entry(call, folder, address)
            return
        entries = _entries(call.read(address, size), _NAME_STARTS[call.name])
        shown = b"".join(
            entry for name, entry in entries if f"{folder.rstrip('/')}/{name}" not in self._hidden
        )
        if shown:
            call.write(address, shown)
            call.set_result(len(shown))
        else:  # no entry would mean the end of the folder
            call.repeat()

    def _add_entry(self, call: TracedCall, folder: str, address: int) -> None:
        """At the end of a listing: let it go on with one more name, if one is left."""
        if folder not in self._to_add:
            entries = map(os.path.split, self._added)
            self._to_add[folder] = [name for parent, name in entries if parent == folder]
        if not self._to_add[folder]:
            del self._to_add[folder]
            return
        entry = _entry_for(self._to_add[folder].pop(), _NAME_STARTS[call.name])
        call.write(address, entry)
        call.set_result(len(entry))

    def _read_attributes(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        is_open = call.name in ("fgetxattr", "flistxattr")
        path = call.name_of(folder) if is_open else call.real_path(folder, address)
        if path not in self._replaced:
            self._attributes_read.add(path)

    def _make(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        self._changed.add(_entry_of(call, folder, address))

    def _replace(self, call: TracedCall, folder: int, address: int, *_: int) -> None:
        path = call.real_path(folder, address)
        self._replaced.add(path)
        self._changed |= {path, _entry_of(call, folder, address)}
        self._claim(path)

    def _rename(self, call: TracedCall, *arguments: int) -> None:
        self._look_for(call, *arguments[:2])
        self._replace(call, *arguments[2:4])

    def _bind(self, call: TracedCall, _: int, address: int, size: int, *__: int) -> None:
        name = call.read(address, min(size, _ADDRESS_BYTES_MAX))
        family, port = int.from_bytes(name[:2], "little"), int.from_bytes(name[2:4])
        if family in (socket.AF_INET, socket.AF_INET6) and port:
            self.claimed.add(f"port {port}")
        elif family == socket.AF_UNIX and name[2:3].strip(b"\0"):
            self._claim(call.real_path(AT_CWD, address + 2))

    def _claim(self, path: str) -> None:
        if is_stored(path) and not path.startswith(self._own_folder):
            self.claimed.add(path)


def _entry_of(call: TracedCall, folder: int, address: int) -> str:
    with suppress(OSError):  # a link in /proc is closed to us, or gone
        return entry_at(call.path(folder, address))
    return ""


def _entry_for(name: str, name_start: int) -> bytes:
    """Return an entry of a listing, with any inode and an unknown type."""
    encoded = os.fsencode(name)
    length = (name_start + len(encoded) + 2 + 7) // 8 * 8  # an end, a type, and whole words
    return (pack("QQH", 1, 0, length).ljust(name_start, b"\0") + encoded).ljust(length, b"\0")


def _entries(listing: bytes, name_start: int) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the bytes of each entry that the kernel has put in a `listing`."""
    while length := int.from_bytes(listing[_ENTRY_LENGTH], "little"):
        entry, listing = listing[:length], listing[length:]
        yield os.fsdecode(entry[name_start:].partition(b"\0")[0]), entry
