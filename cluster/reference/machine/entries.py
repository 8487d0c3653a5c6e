"""Encoding of log entries: the proposal frame, the opcodes, and the lease.

This module only encodes and decodes, so checkers may use it. Frame: ``0x01 ‖ proposal id u64be ‖
payload``, payload: ``opcode u8 ‖ body``. An entry without this frame is a no-op for
the state machine.

The opcodes 0x03-0x07 are reserved for encryption: a replica halts at one that it does not know,
instead of skipping it.
"""

from typing import Final

from reprise.cluster.reference.encryption import payloads

NO_OPCODE: Final = -1
"""Returned by `opcode_of` for an entry that is a no-op for the state machine."""

OPCODE_KV: Final = 0x00
OPCODE_BATCH: Final = 0x01
OPCODE_LEASE: Final = 0x02
OPCODE_REGISTRATION: Final = 0x03
OPCODE_BOOTSTRAP: Final = 0x04
OPCODE_ROTATION: Final = 0x05

STAGED_OPCODES: Final = (OPCODE_KV, OPCODE_BATCH)
"""Entries whose effects are staged and become durable with `StateMachine.flush`."""

ENCRYPTION_OPCODES: Final = range(0x03, 0x08)

_FRAME_VERSION = 0x01
_FRAME_BYTES = 9
_BODY_OFFSET = _FRAME_BYTES + 1
_LEASE_BYTES = 8
_RAFT_CUTOVER = bytes([payloads.SUB_TAG_ENABLE_RAFT_ENVELOPE])


class LeaseMalformed(ValueError):
    """The body of a lease is not 8 bytes long. Every replica rejects the entry."""


def encode_entry(proposal_id: int, payload: bytes) -> bytes:
    """Return the entry data for `payload`. Raise OverflowError unless the id is a u64."""
    return b"\x01" + proposal_id.to_bytes(8, "big") + payload


def is_raft_cutover(data: bytes) -> bool:
    """Return whether entry data is the cutover after which entries are encrypted."""
    return (
        opcode_of(data) == OPCODE_ROTATION
        and data[_BODY_OFFSET + 1 : _BODY_OFFSET + 2] == _RAFT_CUTOVER
    )


def opcode_of(data: bytes) -> int:
    """Return the opcode, or `NO_OPCODE` for an entry that is a no-op for the state machine."""
    if len(data) > _FRAME_BYTES and data[0] == _FRAME_VERSION:
        return data[_FRAME_BYTES]
    return NO_OPCODE


def proposal_id_of(data: bytes) -> int:
    """Return the proposal id of entry data that has an opcode."""
    return int.from_bytes(data[1:_FRAME_BYTES], "big")


def body_of(data: bytes) -> bytes:
    """Return the part after the opcode, for entry data that has one."""
    return data[_BODY_OFFSET:]


def encode_lease_payload(ceiling_ms: int) -> bytes:
    """Return the payload of a lease, which raises the clock ceiling to `ceiling_ms`."""
    return bytes([OPCODE_LEASE]) + ceiling_ms.to_bytes(_LEASE_BYTES, "big")


def decode_lease(body: bytes) -> int:
    """Return the clock ceiling in milliseconds. Raise LeaseMalformed."""
    if len(body) != _LEASE_BYTES:
        raise LeaseMalformed(f"lease of {len(body)} bytes; it must have {_LEASE_BYTES}")
    return int.from_bytes(body, "big")


def encode_registration_payload(registration: payloads.Registration) -> bytes:
    """Return the payload of a writer registration."""
    return bytes([OPCODE_REGISTRATION]) + payloads.encode_registration(registration)


def encode_bootstrap_payload(bootstrap: payloads.Bootstrap) -> bytes:
    """Return the payload of a bootstrap."""
    return bytes([OPCODE_BOOTSTRAP]) + payloads.encode_bootstrap(bootstrap)


def encode_rotation_payload(rotation: payloads.Rotation) -> bytes:
    """Return the payload of a rotation or cutover."""
    return bytes([OPCODE_ROTATION]) + payloads.encode_rotation(rotation)
