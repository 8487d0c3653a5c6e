"""Execution of transactions: all micro-operations take effect, or none.

`transact` reads rows through a function and returns the changes without applying them. Two callers
need this: transactions in the log, whose changes are written in one batch with the client's
session, and read-only transactions, which a replica answers without a log entry.

A micro-operation sees the effects of those before it. The first one that cannot be executed aborts
the transaction with an error, the same on every replica. The size of the results is limited,
because the session stores them (`RESULT_BYTES_MAX`).
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from reprise.cluster.reference.machine.kv_requests import (
    KvResponse,
    MicroOp,
    MicroOperation,
    decode_value,
    encode_value,
)
from reprise.cluster.reference.machine.row_keys import user_key

RESULT_BYTES_MAX = 1 << 20
"""Limit for the encoded size of the results of one transaction."""

Changes = dict[bytes, bytes | None]
"""Store key -> new value (None: deleted), in the order in which the keys were first changed."""

_SUM_MAX: Final = (1 << 63) - 1
_NO_VALUE: Final = encode_value(None)


class _Refused(Exception):
    """A micro-operation cannot be executed; `error` is the error code of the response."""

    def __init__(self, error: str) -> None:
        super().__init__(error)
        self.error = error


class _Mismatch(_Refused):
    """A comparison found another value."""

    def __init__(self, found: Any) -> None:
        super().__init__("mismatch")
        self.found = found


class _Draft:
    """The rows with the changes of one transaction on top."""

    def __init__(self, read: Callable[[bytes], bytes | None]) -> None:
        self.changes: Changes = {}
        self._read = read

    def get(self, key: bytes) -> bytes | None:
        return self.changes[key] if key in self.changes else self._read(key)

    def value(self, key: bytes) -> Any:
        stored = self.get(key)
        return None if stored is None else decode_value(stored)

    def list_at(self, key: bytes) -> list[Any]:
        present = self.value(key)
        if present is None:
            return []
        if not isinstance(present, list):
            raise _Refused("not_a_list")
        return present


def transact(
    read: Callable[[bytes], bytes | None], operations: Sequence[MicroOperation]
) -> tuple[KvResponse, Changes]:
    """Execute `operations`; return the response and the changes to make.

    `read` returns the stored value of a store key; its exceptions are not caught. There are no
    changes unless the response is ok.
    """
    draft = _Draft(read)
    results: list[Any] = []
    try:
        for operation in operations:
            step = _STEPS[operation.op]
            results.append(step(draft, user_key(operation.key), operation.value))
    except _Mismatch as mismatch:
        found = mismatch.found if _fits(mismatch.found) else None
        return KvResponse(False, [len(results), found], mismatch.error), {}
    except _Refused as refused:
        return KvResponse(False, None, refused.error), {}
    if not _fits(results):
        return KvResponse(False, None, "too_large"), {}
    return KvResponse(True, results), draft.changes


def _fits(result: Any) -> bool:
    return len(encode_value(result)) <= RESULT_BYTES_MAX


def _read(draft: _Draft, key: bytes, _: Any) -> Any:
    return draft.value(key)


def _write(draft: _Draft, key: bytes, value: Any) -> None:
    draft.changes[key] = encode_value(value)


def _delete(draft: _Draft, key: bytes, _: Any) -> None:
    draft.changes[key] = None


def _append(draft: _Draft, key: bytes, value: Any) -> None:
    draft.changes[key] = encode_value([*draft.list_at(key), value])


def _take(draft: _Draft, key: bytes, _: Any) -> Any:
    present = draft.list_at(key)
    if not present:
        return None
    draft.changes[key] = encode_value(present[1:])
    return present[0]


def _add(draft: _Draft, key: bytes, amount: Any) -> int:
    present = draft.value(key)
    if present is not None and type(present) is not int:
        raise _Refused("not_a_number")
    total: int = (present or 0) + amount
    if abs(total) > _SUM_MAX:
        raise _Refused("too_large")
    draft.changes[key] = encode_value(total)
    return total


def _compare(draft: _Draft, key: bytes, expected: Any) -> None:
    stored = draft.get(key)
    if (_NO_VALUE if stored is None else stored) != encode_value(expected):
        raise _Mismatch(draft.value(key))


_STEPS: Final[dict[MicroOp, Callable[[_Draft, bytes, Any], Any]]] = {
    "r": _read,
    "w": _write,
    "delete": _delete,
    "append": _append,
    "take": _take,
    "add": _add,
    "compare": _compare,
}
