"""The system calls with paths: those that change the names on a disk, and what guests learn about
files.
"""

from __future__ import annotations

import errno
import os
import stat
from struct import pack, unpack

from cluster.worlds.lockstep.clock_page import ClockPage
from cluster.worlds.lockstep.clocks import EPOCH_NS, SECOND_NS, START_NS
from cluster.worlds.lockstep.disk import Disk
from cluster.worlds.lockstep.files import Files
from cluster.worlds.lockstep.fixed_world import RUN, FixedWorld
from cluster.worlds.lockstep.guests import CALL, PAIR, Thread
from cluster.worlds.lockstep.linux import AT_CWD, read_file
from cluster.worlds.lockstep.system_calls import NAMES, NUMBERS, handles

_NO_REPLACE, _REMOVE_FOLDER, _FOLLOW, _EMPTY_PATH = 1, 0x200, 0x400, 0x1000
_UTIME_NOW, _UTIME_OMIT = (1 << 30) - 1, (1 << 30) - 2
_NAMELESS = os.O_TMPFILE & ~os.O_DIRECTORY
_CREATING = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
_OPENED_MAX = 50_000
_OVERRIDES_MODES = 1 << 1
"""CAP_DAC_OVERRIDE."""

Place = tuple[Disk, str]
"""A disk, and a path relative to its root."""


