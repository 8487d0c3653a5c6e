"""Encoding of key-value requests: a single one (opcode 0x00) or a batch (0x01).

Only codecs, so checkers may use them. A request is a msgpack array ``[client, sequence, op, key,
value, expected]``, with ``ttl_ms, commit_ts`` behind it in a store with versions; a batch is an
array of requests. Each client numbers its requests from 1, which makes retries harmless
(`sessions`). Values are plain data.

A transaction is a request with op ``txn`` and key ``""``. Its value is an array of 1 to
`MICRO_OPERATIONS_MAX` micro-operations ``[op, key, value]`` on any keys of the group. Invalid
micro-operations make the whole entry malformed, so an entry is rejected as a whole or not at all.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any, Final, Literal

import msgspec

from reprise.cluster.reference.machine.entries import (
    OPCODE_BATCH,
    OPCODE_KV,
    body_of,
    encode_entry,
    opcode_of,
    proposal_id_of,
)

BATCH_MAX = 4096
"""Limit for the requests in one entry."""

MICRO_OPERATIONS_MAX = 128
"""Limit for the micro-operations in one transaction."""

TTL_MS_MAX = 1 << 40
"""Limit for the time to live of a value: 34 years."""

KvOp = Literal["get", "put", "delete", "cas", "append", "txn"]

MicroOp = Literal["r", "w", "append", "compare", "delete", "add", "take"]

_WITHOUT_VALUE = frozenset({"r", "delete", "take"})
_READ_ONLY = frozenset({"r", "compare"})

STALE = "stale"
"""The only response error that leaves the outcome unknown."""


class KvMalformed(ValueError):
    """The bytes are not a valid request. Every replica rejects the entry."""


class KvRequest(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Request number `sequence` of `client`: execute `op` on `key`.

    ``put`` stores `value`. ``append`` adds `value` to the list at `key`. ``cas`` stores `value` if
    the current value equals `expected` (None: no value). ``get`` returns the value; it is a log
    entry only if the client asks for that. ``txn`` executes the micro-operations in `value`, all of
    them or none.

    In a store with versions, what the request writes expires `ttl_ms` later (0: never), and the
    leader sets `commit_ts`, the timestamp of the versions.
    """

    client: str
    sequence: Annotated[int, msgspec.Meta(ge=1)]
    op: KvOp
    key: str
    value: Any = None
    expected: Any = None
    ttl_ms: Annotated[int, msgspec.Meta(ge=0, le=TTL_MS_MAX)] = 0
    commit_ts: Annotated[int, msgspec.Meta(ge=0)] = 0


