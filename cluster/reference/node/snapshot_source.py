"""Stored snapshots of one group, as Raft's leader reads them.

Adapts `SnapshotFiles` to `cluster.reference.raft.config.SnapshotSource`. The newest snapshot's
metadata stays in memory, so that a leader reads only snapshot content from the disk.
"""

from reprise.cluster.reference.raft.messages import SnapshotMeta
from reprise.cluster.reference.storage.snapshot_files import SnapshotFiles, SnapshotMissing


class StoredSnapshots:
    """Implements `cluster.reference.raft.config.SnapshotSource`."""

    def __init__(self, files: SnapshotFiles) -> None:
        self.files = files
        self._latest: SnapshotMeta | None = None

    def put(self, meta: SnapshotMeta) -> None:
        """Set the newest complete snapshot; index 0 means none."""
        if meta.index:
            self._latest = meta

    def latest(self) -> SnapshotMeta | None:
        return self._latest

    def size(self, index: int) -> int:
        try:
            return self.files.size(index)
        except SnapshotMissing as error:
            raise KeyError(index) from error

    def read(self, index: int, offset: int, length: int) -> bytes:
        try:
            return self.files.read(index, offset, length)
        except SnapshotMissing as error:
            raise KeyError(index) from error
