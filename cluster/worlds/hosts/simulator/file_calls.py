"""Simulates the system calls that change or sync an open file on a node's disk.

The deterministic simulator carries them out through its model of the disk, which tracks what a
power loss would take. On files outside the disks, the kernel makes the calls.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from fcntl import F_GETFL, fcntl
from functools import partial
from mmap import MAP_ANONYMOUS, PROT_WRITE

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mapped_files import MappedFile
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS
from reprise.cluster.worlds.hosts.simulator.disk import GuestDisk
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, WALL, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, NotModelled, handles
from reprise.cluster.worlds.linux.abi import int32, read_file

_SYNC_MIN_NS, _SYNC_SPREAD_NS = 500_000, 2 * MILLISECOND_NS
_SLOW_CHECK_NS = 20 * MILLISECOND_NS
"""How soon a sync on a slow disk notices that this was healed."""
_MS_INVALIDATE, _MS_SYNC = 2, 4
_SECTOR_BYTES, _SIZE_MAX = 512, (1 << 63) - 1
_FSYNC = NUMBERS["fsync"]


class FileCalls:
    """The handlers of calls on open files; `path_calls` has those with paths."""

    def __init__(self, scheduler: ThreadScheduler, disks: list[GuestDisk]) -> None:
        self.disks = {disk.number: disk for disk in disks}
        self._scheduler = scheduler

    def on_disk(self, found: os.stat_result) -> bool:
        """Return whether a file is on a disk, or may be there again after a power loss."""
        return found.st_dev in self.disks and found.st_nlink > 0

    def touch(self, disk: GuestDisk, inode: int) -> None:
        """Note that a file or directory is modified now."""
        disk.modified_ns[inode] = self._scheduler.clock[NOW] + self._scheduler.clock[WALL]

    def carry_out(
        self, thread: Thread, end: Callable[[], None], operation: Callable[[], int | None]
    ) -> None:
        """Answer the call with the result of `operation`, or its error; `end` is that of
        `GuestDisk.begin`.
        """
        try:
            result = operation() or 0
        except OSError as error:
            result = -(error.errno or errno.EIO)
        end()
        thread.answer(result)

    def write(self, thread: Thread, copy: int, data: bytes, offset: int, flags: int) -> None:
        """Write to a file `on_disk`; an `offset` of -1 is the position of the descriptor."""
        if not data:
            return
        found = os.fstat(copy)
        disk, moves = self.disks[found.st_dev], offset < 0
        if flags & os.O_APPEND:
            offset = found.st_size
        elif moves:
            offset = os.lseek(copy, 0, os.SEEK_CUR)
        if flags & os.O_DIRECT and (offset | len(data)) % _SECTOR_BYTES:
            thread.answer(-errno.EINVAL)  # as ext4 does; our files are in memory, and would take it
            return
        span = (offset, offset + len(data))
        end = disk.begin(thread.node, "write", disk.path_at(copy, found), span=span)
        try:  # as in `carry_out`, whose function would add to every write
            count = disk.write(copy, found, flags, data=data, offset=offset)
            if moves:
                os.lseek(copy, offset + count, os.SEEK_SET)
            if flags & os.O_DSYNC and count:
                written = (offset, offset + count)
                disk.begin_sync(thread, copy, flags & os.O_SYNC, written, write=True)
            self.touch(disk, found.st_ino)
        except OSError as error:
            count = -(error.errno or errno.EIO)
        end()
        thread.answer(count)
        if thread in disk.syncing:
            self._await_sync(thread, copy, found, count)

    @handles("ftruncate", "fallocate")
    def _resize(self, thread: Thread, descriptor: int, *arguments: int) -> None:
        copy = thread.borrow(descriptor)
        if copy < 0 or not self.on_disk(found := os.fstat(copy)):
            return
        if not stat.S_ISREG(found.st_mode) or not fcntl(copy, F_GETFL) & os.O_ACCMODE:
            return
        disk = self.disks[found.st_dev]
        change = arguments[:3] if thread.number == NUMBERS["fallocate"] else arguments[:1]
        # The kernel refuses the others.
        if min(change) >= 0 and (len(change) == 1 or 0 < change[2] <= _SIZE_MAX - change[1]):
            end = disk.begin(thread.node, "truncate", disk.path_of(copy))
            self.carry_out(thread, end, lambda: self.resize(disk, copy, *change))
            disk.notice_open(thread, int32(descriptor), found.st_ino)

    def resize(self, disk: GuestDisk, descriptor: int, *change: int) -> None:
        """Give a file a length, or with the three arguments of fallocate other blocks. Raises
        OSError.
        """
        inode, path = os.fstat(descriptor).st_ino, disk.path_of(descriptor)
        disk.notice_closes()
        mapped = disk.catch_up(inode)
        with disk.opened(descriptor) as handle:
            if len(change) == 1:
                disk.volume.resize(path, handle, *change)
            else:
                disk.volume.allocate(path, handle, *change)
        if mapped is not None:
            mapped.copy()
        self.touch(disk, inode)

    @handles("fsync", "fdatasync")
    def _fsync(self, thread: Thread, descriptor: int, *_: int) -> None:
        copy = thread.borrow(descriptor)
        if copy < 0 or fcntl(copy, F_GETFL) & os.O_PATH:
            return
        found = os.fstat(copy)
        if stat.S_IFMT(found.st_mode) not in (stat.S_IFREG, stat.S_IFDIR):
            return
        if self.on_disk(found):
            flags = os.O_SYNC if thread.number == _FSYNC else os.O_DSYNC
            self.disks[found.st_dev].begin_sync(thread, copy, flags, None)
            self._await_sync(thread, copy, found, 0)
        else:
            thread.answer(0)

    @handles("sync", "syncfs")
    def _sync_all(self, thread: Thread, descriptor: int, *_: int) -> None:
        copy = thread.borrow(descriptor) if thread.number == NUMBERS["syncfs"] else -1
        if thread.number == NUMBERS["syncfs"] and (copy < 0 or fcntl(copy, F_GETFL) & os.O_PATH):
            return
        for disk in self.disks.values():
            if disk.number == os.fstat(copy).st_dev if copy >= 0 else disk.node is thread.node:
                disk.settle()
        thread.answer(0)

    def _await_sync(self, thread: Thread, copy: int, found: os.stat_result, result: int) -> None:
        """Park a thread that has begun a sync for as long as the device takes; then end that."""
        disk, is_folder = self.disks[found.st_dev], stat.S_ISDIR(found.st_mode)
        # Not a draw: that would shift the schedule of threads with every sync.
        usual_ns = thread.began_ns + _SYNC_MIN_NS + thread.began_ns**2 // 7919 % _SYNC_SPREAD_NS

        def go_on(*_: object) -> None:
            # The file may have been renamed or linked meanwhile.
            now_ns, path = self._scheduler.clock[NOW], disk.path_at(copy, os.fstat(copy))
            device = disk.volume.device
            until_ns = usual_ns + device.fsync_delay_ns(path) if device.faults else usual_ns
            if now_ns < until_ns:
                self._scheduler.park(thread, min(until_ns, now_ns + _SLOW_CHECK_NS))
                return
            end = disk.begin(thread.node, "fsync_dir" if is_folder else "fsync", path)
            self.carry_out(thread, end, partial(disk.end_sync, thread, path, result))
            if thread.node.watcher:
                thread.node.watcher(thread, "sync")

        # A parked thread has its handler called again, which must not begin a second sync.
        thread.handler, thread.streak = go_on, 0
        self._scheduler.park(thread, usual_ns)
        if thread.node.watcher:
            thread.node.watcher(thread, "sync-begins")

    @handles("mmap", timed=False)
    def _map(self, thread: Thread, _: int, __: int, protection: int, *more: int) -> None:
        copy = -1 if more[0] & MAP_ANONYMOUS else thread.borrow(more[1])
        if copy < 0 or not self.on_disk(found := os.fstat(copy)):
            return
        disk = self.disks[found.st_dev]
        # Also if it is mapped read-only: `mprotect` may change that when the descriptor is closed.
        if fcntl(copy, F_GETFL) & os.O_ACCMODE == os.O_RDWR and found.st_ino not in disk.mapped:
            disk.forget_mappings(deleted_only=True)
            disk.mapped[found.st_ino] = MappedFile(os.open(f"/proc/self/fd/{copy}", os.O_RDONLY))
        if protection & PROT_WRITE:
            _make_writable(disk, found.st_ino)

    @handles("mprotect", timed=False)
    def _protect(self, thread: Thread, address: int, length: int, *_: int) -> None:
        for disk in self.disks.values():
            if disk.node is thread.node and not all(
                mapping.writable for mapping in disk.mapped.values()
            ):
                for _disk, inode, _span in self._mappings(_maps(thread), address, length):
                    _make_writable(disk, inode)

    @handles("msync")
    def _msync(self, thread: Thread, address: int, length: int, flags: int, *_: int) -> None:
        if address % PAGE_BYTES or int32(flags) not in (_MS_SYNC, _MS_SYNC | _MS_INVALIDATE):
            return  # the kernel refuses it, or has nothing to do
        length += -length % PAGE_BYTES
        spans: dict[tuple[GuestDisk, int], Span] = {}
        maps = _maps(thread)
        for disk, inode, (first, end) in self._mappings(maps, address, length):
            file = disk.mapped.get(inode)
            if file is not None and os.fstat(file.descriptor).st_nlink:
                before = spans.get((disk, inode), (first, end))
                spans[disk, inode] = min(first, before[0]), max(end, before[1])
        if len(spans) > 1:
            raise NotModelled(f"{thread}, over several files, is not modelled")
        for (disk, inode), span in spans.items():
            # The guest may have closed its own. Among the copies it is closed also after a kill.
            thread.copies[-1] = copy = os.dup(disk.mapped[inode].descriptor)
            disk.begin_sync(thread, copy, os.O_DSYNC, span)
            # Linux syncs what is mapped, and then fails if a part of the range is not.
            result = 0 if _is_mapped(maps, address, length) else -errno.ENOMEM
            self._await_sync(thread, copy, os.fstat(copy), result)

    def _mappings(
        self, maps: list[bytes], address: int, length: int
    ) -> list[tuple[GuestDisk, int, Span]]:
        """Return disk, inode and bytes of the files that are shared at these addresses."""
        found = []
        for line in maps:
            where, access, offset, device, inode = line.split(maxsplit=5)[:5]
            if not access.endswith(b"s"):
                continue
            start, stop = (int(word, 16) for word in where.split(b"-"))
            first, end = max(start, address), min(stop, address + length)
            disk = self.disks.get(os.makedev(*(int(word, 16) for word in device.split(b":"))))
            if first < end and disk is not None:
                shift = int(offset, 16) - start
                found.append((disk, int(inode), (first + shift, end + shift)))
        return found


def _maps(thread: Thread) -> list[bytes]:
    return read_file(f"/proc/{thread.tid}/maps").split(b"\n")[:-1]


def _is_mapped(maps: list[bytes], address: int, length: int) -> bool:
    """Return whether all of these addresses are mapped."""
    end = address + length
    for line in maps:
        start, stop = (int(word, 16) for word in line.partition(b" ")[0].split(b"-"))
        if start <= address < stop:
            address = stop
        if address >= end:
            return True
    return False


def _make_writable(disk: GuestDisk, inode: int) -> None:
    file = disk.mapped.get(inode)
    if file is not None and not file.writable:
        file.writable = True
        file.copy()
