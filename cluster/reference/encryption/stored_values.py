"""Encoding of stored values: a header, then the value as cleartext or as an envelope.

Header: ``flags u8 ‖ expire_at u64le``. Flag bit 0 marks a tombstone, bits 1 and 2 are the state: 0
cleartext, 1 envelope. An envelope is bound to header and key, so that it cannot be moved.
"""

import struct
from typing import Final

import msgspec

from reprise.cluster.reference.encryption.aes_gcm import NONCE_BYTES, decrypt, encrypt
from reprise.cluster.reference.encryption.envelope import (
    ENVELOPE_EXTRA_BYTES,
    Envelope,
    decode_envelope,
    encode_envelope,
    envelope_head,
)
from reprise.cluster.reference.encryption.errors import (
    EncryptedValueReservedState,
    EnvelopeShort,
    IntegrityError,
)
from reprise.cluster.reference.encryption.keystore import Keystore

_HEADER: Final = struct.Struct("<BQ")
HEADER_BYTES: Final = _HEADER.size
_CLEARTEXT, _TOMBSTONE, _ENVELOPE = 0x00, 0x01, 0x02
_TIMESTAMP_MAX: Final = 0xFFFFFFFFFFFFFFFF


class StoredValue(msgspec.Struct, frozen=True):
    """A value as it was written; None: the key was deleted. `expire_at` 0: it does not expire."""

    value: bytes | None
    expire_at: int = 0


def version_key(user_key: bytes, commit_ts: int) -> bytes:
    """Return the key of one version; newer versions sort first."""
    return user_key + (_TIMESTAMP_MAX - commit_ts).to_bytes(8, "big")


def split_version_key(key: bytes) -> tuple[bytes, int]:
    """Return the user key and the commit timestamp of a `version_key`."""
    return key[:-8], _TIMESTAMP_MAX - int.from_bytes(key[-8:], "big")


def end_of_version(stored: bytes) -> int:
    """Return the first timestamp at which the stored version is not visible; 0 for a tombstone."""
    flags, expire_at = _HEADER.unpack_from(stored)
    return 0 if flags == _TOMBSTONE else expire_at or _TIMESTAMP_MAX


def is_envelope(stored: bytes) -> bool:
    """Return whether the header of a stored value says that it is in an envelope."""
    return stored[0] == _ENVELOPE


def encode_tombstone() -> bytes:
    """Return the stored bytes of a deletion, which are never encrypted."""
    return _HEADER.pack(_TOMBSTONE, 0)


def encode_cleartext(value: bytes, expire_at: int = 0) -> bytes:
    """Return the stored bytes of a value before the storage cutover."""
    return _HEADER.pack(_CLEARTEXT, expire_at) + value


def encode_encrypted(
    keys: Keystore, key_id: int, nonce: bytes, at: bytes, value: bytes, *, expire_at: int = 0
) -> bytes:
    """Return the stored bytes of a value after the cutover; `at` is its `version_key`."""
    header = _HEADER.pack(_ENVELOPE, expire_at)
    sealed = encrypt(keys.get(key_id), nonce, value, envelope_head(key_id) + header + at)
    return header + encode_envelope(Envelope(key_id, nonce, sealed))


def decode_value(keys: Keystore, at: bytes, stored: bytes) -> StoredValue:
    """Return the value stored at the version key `at`.

    Raise EnvelopeShort, EnvelopeVersion, EncryptedValueReservedState, ReservedKeyId, UnknownKeyId,
    or IntegrityError, also for an envelope whose header was changed to say cleartext.
    """
    if len(stored) < _HEADER.size:
        raise EnvelopeShort(f"a stored value of {len(stored)} bytes has no header")
    flags, expire_at = _HEADER.unpack_from(stored)
    header, body = stored[: _HEADER.size], stored[_HEADER.size :]
    if flags == _TOMBSTONE:
        return StoredValue(None, expire_at)
    if flags == _CLEARTEXT:
        _refuse_relabelled(keys, at, body, expire_at)
        return StoredValue(body, expire_at)
    if flags != _ENVELOPE:
        raise EncryptedValueReservedState(f"a stored value has the flags 0x{flags:02x}")
    envelope = decode_envelope(body)
    associated_data = envelope_head(envelope.key_id) + header + at
    value = decrypt(keys.get(envelope.key_id), envelope.nonce, envelope.sealed, associated_data)
    return StoredValue(value, expire_at)


def _refuse_relabelled(keys: Keystore, at: bytes, body: bytes, expire_at: int) -> None:
    """Raise IntegrityError if a cleartext value is an envelope under any key.

    Nothing authenticates the header of cleartext, and a reader would get ciphertext as the value.
    """
    if len(body) < ENVELOPE_EXTRA_BYTES:
        return
    nonce_at = len(envelope_head(0))
    nonce, sealed = body[nonce_at : nonce_at + NONCE_BYTES], body[nonce_at + NONCE_BYTES :]
    for key_id in keys.ids():
        for expiry in dict.fromkeys((expire_at, 0)):
            associated_data = envelope_head(key_id) + _HEADER.pack(_ENVELOPE, expiry) + at
            try:
                decrypt(keys.get(key_id), nonce, sealed, associated_data)
            except IntegrityError:
                continue
            raise IntegrityError(f"a value encrypted with key {key_id} is marked as cleartext")
