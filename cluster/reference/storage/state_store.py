"""`StateStore`: the protocol of the ordered key-value store for the applied state of a replica.

Implementations: `sqlite_store` (SQLite on a `Disk`) and `memory_store` (for unit tests).
"""

from collections.abc import Iterable, Sequence
from typing import Protocol

APPLIED_INDEX_KEY = b"_meta_applied_index"
"""The key of the durable applied index, a little-endian u64."""


class StoreFailed(Exception):
    """The store or its disk failed; the store must not be used again (EIO is final)."""


class StoreRefused(Exception):
    """The store cannot be used: it is damaged, no database, or of the other kind (see `mvcc`)."""


class StateStore(Protocol):
    """An ordered map from bytes to bytes with atomic batches.

    Every method raises `StoreFailed` after a failure of the disk; from then on every call does.
    """

    durable_rows: bool
    """Whether a synced batch survives a power loss; `writer_registry_for` requires it."""

    def batch(
        self,
        puts: Sequence[tuple[bytes, bytes]],
        deletes: Sequence[bytes] = (),
        *,
        applied_index: int | None = None,
        sync: bool,
        crash_point: str = "",
    ) -> None:
        """Apply deletes, then puts, then the applied index, in one atomic transaction.

        With `sync` this batch and all earlier ones are durable on return. `applied_index` raises
        the stored applied index; a lower value is ignored. `crash_point` is reached
        between the write to the store's log and its fsync.
        """

    def get(self, key: bytes) -> bytes | None:
        """Return the value of `key`, or None."""

    def scan(self, prefix: bytes) -> list[tuple[bytes, bytes]]:
        """Return all (key, value) pairs whose key starts with `prefix`, in key order."""

    def applied_index(self) -> int:
        """Return the stored applied index, or 0 if no batch had one."""

    def load(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        """Replace the whole content, including the meta keys, atomically and durably."""

    def abandon(self) -> None:
        """Release all resources after a crash of the node, without touching the disk. Never raises.

        May be called in any state, also twice and after a failure of the disk.
        """

    def close(self) -> None:
        """Close the store without a sync. A second call does nothing."""
