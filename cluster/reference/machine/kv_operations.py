"""The effects of the key-value operations: one function for each, and a table of them.

Retries are handled in `sessions`, durability in `machine`. An operation that cannot be executed
returns an error response, the same on every replica; only a failing store raises an exception.
"""

from collections.abc import Callable

from reprise.cluster.reference.machine.kv_requests import (
    KvOp,
    KvRequest,
    KvResponse,
    decode_value,
    encode_value,
    micro_operations,
)
from reprise.cluster.reference.machine.row_keys import user_key
from reprise.cluster.reference.machine.rows import StagedRows
from reprise.cluster.reference.machine.transactions import transact

_DONE = KvResponse(True)
_MISMATCH = KvResponse(False, None, "mismatch")
_NOT_A_LIST = KvResponse(False, None, "not_a_list")
_NO_VALUE = encode_value(None)


def execute(rows: StagedRows, request: KvRequest) -> KvResponse:
    """Execute `request` on `rows` and return its response. Raise StoreFailed if the store fails."""
    return _OPERATIONS[request.op](rows, user_key(request.key), request)


def _get(rows: StagedRows, key: bytes, _: KvRequest) -> KvResponse:
    stored = rows.get(key)
    return KvResponse(True, None if stored is None else decode_value(stored))


def _put(rows: StagedRows, key: bytes, request: KvRequest) -> KvResponse:
    rows.put(key, encode_value(request.value))
    return _DONE


def _delete(rows: StagedRows, key: bytes, _: KvRequest) -> KvResponse:
    rows.delete(key)
    return _DONE


def _cas(rows: StagedRows, key: bytes, request: KvRequest) -> KvResponse:
    stored = rows.get(key)
    if (_NO_VALUE if stored is None else stored) != encode_value(request.expected):
        return _MISMATCH
    rows.put(key, encode_value(request.value))
    return _DONE


def _append(rows: StagedRows, key: bytes, request: KvRequest) -> KvResponse:
    stored = rows.get(key)
    present = [] if stored is None else decode_value(stored)
    if not isinstance(present, list):
        return _NOT_A_LIST
    present.append(request.value)
    rows.put(key, encode_value(present))
    return _DONE


def _txn(rows: StagedRows, _: bytes, request: KvRequest) -> KvResponse:
    response, changes = transact(rows.get, micro_operations(request.value))
    for key, value in changes.items():
        if value is None:
            rows.delete(key)
        else:
            rows.put(key, value)
    return response


_OPERATIONS: dict[KvOp, Callable[[StagedRows, bytes, KvRequest], KvResponse]] = {
    "get": _get,
    "put": _put,
    "delete": _delete,
    "cas": _cas,
    "append": _append,
    "txn": _txn,
}
