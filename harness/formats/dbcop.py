"""dbcop's histories: sessions of transactions. Older versions write ``history.bincode`` with Rust's
bincode, current ones JSON (`dbcop_json`).

Little-endian words of eight bytes: five parameters of the test, three strings (length and UTF-8:
remark, begin, end), then the list of sessions. A list is its length and its items. A transaction is
a list of events and a byte that says whether it committed. An event is a byte that says whether it
is a write, the variable, the value, and a byte for success.

Every variable begins with 0. Writes that failed, or whose transaction did, become aborted
transactions. Layout: https://github.com/rnbguy/dbcop (``History``), as PolySI reads it too.
"""

import struct
from collections.abc import Iterator
from typing import Any, Final

from reprise.harness.formats import dbcop_json
from reprise.harness.formats.sessions import INITIAL, SESSIONS_MAX, failed_transaction, transaction
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation

_NUMBERS: Final = 5
_STRINGS: Final = 3
_WORD: Final = struct.Struct("<Q")
_EVENT: Final = struct.Struct("<BQQB")
_REMARK_BYTES_MAX: Final = 1 << 16


def fits(head: bytes) -> bool:
    """Return whether a file that begins with `head` can have this format."""
    position = _NUMBERS * _WORD.size
    for _ in range(_STRINGS):
        if len(head) < position + _WORD.size:
            return False
        position += _WORD.size + min(_WORD.unpack_from(head, position)[0], _REMARK_BYTES_MAX + 1)
    return position + _WORD.size <= len(head)


class _Content:
    """Reads values one after the other. Raises HistoryDamaged at the end of the file."""

    def __init__(self, source: HistorySource, content: bytes) -> None:
        self._bytes = content
        self._source = source
        self.position = 0

    def take(self, layout: struct.Struct) -> tuple[Any, ...]:
        if self.position + layout.size > len(self._bytes):
            raise self._source.damage("is missing: the file ends before it")
        values = layout.unpack_from(self._bytes, self.position)
        self.position += layout.size
        return values

    def length(self) -> int:
        """Return the length of a list, which cannot exceed the remaining bytes."""
        (length,) = self.take(_WORD)
        if length > len(self._bytes) - self.position:
            raise self._source.damage(f"has a length of {length:,}, but fewer bytes remain")
        return int(length)

    def skip(self, count: int) -> None:
        self.position += count

    @property
    def left(self) -> int:
        """The number of remaining bytes."""
        return len(self._bytes) - self.position


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`, whose line counts transactions. Raise HistoryDamaged with
    the transaction.
    """
    whole = b"".join(source.blocks())
    if whole.lstrip()[:1] in (b"{", b"[") and b"\0" not in whole[: _EVENT.size]:
        yield from dbcop_json.read(source, whole)
        return
    content = _Content(source, whole)
    source.line = 1
    content.skip(_NUMBERS * _WORD.size)
    for _ in range(_STRINGS):
        content.skip(content.length())
    sessions = content.length()
    if sessions > SESSIONS_MAX:
        raise source.damage(f"belongs to more than {SESSIONS_MAX:,} sessions")
    for session in range(sessions):
        for _ in range(content.length()):
            yield from _transaction(source, content, session)
            source.line += 1
    if content.left:
        raise source.damage(f"should be the last, but {content.left:,} more bytes follow")


def _transaction(source: HistorySource, content: _Content, session: int) -> Iterator[Operation]:
    done: list[list[Any]] = []
    failed: list[list[Any]] = []
    for _ in range(content.length()):
        write, variable, value, success = content.take(_EVENT)
        if write > 1 or success > 1:
            raise source.damage("has a byte that is neither true nor false")
        micro = ["w" if write else "r", variable, value]
        if write and value == INITIAL:
            raise source.damage(f"writes {INITIAL}, the initial value of every variable")
        if not write and value == INITIAL:
            micro[2] = None
        (done if success else failed).append(micro)
    (committed,) = content.take(struct.Struct("<B"))
    if committed > 1:
        raise source.damage("has a byte that is neither true nor false")
    if not committed:
        done, failed = [], done + failed
    for micro in failed:
        yield from failed_transaction(session, micro) if micro[0] == "w" else ()
    if done:
        yield from transaction(session, done)
