"""Which files and ports a program uses. Unlike `calls`, this records no operations."""

from __future__ import annotations

import os
import socket
from mmap import MAP_ANONYMOUS

from cluster.worlds.disks.recording.allocation import allocate
from cluster.worlds.disks.recording.tracer import Call, Handler, Tracer, from_here
from cluster.worlds.linux.abi import AT_CWD
from cluster.worlds.linux.call_numbers import NUMBERS

_ADDRESS_BYTES_MAX = 128


def is_stored(path: str) -> bool:
    """Return whether a name from /proc can be that of a file with data."""
    special = path.startswith(("/proc/", "/sys/", "/dev/")) and not path.startswith("/dev/shm/")  # noqa: S108 - only a name
    return path.startswith("/") and not special and not path.endswith(" (deleted)")


class Accesses:
    """The handlers for one run of a program whose own folder is `place`. Paths have no links."""

    def __init__(self, place: str) -> None:
        self.read: set[str] = set()
        """The files that it has read or executed, unless it had replaced them before."""
        self.claimed: set[str] = set()
        """The files and ports at which two such runs would get in each other's way."""
        self._place = f"{place}/"
        self._replaced: set[str] = set()
        self._changed: set[str] = set()
        self._looked_for: set[str] = set()
        self._listed: set[str] = set()
        handlers = {
            NUMBERS[name]: (name, handler)
            for names, handler in self._table()
            for name in names.split()
        }
        self.filter: dict[int, tuple[int, int] | None] = dict.fromkeys(handlers)
        self.tracer = Tracer(handlers, filtered=True)

    def depends_on(self, file: str) -> bool:
        """Return whether it has read `file`, or asked for it without writing to it as to a log."""
        asked = file in self._looked_for or os.path.dirname(file) in self._listed
        return file in self.read or (asked and file not in self._changed)

    def _table(self) -> list[tuple[str, Handler]]:
        return [
            ("read readv pread64 preadv preadv2 splice copy_file_range", self._read),
            ("sendfile", lambda call, _, source, *__: self._read(call, source)),
            ("mmap", self._map),
            ("execve", lambda call, path, *_: self.read.add(call.real_path(AT_CWD, path))),
            ("open", from_here(self._open)),
            ("openat", self._open),
            ("stat lstat access", from_here(self._look_for)),
            ("newfstatat statx faccessat faccessat2", self._look_for),
            ("creat unlink rmdir", from_here(self._replace)),
            ("unlinkat", self._replace),
            ("rename", lambda call, old, new, *_: self._rename(call, AT_CWD, old, AT_CWD, new)),
            ("renameat renameat2", self._rename),
            ("bind", self._bind),
            ("fallocate", allocate),
        ]

    def _read(self, call: Call, descriptor: int, *_: int) -> None:
        if is_stored(path := call.name_of(descriptor)) and path not in self._replaced:
            self.read.add(path)

    def _map(self, call: Call, *arguments: int) -> None:
        flags, descriptor = arguments[3:5]
        if not flags & MAP_ANONYMOUS:
            self._read(call, descriptor)

    def _open(self, call: Call, folder: int, address: int, flags: int, *_: int) -> None:
        path = call.real_path(folder, address)
        if flags & os.O_DIRECTORY:
            if call.text(address).startswith(self._place):
                self._listed.add(path)
        elif flags & (os.O_TRUNC | os.O_EXCL) or (flags & os.O_CREAT and not os.path.exists(path)):
            self._replace(call, folder, address)
        elif flags & os.O_ACCMODE and os.path.exists(path):
            self._changed.add(path)
            if not flags & os.O_APPEND:
                self._claim(path)
        else:
            self._looked_for.add(path)

    def _look_for(self, call: Call, folder: int, address: int, *_: int) -> None:
        self._looked_for.add(call.real_path(folder, address))

    def _replace(self, call: Call, folder: int, address: int, *_: int) -> None:
        path = call.real_path(folder, address)
        self._replaced.add(path)
        self._changed.add(path)
        self._claim(path)

    def _rename(self, call: Call, *arguments: int) -> None:
        self._look_for(call, *arguments[:2])
        self._replace(call, *arguments[2:4])

    def _bind(self, call: Call, _: int, address: int, size: int, *__: int) -> None:
        name = call.read(address, min(size, _ADDRESS_BYTES_MAX))
        family, port = int.from_bytes(name[:2], "little"), int.from_bytes(name[2:4])
        if family in (socket.AF_INET, socket.AF_INET6) and port:
            self.claimed.add(f"port {port}")
        elif family == socket.AF_UNIX and name[2:3].strip(b"\0"):
            self._claim(call.real_path(AT_CWD, address + 2))

    def _claim(self, path: str) -> None:
        if is_stored(path) and not path.startswith(self._place):
            self.claimed.add(path)
