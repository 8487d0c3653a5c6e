"""`VersionedRows`: the values of clients' keys by commit timestamp.

Every write adds a version, and a deletion adds a tombstone. What a read sees follows from its
timestamp alone: the newest version that is not later, unless that is a tombstone or has expired.
`timestamps` are in memory, values in the store.

Old versions are deleted up to a watermark (`compact`). It is durable before the first deletion, as
*pending*, and older reads are refused from then on; it is *final* after the last one.
"""

from bisect import bisect_left
from collections.abc import Generator, Sequence
from typing import Any, Final

from reprise.cluster.reference.encryption.stored_values import (
    HEADER_BYTES,
    encode_cleartext,
    encode_tombstone,
    end_of_version,
    split_version_key,
    version_key,
)
from reprise.cluster.reference.machine.hybrid_clock import COUNTER_BITS
from reprise.cluster.reference.machine.kv_requests import decode_value
from reprise.cluster.reference.machine.row_keys import USER_PREFIX, VERSION_PREFIX
from reprise.cluster.reference.machine.rows import StagedRows
from reprise.cluster.reference.machine.state_hash import StateHash
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.state_store import StateStore, StoreFailed, StoreRefused

LAST_COMMIT_KEY: Final = b"_meta_last_commit_ts"
FINAL_WATERMARK_KEY: Final = b"_meta_min_retained_ts"
PENDING_WATERMARK_KEY: Final = b"_meta_pending_min_retained_ts"
"""Keys of timestamps, each a little-endian u64."""

COMPACTION_ROWS: Final = 32
"""How many versions one step of a compaction deletes."""


def has_versions(stored: Sequence[tuple[bytes, bytes]]) -> bool:
    """Return whether the rows of a store, in key order, have versions."""
    return bool(stored) and stored[-1][0].startswith(VERSION_PREFIX)


def read_version(key: bytes, stored: bytes) -> tuple[str, int, Any]:
    """Return key, commit timestamp and value of a row in cleartext; the value of a deletion, and of
    no bytes, is None.
    """
    user_key, commit_ts = split_version_key(key[len(VERSION_PREFIX) :])
    value = decode_value(stored[HEADER_BYTES:]) if stored and end_of_version(stored) else None
    return user_key.decode(errors="backslashreplace"), commit_ts, value


