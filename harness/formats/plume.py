"""Text histories of Plume and PolySI: one read or write per line, with its session and transaction.

    w(1,1,0,0)
    r(1,1,1,4)

A line is ``f(key,value,session,transaction)``. A transaction ends when its session continues with
another, and cannot be resumed. Transaction -1 holds what was aborted: each of its writes becomes a
failed transaction, its reads are ignored. Every key begins with 0, which means no value and cannot
be written.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from reprise.harness.formats.sessions import (
    INITIAL,
    SESSIONS_MAX,
    failed_transaction,
    micro_operation,
    transaction,
)
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation

ABORTED: Final = -1
"""The number that marks aborted transactions."""

_LINE: Final = re.compile(
    r"\s*([rwRW])\(\s*([^,()\s]+)\s*,\s*([^,()\s]+)\s*,\s*(\d{1,40})\s*,\s*(-?\d{1,40})\s*\)\s*\Z"
)


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Raise HistoryDamaged with the line number."""
    current: dict[int, tuple[int, list[list[Any]]]] = {}
    seen: set[tuple[int, int]] = set()
    for line in source.lines():
        if not line.strip():
            continue
        found = _LINE.match(line)
        if found is None:
            raise source.damage("is not of the form r(key,value,session,transaction)")
        f, key, value, session, number = found.groups()
        process, name = int(session), int(number)
        micro = micro_operation(f, key, value)
        if micro[2] == INITIAL and micro[0] == "w":
            raise source.damage(f"writes {INITIAL}, the initial value of every key")
        if micro[2] == INITIAL:
            micro[2] = None
        if name == ABORTED:
            yield from failed_transaction(process, micro) if micro[0] == "w" else ()
            continue
        last, micro_operations = current.get(process, (-1, []))
        if last != name:
            yield from transaction(process, micro_operations) if micro_operations else ()
            if (process, name) in seen:
                raise source.damage(
                    f"resumes transaction {name} of session {process}, which has ended"
                )
            seen.add((process, name))
            micro_operations = []
            current[process] = (name, micro_operations)
            if len(current) > SESSIONS_MAX:
                raise source.damage(f"begins more than {SESSIONS_MAX:,} sessions")
        micro_operations.append(micro)
    for process, (_, micro_operations) in current.items():
        yield from transaction(process, micro_operations)
