"""Counts all backtraces in the log of a node, whatever its size."""

from __future__ import annotations

import json
import re
from collections import Counter
from contextlib import suppress
from typing import BinaryIO, Final

from reprise.cluster.backtraces import LoggedCrash, counted_crashes, may_have_backtrace

BLOCK_BYTES: Final = 1 << 20
KINDS_MAX: Final = 50
"""So many different backtraces of one process are reported, the most frequent first."""
_BETWEEN_BACKTRACES: Final = re.compile(r"(?s).*\n\S[^\n]*\n(?=[^\s][^\n]*\n[^\s])")
"""Up to the last of several lines that are not indented."""
_QUOTED: Final = re.compile(r'"(?:[^"\\\n]++|\\.|(?!))*+"')


def backtraces_in(log: BinaryIO, end: int) -> list[tuple[LoggedCrash, int]]:
    """Return each backtrace from the position of `log` to byte `end`, with its count."""
    counts: Counter[LoggedCrash] = Counter()
    rest = ""
    while block := log.read(max(0, min(BLOCK_BYTES, end - log.tell()))):
        text, rest = rest + block.decode(errors="replace"), ""
        if log.tell() < end and (whole := _BETWEEN_BACKTRACES.match(text)):
            text, rest = whole[0], text[whole.end() :][-BLOCK_BYTES:]
        counts += counted_crashes(_unquoted(text))
    return counts.most_common(KINDS_MAX)


def _unquoted(text: str) -> str:
    """Give a backtrace its own lines if a logger has put it into a field, as in JSON or logfmt."""

    def unquote(quoted: re.Match[str]) -> str:
        if "\\n" in quoted[0]:
            with suppress(ValueError):
                if may_have_backtrace(field := json.loads(quoted[0])):
                    return f"\n{field}\n"
        return quoted[0]

    return _QUOTED.sub(unquote, text) if "\\n" in text else text
