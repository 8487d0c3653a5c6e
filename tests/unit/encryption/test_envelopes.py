"""Nonces, keys and envelopes: golden bytes, and everything that is refused."""

import pytest

from reprise.cluster.reference.encryption.envelope import unwrap_payload, wrap_payload
from reprise.cluster.reference.encryption.errors import (
    BadKeySize,
    EncryptedValueReservedState,
    EnvelopeShort,
    EnvelopeVersion,
    IntegrityError,
    KeyConflict,
    RaftUnwrapFailed,
    ReservedKeyId,
    UnknownKeyId,
    WriteCountExhausted,
)
from reprise.cluster.reference.encryption.key_wrapping import unwrap_key, wrap_key
from reprise.cluster.reference.encryption.keystore import Keystore
from reprise.cluster.reference.encryption.nonces import NonceFactory
from reprise.cluster.reference.encryption.stored_values import (
    StoredValue,
    decode_value,
    encode_cleartext,
    encode_encrypted,
    encode_tombstone,
    version_key,
)

DEK = bytes(range(32))
KEK = b"\x11" * 32
NONCE = bytes.fromhex("0a0b0003 0000000000000001")
RAFT = bytes.fromhex(
    "01 00 00000002 0a0b00030000000000000001 2be9d748c7 9232af8f43792cf1b2a8ed0f7499dcde"
)
AT = bytes.fromhex("6b31 ffffffffffffff9b")
STORED = bytes.fromhex(
    "02 000000000000000001 00 00000002 0a0b00030000000000000001 35 c5ce4129f154fa14d70387cc145f022b"
)
WRAPPED = bytes.fromhex(
    "000102030405060708090a0b13e2b4107fa633f31cb1d994c8a2f929d9b0127b"
    "01604438b1f9a564e15d7d31e28f1d44e6ef93d67447065c86ac91bd"
)


@pytest.fixture
def keys():
    """The key of the golden bytes under id 2, and another one."""
    keystore = Keystore()
    keystore.put_once(2, DEK)
    keystore.put_once(3, KEK)
    return keystore


def flipped(data, position):
    """`data` with one bit changed."""
    return data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :]


def test_golden_nonce():
    """The first nonce carries 1, the next 2."""
    nonces = NonceFactory(0x0A0B, 3)

    assert nonces.next() == NONCE
    assert nonces.next() == NONCE[:-1] + b"\x02"


def test_no_nonce_comes_twice():
    """After the last count the factory refuses for good."""
    nonces = NonceFactory(1, 1)
    nonces._write_count = 2**64 - 2

    assert nonces.next()[4:] == b"\xff" * 8
    for _ in range(2):
        with pytest.raises(WriteCountExhausted):
            nonces.next()


def test_golden_raft_envelope(keys):
    """A payload is wrapped into the published bytes and comes back."""
    assert wrap_payload(keys, 2, NONCE, b"hello") == RAFT
    assert unwrap_payload(keys, RAFT) == b"hello"


@pytest.mark.parametrize("position", range(len(RAFT)))
def test_a_changed_raft_envelope_is_refused(keys, position):
    """No bit of it can change unnoticed."""
    with pytest.raises(RaftUnwrapFailed):
        unwrap_payload(keys, flipped(RAFT, position))


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (RAFT[:33], EnvelopeShort),
        (b"\x02" + RAFT[1:], EnvelopeVersion),
        (b"\x01\x01" + RAFT[2:], EnvelopeVersion),
        (RAFT[:2] + bytes(4) + RAFT[6:], ReservedKeyId),
        (RAFT[:5] + b"\x09" + RAFT[6:], UnknownKeyId),
        (RAFT[:5] + b"\x03" + RAFT[6:], IntegrityError),
        (STORED[9:], IntegrityError),
    ],
)
def test_the_cause_of_a_refusal_is_named(keys, data, cause):
    """The layer of raft has one error, and its cause tells what was wrong."""
    with pytest.raises(RaftUnwrapFailed) as caught:
        unwrap_payload(keys, data)

    assert type(caught.value.__cause__) is cause


