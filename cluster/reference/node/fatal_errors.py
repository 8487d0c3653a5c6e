"""Errors that end a node with a known cause: disks, ports, locks, damaged files, wrong
configuration, and a state of Raft that cannot be.

Worlds report these as one line and an exit code. Any other exception of a node is a defect, which
has an exit code of its own that no fault excuses.
"""

from reprise.cluster.reference.encryption.errors import (
    EncryptionApplyError,
    EncryptionStartRefused,
    InsecureKekFile,
    UnsupportedFilesystem,
    UnsupportedStoreForWriterRegistry,
)
from reprise.cluster.reference.machine.snapshot_stream import SnapshotError
from reprise.cluster.reference.node.peers import WrongDisk
from reprise.cluster.reference.raft.errors import NotInLog, RaftInvariantBroken, RaftMisused
from reprise.cluster.reference.storage.snapshot_files import SnapshotUnusable
from reprise.cluster.reference.storage.state_store import StoreFailed, StoreRefused
from reprise.cluster.reference.storage.wal import LogDamaged, LogFailed

EXIT_MISTAKE = 70

REFUSALS: tuple[type[Exception], ...] = (
    EncryptionApplyError,
    EncryptionStartRefused,
    InsecureKekFile,
    LogDamaged,
    LogFailed,
    NotInLog,
    OSError,
    RaftInvariantBroken,
    RaftMisused,
    SnapshotError,
    SnapshotUnusable,
    StoreFailed,
    StoreRefused,
    UnsupportedFilesystem,
    UnsupportedStoreForWriterRegistry,
    WrongDisk,
)
