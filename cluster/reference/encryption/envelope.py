"""Encrypted envelopes, and how raft entries are wrapped in them.

Layout: ``version 0x01 ‖ flags 0x00 ‖ key id u32be ‖ nonce 12 ‖ ciphertext ‖ tag 16``. The
associated data binds an envelope to its layer; `stored_values` binds those of values to their place
as well.
"""

import struct
from typing import Final

import msgspec

from reprise.cluster.reference.encryption.aes_gcm import NONCE_BYTES, TAG_BYTES, decrypt, encrypt
from reprise.cluster.reference.encryption.errors import (
    EncryptionApplyError,
    EnvelopeShort,
    EnvelopeVersion,
    RaftUnwrapFailed,
)
from reprise.cluster.reference.encryption.keystore import Keystore

_VERSION: Final = 1
_FLAGS: Final = 0
"""Bit 0 is reserved for compression."""

_HEAD: Final = struct.Struct(">BBI")
_RAFT_LAYER: Final = struct.Struct(">BBI")
_RAFT_MARK: Final = 0x52
ENVELOPE_EXTRA_BYTES: Final = _HEAD.size + NONCE_BYTES + TAG_BYTES
"""By how much an envelope is longer than its plaintext."""


class Envelope(msgspec.Struct, frozen=True, gc=False):
    """The parts of an envelope; `sealed` is the ciphertext with its tag."""

    key_id: int
    nonce: bytes
    sealed: bytes


def envelope_head(key_id: int) -> bytes:
    """Return the first six bytes of an envelope under that key."""
    return _HEAD.pack(_VERSION, _FLAGS, key_id)


def encode_envelope(envelope: Envelope) -> bytes:
    """Return the bytes of an envelope."""
    return envelope_head(envelope.key_id) + envelope.nonce + envelope.sealed


def decode_envelope(data: bytes) -> Envelope:
    """Return the parts of an envelope, not yet verified. Raise EnvelopeShort or EnvelopeVersion.

    A flag is refused like a version: the raft layer does not authenticate it, and the plaintext of
    a compressed envelope would be taken for the value.
    """
    if len(data) < ENVELOPE_EXTRA_BYTES:
        raise EnvelopeShort(
            f"an envelope of {len(data)} bytes; the shortest has {ENVELOPE_EXTRA_BYTES}"
        )
    version, flags, key_id = _HEAD.unpack_from(data)
    if (version, flags) != (_VERSION, _FLAGS):
        raise EnvelopeVersion(f"an envelope of version {version} with flags 0x{flags:02x}")
    sealed_at = _HEAD.size + NONCE_BYTES
    return Envelope(key_id, data[_HEAD.size : sealed_at], data[sealed_at:])


def wrap_payload(keys: Keystore, key_id: int, nonce: bytes, payload: bytes) -> bytes:
    """Return the raft envelope of an entry's payload. Raise ReservedKeyId or UnknownKeyId."""
    sealed = encrypt(keys.get(key_id), nonce, payload, _raft_layer(key_id))
    return encode_envelope(Envelope(key_id, nonce, sealed))


def unwrap_payload(keys: Keystore, data: bytes) -> bytes:
    """Return the payload in a raft envelope. Raise RaftUnwrapFailed, with the reason as
    its cause.
    """
    try:
        envelope = decode_envelope(data)
        key = keys.get(envelope.key_id)
        return decrypt(key, envelope.nonce, envelope.sealed, _raft_layer(envelope.key_id))
    except EncryptionApplyError as error:
        raise RaftUnwrapFailed(f"the entry cannot be decrypted: {error}") from error


def _raft_layer(key_id: int) -> bytes:
    return _RAFT_LAYER.pack(_RAFT_MARK, _VERSION, key_id)
