"""Turn transactions listed by session into a history; shared by the formats of isolation checkers.

Such files record the order inside a session, but no times. Each transaction becomes an invocation
and a completion with the session as its process. The order between sessions means nothing, so
`Format.timed` is false, and checkers that need real time refuse these formats.
"""

from collections.abc import Iterator
from typing import Any, Final

from reprise.harness.history.operation import Operation

SESSIONS_MAX: Final = 1_000_000
"""Maximum number of sessions in a file."""

INITIAL: Final = 0
"""The value of every key before it is written, in formats that define one."""

_DIGITS_MAX: Final = 4_000

_FS: Final = {"r": "r", "w": "w", "R": "r", "W": "w"}


def micro_operation(f: str, key: str, value: str) -> list[Any]:
    """Return a read or write, with numbers as integers."""
    return [_FS[f], number_or_text(key), number_or_text(value)]


def number_or_text(text: str) -> int | str:
    """Return `text` as an integer if it is one."""
    return int(text) if len(text) <= _DIGITS_MAX and text.removeprefix("-").isdecimal() else text


def transaction(session: int, micro_operations: list[list[Any]]) -> Iterator[Operation]:
    """Yield invocation and completion of a committed transaction. Its reads have no result at
    invocation.
    """
    invoked = [[f, key, None if f == "r" else value] for f, key, value in micro_operations]
    yield Operation(process=session, f="txn", value=invoked)
    yield Operation(process=session, type="ok", f="txn", value=micro_operations)


def failed_transaction(session: int, write: list[Any]) -> Iterator[Operation]:
    """Yield invocation and completion of a transaction that failed."""
    yield Operation(process=session, f="txn", value=[write])
    yield Operation(process=session, type="fail", f="txn", value=[write])