class Names:
    """The handlers. A call whose name ends with ``at`` has a folder before each path."""

    def __init__(self, files: Files, world: FixedWorld, page: ClockPage) -> None:
        self._files, self._world, self._page = files, world, page
        self.opened: dict[str, None] = {}
        """The paths outside the run's folder that guests have tried to open."""

    @handles("open", "openat", "creat", timed=False)
    def _open(self, thread: Thread, *_: int) -> None:
        folder, address, flags = _with_folder(thread)[:3]
        flags = _CREATING if NAMES[thread.number] == "creat" else flags
        path = thread.path(folder, address)
        if path.startswith("/proc/") and (fixed := self._world.in_place_of(path, thread.node)):
            shown = self._page.show(f"{fixed}\0".encode())
            thread.rewrite({int(NAMES[thread.number] == "openat"): shown})
            return
        if len(self.opened) < _OPENED_MAX and not path.startswith((RUN, "/proc/")):
            self.opened[path] = None
        for disk in self._files.disks.values():
            if disk.node is thread.node and not self._world.is_installed(path):
                disk.notice_closes()  # the new descriptor may get the number of a closed one
        if not flags & (os.O_CREAT | os.O_TRUNC | _NAMELESS) or flags & os.O_PATH:
            return
        place = self._place(path, follow=not flags & (os.O_EXCL | os.O_NOFOLLOW))
        if place is None:
            return
        if flags & _NAMELESS:
            thread.answer(-errno.EOPNOTSUPP)
        elif not _mode(place):
            if flags & os.O_CREAT:
                self._let_create(thread, place, "create")
        elif flags & os.O_TRUNC and not flags & os.O_EXCL and stat.S_ISREG(_mode(place)):
            self._open_and_truncate(thread, place, flags)

    def _open_and_truncate(self, thread: Thread, place: Place, flags: int) -> None:
        """Let the kernel open a file without O_TRUNC, and empty the file only if that succeeds."""

        def returned(descriptor: int) -> None:
            if descriptor >= 0:
                self._truncate(place, 0)
                inode = place[0].volume.attributes(place[1]).st_ino
                place[0].notice_open(thread, descriptor, inode)

        name = NAMES[thread.number]
        if not flags & os.O_ACCMODE and (error := _why_not_writable(thread, place)):
            thread.answer(-error)
            return
        if name == "creat":
            thread.set({CALL: NUMBERS["open"]})
        thread.rewrite({2 if name == "openat" else 1: flags & ~(os.O_TRUNC | os.O_CREAT)}, returned)

    @handles("truncate")
    def _truncate_path(self, thread: Thread, address: int, size: int, *_: int) -> None:
        place = self._place(thread.path(AT_CWD, address), follow=True)
        if place is None or size < 0 or not stat.S_ISREG(_mode(place)):
            return
        if error := _why_not_writable(thread, place):
            thread.answer(-error)
        else:
            end = place[0].begin(thread.node, "truncate", place[1])
            self._files.carry_out(thread, end, lambda: self._truncate(place, size))

    @handles("mkdir", "mkdirat", "mknod", "mknodat", "symlink", "symlinkat")
    def _make(self, thread: Thread, *_: int) -> None:
        name = NAMES[thread.number]
        folder, address = _with_folder(thread, skip=int(name.startswith("symlink")))[:2]
        place = self._place(thread.path(folder, address))
        if place is not None and not _mode(place):
            self._let_create(thread, place, "mkdir" if name.startswith("mkdir") else "create")

    @handles("unlink", "unlinkat", "rmdir")
    def _remove(self, thread: Thread, *_: int) -> None:
        folder, address, flags = _with_folder(thread)[:3]
        name = NAMES[thread.number]
        wants_folder = name == "rmdir" or (name == "unlinkat" and bool(flags & _REMOVE_FOLDER))
        place = self._place(thread.path(folder, address))
        if place is None or not (mode := _mode(place)) or stat.S_ISDIR(mode) != wants_folder:
            return
        disk, path = place
        end = disk.begin(thread.node, "rmdir" if wants_folder else "unlink", path)
        remove = disk.volume.remove_directory if wants_folder else disk.volume.unlink
        self._touch_parent(place)
        self._files.carry_out(thread, end, lambda: remove(path))

    @handles("rename", "renameat", "renameat2")
    def _rename(self, thread: Thread, *arguments: int) -> None:
        flags = arguments[4] & 0xFFFFFFFF if NAMES[thread.number] == "renameat2" else 0
        old, new = map(self._place, _two_paths(thread))
        if old is None or new is None or old[0] is not new[0] or not _mode(old):
            return
        disk, replaced = old[0], _mode(new)
        if flags & ~_NO_REPLACE:
            thread.answer(-errno.EINVAL)
        elif not replaced or (not flags and stat.S_ISDIR(replaced) == stat.S_ISDIR(_mode(old))):
            end = disk.begin(thread.node, "rename", old[1], new[1])
            disk.catch_up(disk.volume.attributes(old[1]).st_ino)
            self._touch_parent(old)
            self._touch_parent(new)
            self._files.carry_out(thread, end, lambda: disk.volume.rename(old[1], new[1]))

    @handles("link", "linkat")
    def _link(self, thread: Thread, *arguments: int) -> None:
        flags = arguments[4] if NAMES[thread.number] == "linkat" else 0
        source, target = _two_paths(thread)
        old = self._place(source, follow=bool(flags & (_FOLLOW | _EMPTY_PATH)))
        new = self._place(target)
        if new is not None and (old is None or old[0] is not new[0]):
            thread.answer(-errno.EXDEV)
        elif old is not None and new is not None:
            end = new[0].begin(thread.node, "link", new[1])
            self._touch_parent(new)
            self._files.carry_out(thread, end, lambda: new[0].volume.link(old[1], new[1]))

    @handles("chmod", "fchmodat", "chown", "lchown", "fchownat", "fchmod", "fchown", timed=False)
    def _set_attribute(self, thread: Thread, descriptor: int, *_: int) -> None:
        is_open = NAMES[thread.number] in ("fchmod", "fchown")
        path = thread.path(descriptor, 0) if is_open else thread.path(*_with_folder(thread)[:2])
        if (place := self._place(path, follow=True)) and _mode(place):
            place[0].volume.set_attribute(len, place[1])  # type: ignore[arg-type]  # the kernel sets it

    @handles("utime", "utimes", "futimesat", "utimensat", timed=False)
    def _set_times(self, thread: Thread, *_: int) -> None:
        folder, address, times = _with_folder(thread)[:3]
        place, name = self._place(thread.path(folder, address), follow=True), NAMES[thread.number]
        if place is None or not _mode(place):
            return
        seconds, part = PAIR.unpack(thread.peek(times + 16, 16).ljust(16, b"\0"))
        if name == "utime":
            seconds, part = thread.integer(times + 8), 0
        disk, inode = place[0], place[0].volume.attributes(place[1]).st_ino
        if not times or part == _UTIME_NOW:
            self._files.touch(disk, inode)
        elif part != _UTIME_OMIT:
            disk.modified_ns[inode] = seconds * SECOND_NS + part * (
                1 if name == "utimensat" else 1000
            )

    @handles("stat", "lstat", "fstat", "newfstatat", timed=False)
    def _status(self, thread: Thread, descriptor: int, *_: int) -> None:
        """Installed files are shown as they are; all others get times and numbers that repeat."""
        folder, address, result = _with_folder(thread)[:3]
        is_open = NAMES[thread.number] == "fstat"
        path = thread.path(descriptor, 0) if is_open else thread.path(folder, address)

        def returned(error: int) -> None:
            if error:
                return
            device, inode, links, mode = unpack("QQQI", thread.peek(result, 28))
            modified_ns = START_NS + EPOCH_NS
            if disk := self._files.disks.get(device):
                modified_ns = disk.modified_ns.get(inode, modified_ns)
                hidden = disk.volume.hidden_links(inode)
                links = 0 if hidden and stat.S_ISDIR(mode) else links - hidden
            elif not stat.S_ISREG(mode) and not stat.S_ISDIR(mode):
                inode = inode if device in self._world.devices else 1
            elif device not in self._world.devices:
                if links:
                    return
                inode = 1  # from memfd_create
            thread.poke(result, pack("QQQ", self._world.devices.get(device, 1), inode, links))
            thread.poke(result + 72, 3 * PAIR.pack(*divmod(modified_ns, SECOND_NS)))

        # The path of an open file whose name was removed says nothing about where the file is.
        if not self._world.is_installed(path) or path == "/" or path.endswith(" (deleted)"):
            thread.then = returned

    def _place(self, path: str, *, follow: bool = False) -> Place | None:
        """Return where a path leads, with `follow` also through its last name; None: to no disk."""
        folder, _, name = path.rstrip("/").rpartition("/")
        if not path.startswith("/") or (name in (".", "..") and not follow):
            return None
        real = os.path.realpath(path) if follow else f"{os.path.realpath(folder or '/')}/{name}"
        for disk in self._files.disks.values():
            if real.startswith(f"{disk.data}/") or (follow and real == disk.data):
                return disk, real[len(disk.data) + 1 :]
        return None

    def _let_create(self, thread: Thread, place: Place, operation: str) -> None:
        """Let the kernel make a new file or directory, and record it."""
        disk, path = place
        end = disk.begin(thread.node, operation, path)

        def returned(_result: int) -> None:
            if _mode(place):
                disk.volume.created(operation, path)
                self._files.touch(disk, disk.volume.attributes(path).st_ino)
                self._touch_parent(place)
            end()

        thread.then = returned

    def _truncate(self, place: Place, size: int) -> None:
        descriptor = os.open(f"{place[0].data}/{place[1]}", os.O_RDONLY)
        try:
            self._files.resize(place[0], descriptor, size)
        finally:
            os.close(descriptor)

    def _touch_parent(self, place: Place) -> None:
        disk, parent = place[0], place[1].rpartition("/")[0]
        if _mode((disk, parent)):
            self._files.touch(disk, disk.volume.attributes(parent).st_ino)