class VersionedRows(StagedRows):
    """Rows for requests: `get`, `put` and `delete` of a client's key work on its versions.

    `last_commit_ts` is the timestamp of the last executed request. Reads before `oldest_ts` would
    miss versions that are deleted.
    """

    def __init__(
        self, store: StateStore, state_hash: StateHash, stored: Sequence[tuple[bytes, bytes]]
    ) -> None:
        """Find the versions in the rows of the store. Raise StoreRefused if it has none
        but values.
        """
        super().__init__(store, state_hash)
        self._versions: dict[bytes, list[tuple[int, int]]] = {}
        """Key -> (commit timestamp, end of its visibility), oldest first."""
        self._now = 0
        self._expires_at = 0
        meta = dict.fromkeys((LAST_COMMIT_KEY, FINAL_WATERMARK_KEY, PENDING_WATERMARK_KEY), 0)
        for key, value in stored:
            if key in meta:
                meta[key] = int.from_bytes(value, "little")
            elif key.startswith(VERSION_PREFIX):
                user_key, commit_ts = split_version_key(key[len(VERSION_PREFIX) :])
                self._add(user_key, commit_ts, value)
            elif key.startswith(USER_PREFIX):
                raise StoreRefused("this store has no versions; start the node without them")
        self.last_commit_ts = meta[LAST_COMMIT_KEY]
        self.oldest_ts = max(meta[FINAL_WATERMARK_KEY], meta[PENDING_WATERMARK_KEY])

    # -- requests ----------------------------------------------------------------------------------

    def begin(self, commit_ts: int, ttl_ms: int) -> None:
        """Execute a request at `commit_ts` from now on; what it writes expires after `ttl_ms`, if
        any.
        """
        self._now = commit_ts
        self._expires_at = commit_ts + (ttl_ms << COUNTER_BITS) if ttl_ms else 0
        self.last_commit_ts = max(self.last_commit_ts, commit_ts)

    def get(self, key: bytes) -> bytes | None:
        return self.at(self._now, key) if key.startswith(USER_PREFIX) else super().get(key)

    def at(self, timestamp: int, key: bytes) -> bytes | None:
        """Return the value of the row `key` as of `timestamp`, or None. Raise StoreFailed."""
        user_key = key[len(USER_PREFIX) :]
        versions = self._versions.get(user_key, ())
        position = bisect_left(versions, (timestamp + 1, 0)) - 1
        if position < 0 or timestamp >= versions[position][1]:
            return None
        stored = super().get(_row(user_key, versions[position][0]))
        if stored is None:
            raise StoreFailed(f"the version of {user_key!r} at {versions[position][0]} is gone")
        return stored[HEADER_BYTES:]

    def timestamps(self, user_key: bytes) -> list[int]:
        """Return the commit timestamps of all versions of a key, oldest first."""
        return [commit_ts for commit_ts, _ in self._versions.get(user_key, ())]

    def put(self, key: bytes, value: bytes) -> None:
        if key.startswith(USER_PREFIX):
            self._write(key, encode_cleartext(value, self._expires_at))
        else:
            super().put(key, value)

    def delete(self, key: bytes) -> None:
        if key.startswith(USER_PREFIX):
            self._write(key, encode_tombstone())
        else:
            super().delete(key)

    def changes(self) -> tuple[list[tuple[bytes, bytes]], list[bytes]]:
        """See `StagedRows.changes`; the last commit timestamp becomes durable with them."""
        puts, deletes = super().changes()
        return [*puts, _timestamp_row(LAST_COMMIT_KEY, self.last_commit_ts)], deletes

    def _write(self, key: bytes, stored: bytes) -> None:
        user_key = key[len(USER_PREFIX) :]
        super().put(_row(user_key, self._now), stored)
        self._add(user_key, self._now, stored)

    def _add(self, user_key: bytes, commit_ts: int, stored: bytes) -> None:
        versions = self._versions.setdefault(user_key, [])
        place = bisect_left(versions, (commit_ts, 0)), bisect_left(versions, (commit_ts + 1, 0))
        versions[slice(*place)] = [(commit_ts, end_of_version(stored))]

    # -- compaction --------------------------------------------------------------------------------

    def compact(
        self, watermark: int, store: StateStore, probe: Probe
    ) -> Generator[None, None, None]:
        """Delete all versions that no read from `watermark` on sees, in steps: call `next` until
        the generator ends. Raise StoreFailed.

        The watermark is not later than the last commit timestamp. Leases do not count: after a
        restart they may not be applied yet, and the node must be able to read what it has applied.
        """
        assert watermark <= self.last_commit_ts, (
            "the watermark must be durable as a commit timestamp"
        )
        self.oldest_ts = max(self.oldest_ts, watermark)
        store.batch([_timestamp_row(PENDING_WATERMARK_KEY, watermark)], sync=True)
        probe.reach("versions.pending")
        yield from self._delete(self._take_obsolete(watermark), store, probe)
        final = [_timestamp_row(FINAL_WATERMARK_KEY, watermark)]
        store.batch(final, [PENDING_WATERMARK_KEY], sync=True)
        probe.reach("versions.final")

    def _take_obsolete(self, watermark: int) -> list[bytes]:
        """Forget the versions that are not visible from `watermark` on; return their rows.

        Those of a key are in the order of their timestamps: if only some are deleted before a
        crash, the tombstone is still there.
        """
        rows = []
        for user_key, versions in list(self._versions.items()):
            kept = max(0, bisect_left(versions, (watermark + 1, 0)) - 1)
            if versions[kept][0] <= watermark and versions[kept][1] <= watermark:
                kept += 1
            rows += [_row(user_key, commit_ts) for commit_ts, _ in versions[:kept]]
            if kept == len(versions):
                del self._versions[user_key]
            else:
                del versions[:kept]
        return rows

    def _delete(
        self, rows: Sequence[bytes], store: StateStore, probe: Probe
    ) -> Generator[None, None, None]:
        for start in range(0, len(rows), COMPACTION_ROWS):
            yield
            some = rows[start : start + COMPACTION_ROWS]
            store.batch([self._state_hash.compact(some)], some, sync=True)
            probe.reach("versions.some_deleted")


def _row(user_key: bytes, commit_ts: int) -> bytes:
    return VERSION_PREFIX + version_key(user_key, commit_ts)


def _timestamp_row(key: bytes, timestamp: int) -> tuple[bytes, bytes]:
    return key, timestamp.to_bytes(8, "little")
