"""Picks the lines of a node's log that show why its program ended or did not start, for error
messages.

The last lines alone seldom do: Java, Go and Rust name the error before a long stack trace, and a
wrong flag is named before a long help text.
"""

from __future__ import annotations

import io
import re
from collections.abc import Sequence
from pathlib import Path

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.raft_lines import without_events

WINDOW_BYTES = 4 << 20
"""How much of the end of a log is looked at."""
_FIRST_BYTES = 4096
_WHOLE_LINES = 30
_FIRST_LINES, _LAST_LINES = 3, 10
_LINES_BEFORE_FRAMES, _FRAME_LINES = 5, 4
_GAP_LINES = 3
"""Lines between two frames of one trace, such as the name of a goroutine and of its function."""
_LINE_MAX = 400

_FRAME = re.compile(r"\s+\S|#\d+\s|\S+\(\S*\)\s?\[0x")
_CRASH = re.compile(
    r"^panic: |^fatal error: |^Exception in thread |panicked at |^terminate called "
    r"|crashed by signal|got signal \d|Assertion\b.* failed|ERROR: \w+Sanitizer"
)
_RECORD = re.compile(r".{0,40}\d\d:\d\d:\d\d")
"""A line with a time is a new record of the log, and no part of the trace before it."""
_CAUSE = "Caused by"


def quoted_log(log: Path, start: int = 0) -> str:
    """Return a sentence with the `log_excerpt`, for the end of a message."""
    excerpt = log_excerpt(log, start)
    return f"Its log ends:\n{excerpt}" if excerpt else "Its log is empty."


def log_excerpt(log: Path, start: int = 0) -> str:
    """Return the `excerpt` of a log file from byte `start` on."""
    if not log.exists():
        return ""
    with log.open("rb") as file:
        size = file.seek(0, io.SEEK_END)
        file.seek(start)
        skipped = max(0, size - start - _FIRST_BYTES - WINDOW_BYTES)
        first = file.read(_FIRST_BYTES)
        file.seek(skipped, io.SEEK_CUR)
        last = file.read(WINDOW_BYTES)
    if not skipped:
        return excerpt(masked((first + last).decode(errors="replace")))
    lines = masked(first.decode(errors="replace")).strip().split("\n")[:_FIRST_LINES]
    rest = excerpt(masked(last.decode(errors="replace")), first_lines=0)
    return "\n".join([*map(_short, lines), f"[more than {skipped:,} bytes left out]", rest])


def excerpt(text: str, first_lines: int = _FIRST_LINES) -> str:
    """Return the first and last lines of `text`, and the head of its last stack trace. Pure."""
    lines = [line.rstrip() for line in without_events(text).split("\n") if line.strip()]
    count = len(lines)
    wanted = {*range(first_lines), *range(count - _LAST_LINES, count), *_head_of_trace(lines)}
    for number in [number for number, line in enumerate(lines) if _CRASH.search(line)][-2:]:
        wanted |= {*range(number, number + _FRAME_LINES)}
    for number in [number for number, line in enumerate(lines) if line.startswith(_CAUSE)][-2:]:
        wanted |= {number, number + 1}
    shown, following = [], 0
    for number in range(count) if count <= _WHOLE_LINES else sorted(wanted):
        if following < number < count:
            gap = number - following
            shown.append(f"[{gap:,} lines left out]" if gap > 1 else _short(lines[following]))
        if following <= number < count:
            shown.append(_short(lines[number]))
            following = number + 1
    return "\n".join(shown)


def _head_of_trace(lines: Sequence[str]) -> range:
    """Return the numbers of the lines around the first frame of the last stack trace."""
    first = None
    for number in reversed(range(len(lines))):
        line = lines[number]
        if _FRAME.match(line):
            first = number
        elif first is not None and (
            first - number > _GAP_LINES or _CRASH.search(line) or _RECORD.match(line)
        ):
            break
    return range(0) if first is None else range(first - _LINES_BEFORE_FRAMES, first + _FRAME_LINES)


def _short(line: str) -> str:
    half = _LINE_MAX // 2
    return line if len(line) <= _LINE_MAX else f"{line[:half]} [...] {line[-half:]}"
