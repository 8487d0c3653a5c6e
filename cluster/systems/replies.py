"""Detects *bad replies*: those that report success and arrived whole, but hold data that no client
wrote. Each is a bug of the system under test, and makes the run invalid.

A client decodes such a reply inside `decoding`. Where a protocol or a library decodes any value,
`check_result` compares its type with what the workloads write.
"""

from __future__ import annotations

import struct
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, TypeVar

import msgspec

from reprise.cluster.masking.active_masks import masked

_SHOWN_MAX = 200
_UNDECODABLE = (
    ArithmeticError,
    AttributeError,
    LookupError,
    RecursionError,
    TypeError,
    ValueError,
    struct.error,
)
_DATA = (bytes, str, int, float, list, dict, type(None))
_RESULTS: dict[str, tuple[str, Any]] = {
    "read": ("write", int | None),
    "elements": ("add", list[int] | None),
    "count": ("increment", int | None),
    "dequeue": ("enqueue", int | None),
    "balances": ("transfer", dict[str, int]),
    "txn": ("txn", list[tuple[str, Any, list[int] | int | None]]),
}
"""Method that reads -> the method that writes its data, and the type of its result."""

_Reply = TypeVar("_Reply")


class BadReply(ValueError):
    """Raised by a client for a successful reply that arrived whole and cannot be decoded.

    It is not for an error reply, nor for a reply that a broken connection has cut short.
    """

    def __init__(self, reply: object, reason: str = "") -> None:
        super().__init__(reply, reason)

    def __str__(self) -> str:
        reply, reason = self.args
        shown = _shortened(repr(reply))
        return f"{shown} ({_shortened(reason)})" if reason else shown


@contextmanager
def decoding(reply: _Reply) -> Iterator[_Reply]:
    """Raise BadReply if the block cannot decode `reply`. The block must do nothing else."""
    try:
        yield reply
    except BadReply:
        raise
    except _UNDECODABLE as error:
        if isinstance(error, AttributeError) and not isinstance(error.obj, _DATA):
            raise  # a mistyped name in the client
        raise BadReply(reply, f"{type(error).__name__}: {error}") from error


def is_raised_in(error: Exception, function: str) -> bool:
    """Return whether `error` came out of a library's `function`, such as its decoder of rows."""
    frames = traceback.walk_tb(error.__traceback__)
    return any(frame.f_code.co_name.endswith(function) for frame, _ in frames)


def check_result(client: object, method: str, arguments: Sequence[Any], result: Any) -> None:
    """Raise BadReply if `result` has a type that the built-in workloads never write.

    That is the system's fault only if the code that writes and reads the data ships with Reprise.
    """
    if method not in _RESULTS:
        return
    writer, kind = _RESULTS[method]
    if not (_is_shipped(client, method) and _is_shipped(client, writer)):
        return
    try:
        msgspec.convert(result, kind)
    except (msgspec.ValidationError, UnicodeError) as error:
        raise BadReply(result, str(error).replace("`", "")) from None
    if method == "txn" and not _answers(result, arguments[0]):
        raise BadReply(result, f"the transaction was {arguments[0]}")


def _is_shipped(client: object, method: str) -> bool:
    module = getattr(getattr(client, method, None), "__module__", None) or ""
    return module.startswith(f"{__package__}.")


def _answers(done: Sequence[Any], asked: Sequence[Any]) -> bool:
    """Return whether `done` is the transaction `asked`, with lists for its reads."""
    return len(done) == len(asked) and all(
        (f, str(key)) == (sent[0], str(sent[1]))
        and (not isinstance(value, int) if f == "r" else value == sent[2])
        for (f, key, value), sent in zip(done, asked, strict=True)
    )


def _shortened(text: str) -> str:
    text = text.encode(errors="backslashreplace").decode()
    if len(text) <= _SHOWN_MAX:
        return text
    return f"{masked(text)[:_SHOWN_MAX]}... ({len(text):,} characters)"
