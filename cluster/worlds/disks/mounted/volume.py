"""The operations of a file system on a disk that can lose power, without FUSE.

Every operation changes the real files at once and is recorded until a sync makes it durable. Paths
are relative to the mount point (``""``: its root). Operations raise OSError with the errno for the
program.

When the name of an open file is removed, libfuse renames the file to a hidden *last name*, because
FUSE cannot refer to a file without a name. Here that counts as the removal of the name, and the
last name refers to the kept file.

After `power_off` every operation fails with EIO until `power_on`. Handles opened before a power
loss stay invalid.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from functools import partial

from cluster.power_loss import PAGE_BYTES, Below
from cluster.worlds.disks.mounted.backing import Backing
from cluster.worlds.disks.mounted.device import Device
from cluster.worlds.disks.mounted.first_files import FirstFiles, Observer
from cluster.worlds.disks.mounted.handle import Handle, is_mapped
from cluster.worlds.disks.mounted.recorder import Recorder
from cluster.worlds.disks.mounted.spans import Span, cutting_short
from cluster.worlds.disks.mounted.sparse_file import KEEP_SIZE, PUNCH_HOLE, punch, undo_of
from cluster.worlds.disks.mounted.syncs import Sync, Syncs
from cluster.worlds.disks.mounted.unsynced_bytes import APPENDS_APART, UnsyncedBytes
from cluster.worlds.disks.mounted.unsynced_names import Link, UnsyncedNames

Owner = tuple[int, int] | None
"""User and group of a new file; None: those of the daemon."""

_ZERO_RANGE = 0x10


class Volume:
    """A disk that can lose power."""

    def __init__(
        self,
        backing: Backing,
        recorder: Recorder,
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
        self._kept: dict[int, int] = {}
        """Inode -> number of its names in ``kept``, which programs do not see."""
        self._last_names: dict[str, Link] = {}
        self._removed_open: dict[Link, None] = {}
        """Links of open files whose removal is durable: the file is deleted with its last name."""
        self._syncs = Syncs(self._bytes, self._names, ext4=any_sync_stores_names, zeros=zeros)
        self._journal = self._syncs.journal
        self._first = FirstFiles(self._bytes, self._names, self._syncs, ext4=any_sync_stores_names)
        self._hidden: tuple[str, int] | None = None
        """Name and change number of the file that the previous operation has hidden."""

    # -- files ---------------------------------------------------------------------------------

    def create(self, path: str, flags: int, mode: int, owner: Owner) -> int:
        """Create and open a file; return the handle."""
        real = self._backing.at(path)
        new = os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
        handle = Handle(os.open(real, new, mode), flags)
        self._record_new("create", path, handle.inode, owner)
        return self._open(handle)

    def open(self, path: str, flags: int) -> int:
        """Open a file; return the handle. The kernel handles O_APPEND.

        A file opened for writing is also opened for reading, because the content that a write
        replaces must be read.
        """
        real = self._real_path(path)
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

    def write(
        self, path: str, handle: int, data: bytes, offset: int, flags: int | None = None
    ) -> int:
        """Write `data`; return how many bytes were accepted.

        `flags` are those of this write, by default those of `open`; they may ask for a sync.
        """
        file = self._handle(handle)
        if self.device.faults:
            data = data[: self.device.accepted(path, len(data))]
        if self.device.room_bytes:
            growth = offset + len(data) - os.fstat(file.descriptor).st_size
            if growth > 0:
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
        handle = Handle(os.open(self._real_path(path), flags), 0)
        try:
            self._truncate(path, handle, size)
        finally:
            os.close(handle.descriptor)

    def allocate(self, path: str, handle: int, mode: int, offset: int, length: int) -> None:
        """Implement fallocate(2): reserve, punch holes, write zeros.

        Other modes fail with EOPNOTSUPP. Reserved space is a hole in the real file: on ext4 the
        first write to either changes the file's blocks.
        """
        file = self._handle(handle)
        if self.device.faults:
            self.device.accepted(path, length)
        size = os.fstat(file.descriptor).st_size
        end = offset + length
        if mode in (PUNCH_HOLE | KEEP_SIZE, _ZERO_RANGE, _ZERO_RANGE | KEEP_SIZE):
            if offset < min(end, size):
                self._first.changing(file.inode)
                self._change(path, file, (offset, min(end, size)), "write")
                punch(file.descriptor, (offset, min(end, size)))
        elif mode not in (0, KEEP_SIZE):
            raise OSError(errno.EOPNOTSUPP, "this mode of fallocate is not supported", path)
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
        """Do the same for `fsync_directory`."""
        return self._syncs.begin_directory(os.stat(self._backing.at(path)).st_ino)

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

    def make_node(self, path: str, mode: int, device: int, owner: Owner) -> None:
        """Implement mknod(2)."""
        os.mknod(self._backing.at(path), mode, device)
        self._record_new("create", path, os.lstat(self._backing.at(path)).st_ino, owner)

    def make_directory(self, path: str, mode: int, owner: Owner) -> None:
        """Implement mkdir(2)."""
        real = self._backing.at(path)
        os.mkdir(real, mode)
        self._record_new("mkdir", path, os.stat(real).st_ino, owner)

    def make_symlink(self, path: str, leads_to: str, owner: Owner) -> None:
        """Implement symlink(2)."""
        os.symlink(leads_to, self._backing.at(path))
        self._record_new("create", path, os.lstat(self._backing.at(path)).st_ino, owner)

    def link(self, source: str, path: str) -> None:
        """Create a hard link."""
        os.link(self._real_path(source), self._backing.at(path), follow_symlinks=False)
        inode = os.lstat(self._backing.at(path)).st_ino
        self._names.created(*self._directory_and_name(path), inode)
        self._first.name_changed()
        self._journal.touched(inode)
        self.recorder.record("link", path, inode=inode, source=self._visible_name(source))

    def unlink(self, path: str) -> None:
        """Remove a name; the file is kept until the removal is durable."""
        last = self._last_names.pop(path, None)
        if last is not None:
            if last in self._removed_open:
                del self._removed_open[last]
                self._delete(last)
            return
        self._remove("unlink", path)

    def remove_directory(self, path: str) -> None:
        """Implement rmdir(2)."""
        self._backing.require_empty(path)
        self._remove("rmdir", path)

    def hide(self, path: str, last_name: str) -> None:
        """Remove the name of an open file; `last_name` refers to it until it is closed."""
        number, link = self._remove("unlink", path)
        self._last_names[last_name] = link
        self._hidden = (path, number)

    def rename(self, source: str, path: str) -> None:
        """Rename a file atomically, replacing what had the new name."""
        hidden, self._hidden = self._hidden, None
        old, new = self._backing.at(source), self._backing.at(path)
        inode = os.lstat(old).st_ino
        replaced: Link | None = None
        if hidden is not None and hidden[0] == path:
            replaced = self._names.take_back(hidden[1])
            self.recorder.take_back()
        else:
            try:
                found = os.lstat(new)
            except FileNotFoundError:
                pass
            else:
                if found.st_ino == inode:
                    return
                replaced = self._keep_replaced(path, found)
        try:
            os.rename(old, new)
        except OSError:
            if replaced is not None:
                self._restore_replaced(path, replaced)
            raise
        self._names.moved(
            self._directory_and_name(source), self._directory_and_name(path), inode, replaced
        )
        self._first.name_changed()
        self._journal.touched(inode)
        if replaced is not None:
            self._syncs.renamed_over_another(inode)
        self.recorder.record("rename", path, source=source)

    def fsync_directory(self, path: str) -> None:
        """Make the names in a directory durable."""
        self.end_sync(path, self.begin_directory_sync(path))

    def no_data(self, path: str) -> None:
        """Treat the name of a new file as durable, because the file is a lock."""
        self._names.no_data(*self._directory_and_name(path))
        self.recorder.record("no_data", path)

    def names(self, path: str) -> list[tuple[str, int]]:
        """Return the names in a directory, each with its inode."""
        with os.scandir(self._backing.at(path)) as entries:
            return [(entry.name, entry.inode()) for entry in entries]

    # -- attributes, durable at once ---------------------------------------------------------------

    def attributes(self, path: str) -> os.stat_result:
        """Implement lstat(2), except for the number of links; see `links`."""
        return os.lstat(self._real_path(path))

    def links(self, found: os.stat_result) -> int:
        """Return the number of names that programs see."""
        return found.st_nlink - self._kept.get(found.st_ino, 0)

    def set_attribute(self, change: Callable[[str], None], path: str) -> None:
        """Call `change` with the real path, to set mode, owner or times."""
        change(self._real_path(path))
        self._journal.touched(self.attributes(path).st_ino)

    def read_link(self, path: str) -> str:
        """Implement readlink(2)."""
        return os.readlink(self._backing.at(path))

    def space(self) -> os.statvfs_result:
        """Implement statvfs(2)."""
        return os.statvfs(self._backing.files)

    # -- power -------------------------------------------------------------------------------------

    def mark(self, words: str) -> None:
        """Record that a program passed a crash point.

        `words` has the name of the point and, after a space, what the program was working on.
        """
        name, _, subject = words.partition(" ")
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

    def next_operation(self) -> None:
        """Note that another operation than a rename begins: a file just hidden was not replaced."""
        self._hidden = None

    def settle(self) -> None:
        """Make everything durable, except what a failed fsync has lost."""
        self._store_everything()
        self._first.forget()

    def begin_first_start(self, observer: Observer) -> None:
        """See `first_files`."""
        self._first.begin(observer)

    def end_first_start(self, *, is_trusted: bool) -> None:
        """Make durable what hooks have written and what is old; if it `is_trusted`, everything."""
        self._first.end(self._store, is_trusted=is_trusted)
        if is_trusted:
            self._store_everything()

    # -- private -----------------------------------------------------------------------------------

    def _store_everything(self) -> None:
        for inode in [*self._bytes.files()]:
            self._syncs.write_back(inode)
        self._store(self._syncs.begin_commit())
        self.recorder.record("settled", "")

    def _store(self, sync: Sync) -> None:
        for link in self._syncs.end(sync):
            self._delete_unless_open(link)

    def _open(self, handle: Handle) -> int:
        self._opened += 1
        self._handles[self._opened] = handle
        return self._opened

    def _handle(self, handle: int) -> Handle:
        file = self._handles.get(handle)
        if file is None:
            raise OSError(errno.EIO, "the file was open during a power loss")
        return file

    def _real_path(self, path: str) -> str:
        last = self._last_names.get(path) if self._last_names else None
        return self._backing.at(path) if last is None else self._backing.kept(last)

    def _visible_name(self, path: str) -> str:
        """Return the path for the ledger: ``""`` for a file whose name was removed."""
        return "" if path in self._last_names else path

    def _directory_and_name(self, path: str) -> tuple[int, str]:
        directory, _, name = path.rpartition("/")
        return os.stat(self._backing.at(directory)).st_ino, name

    def _record_new(self, operation: str, path: str, inode: int, owner: Owner) -> None:
        """Set the owner of a new file or directory, and record it."""
        if owner is not None:
            self._backing.give_to(path, *owner)
        self._names.created(*self._directory_and_name(path), inode)
        self._first.created(inode)
        self._journal.reshaped(inode)
        self.recorder.fresh(inode)
        self.recorder.record(operation, path, inode=inode if operation == "create" else 0)

    def _truncate(self, path: str, file: Handle, size: int) -> None:
        length = os.fstat(file.descriptor).st_size
        self._journal.touched(file.inode)
        self._syncs.truncated(file.inode, size)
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
            for one in undo:
                self._syncs.timeline.now(file.inode, partial(self._bytes.changing, file.inode, one))
        name = self._visible_name(path)
        self.recorder.record(
            operation, name, inode=file.inode, offset=first, length=end - first, data=data
        )
        if self._bytes.written_back > written_back:
            self.recorder.record("written_back", name, inode=file.inode)

    def _remove(self, operation: str, path: str) -> tuple[int, Link]:
        real = self._backing.at(path)
        inode = os.lstat(real).st_ino
        directory, name = self._directory_and_name(path)
        link = self._names.link(directory, name, inode)
        self._keep(link, real)
        self._journal.touched(inode)
        number = self._names.removed(directory, name, inode)
        self._first.name_changed()
        self.recorder.record(operation, path)
        return number, link

    def _keep(self, link: Link, real: str) -> None:
        os.rename(real, self._backing.kept(link))
        self._kept[link.inode] = self._kept.get(link.inode, 0) + 1

    def _keep_replaced(self, path: str, found: os.stat_result) -> Link:
        """Keep what a rename replaces.

        A file gets a hard link, so that the rename stays atomic; a directory is moved.
        """
        link = self._names.link(*self._directory_and_name(path), found.st_ino)
        real = self._backing.at(path)
        if stat.S_ISDIR(found.st_mode):
            self._backing.require_empty(path)
            self._keep(link, real)
        else:
            os.link(real, self._backing.kept(link), follow_symlinks=False)
            self._kept[link.inode] = self._kept.get(link.inode, 0) + 1
        return link

    def _restore_replaced(self, path: str, link: Link) -> None:
        """Restore what a failed rename would have replaced."""
        os.rename(self._backing.kept(link), self._backing.at(path))
        self._unkeep(link)

    def _unkeep(self, link: Link) -> None:
        left = self._kept.pop(link.inode, 0) - 1
        if left > 0:
            self._kept[link.inode] = left

    def _delete_unless_open(self, link: Link) -> None:
        """Delete what a durably removed name referred to, or do it later if a program has
        it open.
        """
        if link in self._last_names.values():
            self._removed_open[link] = None
        else:
            self._delete(link)

    def _delete(self, link: Link) -> None:
        """Delete a kept file or directory.

        Its records go first, because its inode may be reused at once.
        """
        real = self._backing.kept(link)
        try:
            found = os.lstat(real)
        except FileNotFoundError:
            return  # it has a name in another directory
        self._unkeep(link)
        if stat.S_ISDIR(found.st_mode):
            for removed in self._names.directory_gone(link.inode):
                self._delete_unless_open(removed)
            os.rmdir(real)
            return
        if found.st_nlink == 1:
            self._syncs.gone(link.inode)
            for handle in self._handles.values():
                if handle.inode == link.inode:
                    handle.inode = 0
        os.unlink(real)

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
        self._kept.clear()
        self._last_names.clear()
        self._removed_open.clear()
        self._syncs.lost_power()
        self._hidden = None

    def _tear_in_order(self, below: Below) -> None:
        """Keep a part. Mostly the journal has just been committed; if not, only overwrites tear."""
        files = set(self._bytes.files())
        if not below(4):
            files -= {one for one in files if self._syncs.needs_commit(one)}
        elif self._any_sync_stores_names:
            self._store(self._syncs.begin_commit(torn=True))
        else:
            self._bytes.store_lengths()
        names = None if self._any_sync_stores_names else below
        self.zeroed = self._backing.roll_back(
            self._bytes, self._names, names, dict.fromkeys(files, below), zeros=self._zeros
        )