def _with_folder(thread: Thread, skip: int = 0) -> tuple[int, ...]:
    """Return the arguments after the first `skip`, beginning with the folder of a path."""
    arguments = thread.arguments[skip:]
    has_folder = NAMES[thread.number].endswith(("at", "at2")) and NAMES[thread.number] not in _PLAIN
    return arguments if has_folder else (AT_CWD, *arguments)


_PLAIN = ("creat", "stat", "lstat", "fstat")


def _two_paths(thread: Thread) -> tuple[str, str]:
    arguments = thread.arguments
    if NAMES[thread.number] in ("rename", "link"):
        arguments = (AT_CWD, arguments[0], AT_CWD, arguments[1])
    return thread.path(*arguments[:2]), thread.path(*arguments[2:4])


def _why_not_writable(thread: Thread, place: Place) -> int:
    """Return the error that a thread would get if it opened a file for writing, or 0.

    All files of a disk belong to the guest, so only the bits of the owner count.
    """
    if not _mode(place) & stat.S_IWUSR:
        status = read_file(f"/proc/{thread.tid}/status")
        if not int(status.partition(b"CapEff:")[2].split()[0], 16) & _OVERRIDES_MODES:
            return errno.EACCES
    try:
        os.close(os.open(f"{place[0].data}/{place[1]}", os.O_WRONLY))
    except OSError as error:  # it is being executed
        return error.errno or errno.EIO
    return 0


def _mode(place: Place) -> int:
    """Return type and mode of what has this name; 0: nothing has."""
    try:
        return place[0].volume.attributes(place[1]).st_mode
    except OSError:
        return 0
