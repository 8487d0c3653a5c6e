"""`Disk`: the protocol for all file operations of a node, with the guarantees of POSIX.

All data of a node goes through this protocol, so that the same code runs on real files
(`real_disk`), on simulated ones that can lose power (`sim_disk`), and with a record of all
operations (`ledger`).

The guarantees, and no more than these:

* `write` and `truncate` are visible to later calls of `read` at once, and durable after `fsync` of
  the file. Before that a power loss may keep any subset of the written 512-byte sectors.
* A created, renamed or unlinked name is durable after `fsync_dir` of its directory. A rename is
  atomic: after a power loss either the old or the new name exists.
* A killed process loses nothing that `write` has returned for.
* Each un-synced entry of a directory is lost or kept independently, in the order of the changes.

Paths are relative, ``/``-separated, without ``..``; ``""`` is the root of the disk.
"""

from typing import Protocol

Lines = list[str]
"""An alias because `list` is a method of `Disk`."""


class DiskFault(OSError):
    """The device failed (EIO). The affected bytes are undefined and must not be used any more.

    `args` are (errno, text, path). Never retry an `fsync` that raised this: the kernel may have
    dropped the pages (fsyncgate), so the log or store on this file must not be used again.
    """


class DiskFull(OSError):
    """There is no space (ENOSPC). A prefix of the bytes may have been written."""


class LockHeld(OSError):
    """The lock is already held, by another process or by this one."""


class Lock(Protocol):
    """An exclusive lock; it is released when the process ends."""

    def release(self) -> None:
        """Release the lock; a second call does nothing."""


class DiskFile(Protocol):
    """An open file. Offsets and sizes are in bytes."""

    def read(self, offset: int, length: int) -> bytes:
        """Return up to `length` bytes at `offset`; fewer only at the end of the file."""

    def write(self, offset: int, data: bytes) -> None:
        """Write all of `data` at `offset`; a gap before it is filled with zeros.

        Empty data changes nothing. Raise DiskFull or DiskFault.
        """

    def truncate(self, size: int) -> None:
        """Change the size of the file to `size` bytes."""

    def size(self) -> int:
        """Return the size in bytes."""

    def fsync(self) -> None:
        """Return when content and size are on stable storage. Raise DiskFault, which is final."""

    def close(self) -> None:
        """Close the file without a sync. A second call does nothing."""


class Disk(Protocol):
    """The directories and files of a node."""

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, mode: int = 0o644
    ) -> DiskFile:
        """Open a file for reading and writing.

        With `create` a missing file is created with permission bits `mode`; without it, it raises
        FileNotFoundError. With `exclusive` and `create` an existing file raises FileExistsError.
        """

    def exists(self, path: str) -> bool:
        """Whether a file or directory with that name exists."""

    def rename(self, source: str, target: str) -> None:
        """Rename a file, replacing a file at `target`, or a directory to an unused name. Atomic.

        Raise OSError (EXDEV) unless both names are in the same directory: no order of two directory
        fsyncs could make the rename atomic.
        """

    def unlink(self, path: str) -> None:
        """Remove the name of a file. Raise FileNotFoundError."""

    def mkdir(self, path: str) -> None:
        """Create a directory; its parent must exist. Raise FileExistsError."""

    def rmdir(self, path: str) -> None:
        """Remove an empty directory. Raise OSError (ENOTEMPTY) if it is not empty."""

    def list(self, path: str) -> Lines:
        """Return the names in a directory, sorted."""

    def fsync_dir(self, path: str) -> None:
        """Return when the entries of the directory are on stable storage."""

    def lock(self, path: str) -> Lock:
        """Lock the file at `path` exclusively and create it if missing.

        Raise LockHeld without waiting.

        A lock file has no data: its entry counts as durable and is never reported by `unsynced`.
        """

    def unsynced(self, path: str) -> Lines:
        """List everything at `path` that a power loss could destroy now.

        `path` is a file or a directory with everything below it. The directory entries that lead to
        `path` are included, because a file without a durable name is lost even if its bytes are
        synced.

        The result is sorted and has one line for each file with un-synced bytes
        (``"n1/store/db-wal: bytes 4096..8192 not fsynced"``) and for each un-synced directory entry
        (``"raft: entry 000002.wal not fsynced"``). It is always empty for a disk that does not
        track this.
        """
