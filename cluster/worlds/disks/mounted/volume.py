"""`Volume` is the core of a disk that simulates power losses: the operations of a file system,
without FUSE. Both the FUSE daemon and the deterministic simulator use it.

Every operation changes the real files at once and is recorded until a sync makes it durable. Paths
are relative to the mount point (``""``: its root). Operations raise OSError with the errno for the
program.

A file that is open without a name is known by a *last name* (`kept_files`), until `forget`.

After `power_off` every operation fails with EIO until `power_on`. Handles opened before a power
loss stay invalid.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from functools import partial

from reprise.cluster.power_loss import PAGE_BYTES, Below
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.first_files import FirstFiles, WriteContext
from reprise.cluster.worlds.disks.mounted.handle import Handle, is_mapped
from reprise.cluster.worlds.disks.mounted.kept_files import KeptFiles
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.reserved_space import ReservedSpace
from reprise.cluster.worlds.disks.mounted.spans import Span, cutting_short
from reprise.cluster.worlds.disks.mounted.sparse_file import (
    KEEP_SIZE,
    PUNCH_HOLE,
    SHIFTING_MODES,
    data_spans,
    punch,
    undo_of,
)
from reprise.cluster.worlds.disks.mounted.syncs import Sync, Syncs
from reprise.cluster.worlds.disks.mounted.unsynced_bytes import APPENDS_APART, UnsyncedBytes
from reprise.cluster.worlds.disks.mounted.unsynced_names import FileLink, UnsyncedNames

FileOwner = tuple[int, int] | None
"""User and group of a new file; None: those of the daemon."""

PASSING_NAME = ".reprise-passing-name"
"""A file of O_TMPFILE has it for a moment in which nothing else happens."""
_ZERO_RANGE = 0x10
_CREATING = os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC


class Volume:
    """A disk that can lose power."""

    def __init__(
        self,
        backing: Backing,
        recorder: LedgerRecorder,
        device: Device,
        *,
        any_sync_stores_names: bool = False,
        zeros: bool = True,
    ) -> None:
        """`any_sync_stores_names`: as on ext4, by each sync that commits the journal.

        Then a disk also stores whole pages, as ext4 does. With `zeros` the new length of a file can
        survive without its new bytes.
        """
        self._zeros = zeros
        self._any_sync_stores_names = any_sync_stores_names
        self.recorder = recorder
        self.device = device
        self.off = False
        self.must_tear = False
        """Whether the next power loss cuts what was not synced short, whatever it would draw."""
        self.losses = self.file_syncs = 0
        self.lost: tuple[list[tuple[str, int, int]], list[tuple[str, str]]] = ([], [])
        """What was not synced at the last power loss, see `unsynced`."""
        self.zeroed: list[str] = []
        """The files in which it has left zeros, or the one before if nothing came between."""
        self.first_files: list[str] = []
        """At the last power loss: the files of the first start that were never synced."""
        self.differences: dict[str, None] = {}
        """The calls that it has refused or ignored, unlike ext4."""
        self._last_loss = 0
        """The number of its record."""
        self._backing = backing
        self._bytes = UnsyncedBytes(
            page_bytes=PAGE_BYTES if any_sync_stores_names else 1,
            appends_apart=APPENDS_APART if zeros else 0,
        )
        self._names = UnsyncedNames()
        self._handles: dict[int, Handle] = {}
        self._opened = 0
        self._kept, self.reserved = KeptFiles(backing), ReservedSpace()
        self.real_path = self._kept.real_path
        self._syncs = Syncs(self._bytes, self._names, ext4=any_sync_stores_names, zeros=zeros)
        self._journal = self._syncs.journal
        self._first = FirstFiles(self._bytes, self._names, self._syncs, ext4=any_sync_stores_names)

    # -- files ---------------------------------------------------------------------------------

    def create(self, path: str, flags: int, mode: int, owner: FileOwner) -> int:
        """Create and open a file; return the handle."""
        handle = Handle(os.open(self._backing.at(path), _CREATING, mode), flags)
        self._record_new("create", path, handle.inode, owner)
        return self._open(handle)

    def create_nameless(
        self, directory: str, last_name: str, flags: int, mode: int, owner: FileOwner
    ) -> int:
        """Create and open a file with O_TMPFILE; return the handle."""
        path = os.path.join(directory, PASSING_NAME)
        handle = Handle(os.open(self._backing.at(path), _CREATING, mode), flags)
        if owner is not None:
            self._backing.give_to(path, *owner)
        self.take_name(path, last_name)
        return self._open(handle)

    def take_name(self, path: str, last_name: str) -> None:
        """Take the `PASSING_NAME` from a new file. No power loss brings that back."""
        link = self._names.nameless(self.attributes(path).st_ino)
        self._kept.keep(link, path, last_name)
        self._kept.only_open.add(link)
        self._begin_inode(link.inode)

    def open(self, path: str, flags: int) -> int:
        """Open a file; return the handle. The kernel handles O_APPEND.

        A file opened for writing is also opened for reading, because the content that a write
        replaces must be read.
        """
        real = self.real_path(path)
        access = flags & os.O_ACCMODE
        if access == os.O_RDONLY and not flags & os.O_TRUNC:
            return self._open(
                Handle(os.open(real, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC), flags)
            )
        handle = Handle(os.open(real, os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC), flags)
        if flags & os.O_TRUNC:
            try:
                self._truncate(path, handle, 0)
            except OSError:
                os.close(handle.descriptor)
                raise
        return self._open(handle)

    def read(self, handle: int, size: int, offset: int) -> bytes:
        """Return up to `size` bytes at `offset`."""
        return os.pread(self._handle(handle).descriptor, size, offset)

    def seek(self, handle: int, offset: int, whence: int) -> int:
        """Implement SEEK_DATA and SEEK_HOLE."""
        return os.lseek(self._handle(handle).descriptor, offset, whence)

    def write(
        self, path: str, handle: int, data: bytes, offset: int, flags: int | None = None
    ) -> int:
        """Write `data`; return how many bytes were accepted.

        `flags` are those of this write, by default those of `open`; they may ask for a sync.
        """
        file = self._handle(handle)
        # ext4 finds the blocks of a mapping at the first store, and so never refuses its pages.
        if self.device.faults and not is_mapped(flags):
            has_blocks = self._has_blocks(file, (offset, offset + len(data)))
            data = data[: self.device.accepted(path, len(data), has_blocks=has_blocks)]
        if self.device.room_bytes:
            growth = offset + len(data) - os.fstat(file.descriptor).st_size
            if growth > 0 and not self._has_blocks(file, (offset, offset + len(data))):
                allowed = self.device.fitting(path, self._backing.used_bytes(), growth)
                data = data[: max(0, len(data) - growth + allowed)]
                if not data:
                    raise OSError(errno.ENOSPC, "no space left on the disk", path)
        self._first.changing(file.inode, is_mapped=is_mapped(flags))
        self._change(path, file, (offset, offset + len(data)), "write", data)
        written = os.pwrite(file.descriptor, data, offset)
        flags = file.flags if flags is None else flags
        if flags & os.O_DSYNC:
            data_only = flags & os.O_SYNC != os.O_SYNC
            self.fsync(path, handle, data_only=data_only, span=(offset, offset + written))
        return written

    def truncate(self, path: str, size: int) -> None:
        """Set the length of the file to `size`."""
        flags = os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC
        handle = Handle(os.open(self.real_path(path), flags), 0)
        try:
            self._truncate(path, handle, size)
        finally:
            os.close(handle.descriptor)

    def allocate(self, path: str, handle: int, mode: int, offset: int, length: int) -> None:
        """Implement fallocate(2): reserve, punch holes, write zeros."""
        file, end = self._handle(handle), offset + length
        if mode & ~KEEP_SIZE not in (0, PUNCH_HOLE, _ZERO_RANGE) or mode == PUNCH_HOLE:
            if name := SHIFTING_MODES.get(mode):
                self.differences[name] = None
            raise OSError(errno.EOPNOTSUPP, "this mode of fallocate is not supported", path)
        if self.device.faults:
            has_blocks = bool(mode & PUNCH_HOLE) or self._has_blocks(file, (offset, end))
            self.device.accepted(path, length, has_blocks=has_blocks)
        size = os.fstat(file.descriptor).st_size
        if mode & ~KEEP_SIZE and offset < min(end, size):
            self._first.changing(file.inode)
            self._change(path, file, (offset, min(end, size)), "write")
            punch(file.descriptor, (offset, min(end, size)))
        if mode & PUNCH_HOLE:
            self.reserved.free(file.inode, offset, end)
        else:
            self.reserved.reserve(file.inode, (offset, end))
        self._journal.reshaped(file.inode)
        if not mode & KEEP_SIZE and end > size:
            self._truncate(path, file, end)

    def fsync(
        self, path: str, handle: int, *, data_only: bool = False, span: Span | None = None
    ) -> None:
        """Make the file's bytes and length durable, or only `span`; `data_only` is fdatasync."""
        self.end_sync(path, self.begin_sync(handle, data_only=data_only, span=span))

    def begin_sync(self, handle: int, *, data_only: bool, span: Span | None) -> Sync:
        """Begin an `fsync` that takes time. It covers nothing that is changed from now on."""
        file = self._handle(handle)
        size = os.fstat(file.descriptor).st_size
        return self._syncs.begin_file(file.inode, size, span, data_only=data_only)

    def begin_directory_sync(self, path: str) -> Sync:
        """Begin an `fsync_directory` that takes time, like `begin_sync`."""
        return self._syncs.begin_directory(self.attributes(path).st_ino)

    def end_sync(self, path: str, sync: Sync, *, may_fail: bool = True) -> None:
        """Make durable what `sync` covers. The power must not have been lost since it began."""
        kind, inode = ("fsync_dir", 0) if sync.is_directory else ("fsync", sync.inode)
        if may_fail and self.device.faults and self.device.fsync_fails(path):
            self.device.report_failure(path)
            self._syncs.fail(sync)
            self.recorder.record(f"{kind}_failed", self._visible_name(path), inode=inode)
            raise OSError(errno.EIO, "fsync failed", path)
        self._store(sync)
        self._first.synced(sync)
        self.file_syncs += not sync.is_directory
        self.recorder.record(kind, self._visible_name(path), inode=inode)

    def cancel_sync(self, sync: Sync) -> None:
        """Let a sync store nothing, because its caller was killed."""
        self._syncs.cancel(sync)

    def unsynced_of(self, handle: int) -> tuple[int, int]:
        """Return the inode of an open file, and the number of its un-synced changes."""
        inode = self._handle(handle).inode
        return inode, self._bytes.records(inode)

    def release(self, handle: int) -> None:
        """Close a handle, unless a power loss has closed it."""
        file = self._handles.pop(handle, None)
        if file is not None:
            os.close(file.descriptor)
            self._syncs.closed(file.inode)

    # -- names ---------------------------------------------------------------------------------

    def make_node(self, path: str, mode: int, device: int, owner: FileOwner) -> None:
        """Implement mknod(2)."""
        os.mknod(self._backing.at(path), mode, device)
        self._record_new("create", path, os.lstat(self._backing.at(path)).st_ino, owner)

    def make_directory(self, path: str, mode: int, owner: FileOwner) -> None:
        """Implement mkdir(2)."""
        real = self._backing.at(path)
        os.mkdir(real, mode)
        self._record_new("mkdir", path, os.stat(real).st_ino, owner)

    def make_symlink(self, path: str, leads_to: str, owner: FileOwner) -> None:
        """Implement symlink(2)."""
        os.symlink(leads_to, self._backing.at(path))
        self._record_new("create", path, os.lstat(self._backing.at(path)).st_ino, owner)

    def link(self, source: str, path: str) -> None:
        """Create a hard link."""
        os.link(self.real_path(source), self._backing.at(path), follow_symlinks=False)
        inode = os.lstat(self._backing.at(path)).st_ino
        self._names.created(*self._directory_and_name(path), inode)
        self._first.name_changed()
        self._journal.touched(inode)
        self.recorder.record("link", path, inode=inode, source=self._visible_name(source))

    def unlink(self, path: str, last_name: str = "") -> None:
        """Remove a name; the file is kept until the removal is durable."""
        self._remove("unlink", path, last_name)

    def remove_directory(self, path: str, last_name: str = "") -> None:
        """Implement rmdir(2)."""
        self._backing.require_empty(path)
        self._remove("rmdir", path, last_name)

    def forget(self, last_name: str) -> None:
        """Note that nobody uses the file with this last name any more."""
        link = self._kept.last_names.pop(last_name, None)
        if link in self._kept.only_open:
            self._kept.only_open.remove(link)
            self._delete(link)

    def rename(self, source: str, path: str, last_name: str = "") -> None:
        """Rename a file atomically. One that had the new name gets the `last_name`."""
        inode, new = self.attributes(source).st_ino, self._directory_and_name(path)
        replaced: FileLink | None = None
        if not os.path.lexists(self._backing.at(path)):
            os.rename(self._backing.at(source), self._backing.at(path))
        elif (other := self.attributes(path).st_ino) != inode:
            replaced = self._names.link(*new, other)
            self._kept.replace(replaced, source, path, last_name)
        else:
            return
        self._names.moved(self._directory_and_name(source), new, inode, replaced)
        self._first.name_changed()
        self._journal.touched(inode)
        if replaced is not None:
            self._syncs.renamed_over_another(inode)
        self.recorder.record("rename", path, source=source)

    def exchange(self, source: str, path: str) -> None:
        """Implement RENAME_EXCHANGE. Unlike after a rename, ext4 flushes neither file."""
        entries = self._directory_and_name(source), self._directory_and_name(path)
        inodes = self.attributes(source).st_ino, self.attributes(path).st_ino
        self._kept.exchange(self._names.link(*entries[0], inodes[0]), source, path)
        self._names.exchanged(*entries, *inodes)
        self._first.name_changed()
        for inode in inodes:
            self._journal.touched(inode)
        self.recorder.record("rename", path, source=source)

    def fsync_directory(self, path: str) -> None:
        """Make the names in a directory durable."""
        self.end_sync(path, self.begin_directory_sync(path))

    def no_data(self, path: str) -> None:
        """Treat the name of a new file as durable, because the file is a lock."""
        self._names.no_data(*self._directory_and_name(path))
        self.recorder.record("no_data", path)

    def names(self, path: str) -> list[tuple[str, int, int]]:
        """See `Backing.names`."""
        return self._backing.names(path)

    # -- attributes, durable at once ---------------------------------------------------------------

    def attributes(self, path: str) -> os.stat_result:
        """Implement lstat(2), except for the number of links; see `links`."""
        return os.lstat(self.real_path(path))

    def links(self, found: os.stat_result) -> int:
        """Return the number of names that programs see."""
        kept = self._kept.counts.get(found.st_ino, 0)
        return 0 if kept and stat.S_ISDIR(found.st_mode) else found.st_nlink - kept

    def set_attribute(self, change: Callable[[str], None], path: str) -> None:
        """Call `change` with the real path, to set mode, owner, times or an extended attribute."""
        change(self.real_path(path))
        self._journal.touched(self.attributes(path).st_ino)

    def read_link(self, path: str) -> str:
        """Implement readlink(2)."""
        return os.readlink(self.real_path(path))

    def space(self) -> os.statvfs_result:
        """Implement statvfs(2)."""
        return os.statvfs(self._backing.files)

    # -- power -------------------------------------------------------------------------------------

    def mark(self, label: str) -> None:
        """Record that a program passed a crash point.

        `label` has the name of the point and, after a space, what the program was working on.
        """
        name, _, subject = label.partition(" ")
        self.recorder.record("mark", name, source=subject)

    def power_off(self, name: str) -> None:
        """Cut the power at a crash point.

        Un-synced work is lost, and nothing works until `power_on`.
        """
        self.recorder.record("power_off", name)
        self._lose_power(None)
        self.off = True

    def power_loss(self, below: Below | None, *, in_order: bool = False) -> None:
        """Cut the power, if it is on, and restore it; `below` draws which un-synced work survives.

        Files tear `in_order` (see `spans`) if asked to, and always under the rules of ext4.
        """
        if self._first.are_at_stake:  # they get only this one test, so chance must not keep them
            below = None
        if self.must_tear:
            below, self.must_tear = cutting_short, False
        if not self.off:
            self.recorder.record("power_loss", "", source="" if below is None else "drawn")
            self._lose_power(below, in_order=in_order or self._any_sync_stores_names)
        self.off = False

    def power_on(self) -> None:
        """Restore the power."""
        self.off = False

    @property
    def written_back(self) -> int:
        """How often un-synced work exceeded the limits; see `unsynced_bytes`."""
        return self._bytes.written_back

    def unsynced(self) -> tuple[list[tuple[str, int, int]], list[tuple[str, str]]]:
        """See `Backing.unsynced`."""
        return self._backing.unsynced(self._bytes, self._names)

    def settle(self) -> None:
        """Make everything durable, except what a failed fsync has lost."""
        self._store_everything()
        self._first.forget()

    def begin_first_start(self, observer: WriteContext) -> None:
        """See `first_files`. From now on the ledger has only what the program itself does."""
        self.recorder.is_foreign = observer.is_hook
        self._first.begin(observer)

    def end_first_start(self, *, is_trusted: bool) -> None:
        """Make durable what hooks have written and what is old; if it `is_trusted`, everything."""
        self._first.end(self._delete_unless_open, is_trusted=is_trusted)
        if is_trusted:
            self._store_everything()

    # -- private -----------------------------------------------------------------------------------

    def _store_everything(self) -> None:
        for inode in [*self._bytes.files()]:
            self._syncs.write_back(inode)
        self._store(self._syncs.begin_commit())
        self.recorder.record("settled", "")

    def _store(self, sync: Sync) -> None:
        self._delete_unless_open(self._syncs.end(sync))

    def _open(self, handle: Handle) -> int:
        self._opened += 1
        self._handles[self._opened] = handle
        return self._opened

    def _handle(self, handle: int) -> Handle:
        file = self._handles.get(handle)
        if file is None:
            raise OSError(errno.EIO, "the file was open during a power loss")
        return file

    def _has_blocks(self, file: Handle, span: Span) -> bool:
        size = os.fstat(file.descriptor).st_size
        written = data_spans(file.descriptor, (span[0], min(span[1], size)))
        return self.reserved.covers(file.inode, span, written)

    def _visible_name(self, path: str) -> str:
        """Return the path for the ledger: ``""`` for a file whose name was removed."""
        return "" if path in self._kept.last_names else path

    def _directory_and_name(self, path: str) -> tuple[int, str]:
        directory, _, name = path.rpartition("/")
        return os.stat(self._backing.at(directory)).st_ino, name

    def _record_new(self, operation: str, path: str, inode: int, owner: FileOwner) -> None:
        """Set the owner of a new file or directory, and record it."""
        if owner is not None:
            self._backing.give_to(path, *owner)
        self._names.created(*self._directory_and_name(path), inode)
        self._begin_inode(inode)
        self._first.name_changed()
        self.recorder.record(operation, path, inode=inode if operation == "create" else 0)

    def _begin_inode(self, inode: int) -> None:
        """Note a new file or directory, which may have the inode of a deleted one."""
        self._first.created(inode)
        self._journal.reshaped(inode)
        self.reserved.free(inode)
        self.recorder.fresh(inode)

    def _truncate(self, path: str, file: Handle, size: int) -> None:
        length = os.fstat(file.descriptor).st_size
        self._journal.touched(file.inode)
        self._syncs.truncated(file.inode, size)
        if size <= length:
            self.reserved.free(file.inode, size)
        if size != length:
            self._journal.reshaped(file.inode)
            self._first.changing(file.inode)
            self._change(path, file, (min(size, length), max(size, length)), "truncate")
            os.ftruncate(file.descriptor, size)

    def _change(
        self, path: str, file: Handle, span: Span, operation: str, data: bytes = b""
    ) -> None:
        """Record the content of `span` before it changes; `data` is what a write puts there."""
        offset, end = span
        size = os.fstat(file.descriptor).st_size
        first = min(offset, size)
        written_back = self._bytes.written_back
        self._journal.touched(file.inode)
        undo = undo_of(file.descriptor, (first, end), size) if file.inode else []
        if undo and operation == "truncate":
            resize = partial(self._bytes.resizing, file.inode, undo, first if first < size else end)
            self._syncs.timeline.now(file.inode, resize)
        else:
            for record in undo:
                self._syncs.timeline.now(
                    file.inode, partial(self._bytes.changing, file.inode, record)
                )
        name = self._visible_name(path)
        in_place = self.reserved.covers(
            file.inode, span, [record[:2] for record in undo if record[3]]
        )
        self.recorder.record(
            operation,
            name,
            inode=file.inode,
            offset=first,
            length=end - first,
            data=data,
            in_place=in_place,
        )
        if self._bytes.written_back > written_back:
            self.recorder.record("written_back", name, inode=file.inode)

    def _remove(self, operation: str, path: str, last_name: str) -> FileLink:
        inode = self.attributes(path).st_ino
        directory, name = self._directory_and_name(path)
        link = self._names.link(directory, name, inode)
        self._kept.keep(link, path, last_name)
        self._journal.touched(inode)
        self._names.removed(directory, name, inode)
        self._first.name_changed()
        self.recorder.record(operation, path)
        return link

    def _delete_unless_open(self, links: list[FileLink]) -> None:
        """Delete what durably removed names referred to; `forget` does it for open files."""
        in_use = set(self._kept.last_names.values()) if links else set()
        for link in links:
            if link in in_use:
                self._kept.only_open.add(link)
                self._delete_unless_open(self._names.directory_gone(link.inode))
            else:
                self._delete(link)

    def _delete(self, link: FileLink) -> None:
        """Delete a kept file or directory.

        Its records go first, because its inode may be reused at once.
        """
        try:
            found = os.lstat(self._backing.kept(link))
        except FileNotFoundError:
            return  # it has a name in another directory
        if is_directory := stat.S_ISDIR(found.st_mode):
            self._delete_unless_open(self._names.directory_gone(link.inode))
        elif found.st_nlink == 1:
            self._syncs.gone(link.inode)
            for handle in self._handles.values():
                if handle.inode == link.inode:
                    handle.inode = 0
        self._kept.delete(link, is_directory=is_directory)

    def _lose_power(self, below: Below | None, *, in_order: bool = False) -> None:
        self.losses += 1
        self.lost = self.unsynced()
        self.first_files = self._first.never_synced(self._backing.paths)
        self._first.forget()
        zeroed_before = self.zeroed if self.recorder.newest == self._last_loss + 1 else []
        self._last_loss = self.recorder.newest
        if below is None or not in_order:
            self.zeroed = self._backing.roll_back(
                self._bytes, self._names, below, zeros=self._zeros
            )
        else:
            self._tear_in_order(below)
        self.zeroed += zeroed_before
        for handle in self._handles.values():
            os.close(handle.descriptor)
        self._handles.clear()
        self._kept.lost_power()
        self._syncs.lost_power()

    def _tear_in_order(self, below: Below) -> None:
        """Keep a part. Mostly the journal has just been committed; if not, only overwrites tear."""
        files = set(self._bytes.files())
        if not below(4):
            files -= {inode for inode in files if self._syncs.needs_commit(inode)}
        elif self._any_sync_stores_names:
            self._store(self._syncs.begin_commit(torn=True))
        else:
            self._bytes.store_lengths()
        names = None if self._any_sync_stores_names else below
        self.zeroed = self._backing.roll_back(
            self._bytes, self._names, names, dict.fromkeys(files, below), zeros=self._zeros
        )
