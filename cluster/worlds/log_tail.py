"""Reads the end of a program's log, and finds the line that states the error."""

import os
from pathlib import Path

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.error_line import error_and_crash, error_line_of
from reprise.cluster.raft_lines import without_events

_TAIL_BYTES = 4096
_BACKTRACE_BYTES = 1 << 18
"""How much may follow an error: Go prints the stack of every goroutine."""


def log_tail(log: Path, start: int = 0, size_max: int = _TAIL_BYTES) -> str:
    """Return the last lines of a log file, at most those after byte `start`."""
    if not log.exists():
        return ""
    with log.open("rb") as file:
        size = file.seek(0, os.SEEK_END)
        file.seek(max(start, size - size_max))
        return without_events(file.read().decode(errors="replace")).strip()


def error_in(log: Path, start: int = 0) -> str:
    """Return the error line of a program that has failed, whose output begins at byte `start`."""
    return error_line_of(log_tail(log, start, _BACKTRACE_BYTES))


def failure_in(
    log: Path, start: int = 0, *, has_ended: bool = True
) -> tuple[str, LoggedCrash | None]:
    """Return the same line with its crash, see `error_and_crash`."""
    return error_and_crash(log_tail(log, start, _BACKTRACE_BYTES), has_ended=has_ended)