def test_golden_stored_value(keys):
    """A value at key k1 and time 100 is stored as the published bytes and comes back."""
    assert version_key(b"k1", 100) == AT
    assert encode_encrypted(keys, 2, NONCE, AT, b"v") == STORED
    assert decode_value(keys, AT, STORED) == StoredValue(b"v")


@pytest.mark.parametrize("position", range(1, len(STORED)))
def test_a_changed_stored_value_is_refused(keys, position):
    """Neither expiry nor envelope can change unnoticed."""
    with pytest.raises((IntegrityError, EnvelopeVersion, UnknownKeyId)):
        decode_value(keys, AT, flipped(STORED, position))


def test_a_value_cannot_be_moved(keys):
    """The envelope of one version is none of another version or key."""
    for elsewhere in (version_key(b"k1", 101), version_key(b"k2", 100)):
        with pytest.raises(IntegrityError):
            decode_value(keys, elsewhere, STORED)


def test_an_envelope_marked_as_cleartext_is_refused(keys):
    """Whoever changes the header gets no ciphertext as the value, even with an expiry added."""
    expiring = encode_encrypted(keys, 2, NONCE, AT, b"v", expire_at=77)

    for relabelled in (
        encode_cleartext(STORED[9:]),
        encode_cleartext(STORED[9:], 5),
        encode_cleartext(expiring[9:], 77),
    ):
        with pytest.raises(IntegrityError, match="marked as cleartext"):
            decode_value(keys, AT, relabelled)


def test_cleartext_and_deletions_come_back(keys):
    """Values of before the cutover stay readable, long ones too; the expiry is little-endian."""
    long = bytes(100)

    assert encode_cleartext(b"v", 1) == b"\x00\x01" + bytes(7) + b"v"
    assert decode_value(keys, AT, encode_cleartext(long, 9)) == StoredValue(long, 9)
    assert decode_value(keys, AT, encode_tombstone()) == StoredValue(None)


@pytest.mark.parametrize("flags", [0x03, 0x04, 0x06, 0x08, 0x80])
def test_reserved_flags_of_a_value_are_refused(keys, flags):
    """Bits of a newer program, and an encrypted tombstone, are errors."""
    with pytest.raises(EncryptedValueReservedState):
        decode_value(keys, AT, bytes([flags]) + STORED[1:])


def test_a_value_without_a_whole_header_is_refused(keys):
    """Eight bytes are no header."""
    with pytest.raises(EnvelopeShort):
        decode_value(keys, AT, bytes(8))


def test_golden_wrapped_key():
    """A data key is wrapped into the published bytes and comes back."""
    assert wrap_key(KEK, bytes(range(12)), DEK) == WRAPPED
    assert unwrap_key(KEK, WRAPPED) == DEK


def test_a_wrapped_key_needs_its_own_kek():
    """Another key, other bytes or another length give no data key."""
    with pytest.raises(IntegrityError):
        unwrap_key(DEK, WRAPPED)
    with pytest.raises(IntegrityError):
        unwrap_key(KEK, flipped(WRAPPED, 20))
    with pytest.raises(EnvelopeShort):
        unwrap_key(KEK, WRAPPED[:-1])
    with pytest.raises(BadKeySize):
        wrap_key(KEK, NONCE, DEK[:16])


def test_a_key_is_stored_once(keys):
    """The same bytes again are fine; other bytes, id 0 and another size are not."""
    keys.put_once(2, DEK)

    with pytest.raises(KeyConflict):
        keys.put_once(2, KEK)
    with pytest.raises(ReservedKeyId):
        keys.put_once(0, DEK)
    with pytest.raises(BadKeySize):
        keys.put_once(4, DEK[:16])
    with pytest.raises(UnknownKeyId):
        keys.get(4)
    assert keys.ids() == (2, 3)
    assert keys.get(2) == DEK
