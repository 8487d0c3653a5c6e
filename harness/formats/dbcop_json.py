"""dbcop's histories as JSON, which its current versions write: sessions of transactions.

    {"params": {...}, "info": "", "start": "", "end": "",
     "data": [[{"events": [["w", 0, 1], ["r", 1, null]], "committed": true}], ...]}

The sessions may also stand alone, and an event may be ``{"Write": {"variable": 0, "version": 1}}``.
A version of null was read from a variable that nobody had written. The writes of a transaction that
was not committed become aborted transactions.

Layout: docs/history-format.md of https://github.com/rnbguy/dbcop.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from reprise.harness.formats.sessions import SESSIONS_MAX, failed_transaction, transaction
from reprise.harness.formats.source import LINE_BYTES_MAX, UNREADABLE, HistorySource, reason_of
from reprise.harness.history.operation import Operation

BEGINS: Final = re.compile(
    r'\s*(?:\{\s*"(?:params|info|start|end|data)"\s*:'
    r'|\[\s*\[\s*(?:\]\s*,\s*\[\s*)*(?:\{\s*"(?:events|committed)"|\]))'
)

_FS: Final = {"r": "r", "w": "w", "Read": "r", "Write": "w"}


class _Transaction(msgspec.Struct, gc=False):
    events: list[Any]
    committed: bool


class _File(msgspec.Struct):
    data: list[list[_Transaction]]


_sessions_decoder = msgspec.json.Decoder(list[list[_Transaction]])
_file_decoder = msgspec.json.Decoder(_File)


def read(source: HistorySource, content: bytes) -> Iterator[Operation]:
    """Yield the operations in `content`, the whole file, while `source.line` counts transactions.
    Raise HistoryDamaged.
    """
    source.line = 1
    if len(content) > LINE_BYTES_MAX * 8:
        raise source.damage(f"belongs to a file of more than {LINE_BYTES_MAX * 8:,} bytes")
    alone = content.lstrip().startswith(b"[")
    try:
        sessions = (
            _sessions_decoder.decode(content) if alone else _file_decoder.decode(content).data
        )
    except UNREADABLE as error:
        raise source.damage(
            f"or a later one is not in dbcop's format: {reason_of(error)}"
        ) from None
    if len(sessions) > SESSIONS_MAX:
        raise source.damage(f"belongs to more than {SESSIONS_MAX:,} sessions")
    for process, session in enumerate(sessions):
        for stored in session:
            micro_operations = [_micro_operation(source, event) for event in stored.events]
            if stored.committed and micro_operations:
                yield from transaction(process, micro_operations)
            elif not stored.committed:
                for micro in micro_operations:
                    yield from failed_transaction(process, micro) if micro[0] == "w" else ()
            source.line += 1


def _micro_operation(source: HistorySource, event: Any) -> list[Any]:
    """Return [f, variable, version] of an event in either notation."""
    if isinstance(event, dict) and len(event) == 1:
        ((f, fields),) = event.items()
        if isinstance(fields, dict) and "variable" in fields:
            event = [f, fields["variable"], fields.get("version")]
    if not isinstance(event, list) or len(event) != 3 or event[0] not in _FS:
        raise source.damage(f"has the event {event!r}, which is neither a read nor a write")
    f, variable, version = event
    if _FS[f] == "w" and version is None:
        raise source.damage(f"writes null to the variable {variable!r}")
    return [_FS[f], variable, version]
