"""AWDIT's text histories: reads and writes, with a line of dashes between transactions and of
equals signs between sessions.

    w 1 1
    r 2 0
    -----
    r 1 1
    =====
    w 2 1

All transactions are committed; empty ones are ignored. There is no initial value: every value read
must be written in the file.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from reprise.harness.formats.sessions import SESSIONS_MAX, micro_operation, transaction
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation

_LINE: Final = re.compile(r"\s*(?:([rwRW])\s+(\S+)\s+(\S+)|(-+)|(=+))\s*\Z")


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Raise HistoryDamaged with the line number."""
    session = 0
    micro_operations: list[list[Any]] = []
    for line in source.lines():
        if not line.strip():
            continue
        found = _LINE.match(line)
        if found is None:
            raise source.damage("is neither 'r key value' nor 'w key value' nor a separator")
        f, key, value, _, ends_session = found.groups()
        if f is not None:
            micro_operations.append(micro_operation(f, key, value))
            continue
        yield from transaction(session, micro_operations) if micro_operations else ()
        micro_operations = []
        session += ends_session is not None
        if session > SESSIONS_MAX:
            raise source.damage(f"begins more than {SESSIONS_MAX:,} sessions")
    source.note_unended()
    if micro_operations:
        yield from transaction(session, micro_operations)
