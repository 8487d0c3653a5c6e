"""The hash of the replicated state, updated row by row.

The hash is the sum modulo 2**64 of the row hashes, so the order of changes does not matter and a
change costs the hash of one row. Replicas at the same applied index must have equal hashes,
and so must a snapshot and the state restored from it. Rows that may differ between replicas
are left out: meta keys and the raft index records of registry rows. Each replica deletes old
versions when it likes, so they stay in the hash: a meta key has the part of those that are gone.
"""

from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

from reprise.cluster.reference.encryption.key_state import KEYS_ROW
from reprise.cluster.reference.encryption.registry_rows import REGISTRY_PREFIX
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, USER_PREFIX, VERSION_PREFIX

_COMPACTED_KEY: Final = b"_meta_compacted_hash"
"""The key of the sum of the hashes of all deleted versions, a little-endian u64."""

REPLICATED = (USER_PREFIX, SESSION_PREFIX, REGISTRY_PREFIX, KEYS_ROW, VERSION_PREFIX)
"""Prefixes of the rows that must be equal on all replicas."""

_MASK_64 = 0xFFFFFFFFFFFFFFFF


def row_hash(key: bytes, value: bytes) -> int:
    """Return the 64-bit hash of one row; the key length separates key and value."""
    digest = blake2b(b"%d:%b%b" % (len(key), key, value), digest_size=8).digest()
    return int.from_bytes(digest, "big")


class StateHash:
    """The hash of the rows in `pairs`, updated with every later change."""

    def __init__(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        pairs = list(pairs)
        self._rows = {
            key: row_hash(key, value) for key, value in pairs if key.startswith(REPLICATED)
        }
        self._compacted = next(
            (int.from_bytes(value, "little") for key, value in pairs if key == _COMPACTED_KEY), 0
        )
        self._sum = sum(self._rows.values()) + self._compacted

    def note_put(self, key: bytes, value: bytes) -> None:
        """Update the hash after `value` was stored at the replicated row `key`."""
        rows = self._rows
        hashed = row_hash(key, value)
        self._sum += hashed - rows.get(key, 0)
        rows[key] = hashed

    def note_delete(self, key: bytes) -> None:
        """Update the hash after the replicated row `key` was deleted."""
        self._sum -= self._rows.pop(key, 0)

    def compact(self, keys: Iterable[bytes]) -> tuple[bytes, bytes]:
        """Return the meta row to store when the versions `keys` are deleted. The hash stays the
        same.
        """
        self._compacted += sum(self._rows.pop(key, 0) for key in keys)
        return _COMPACTED_KEY, (self._compacted & _MASK_64).to_bytes(8, "little")

    def value(self) -> int:
        """Return the hash, in [0, 2**64)."""
        return self._sum & _MASK_64
