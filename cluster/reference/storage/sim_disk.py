"""`SimDisk`: a disk in memory that can lose un-synced data at a power loss, as POSIX allows.

It tracks the visible and the durable state; `power_loss` decides what survives.

* A file has its visible bytes and an undo list: one record for each write or truncate since the
  last fsync, with the replaced bytes and size. Undoing the list gives the durable content, and an
  fsync clears it. So the cost of a write or fsync does not depend on the file size.
* A directory has visible entries, durable entries, and the ordered list of operations between them;
  `fsync_dir` applies the list to the durable entries.
* All files and directories with un-synced changes are in one dict, which makes `unsynced` fast.
* A failed fsync drops what it should have stored: the bytes stay visible, and later fsyncs succeed
  without storing them, unless they are written again ("fsyncgate", PostgreSQL on Linux, 2018).

The fault model follows LazyFS and TigerBeetle's `testing/storage.zig`.
"""

from __future__ import annotations

import errno

from reprise.cluster.entry_writes import EntryWrites
from reprise.cluster.power_loss import Below, EntryChange, change_entries, left_unsynced
from reprise.cluster.reference.storage.disk import DiskFault, DiskFull, Lines, Lock, LockHeld
from reprise.cluster.reference.storage.sim_faults import DiskFaults
from reprise.cluster.reference.storage.sim_tree import Directory, Inode, TreeNode, copy_directory
from reprise.cluster.reference.storage.unsynced import below_or_at, step_towards

_EMPTY = bytearray()


class _SimFile:
    """An open file of a `SimDisk`; it is unusable after `kill` and `power_loss`."""

    __slots__ = ("_disk", "_generation", "_inode")

    def __init__(self, disk: SimDisk, inode: Inode) -> None:
        self._disk = disk
        self._inode = inode
        self._generation = disk.generation

    def read(self, offset: int, length: int) -> bytes:
        disk = self._disk
        if self._generation != disk.generation:
            raise _closed_error(self._inode)
        if disk.rules:
            length = disk.faults.readable(self._inode.called, length)
        disk.elapsed_ns += disk.read_ns
        return bytes(self._inode.content[offset : offset + length])

    def write(self, offset: int, data: bytes) -> None:
        disk = self._disk
        inode = self._inode
        if self._generation != disk.generation:
            raise _closed_error(inode)
        if not data:
            return
        disk.entry_writes.add()
        full = False
        if disk.rules:
            data, full = disk.faults.fitting(inode.called, data)
            offset = disk.faults.landing(inode.called, offset)
            if not data:  # nothing has changed, so nothing needs an fsync
                disk.elapsed_ns += disk.write_ns
                raise _no_space(inode)
        content = inode.content
        size = len(content)
        end = offset + len(data)
        undo = inode.undo
        if not undo:
            if not (full or inode.dropped) and end <= size and content[offset:end] == data:
                # Every byte is durable, and no power loss could tell that it was written again.
                disk.elapsed_ns += disk.write_ns
                return
            disk.dirty[inode] = None
        if offset == size:
            undo.append((offset, end, size, _EMPTY))
            content += data
        elif offset < size:
            undo.append((offset, end, size, content[offset:end]))
            content[offset:end] = data
        else:
            undo.append((size, end, size, _EMPTY))
            content.extend(bytes(offset - size))
            content += data
        disk.elapsed_ns += disk.write_ns
        if full:
            raise _no_space(inode)

    def truncate(self, size: int) -> None:
        inode = self._inode
        if self._generation != self._disk.generation:
            raise _closed_error(inode)
        content = inode.content
        length = len(content)
        if size == length:
            return
        self._disk.entry_writes.add()
        if not inode.undo:
            self._disk.dirty[inode] = None
        if size < length:
            inode.undo.append((size, length, length, content[size:]))
            del content[size:]
        else:
            inode.undo.append((length, size, length, _EMPTY))
            content.extend(bytes(size - length))
        self._disk.elapsed_ns += self._disk.write_ns

    def size(self) -> int:
        if self._generation != self._disk.generation:
            raise _closed_error(self._inode)
        return len(self._inode.content)

    def fsync(self) -> None:
        disk = self._disk
        inode = self._inode
        if self._generation != disk.generation:
            raise _closed_error(inode)
        disk.entry_writes.add()
        disk.elapsed_ns += disk.fsync_ns
        if disk.rules:
            disk.charge_fsync(inode)
        if inode.undo:
            if inode.dropped:
                inode.dropped = left_unsynced(inode.content, inode.dropped, inode.undo)
            inode.undo.clear()
            if not inode.dropped:
                del disk.dirty[inode]

    def close(self) -> None:
        self._generation = -1


