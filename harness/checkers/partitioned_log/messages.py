"""Converts a history of log clients into what each operation sent and polled (`LogOperation`).

Operations: ``send``, ``poll`` and ``txn``, whose value is a list of micro-operations, and
``assign`` and ``subscribe`` with a list of keys. ``[send, k, v]`` completes as ``[send, k, [offset,
v]]``, with offset None if it is unknown; ``[poll]`` completes as ``[poll, {k: [[offset, v]
...]}]``. Messages of a key are unique. Keys are compared as strings, as JSON has no numbers as keys
of a map.

A poll returns only committed messages, whatever happens to its own transaction. So polls of crashed
and failed operations count as observations of the log, but only messages polled by operations that
ended ok count as *shown* to a client.
"""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from reprise.harness.history.paired import Paired
from reprise.harness.history.values import ATOMS, frozen

MOVING: Final = ("send", "poll", "txn")
"""Operations that send or poll messages."""
CHOOSING: Final = ("assign", "subscribe")
"""Operations that choose the keys to poll."""


class LogMessage(msgspec.Struct, frozen=True, gc=False):
    """A message and its offset, -1 if unknown; `value` is hashable."""

    offset: int
    value: Any


class LogOperation(msgspec.Struct, frozen=True):
    """What one operation sent and polled, by key and in order.

    `chosen` are the keys of an ``assign`` or ``subscribe``.
    """

    operation: Paired
    sent: dict[str, list[LogMessage]]
    polled: dict[str, list[LogMessage]]
    chosen: frozenset[str] | None = None

    @property
    def ok(self) -> bool:
        """Whether the operation is known to have taken effect."""
        return self.operation.ok


def log_operations(operations: Sequence[Paired]) -> list[LogOperation]:
    """Return the operations that send, poll or choose keys, in order of invocation."""
    found = []
    for operation in operations:
        value = operation.argument if operation.result is None else operation.result
        if operation.f in MOVING:
            found.append(_with_messages(operation, value or []))
        elif operation.f in CHOOSING:
            found.append(LogOperation(operation, {}, {}, frozenset(map(str, value or []))))
    return found


def _with_messages(operation: Paired, micro_operations: Sequence[Any]) -> LogOperation:
    sent: dict[str, list[LogMessage]] = {}
    polled: dict[str, list[LogMessage]] = {}
    for micro in micro_operations:
        if micro[0] == "send":
            sent.setdefault(str(micro[1]), []).append(_message(micro[2]))
        elif len(micro) > 1:
            for key, pairs in (micro[1] or {}).items():
                polled.setdefault(str(key), []).extend(map(_message, pairs))
    return LogOperation(operation, sent, polled)


def _message(item: Any) -> LogMessage:
    offset, value = item if isinstance(item, list) else (None, item)
    if type(value) not in ATOMS:
        value = frozen(value)
    return LogMessage(-1 if offset is None else offset, value)
