"""Cobra's logs: a folder with one binary file per session, ``T0.log``, ``T1.log`` ...

A record is a letter and big-endian words of eight bytes: ``S`` transaction (start), ``C``
transaction (commit), ``W`` write-id, key, value, and ``R`` writer, write-id, key, value. Write-ids
are unique and used as values. The write-ids 0xbebeebee and 0xdeadbeef stand for the initial value
of a key.

Layout: Cobra (Tan et al., OSDI 2020), as read by CobraVerifier and PolySI. Marks of garbage
collection are refused, because they are not part of the history.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from reprise.harness.errors import UserMistake
from reprise.harness.formats.sessions import transaction
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation

_INITIAL: Final = frozenset((0xBEBEEBEE, 0xDEADBEEF))
_COLLECTED: Final = frozenset((0x23332333, 0x66666666))
_WORDS: Final = {ord("S"): 1, ord("C"): 1, ord("W"): 3, ord("R"): 4}
_LAYOUTS: Final = {count: struct.Struct(f">{count}q") for count in (1, 3, 4)}


def logs_of(folder: Path) -> list[Path]:
    """Return the logs in `folder`, ordered by number."""

    def number(path: Path) -> tuple[int, str]:
        digits = re.search(r"\d+", path.name)
        return (int(digits[0]) if digits else -1, path.name)

    return sorted(folder.glob("T*.log"), key=number)


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations in the folder of `source`, whose line counts transactions. Raise
    HistoryDamaged.
    """
    logs = logs_of(source.path)
    if not logs:
        raise UserMistake(f"{source.path} contains no logs of Cobra (T0.log, T1.log ...)")
    for session, path in enumerate(logs):
        yield from _session(source, path, session)


def _session(source: HistorySource, path: Path, session: int) -> Iterator[Operation]:
    content = path.read_bytes()
    position, started = 0, -1
    micro_operations: list[list[Any]] = []
    source.line += 1

    while position < len(content):
        letter = content[position]
        count = _WORDS.get(letter, 0)
        if not count:
            raise source.damage(
                f"has an unknown record, byte {letter} at {position} of {path.name}"
            )
        if position + 1 + count * 8 > len(content):
            raise source.damage(f"is truncated at the end of {path.name}")
        words = _LAYOUTS[count].unpack_from(content, position + 1)
        position += 1 + count * 8
        if (letter == ord("S")) == (started >= 0):
            raise source.damage(f"has a misplaced start or commit at {position} of {path.name}")
        if letter == ord("S"):
            started, micro_operations = position, []
        elif letter == ord("C"):
            started = -1
            yield from transaction(session, micro_operations) if micro_operations else ()
            source.line += 1
        elif letter == ord("W"):
            micro_operations.append(["w", words[1], words[0]])
        elif words[1] in _COLLECTED:
            raise source.damage(f"reads a mark of garbage collection at {position} of {path.name}")
        else:
            micro_operations.append(["r", words[2], None if words[1] in _INITIAL else words[1]])
    if started >= 0:
        raise source.damage(f"has no commit at the end of {path.name}")
    source.line -= 1
