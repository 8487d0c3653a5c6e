"""The line of a log that says best why a program has failed. Pure."""

from __future__ import annotations

import re

LINE_MAX = 240
"""Characters of a quoted line of a log."""
_ERROR = re.compile("error|exception|fail|fatal|panic", re.IGNORECASE)
_PANIC = re.compile(r"thread .* panicked at .*:\d+:\d+:$|panic: |fatal error: ")
"""Rust puts the message into the next line, Go into this one. Both go on with a backtrace."""
_TRACEBACK = "Traceback (most recent call last):"


def last_error(log: str) -> str:
    """Return the last line of `log` that names an error, or else its last line; at most `LINE_MAX`
    characters. Of a panic or a traceback it is the message.
    """
    rows = [row for row in log.splitlines() if row.strip()]
    lines = [row.strip() for row in rows]
    panics = [at for at, line in enumerate(lines) if _PANIC.match(line)]
    tracebacks = [at for at, line in enumerate(lines) if line == _TRACEBACK]
    if panics:
        at = panics[0] + lines[panics[0]].startswith("thread")
        chosen = lines[at : at + 1]
    elif tracebacks:
        chosen = [row for row in rows[tracebacks[-1] + 1 :] if not row.startswith(" ")][:1]
    else:
        chosen = [line for line in lines if _ERROR.search(line)]
    line = (chosen or lines or [""])[-1]
    return line if len(line) <= LINE_MAX else f"{line[:LINE_MAX]}..."
