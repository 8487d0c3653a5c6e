"""`RecordingDisk`: a wrapper for any `Disk` that records every change and every sync, in order.

The records tell what is not durable now (`unsynced`). Reads are not recorded.
"""

from collections import deque

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.reference.storage.disk import Disk, DiskFile, Lines, Lock
from reprise.cluster.reference.storage.unsynced import TrackedFile, Unsynced

_RECORDS_MAX = 1_000_000
"""Limit for the number of records; the oldest are dropped."""


class RecordingDisk:
    """Records the operations on `inner`.

    Inject faults and power losses on `inner` directly; after a power loss create a new
    `RecordingDisk`.
    """

    def __init__(self, inner: Disk) -> None:
        self.inner = inner
        self.records: deque[LedgerRecord] = deque(maxlen=_RECORDS_MAX)
        self._unsynced = Unsynced()
        self._sequence = 0
        self._files: dict[TrackedFile, int] = {}

    # -- the protocol -----------------------------------------------------------------------------

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, mode: int = 0o644
    ) -> DiskFile:
        fresh = create and not self.inner.exists(path)
        file = self.inner.open(path, create=create, exclusive=exclusive, mode=mode)
        tracked = self._unsynced.file(path)
        if fresh:
            self._unsynced.changed(path)
            self._record("create", path, file=self._number(tracked))
        return _RecordedFile(self, file, tracked)

    def exists(self, path: str) -> bool:
        return self.inner.exists(path)

    def rename(self, source: str, target: str) -> None:
        self.inner.rename(source, target)
        if source == target:
            return
        self._unsynced.moved(source, target)
        self._record("rename", target, source=source)

    def unlink(self, path: str) -> None:
        self.inner.unlink(path)
        self._unsynced.removed(path)
        self._record("unlink", path)

    def mkdir(self, path: str) -> None:
        self.inner.mkdir(path)
        self._unsynced.changed(path)
        self._record("mkdir", path)

    def rmdir(self, path: str) -> None:
        self.inner.rmdir(path)
        self._unsynced.removed(path)
        self._record("rmdir", path)

    def list(self, path: str) -> Lines:
        return self.inner.list(path)

    def fsync_dir(self, path: str) -> None:
        self.inner.fsync_dir(path)
        self._unsynced.directory_synced(path)
        self._record("fsync_dir", path)

    def lock(self, path: str) -> Lock:
        return self.inner.lock(path)

    def unsynced(self, path: str) -> Lines:
        """See `Disk.unsynced`; covers the operations since this object was created."""
        return self._unsynced.lines(path)

    # -- called by open files ---------------------------------------------------------------------

    def writing(self, operation: str, tracked: TrackedFile, first: int, end: int) -> None:
        """Record the start of a write or truncate; even a failed one may change these bytes."""
        self._unsynced.wrote(tracked, first, end)
        self._record(
            operation,
            tracked.path or "",
            file=self._number(tracked),
            offset=first,
            length=end - first,
        )

    def synced(self, tracked: TrackedFile) -> None:
        self._unsynced.synced(tracked)
        self._record("fsync", tracked.path or "", file=self._number(tracked))

    def _number(self, tracked: TrackedFile) -> int:
        return self._files.setdefault(tracked, len(self._files) + 1)

    def _record(
        self,
        operation: str,
        path: str,
        *,
        file: int = 0,
        offset: int = 0,
        length: int = 0,
        source: str = "",
    ) -> None:
        self._sequence += 1
        self.records.append(
            LedgerRecord(self._sequence, operation, path, file, offset, length, source)
        )


class _RecordedFile:
    def __init__(self, disk: RecordingDisk, file: DiskFile, tracked: TrackedFile) -> None:
        self._disk = disk
        self._file = file
        self._tracked = tracked

    def read(self, offset: int, length: int) -> bytes:
        return self._file.read(offset, length)

    def write(self, offset: int, data: bytes) -> None:
        if data:
            first = min(offset, self._file.size())
            self._disk.writing("write", self._tracked, first, offset + len(data))
            self._file.write(offset, data)

    def truncate(self, size: int) -> None:
        length = self._file.size()
        if size != length:
            first, end = min(size, length), max(size, length)
            self._disk.writing("truncate", self._tracked, first, end)
            self._file.truncate(size)

    def size(self) -> int:
        return self._file.size()

    def fsync(self) -> None:
        self._file.fsync()
        self._disk.synced(self._tracked)

    def close(self) -> None:
        self._file.close()