class _SimLock:
    def __init__(self, disk: SimDisk, path: str) -> None:
        self._disk = disk
        self._path = path
        self._generation = disk.generation

    def release(self) -> None:
        if self._generation == self._disk.generation:
            self._disk.locks.pop(self._path, None)
        self._generation = -1


class SimDisk:
    """A simulated disk.

    Every operation adds its duration to `elapsed_ns`, which the owner may reset.

    `entry_ns` is the duration of opening, creating, renaming or removing a name. The permission
    `mode` of a file is ignored.
    """

    def __init__(
        self, *, read_ns: int = 0, write_ns: int = 0, fsync_ns: int = 0, entry_ns: int = 0
    ) -> None:
        self.read_ns = read_ns
        self.write_ns = write_ns
        self.fsync_ns = fsync_ns
        self.entry_ns = entry_ns
        self.elapsed_ns = 0
        self.generation = 0
        self.faults = DiskFaults()
        self.rules = self.faults.rules
        """The list in `faults`, for fast access: every operation checks it."""
        self.locks: dict[str, None] = {}
        self.dirty: dict[Inode | Directory, None] = {}
        """The files with undo records and the directories with operations, and no others."""
        self.entry_writes = EntryWrites()
        """The owner replaces it for each incarnation of the node."""
        self._root = Directory(None, "")

    # -- the `Disk` protocol --------------------------------------------------------------------

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, mode: int = 0o644
    ) -> _SimFile:
        directory, name = self._parent(path)
        self.elapsed_ns += self.entry_ns
        node = directory.entries.get(name)
        if node is None:
            if not create:
                raise FileNotFoundError(errno.ENOENT, "no such file", path)
            node = Inode(directory, name)
            self._change(directory, ("", name, node))
        elif create and exclusive:
            raise FileExistsError(errno.EEXIST, "the file exists", path)
        if not isinstance(node, Inode):
            raise IsADirectoryError(errno.EISDIR, "a directory", path)
        return _SimFile(self, node)

    def exists(self, path: str) -> bool:
        return self._find(path) is not None

    def rename(self, source: str, target: str) -> None:
        directory, old = self._parent(source)
        other, new = self._parent(target)
        if directory is not other:
            raise OSError(errno.EXDEV, "rename between two directories", source, None, target)
        node = directory.entries.get(old)
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such file or directory", source)
        replaced = directory.entries.get(new)
        if replaced is node:
            return
        if replaced is not None:
            if isinstance(replaced, Directory) or isinstance(node, Directory):
                raise FileExistsError(errno.EEXIST, "the name is taken", target)
            replaced.parent = None
        node.name = new
        self._change(directory, (old, new, node))
        self.elapsed_ns += self.entry_ns

    def unlink(self, path: str) -> None:
        directory, name = self._parent(path)
        node = directory.entries.get(name)
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        if isinstance(node, Directory):
            raise IsADirectoryError(errno.EISDIR, "a directory", path)
        node.parent = None
        self._change(directory, (name, "", None))
        self.elapsed_ns += self.entry_ns

    def mkdir(self, path: str) -> None:
        directory, name = self._parent(path)
        if name in directory.entries or not name:
            raise FileExistsError(errno.EEXIST, "the name is taken", path)
        self._change(directory, ("", name, Directory(directory, name)))
        self.elapsed_ns += self.entry_ns

    def rmdir(self, path: str) -> None:
        node = self._directory(path)
        if node.entries:
            raise OSError(errno.ENOTEMPTY, "the directory is not empty", path)
        directory, name = self._parent(path)
        node.parent = None
        self._change(directory, (name, "", None))
        self.elapsed_ns += self.entry_ns

    def list(self, path: str) -> Lines:
        return sorted(self._directory(path).entries)

    def fsync_dir(self, path: str) -> None:
        node = self._directory(path)
        self.entry_writes.add()
        self.elapsed_ns += self.fsync_ns
        if self.rules:
            self.charge_fsync(node)
        if node.operations and not node.doomed:
            for operation in node.operations:
                change_entries(node.durable, operation)
            node.operations.clear()
            del self.dirty[node]

    def lock(self, path: str) -> Lock:
        directory, name = self._parent(path)
        if path in self.locks:
            raise LockHeld(errno.EWOULDBLOCK, "the lock is held", path)
        if name not in directory.entries:
            directory.entries[name] = directory.durable[name] = Inode(directory, name)
        self.locks[path] = None
        return _SimLock(self, path)

    def unsynced(self, path: str) -> Lines:
        if not self.dirty:
            return []
        found: Lines = []
        for node in self.dirty:
            at = node.path()
            if at is None:
                continue
            if below_or_at(at, path):
                found += node.missing(at)
            elif isinstance(node, Directory) and (step := step_towards(at, path)):
                found += node.missing(at, step)
        return sorted(found)

    # -- crashes and faults ---------------------------------------------------------------------

    def mark(self, point: str, entry: str) -> None:
        """Note that the node passes a crash point with an `entry` such as ``g0/17``."""
        self.entry_writes.mark(point, entry)

    def kill(self) -> None:
        """Simulate the end of the process: open files and locks become invalid."""
        self.generation += 1
        self.locks.clear()

    def power_loss(self, below: Below | None, zeros: Below | None = None) -> None:
        """Simulate a power loss: like `kill`, but only a drawn part of the un-synced data survives.

        `below(n)` draws a number in [0, n); None loses everything un-synced without a draw.
        `zeros` draws which files keep a length without its bytes.
        """
        self.kill()
        dirty, self.dirty = self.dirty, {}
        for node in dirty:
            if isinstance(node, Inode):
                node.lose_power(below, zeros)
            else:
                node.lose_power(below)

    def image(self) -> SimDisk:
        """Return a deep copy of the current disk, without open files, locks and faults."""
        copy = SimDisk(
            read_ns=self.read_ns,
            write_ns=self.write_ns,
            fsync_ns=self.fsync_ns,
            entry_ns=self.entry_ns,
        )
        copies: dict[TreeNode, TreeNode] = {self._root: copy._root}
        copy_directory(self._root, copies)
        for node in self.dirty:
            copied = copies.get(node)
            if isinstance(copied, (Inode, Directory)):
                copy.dirty[copied] = None
        return copy

    def charge_fsync(self, node: TreeNode) -> None:
        """Apply the active faults to an fsync: delay it, or let it fail and drop what
        is un-synced.
        """
        try:
            self.elapsed_ns += self.faults.fsync_delay(node.called)
        except DiskFault:
            if isinstance(node, Inode):
                node.dropped += node.undo
                node.undo = []
            elif isinstance(node, Directory):
                node.doomed = node in self.dirty
            raise

    def flip_bit(self, path: str, offset: int, bit: int = 0) -> None:
        """Invert one bit of the byte at `offset`, in the visible and the durable content."""
        node = self._find(path)
        if not isinstance(node, Inode) or offset >= len(node.content):
            raise FileNotFoundError(errno.ENOENT, f"no byte {offset} in the file", path)
        node.content[offset] ^= 1 << bit
        for records in (node.dropped, node.undo):
            for number, (first, end, length, old) in enumerate(records):
                if first <= offset < first + len(old):
                    damaged = bytearray(old)
                    damaged[offset - first] ^= 1 << bit
                    records[number] = (first, end, length, damaged)

    # -- the directory tree -----------------------------------------------------------------------

    def _change(self, directory: Directory, operation: EntryChange[TreeNode]) -> None:
        self.entry_writes.add()
        change_entries(directory.entries, operation)
        if not directory.operations:
            self.dirty[directory] = None
        directory.operations.append(operation)

    def _find(self, path: str) -> TreeNode | None:
        node: TreeNode = self._root
        if not path:
            return node
        for name in path.split("/"):
            if not isinstance(node, Directory):
                return None
            found = node.entries.get(name)
            if found is None:
                return None
            node = found
        return node

    def _directory(self, path: str) -> Directory:
        node = self._find(path)
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such directory", path)
        if not isinstance(node, Directory):
            raise NotADirectoryError(errno.ENOTDIR, "not a directory", path)
        return node

    def _parent(self, path: str) -> tuple[Directory, str]:
        above, _, name = path.rpartition("/")
        return self._directory(above), name


def _no_space(inode: Inode) -> DiskFull:
    return DiskFull(errno.ENOSPC, "no space left on the disk", inode.called)


def _closed_error(inode: Inode) -> OSError:
    """Return the error for using a file that was closed or opened by an earlier process."""
    return OSError(errno.EBADF, "the file was closed, or its process died", inode.name)
