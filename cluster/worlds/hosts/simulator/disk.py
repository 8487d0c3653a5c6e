"""The disk of a node in the deterministic simulator, which loses unsynced data at a power loss.

It has real files in memory, under the same model as the FUSE disk of real runs (`Volume`). The
programs under test (*guests*) read the files directly. The *supervisor*, which traces them, carries
out each call that changes a file, so the model sees it and can inject faults and armed crashes.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import NamedTuple

from reprise.cluster.ledger import LedgerRecord, legible
from reprise.cluster.worlds.disks.mapped_files import MappedFile
from reprise.cluster.worlds.disks.mounted.backing import Backing, Losable
from reprise.cluster.worlds.disks.mounted.crash_gate import CrashGate
from reprise.cluster.worlds.disks.mounted.device import Device, DeviceFault
from reprise.cluster.worlds.disks.mounted.handle import Handle
from reprise.cluster.worlds.disks.mounted.messages import HeldOperation, StatusReply, lost_work
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.mounted.syncs import Sync
from reprise.cluster.worlds.disks.mounted.volume import Volume
from reprise.cluster.worlds.hosts.simulator.closes import Closes
from reprise.cluster.worlds.hosts.simulator.fixed_world import HIDDEN, RUN, memory_folder
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import throw
from reprise.cluster.worlds.linux.abi import BIND, mount

LEASES = "leases of files"
"""The simulator refuses them, on its disks too."""
_RECORDS_MAX = 20_000
_LENT = -1
_KEEP_PATHS = frozenset({"write", "truncate", "fsync", "fsync_dir"})
"""The records of a ledger after which every file has the path that it had."""


class Crashed(Exception):
    """The running thread has reached the armed crash of its disk; the arguments are crash and
    `HeldOperation`.
    """


def _go_on() -> None:
    """End an operation at which no crash is armed."""


class _Ledger(LedgerRecorder):
    """A ledger without the written data; `watcher` gets each record with them."""

    def __init__(self) -> None:
        super().__init__(_RECORDS_MAX)
        self.watcher: Callable[..., None] | None = None
        self.paths: dict[int, str] = {}
        """Inode -> its only path, as far as that was looked up since a name has changed."""

    def record(
        self,
        operation: str,
        path: str,
        *,
        inode: int = 0,
        offset: int = 0,
        length: int = 0,
        source: str = "",
        data: bytes = b"",
        in_place: bool = False,
    ) -> None:
        if operation not in _KEEP_PATHS:
            self.paths.clear()
        if self.watcher:
            self.watcher(operation, path, offset, length, source, data)
        super().record(
            operation,
            path,
            inode=inode,
            source=source,
            in_place=in_place,
            offset=offset,
            length=length,
        )


class _Volume(Volume):
    """A volume whose files the kernel also opens, creates and maps."""

    _lent = Handle.__new__(Handle)

    def lend(self, descriptor: int, inode: int) -> int:
        """Return a handle for a descriptor that stays the caller's, valid until the next call."""
        lent = self._lent
        lent.descriptor, lent.inode, lent.flags = descriptor, inode, 0
        return _LENT

    def _handle(self, handle: int) -> Handle:
        return self._lent if handle == _LENT else super()._handle(handle)

    def adopt(self, descriptor: int) -> int:
        """Take over a descriptor of a real file that can read and write; return the handle."""
        return self._open(Handle(descriptor, 0))

    def release(self, handle: int) -> None:
        """Close a handle of the supervisor; what a guest closes is told to `closed`."""
        os.close(self._handles.pop(handle).descriptor)

    @property
    def emptied(self) -> set[int]:
        """The files whose close matters."""
        return self._syncs.emptied

    def closed(self, inode: int) -> None:
        """Record that a guest has closed a file."""
        self._syncs.closed(inode)

    def resize(self, path: str, handle: int, size: int) -> None:
        """Set the length of an open file."""
        self._truncate(path, self._handle(handle), size)

    def hidden_links(self, inode: int) -> int:
        """Return how many names of a file were removed, but not durably."""
        return self._kept.counts.get(inode, 0)

    def created(self, operation: str, path: str) -> None:
        """Record a new file or directory."""
        self._record_new(operation, path, self.attributes(path).st_ino, None)

    def overwritten(self, path: str, handle: int, span: Span, old: bytes) -> None:
        """Record that `span` was changed in the real file, where it had the content `old`."""
        file, (first, end) = self._handle(handle), span
        self._journal.touched(file.inode)
        self._first.changing(file.inode, is_mapped=True)
        undo = (first, end, os.fstat(file.descriptor).st_size, old)
        self._syncs.timeline.now(file.inode, partial(self._bytes.changing, file.inode, undo))
        self.recorder.record(
            "write", path, inode=file.inode, offset=first, length=end - first, in_place=True
        )


