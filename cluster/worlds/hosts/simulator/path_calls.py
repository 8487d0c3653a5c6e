"""Simulates the system calls that take a path: those that open, create, remove, rename or link
files on a node's disk.

The supervisor of the deterministic simulator makes each change on behalf of the traced program (the
*guest*), so that the model of the disk knows what a power loss would take. Where a handler does
nothing, the path leads to no disk, or the kernel refuses the call.
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Callable
from contextlib import suppress

from reprise.cluster.worlds.disks.mounted.volume import PASSING_NAME
from reprise.cluster.worlds.hosts.simulator.bytecode import CACHE, Bytecode
from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.disk import GuestDisk
from reprise.cluster.worlds.hosts.simulator.fifos import Fifos
from reprise.cluster.worlds.hosts.simulator.file_calls import FileCalls
from reprise.cluster.worlds.hosts.simulator.file_status import (
    FileStatus,
    seen_from_here,
    with_folder,
)
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN, FixedWorld, passing_file
from reprise.cluster.worlds.hosts.simulator.guests import CALL, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import MONOTONIC, NOW
from reprise.cluster.worlds.hosts.simulator.socket_table import FAMILIES
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES, NUMBERS, NotModelled, handles
from reprise.cluster.worlds.linux.abi import AT_CWD, int32, read_file

_NO_REPLACE, _EXCHANGE, _WHITEOUT = 1, 2, 4
_REMOVE_FOLDER, _FOLLOW, _EMPTY_PATH = 0x200, 0x400, 0x1000
_NAMELESS = os.O_TMPFILE & ~os.O_DIRECTORY
_CREATING = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
_CHANGING = stat.S_IWUSR | stat.S_IXUSR
_OUTPUT = re.compile(r"/dev/std(out|err)|/proc/\d+/fd/[12]")
_OPENED_MAX = 50_000
_OVERRIDES_MODES = 1 << 1
"""CAP_DAC_OVERRIDE."""

DiskPath = tuple[GuestDisk, str]
"""A disk, and a path relative to its root."""


class PathCalls:
    """The handlers of these system calls. One whose name ends with ``at`` has a folder before each
    path.
    """

    def __init__(
        self,
        files: FileCalls,
        world: FixedWorld,
        page: ClockPage,
        *,
        status: FileStatus,
        fifos: Fifos,
        step: Callable[[Thread], bool],
    ) -> None:
        self._step = step
        self._bytecode = Bytecode()
        self._files, self._world, self._page = files, world, page
        self._status, self._fifos = status, fifos
        self._nameless: dict[tuple[GuestDisk, int], int] = {}
        """Disk and inode of a file from O_TMPFILE -> the boot in which it was made."""
        self.opened: dict[str, None] = {}
        """The paths outside the run's folder that guests have tried to open."""

    @handles("open", "openat", "creat", timed=False)
    def _open(self, thread: Thread, *_: int) -> None:
        folder, address, flags = with_folder(thread)[:3]
        flags = _CREATING if NAMES[thread.number] == "creat" else flags
        path = thread.path(folder, address, follow=not flags & (os.O_EXCL | os.O_NOFOLLOW))
        if thread.node.root and flags & os.O_ACCMODE and _OUTPUT.fullmatch(path):
            # Programs of images expect a pipe, and would empty the log. Process 1 is ours.
            own = path.replace("/proc/1/", f"/proc/{thread.node.root.running}/")
            self._open_instead(thread, own, flags & ~os.O_TRUNC | os.O_APPEND)
            return
        if ("/proc/" in path or path == "/etc/mtab") and self._open_in_proc(thread, path, flags):
            return
        may_be_bytecode = CACHE in path and not thread.node.root
        if may_be_bytecode and (compiled := self._bytecode.file_for(path, flags)):
            self._open_instead(thread, compiled, flags)
            return
        if self._fifos.exist and self._fifos.opens(thread, path, flags):
            return
        if len(self.opened) < _OPENED_MAX and not path.startswith((RUN, "/proc/")):
            self.opened[path] = None
        for disk in self._files.disks.values():
            if disk.node is thread.node and not self._world.is_installed(path):
                disk.notice_closes()  # the new descriptor may get the number of a closed one
        if not flags & (os.O_CREAT | os.O_TRUNC | _NAMELESS) or flags & os.O_PATH:
            return
        location = self._locate(path, follow=not flags & (os.O_EXCL | os.O_NOFOLLOW))
        if location is None:
            self._refuse_in_removed_folder(thread, folder, address)
        elif flags & _NAMELESS:
            self._open_nameless(thread, location, flags)
        elif not _mode(location):
            if flags & os.O_CREAT:
                self._let_create(thread, location, "create")
        elif flags & os.O_TRUNC and not flags & os.O_EXCL and stat.S_ISREG(_mode(location)):
            self._open_and_truncate(thread, location, flags)

    def _open_in_proc(self, thread: Thread, path: str, flags: int) -> bool:
        """Let the kernel open our file in place of one in /proc. Return whether this is one."""
        path = "/proc/mounts" if path == "/etc/mtab" else os.path.normpath("/" + path.lstrip("/"))
        own = f"/proc/{thread.process.pid}/"
        path = path.replace("/proc/self/", own)
        path = path.replace("/proc/thread-self/", f"{own}task/{thread.tid}/")
        if not path.startswith("/proc/"):
            return False
        folder, _, name = path.rpartition("/")
        fixed: str | None
        if name in FAMILIES and folder.endswith("/net") and os.path.isfile(path):
            fixed = passing_file(self._status.socket_table(thread.node, FAMILIES[name]))
        else:
            uptime_ns = self._page.clock[NOW] + self._page.clock[MONOTONIC]
            fixed = self._world.in_place_of(path, thread, uptime_ns)
        if fixed is None:
            thread.answer(-errno.ENOENT)
        elif fixed:
            self._open_instead(thread, thread.node.inside(fixed), flags)
            if flags & os.O_ACCMODE:
                thread.node.ignored[f"writing {path.replace(own, '/proc/self/')}"] = None
        return fixed != ""

    def _open_instead(
        self, thread: Thread, path: str, flags: int, then: Callable[[int], None] | None = None
    ) -> None:
        name = NAMES[thread.number]
        at, shown = int(name == "openat"), self._page.show(os.fsencode(path) + b"\0")
        thread.rewrite({at: shown} if name == "creat" else {at: shown, at + 1: flags}, then)

    def _open_nameless(self, thread: Thread, folder: DiskPath, flags: int) -> None:
        """For O_TMPFILE, create a file and remove its name. The volume keeps it until it is closed,
        because it may get another.
        """
        disk, path = folder[0], os.path.join(folder[1], PASSING_NAME)

        def returned(descriptor: int) -> None:
            if descriptor >= 0:
                self._files.touch(disk, inode := disk.volume.attributes(path).st_ino)
                disk.volume.take_name(path, _last_name(inode))
                self._nameless[disk, inode] = disk.node.boots
                if flags & os.O_EXCL:
                    self._forget_nameless(disk, inode)

        if not stat.S_ISDIR(_mode(folder)) or not flags & os.O_ACCMODE or flags & os.O_CREAT:
            return
        for its_disk, inode in [*self._nameless]:
            its_disk.closes.seen_at.setdefault(inode, "")
            if its_disk.closes.has_happened(inode):
                self._forget_nameless(its_disk, inode)
        creating = flags & ~os.O_TMPFILE | os.O_CREAT | os.O_EXCL
        self._open_instead(thread, thread.node.inside(f"{disk.data}/{path}"), creating, returned)

    def _forget_nameless(self, disk: GuestDisk, inode: int) -> None:
        disk.closes.seen_at.pop(inode, None)
        if self._nameless.pop((disk, inode)) == disk.node.boots:
            disk.volume.forget(_last_name(inode))

    def _open_and_truncate(self, thread: Thread, location: DiskPath, flags: int) -> None:
        """Let the kernel open a file without O_TRUNC, and empty the file only if that succeeds."""

        def returned(descriptor: int) -> None:
            if descriptor >= 0:
                end = location[0].begin(thread.node, "truncate", location[1], is_open=True)
                self._truncate(location, 0)
                inode = location[0].volume.attributes(location[1]).st_ino
                location[0].notice_open(thread, descriptor, inode)
                end()

        name = NAMES[thread.number]
        if not flags & os.O_ACCMODE and (error := _why_not_writable(thread, location)):
            thread.answer(-error)
            return
        if name == "creat":
            thread.set({CALL: NUMBERS["open"]})
        thread.rewrite({2 if name == "openat" else 1: flags & ~(os.O_TRUNC | os.O_CREAT)}, returned)

    @handles("chroot", timed=False)
    def _keep_root(self, thread: Thread, address: int, *_: int) -> None:
        """Entrypoints change their user with ``chroot --userspec=USER /``."""
        if thread.text(address) != "/":
            raise NotModelled(f"{thread} is not modelled")

    @handles("truncate")
    def _truncate_path(self, thread: Thread, address: int, size: int, *_: int) -> None:
        location = self._locate(thread.path(AT_CWD, address, follow=True), follow=True)
        if location is None or size < 0 or not stat.S_ISREG(_mode(location)):
            return
        if error := _why_not_writable(thread, location):
            thread.answer(-error)
        else:
            end = location[0].begin(thread.node, "truncate", location[1])
            self._files.carry_out(thread, end, lambda: self._truncate(location, size))

    @handles("mkdir", "mkdirat", "mknod", "mknodat", "symlink", "symlinkat", timed=False)
    def _make(self, thread: Thread, *_: int) -> None:
        name = NAMES[thread.number]
        folder, address, mode = with_folder(thread, skip=int(name.startswith("symlink")))[:3]
        path = thread.path(folder, address)
        if name.startswith("mkdir") and self._bytecode.is_folder(path):
            thread.answer(-errno.EEXIST)
            return
        if not self._step(thread):
            return
        self._fifos.exist |= name.startswith("mknod") and stat.S_ISFIFO(mode & 0xFFFF)
        location = self._locate(path)
        if location is None:
            self._refuse_in_removed_folder(thread, folder, address)
        elif not _mode(location):
            self._let_create(thread, location, "mkdir" if name.startswith("mkdir") else "create")

    def _refuse_in_removed_folder(self, thread: Thread, folder: int, address: int) -> None:
        """The volume keeps a folder until its removal is durable, so the kernel would use it."""
        with suppress(OSError):
            found = os.stat(os.path.dirname(seen_from_here(thread, folder, address)))
            disk = self._files.disks.get(found.st_dev)
            if disk and stat.S_ISDIR(found.st_mode) and disk.volume.hidden_links(found.st_ino):
                thread.answer(-errno.ENOENT)

    @handles("unlink", "unlinkat", "rmdir")
    def _remove(self, thread: Thread, *_: int) -> None:
        folder, address, flags = with_folder(thread)[:3]
        name = NAMES[thread.number]
        flags = {"rmdir": _REMOVE_FOLDER, "unlink": 0}.get(name, int32(flags))
        location = self._locate(_named(thread, folder, address))
        if location is None or flags & ~_REMOVE_FOLDER or not (mode := _mode(location)):
            return
        disk, path = location
        if stat.S_ISDIR(mode) == bool(flags) and _may_change(thread, location):
            end = disk.begin(thread.node, "rmdir" if flags else "unlink", path)
            remove = disk.volume.remove_directory if flags else disk.volume.unlink
            self._change(thread, end, lambda: remove(path), location)

    @handles("rename", "renameat", "renameat2", timed=False)
    def _rename(self, thread: Thread, *arguments: int) -> None:
        flags = arguments[4] & 0xFFFFFFFF if NAMES[thread.number] == "renameat2" else 0
        source, target = _two_paths(thread)
        if self._bytecode.rename(source, target):
            thread.answer(0)
            return
        if not self._step(thread):
            return
        old, new = self._locate(source), self._locate(target)
        if old is None or new is None or old[0] is not new[0] or not (moved := _mode(old)):
            return
        if not _may_change(thread, old, new) or (target[-1] == "/" and not stat.S_ISDIR(moved)):
            return
        disk, replaced = old[0], _mode(new)
        if flags == _EXCHANGE:
            self._exchange(thread, old, new)
        elif flags & ~_NO_REPLACE:
            if flags & ~_NO_REPLACE == _WHITEOUT:
                disk.volume.differences["RENAME_WHITEOUT"] = None
            thread.answer(-errno.EINVAL)
        elif not replaced or (not flags and stat.S_ISDIR(replaced) == stat.S_ISDIR(moved)):
            end = disk.begin(thread.node, "rename", old[1], new[1])
            disk.catch_up(inode := disk.volume.attributes(old[1]).st_ino)
            self._status.changed(disk.number, inode)
            self._change(thread, end, lambda: disk.volume.rename(old[1], new[1]), old, new)

    def _exchange(self, thread: Thread, old: DiskPath, new: DiskPath) -> None:
        disk, first, second = old[0], old[1], new[1]
        is_nested = f"{first}/".startswith(f"{second}/") or second.startswith(f"{first}/")
        if _mode(new) and not is_nested:
            end = disk.begin(thread.node, "rename", first, second)
            self._change(thread, end, lambda: disk.volume.exchange(first, second), old, new)

    @handles("link", "linkat")
    def _link(self, thread: Thread, *arguments: int) -> None:
        flags = int32(arguments[4]) if NAMES[thread.number] == "linkat" else 0
        source, target = _two_paths(thread)
        if flags & _EMPTY_PATH and not source:
            source = f"/proc/{thread.tid}/fd/{int32(arguments[0])}"
        new, follows = self._locate(target), bool(flags & (_FOLLOW | _EMPTY_PATH))
        if new is None or flags & ~(_FOLLOW | _EMPTY_PATH) or target[-1] == "/":
            return
        try:
            found = os.stat(source, follow_symlinks=follows)
        except OSError:
            return
        disk, old = new[0], self._locate(source, follow=follows)
        is_nameless = found.st_dev == disk.number and (disk, found.st_ino) in self._nameless

        def link() -> None:
            disk.volume.link(
                old[1] if old and not is_nameless else _last_name(found.st_ino), new[1]
            )
            self._status.changed(disk.number, found.st_ino)
            if is_nameless:
                self._forget_nameless(disk, found.st_ino)

        if found.st_dev != disk.number:
            thread.answer(-errno.EXDEV)
        elif not is_nameless and (old is None or not _mode(old)):
            thread.answer(-errno.EPERM if stat.S_ISDIR(found.st_mode) else -errno.ENOENT)
        elif _may_change(thread, new):
            self._change(thread, disk.begin(thread.node, "link", new[1]), link, new)

    def _change(
        self,
        thread: Thread,
        end: Callable[[], None],
        change: Callable[[], None],
        *locations: DiskPath,
    ) -> None:
        """Answer a call with the result of `change`, which modifies the folders of `locations`."""

        def carry_out() -> None:
            change()
            for location in locations:
                self._touch_parent(location)

        self._files.carry_out(thread, end, carry_out)

    def _locate(self, path: str, *, follow: bool = False) -> DiskPath | None:
        """Return where a path leads, with `follow` also through its last name; None: to no disk."""
        folder, _, name = path.rstrip("/").rpartition("/")
        if not path.startswith("/") or (name in (".", "..") and not follow):
            return None
        # `realpath` would let these lead through what is no folder.
        if "/." in folder and not os.path.isdir(folder):
            return None
        if (
            path[-1] == "/"
            and os.path.lexists(bare := path.rstrip("/"))
            and (not os.path.isdir(bare) or (os.path.islink(bare) and not follow))
        ):
            return None
        real = os.path.realpath(path) if follow else f"{os.path.realpath(folder or '/')}/{name}"
        for disk in self._files.disks.values():
            if real.startswith(f"{disk.data}/") or (follow and real == disk.data):
                return disk, real[len(disk.data) + 1 :]
        return None

    def _let_create(self, thread: Thread, location: DiskPath, operation: str) -> None:
        """Let the kernel make a new file or directory, and record it."""
        disk, path = location
        end = disk.begin(thread.node, operation, path)

        def returned(_result: int) -> None:
            if _mode(location):
                disk.volume.created(operation, path)
                self._files.touch(disk, inode := disk.volume.attributes(path).st_ino)
                self._status.changed(disk.number, inode)
                self._touch_parent(location)
            end()

        thread.then = returned

    def _truncate(self, location: DiskPath, size: int) -> None:
        descriptor = os.open(f"{location[0].data}/{location[1]}", os.O_RDONLY)
        try:
            self._files.resize(location[0], descriptor, size)
        finally:
            os.close(descriptor)

    def _touch_parent(self, location: DiskPath) -> None:
        disk, parent = location[0], location[1].rpartition("/")[0]
        if _mode((disk, parent)):
            self._files.touch(disk, disk.volume.attributes(parent).st_ino)