class MicroOperation(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """One step of a transaction, on `key`. It sees the effects of the steps before it.

    ``r`` returns the value of the key, or None. ``w`` stores `value`, ``delete`` deletes the key.
    ``append`` adds `value` to a list, ``take`` removes the first element of a list and returns it,
    or None. ``add`` adds the integer `value` to a number and returns the sum. ``compare`` aborts
    the transaction unless the key has the value `value` (None: no value).
    """

    op: MicroOp
    key: str
    value: Any = None


class KvResponse(msgspec.Struct, frozen=True, array_like=True):
    """The result of a request.

    If `ok` is false, this entry changed nothing and `error` is the reason.

    ``mismatch``: a cas or compare found another value. ``not_a_list``, ``not_a_number``: the value
    has the wrong type for append, take or add. ``too_large``: a sum, or the results together,
    exceed their limit. These are definite. ``stale``: a later request of the client was already
    executed, so it is unknown whether an earlier copy of this one took effect.

    `value` of a transaction is a list with one result per micro-operation; after a mismatch it is
    ``[position, found value]`` of the failed compare.
    """

    ok: bool
    value: Any = None
    error: str = ""


_PLAIN_ARRAY: Final = b"\x96"
"""The header of a msgpack array with six elements."""

_VERSION_FIELDS: Final = 2
"""How many fields only versions need; each is one byte long while it is 0."""

_encode = msgspec.msgpack.Encoder().encode
_decode_request = msgspec.msgpack.Decoder(KvRequest).decode
_KvBatch = Annotated[list[KvRequest], msgspec.Meta(min_length=1, max_length=BATCH_MAX)]
_decode_requests: Callable[[bytes], list[KvRequest]] = msgspec.msgpack.Decoder(_KvBatch).decode
_MicroOperations = Annotated[
    tuple[MicroOperation, ...], msgspec.Meta(min_length=1, max_length=MICRO_OPERATIONS_MAX)
]
_decode_value = msgspec.msgpack.Decoder().decode


def kv_request(fields: Mapping[str, Any]) -> KvRequest:
    """Return a validated request. Raise KvMalformed, or TypeError for an unknown field."""
    return decode_kv(_encode(KvRequest(**fields)))


def encode_kv(request: KvRequest) -> bytes:
    """Return the entry payload of one request, including the opcode."""
    return bytes([OPCODE_KV]) + _encode_request(request)


def encode_batch(requests: Sequence[KvRequest]) -> bytes:
    """Return the entry payload of a batch, including the opcode; it is executed in order."""
    encoded = [msgspec.Raw(_encode_request(request)) for request in requests]
    return bytes([OPCODE_BATCH]) + _encode(encoded)


def stamped(data: bytes, next_ts: Callable[[], int]) -> bytes:
    """Return the data of a key-value entry with a commit timestamp in each of its requests.

    A malformed entry is returned as it is: every replica rejects it. Exceptions of `next_ts` are
    not caught.
    """
    body = body_of(data)
    try:
        if opcode_of(data) == OPCODE_BATCH:
            payload = encode_batch([_at(next_ts(), request) for request in decode_batch(body)])
        else:
            payload = encode_kv(_at(next_ts(), decode_kv(body)))
    except KvMalformed:
        return data
    return encode_entry(proposal_id_of(data), payload)


def _at(commit_ts: int, request: KvRequest) -> KvRequest:
    return msgspec.structs.replace(request, commit_ts=commit_ts)


def _encode_request(request: KvRequest) -> bytes:
    """Return the msgpack array of a request, without the fields of versions if it has none."""
    encoded = _encode(request)
    if request.ttl_ms or request.commit_ts:
        return encoded
    return _PLAIN_ARRAY + encoded[1:-_VERSION_FIELDS]


def decode_kv(body: bytes) -> KvRequest:
    """Return the request in the body of an entry with opcode 0x00. Raise KvMalformed."""
    try:
        request = _decode_request(body)
    except msgspec.MsgspecError as error:
        raise KvMalformed(f"no key-value request: {error}") from error
    if request.op == "txn":
        micro_operations(request.value)
    return request


def decode_batch(body: bytes) -> list[KvRequest]:
    """Return the 1 to `BATCH_MAX` requests in the body of an entry with opcode 0x01.

    Raise KvMalformed.
    """
    try:
        requests = _decode_requests(body)
    except msgspec.MsgspecError as error:
        raise KvMalformed(f"no batch of key-value requests: {error}") from error
    for request in requests:
        if request.op == "txn":
            micro_operations(request.value)
    return requests


def micro_operations(value: Any) -> tuple[MicroOperation, ...]:
    """Return the micro-operations in the value of a transaction. Raise KvMalformed."""
    try:
        operations: tuple[MicroOperation, ...] = msgspec.convert(value, _MicroOperations)
    except msgspec.ValidationError as error:
        raise KvMalformed(f"no transaction: {error}") from error
    for operation in operations:
        op, given = operation.op, operation.value
        if op in _WITHOUT_VALUE and given is not None:
            raise KvMalformed(f"no transaction: {op} takes no value")
        if op == "add" and type(given) is not int:
            raise KvMalformed(f"no transaction: add takes an integer, not {given!r}")
    return operations


def is_read_only(operations: Sequence[MicroOperation]) -> bool:
    """Whether a transaction only reads, so that it needs no log entry."""
    return all(operation.op in _READ_ONLY for operation in operations)


def encode_value(value: Any) -> bytes:
    """Return the stored bytes of `value`.

    Values are equal only if their bytes are: 1, 1.0 and True differ, and so do maps in another
    order.
    """
    return _encode(value)


def decode_value(data: bytes) -> Any:
    """Return the value for bytes of `encode_value`."""
    return _decode_value(data)