class _Syncing(NamedTuple):
    """The sync in which a thread waits. Linux does not break off one that `ends_a_write`."""

    sync: Sync
    path: str
    ends_a_write: bool


class GuestDisk:
    """One disk, mounted at `data`. The test calls the methods that take no descriptor."""

    def __init__(
        self,
        node: GuestNode,
        name_rule: str,
        loses_only: Sequence[Losable] | None = None,
        *,
        zeros: bool,
    ) -> None:
        self.node = node
        self.data = f"{RUN}/nodes/{node.name}/data"
        source = f"{HIDDEN}/disks/{node.name}"
        self.number = memory_folder(source)
        """That of its device."""
        backing = Backing(Path(source), loses_only)
        os.makedirs(self.data)
        # Guests see only this part: beside it are the files whose removal is not durable.
        mount(backing.files, self.data, flags=BIND)
        self._ledger, ext4 = _Ledger(), name_rule == "ext4"
        self.volume = _Volume(
            backing, self._ledger, Device(), any_sync_stores_names=ext4, zeros=zeros
        )
        self.gate = CrashGate()
        self.mapped: dict[int, MappedFile] = {}
        self.modified_ns: dict[int, int] = {}
        """Both by inode."""
        self.syncing: dict[Thread, _Syncing] = {}
        self.closes = Closes(node, self.number)

    def watch(self, watcher: Callable[..., None]) -> None:
        """Give `watcher` each record of the ledger with its data, and the beginnings of syncs."""
        self._ledger.watcher = watcher

    def path_of(self, descriptor: int) -> str:
        """Return the path of an open file, relative to `data`; ``""`` if it has none."""
        path = self.node.path_of(descriptor)
        return path[len(self.data) + 1 :] if path.startswith(self.data) else ""

    def path_at(self, descriptor: int, found: os.stat_result) -> str:
        """Like `path_of`, for a file with this status; asking /proc for every write is slow."""
        path = self._ledger.paths.get(found.st_ino)
        if path is None:
            path = self.path_of(descriptor)
            # With more links, or one that was removed, the path depends on the descriptor.
            if found.st_nlink == 1 and path and not path.endswith(" (deleted)"):
                self._ledger.paths[found.st_ino] = path
        return path

    def begin(
        self, by: GuestNode, operation: str, *paths: str, span: Span = (0, 0), is_open: bool = False
    ) -> Callable[[], None]:
        """Count an operation, and return what to call after it. Both raise Crashed at the armed
        one.
        """
        is_own = by is self.node
        crash = self.gate.meet(operation, *paths, span=span, is_open=is_open) if is_own else None
        if crash is None:
            return _go_on
        self.volume.must_tear = crash.torn
        end = partial(throw, Crashed(crash, HeldOperation(operation, legible(paths[-1]))))
        if not crash.after:
            end()
        return end

    @contextmanager
    def opened(self, file: int | str) -> Iterator[int]:
        """Yield a handle of `volume` for the file behind a descriptor, or at a path."""
        path = file if isinstance(file, str) else f"/proc/self/fd/{file}"
        handle = self.volume.adopt(os.open(path, os.O_RDWR))
        try:
            yield handle
        finally:
            self.volume.release(handle)

    def write(
        self, copy: int, found: os.stat_result, flags: int, *, data: bytes, offset: int
    ) -> int:
        """Write through a guest's descriptor, which has these `flags` of open and keeps its
        position. Return how many bytes were accepted. Raises OSError.
        """
        inode, path = found.st_ino, self.path_at(copy, found)
        if inode in self.volume.emptied and inode not in self.closes.seen_at:
            self.notice_closes(inode)
        span = (offset, offset + len(data))
        mapped = self.catch_up(inode, span) if self.mapped else None
        if offset == found.st_size and not flags & os.O_DIRECT:
            count = self.volume.write(path, self.volume.lend(copy, inode), data, offset)
        else:
            # The volume reads what it replaces and seeks for holes, and O_APPEND would make pwrite
            # append. So it needs a descriptor of its own.
            own = os.open(f"/proc/self/fd/{copy}", os.O_RDWR)
            try:
                count = self.volume.write(path, self.volume.lend(own, inode), data, offset)
            finally:
                os.close(own)
        if mapped is not None:
            mapped.copy(span)
        return count

    def catch_up(self, inode: int, *span: Span) -> MappedFile | None:
        """Record what was written to a file through memory, in `span` or anywhere; return it if
        mapped.
        """
        file = self.mapped.get(inode)
        if file is not None and file.writable and os.fstat(file.descriptor).st_nlink:
            with self.opened(file.descriptor) as handle:
                path = self.path_of(file.descriptor)
                file.compare(partial(self.volume.overwritten, path, handle), *span)
        return file

    def notice_open(self, thread: Thread, descriptor: int, inode: int) -> None:
        """Note by which descriptor a thread has truncated a file."""
        if inode in self.volume.emptied:
            self.closes.seen_at[inode] = f"/proc/{thread.process.pid}/fd/{descriptor}"

    def notice_closes(self, written: int = 0) -> None:
        """Record the closes that matter. Call it before a file is opened, resized or synced.

        A file that was emptied by its path is looked for only once it is `written`.
        """
        # In the order of inodes, as the order of a set need not repeat.
        for inode in sorted(self.volume.emptied):
            watched = inode in self.closes.seen_at or inode == written
            if watched and self.closes.has_happened(inode):
                self.catch_up(inode)
                self.volume.closed(inode)
                del self.closes.seen_at[inode]

    def begin_sync(
        self, thread: Thread, copy: int, flags: int, span: Span | None, *, write: bool = False
    ) -> None:
        """Begin to sync an open file or directory, as for the `flags` of open."""
        if self.syncing:
            self.end_syncs_of_killed()
        if self.closes.seen_at:
            self.notice_closes()
        found = os.fstat(copy)
        path = self.path_at(copy, found)
        if stat.S_ISDIR(found.st_mode):
            sync = self.volume.begin_directory_sync(path)
        else:
            if self.mapped:
                self.catch_up(found.st_ino, *([span] if span else []))
            handle = self.volume.lend(copy, found.st_ino)
            sync = self.volume.begin_sync(handle, data_only=flags != os.O_SYNC, span=span)
        self.syncing[thread] = _Syncing(sync, path, write)
        if self._ledger.watcher:
            self._ledger.watcher("sync_begins", path)

    def end_sync(self, thread: Thread, path: str, result: int) -> int:
        """End the sync of a thread, whose file has this `path` now, and return the `result` of its
        call. Raises OSError.
        """
        self.volume.end_sync(path, self.syncing.pop(thread).sync)
        return result

    def end_syncs_of_killed(self) -> None:
        """Let the syncs of killed threads store nothing, except for those of writes."""
        for thread in [
            syncer for syncer in self.syncing if syncer.tid not in syncer.process.threads
        ]:
            sync, path, ends_a_write = self.syncing.pop(thread)
            if ends_a_write:
                with suppress(OSError):
                    self.volume.end_sync(path, sync)
            else:
                self.volume.cancel_sync(sync)

    def forget_mappings(self, *, deleted_only: bool = False) -> None:
        """Stop watching files that were deleted, or all: then the processes that mapped them have
        ended.
        """
        for inode, file in [*self.mapped.items()]:
            if not deleted_only or not os.fstat(file.descriptor).st_nlink:
                self.catch_up(inode)
                self.mapped.pop(inode).close()

    def settle(self) -> None:
        """Make everything durable."""
        for inode in self.mapped:
            self.catch_up(inode)
        self.volume.settle()

    def end_first_start(self, *, is_trusted: bool) -> None:
        """See `Volume`."""
        for inode in self.mapped:
            self.catch_up(inode)
        self.volume.end_first_start(is_trusted=is_trusted)

    def power_loss(self, seed: int | None, *, in_order: bool = True) -> None:
        """Drop what was not synced, but for a part drawn from `seed`; the node must be down."""
        self.forget_mappings()
        self.syncing.clear()
        self.closes.seen_at.clear()
        self.node.boots += 1
        below = None if seed is None else Random(seed).randrange  # noqa: S311 - it must repeat
        self.volume.power_loss(below, in_order=in_order)

    def fault(self, fault: DeviceFault) -> None:
        """Add a fault of the device."""
        self.volume.device.faults.append(fault)

    def heal(self) -> None:
        """Remove all faults of the device, and its limit."""
        self.volume.device.faults.clear()
        self.volume.device.room_bytes = 0

    def limit(self, room_bytes: int) -> None:
        """Limit the size of all files; 0: no limit."""
        self.volume.device.room_bytes = room_bytes

    def ledger(self, since: int = 0, *, with_data: bool = True) -> list[LedgerRecord]:
        """Return the records after number `since`."""
        return self.volume.recorder.since(since, with_data=with_data)

    def status(self) -> StatusReply:
        """Return the state of the disk."""
        volume = self.volume
        lost = lost_work(*volume.lost, volume.zeroed, volume.first_files)
        newest, errors = volume.recorder.newest, volume.device.errors
        status = (False, volume.losses, volume.written_back, newest, lost, errors)
        differences = [*volume.differences, *([LEASES] if LEASES in self.node.refused else [])]
        return StatusReply(*status, volume.file_syncs, differences)
