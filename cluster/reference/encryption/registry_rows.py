"""Encoding of registry rows: the key, the value, and the index record.

Only codecs, so checkers may use them. A row stores which node uses a data key, and its epochs. It
is replicated like user data, under another prefix. The *index record* of a row stores the raft
index of its last change, so that a replayed old entry is recognised. Ids are raw binary and may
contain ``|``, so a key is decoded by offset, not split.
"""

import struct

import msgspec

from reprise.cluster.reference.encryption.errors import RegistryKeyMalformed, RegistryValueMalformed

__all__ = [
    "INDEX_PREFIX",
    "REGISTRY_PREFIX",
    "RegistryKeyMalformed",
    "RegistryRow",
    "RegistryValueMalformed",
    "decode_index",
    "decode_key",
    "decode_row",
    "encode_index",
    "encode_row",
    "index_key",
    "is_registry_key",
    "registry_key",
]

REGISTRY_PREFIX = b"!encryption|writers|"
INDEX_PREFIX = b"!encryption|windex|"

_KEY_TAIL = struct.Struct(">IBH")
_ROW = struct.Struct(">QHH")
_SEPARATOR = 0x7C
_PREFIX_BYTES = len(REGISTRY_PREFIX)
_KEY_BYTES = _PREFIX_BYTES + _KEY_TAIL.size
_INDEX_BYTES = 8


class RegistryRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The node that owns (dek, node16), and the first and last epoch (u16) that it registered."""

    full_node_id: int
    first_seen_epoch: int
    last_seen_epoch: int


def registry_key(dek_id: int, node16: int) -> bytes:
    """Return the 27-byte key of the row. Raise struct.error for an id that is too large."""
    return REGISTRY_PREFIX + _KEY_TAIL.pack(dek_id, _SEPARATOR, node16)


def index_key(key: bytes) -> bytes:
    """Return the key of the index record for the row at registry key `key`."""
    return INDEX_PREFIX + key[_PREFIX_BYTES:]


def is_registry_key(key: bytes) -> bool:
    """Whether `key` has the prefix, length and separator of a registry key."""
    return len(key) == _KEY_BYTES and key.startswith(REGISTRY_PREFIX) and key[-3] == _SEPARATOR


def decode_key(key: bytes) -> tuple[int, int]:
    """Return (dek_id, node16). Raise RegistryKeyMalformed."""
    if not is_registry_key(key):
        raise RegistryKeyMalformed(f"not a registry key: {key.hex()}")
    dek_id, _, node16 = _KEY_TAIL.unpack_from(key, _PREFIX_BYTES)
    return dek_id, node16


def encode_row(row: RegistryRow) -> bytes:
    """Return the 12 value bytes. Raise struct.error for a field that is too large."""
    return _ROW.pack(row.full_node_id, row.first_seen_epoch, row.last_seen_epoch)


def decode_row(value: bytes) -> RegistryRow:
    """Return the row. Raise RegistryValueMalformed unless `value` has exactly 12 bytes."""
    if len(value) != _ROW.size:
        raise RegistryValueMalformed(
            f"registry row of {len(value)} bytes ({value.hex()}); it must have {_ROW.size}"
        )
    return RegistryRow(*_ROW.unpack(value))


def encode_index(index: int) -> bytes:
    """Return the 8-byte index record for a raft index."""
    return index.to_bytes(_INDEX_BYTES, "big")


def decode_index(value: bytes) -> int:
    """Return the raft index in an index record. Raise RegistryValueMalformed."""
    if len(value) != _INDEX_BYTES:
        raise RegistryValueMalformed(
            f"side record of {len(value)} bytes ({value.hex()}); it must have {_INDEX_BYTES}"
        )
    return int.from_bytes(value, "big")
