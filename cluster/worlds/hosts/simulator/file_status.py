"""Makes the results of stat(2) and related calls repeatable in the deterministic simulator: file
times, inode numbers and free space.

*Guests* are the programs that the simulator traces. *Installed* files, those of the real machine,
are shown as they are. Reading a file does not change its time of access.
"""

from __future__ import annotations

import errno
import os
import socket
import stat
from contextlib import suppress
from struct import Struct, pack, unpack
from typing import NamedTuple, TypeVar

from reprise.cluster.worlds.hosts.simulator.clocks import EPOCH_NS, SECOND_NS, START_NS
from reprise.cluster.worlds.hosts.simulator.file_calls import FileCalls
from reprise.cluster.worlds.hosts.simulator.fixed_world import PROC_DEVICE, FixedWorld
from reprise.cluster.worlds.hosts.simulator.guests import PAIR, GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.proc_files import MEMORY_BYTES
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, WALL
from reprise.cluster.worlds.hosts.simulator.socket_table import socket_table
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES, handles
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import TcpSockets
from reprise.cluster.worlds.linux.abi import AT_CWD, int32

NO_FOLLOW = 0x100
_UTIME_NOW, _UTIME_OMIT = (1 << 30) - 1, (1 << 30) - 2
_BEGINNING_NS = START_NS + EPOCH_NS
_STATUS, _TIMES_AT = Struct("QQQI60xqq"), 72
"""Device, inode, links, mode, and the time of modification."""
_EXT4, _BLOCKS, _READ_ONLY = 0xEF53, MEMORY_BYTES // 4096, 0x21
_INSTALLED_SPACE = pack(
    "7q8x3q", _EXT4, 4096, _BLOCKS, *2 * [_BLOCKS // 2], 1 << 20, 1 << 19, 255, 4096, _READ_ONLY
)
_REMEMBERED_MAX = 20_000
_EXTENDED = "setxattr lsetxattr fsetxattr removexattr lremovexattr fremovexattr"
_PLAIN = ("creat", "stat", "lstat", "fstat")

_File = tuple[int, int]
"""Device and inode."""
_Value = TypeVar("_Value")


class _Times(NamedTuple):
    accessed_ns: int
    modified_ns: int
    changed_ns: int


class FileStatus:
    """The handlers of these system calls."""

    def __init__(
        self, files: FileCalls, world: FixedWorld, clock: memoryview, sockets: TcpSockets
    ) -> None:
        self._disks = files.disks
        self._world = world
        self._clock = clock
        self._sockets = sockets
        self._times: dict[_File, _Times] = {}
        """As they were when an attribute last changed; a disk knows of later writes."""
        self._inodes: dict[_File, int] = {}
        """Of pipes, sockets and the like, in the order in which guests have looked at them."""
        self._numbered = 0

    def changed(self, device: int, inode: int) -> None:
        """Note that a file of the simulation is new, or has other attributes or names."""
        times = self._times_of((device, inode))
        _remember(self._times, (device, inode), times._replace(changed_ns=self._now_ns()))

    @handles("stat", "lstat", "fstat", "newfstatat", timed=False)
    def status(self, thread: Thread, descriptor: int, *_: int, is_made: bool = False) -> None:
        """Change the result of the call. With `is_made` the guest has the kernel's already."""
        folder, address, result = with_folder(thread)[:3]
        if NAMES[thread.number] == "fstat":
            folder = descriptor
            address = 0

        def returned(error: int) -> None:
            if error:
                return
            device, inode, links, mode, *modified = _STATUS.unpack(
                thread.peek(result, _STATUS.size)
            )
            file = (device, inode)
            shown = self._world.devices.get(device, 1)
            if disk := self._disks.get(device):
                hidden = disk.volume.hidden_links(inode)
                links = 0 if hidden and stat.S_ISDIR(mode) else links - hidden
            elif shown > PROC_DEVICE:
                if any(modified):
                    self._notice_write(file, seen_from_here(thread, folder, address), mode)
            elif shown != PROC_DEVICE and links and (stat.S_ISREG(mode) or stat.S_ISDIR(mode)):
                return
            else:
                inode = self._number_of(file) if shown != PROC_DEVICE else 1
            thread.poke(result, pack("QQQ", shown, inode, links))
            times = (PAIR.pack(*divmod(time_ns, SECOND_NS)) for time_ns in self._times_of(file))
            thread.poke(result + _TIMES_AT, b"".join(times))

        if self._is_shown_as_it_is(thread.path(folder, address)):
            return
        if is_made:
            returned(0)
            thread.answer(0)
        else:
            thread.then = returned

    def _is_shown_as_it_is(self, path: str) -> bool:
        # The path of an open file whose name was removed says nothing about where the file is.
        return self._world.is_installed(path) and path != "/" and not path.endswith(" (deleted)")

    @handles("readlink", "readlinkat", timed=False)
    def _read_link(self, thread: Thread, *_: int) -> None:
        """A link in /proc names a pipe, a socket or a namespace by its inode."""
        folder, address, result, size = with_folder(thread)[:4]
        path = thread.path(folder, address)
        if not path.startswith("/proc/") or int32(size) <= 0 or not thread.peek(result, 1):
            return
        with suppress(OSError):  # the kernel tells the guest
            kind, is_numbered, _inode = os.readlink(path).partition(":[")
            if is_numbered and (kind in ("pipe", "socket") or "/ns/" in path):
                found = os.stat(path)
                text = f"{kind}:[{self._number_of((found.st_dev, found.st_ino))}]"[: int32(size)]
                thread.poke(result, text.encode())
                thread.answer(len(text))

    def socket_table(self, node: GuestNode, family: int) -> str:
        """Return the table of a node's TCP sockets, with the inodes that its guests see."""
        with socket.socket(socket.AF_UNIX) as any_socket:
            device = os.fstat(any_socket.fileno()).st_dev
        return socket_table(
            self._sockets.open_at(node), family, lambda inode: self._number_of((device, inode))
        )

    @handles("statfs", "fstatfs", timed=False)
    def _space(self, thread: Thread, file: int, result: int, *_: int) -> None:
        def returned(error: int) -> None:
            if error:
                return
            is_open = NAMES[thread.number] == "fstatfs"
            device = 0
            with suppress(OSError):
                where = (file, 0) if is_open else (AT_CWD, file)
                device = os.stat(seen_from_here(thread, *where)).st_dev
            thread.poke(result + 56, bytes(8))  # the id of the file system is drawn
            if device in self._disks:  # it has the rules of ext4
                thread.poke(result, pack("q", _EXT4))
            elif device not in self._world.devices and thread.integer(result + 16):
                thread.poke(result, _INSTALLED_SPACE)

        thread.then = returned

    @handles("chmod", "fchmodat", "chown", "lchown", "fchownat", "fchmod", "fchown", timed=False)
    def _set_attribute(self, thread: Thread, descriptor: int, *more: int) -> None:
        name = NAMES[thread.number]
        where = (descriptor, 0) if name in ("fchmod", "fchown") else with_folder(thread)[:2]
        follows = name != "lchown" and not (name == "fchownat" and more[3] & NO_FOLLOW)

        def returned(error: int) -> None:
            if not error:
                self._attribute_changed(
                    seen_from_here(thread, *where), follows=follows or not where[1]
                )

        thread.then = returned

    @handles(*_EXTENDED.split(), timed=False)
    def _set_extended(self, thread: Thread, file: int, attribute: int, *_: int) -> None:
        """A file system in memory has those of programs only since Linux 6.6."""
        name = NAMES[thread.number]
        path = seen_from_here(thread, *((file, 0) if name.startswith("f") else (AT_CWD, file)))

        def returned(error: int) -> None:
            if not error:
                self._attribute_changed(path, follows=not name.startswith("l"))
            elif error == -errno.EOPNOTSUPP and thread.text(attribute).startswith("user."):
                with suppress(OSError, KeyError):  # it is on no disk
                    self._disks[os.stat(path).st_dev].volume.differences["setxattr"] = None

        thread.then = returned

    @handles("utime", "utimes", "futimesat", "utimensat", timed=False)
    def _set_times(self, thread: Thread, *_: int) -> None:
        folder, address, given, flags = with_folder(thread)[:4]
        follows = NAMES[thread.number] != "utimensat" or not flags & NO_FOLLOW
        path = seen_from_here(thread, folder, address)

        def returned(error: int) -> None:
            new = [] if error else _given_times(thread, given, self._now_ns())
            if new.count(None) == len(new) or not (
                file := self._attribute_changed(path, follows=follows)
            ):
                return
            times = self._times_of(file)
            accessed_ns, modified_ns = (
                old if new_time is None else new_time
                for old, new_time in zip(times, new, strict=False)
            )
            self._times[file] = _Times(accessed_ns, modified_ns, times.changed_ns)
            if disk := self._disks.get(file[0]):
                disk.modified_ns[file[1]] = modified_ns
            else:
                os.utime(path, ns=(0, 0), follow_symlinks=follows)

        thread.then = returned

    def _attribute_changed(self, path: str, *, follows: bool) -> _File | None:
        """Record what the kernel has done to a file; return it if it is one of the simulation."""
        try:
            opened = os.open(path, os.O_PATH | (0 if follows else os.O_NOFOLLOW))
        except OSError:  # the path leads elsewhere for us
            return None
        found = os.fstat(opened)
        if disk := self._disks.get(found.st_dev):
            with suppress(OSError):  # it has no name
                disk.volume.set_attribute(len, disk.path_of(opened))  # type: ignore[arg-type]  # it is set
        os.close(opened)
        if self._world.devices.get(found.st_dev, 0) <= PROC_DEVICE:
            return None
        self.changed(found.st_dev, found.st_ino)
        return found.st_dev, found.st_ino

    def _notice_write(self, file: _File, path: str, mode: int) -> None:
        """Guests write to a temporary file themselves. So we keep its real time at 0, and it counts
        as modified when one of them looks at it and finds another.
        """
        follows = not stat.S_ISLNK(mode)
        now_ns = self._now_ns()
        with suppress(OSError):
            found = os.stat(path, follow_symlinks=follows)
            if (found.st_dev, found.st_ino) == file:
                os.utime(path, ns=(0, 0), follow_symlinks=follows)
                accessed_ns = self._times[file].accessed_ns if file in self._times else now_ns
                _remember(self._times, file, _Times(accessed_ns, now_ns, now_ns))

    def _times_of(self, file: _File) -> _Times:
        times = self._times.get(file)
        disk = self._disks.get(file[0])
        if disk is None:
            return times or _Times(*3 * [_BEGINNING_NS])
        modified_ns = disk.modified_ns.get(file[1], _BEGINNING_NS)
        if times is None or times.modified_ns != modified_ns:
            return _Times(times.accessed_ns if times else modified_ns, modified_ns, modified_ns)
        return times

    def _number_of(self, file: _File) -> int:
        if file not in self._inodes:
            self._numbered += 1
            _remember(self._inodes, file, self._numbered)
        return self._inodes[file]

    def _now_ns(self) -> int:
        return int(self._clock[NOW] + self._clock[WALL])


def with_folder(thread: Thread, skip: int = 0) -> tuple[int, ...]:
    """Return the arguments after the first `skip`, beginning with the folder of a path."""
    arguments = thread.arguments[skip:]
    has_folder = NAMES[thread.number].endswith(("at", "at2")) and NAMES[thread.number] not in _PLAIN
    return arguments if has_folder else (AT_CWD, *arguments)


def seen_from_here(thread: Thread, folder: int, address: int) -> str:
    """Return a path that leads the supervisor to a guest's file, also if that is in the guest's own
    /dev/shm or has no name.
    """
    name = thread.text(address)
    own = f"/proc/{thread.tid}"
    if name.startswith("/"):
        return ("" if thread.node.root else f"{own}/root") + thread.path(folder, address)
    start = f"{own}/cwd" if int32(folder) == AT_CWD else f"{own}/fd/{int32(folder)}"
    return f"{start}/{name}" if name else start


def _given_times(thread: Thread, address: int, now_ns: int) -> list[int | None]:
    """Return the times of access and of modification that a call sets; None: not this one."""
    if not address:
        return [now_ns, now_ns]
    if NAMES[thread.number] == "utime":
        return [seconds * SECOND_NS for seconds in unpack("qq", thread.peek(address, 16))]
    unit_ns = 1 if NAMES[thread.number] == "utimensat" else 1000
    return [
        {_UTIME_NOW: now_ns, _UTIME_OMIT: None}.get(part, seconds * SECOND_NS + part * unit_ns)
        for seconds, part in PAIR.iter_unpack(thread.peek(address, 32))
    ]


def _remember(table: dict[_File, _Value], file: _File, value: _Value) -> None:
    """Nothing tells us that a file is gone, so the oldest are forgotten."""
    table.pop(file, None)
    table[file] = value
    if len(table) > _REMEMBERED_MAX:
        for old in [*table][: _REMEMBERED_MAX // 2]:
            del table[old]