def _named(thread: Thread, folder: int, address: int) -> str:
    """Like `Thread.path`; but an empty path is ``""``, and not its folder."""
    return thread.path(folder, address) if thread.peek(address, 1).strip(b"\0") else ""


def _last_name(inode: int) -> str:
    return f"{PASSING_NAME}-{inode}"


def _two_paths(thread: Thread) -> tuple[str, str]:
    arguments = thread.arguments
    if NAMES[thread.number] in ("rename", "link"):
        arguments = (AT_CWD, arguments[0], AT_CWD, arguments[1])
    return _named(thread, *arguments[:2]), _named(thread, *arguments[2:4])


def _may_change(thread: Thread, *locations: DiskPath) -> bool:
    """Return whether a thread may change the folders of these places."""
    modes = [_mode((disk, path.rpartition("/")[0])) for disk, path in locations]
    return all(mode & _CHANGING == _CHANGING for mode in modes) or _overrides_modes(thread)


def _overrides_modes(thread: Thread) -> bool:
    status = read_file(f"/proc/{thread.tid}/status")
    return bool(int(status.partition(b"CapEff:")[2].split()[0], 16) & _OVERRIDES_MODES)


def _why_not_writable(thread: Thread, location: DiskPath) -> int:
    """Return the error that a thread would get if it opened a file for writing, or 0.

    All files of a disk belong to the guest, so only the bits of the owner count.
    """
    if not _mode(location) & stat.S_IWUSR and not _overrides_modes(thread):
        return errno.EACCES
    try:
        os.close(os.open(f"{location[0].data}/{location[1]}", os.O_WRONLY))
    except OSError as error:  # it is being executed
        return error.errno or errno.EIO
    return 0


def _mode(location: DiskPath) -> int:
    """Return type and mode of what has this name; 0: nothing has."""
    try:
        return location[0].volume.attributes(location[1]).st_mode
    except OSError:
        return 0
