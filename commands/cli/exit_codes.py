"""Exit codes of the command line, as in Jepsen."""

from __future__ import annotations

from enum import IntEnum
from typing import Any


class Exit(IntEnum):
    """The exit codes."""

    VALID = 0
    INVALID = 1
    UNKNOWN = 2
    INTERRUPTED = 130
    MISTAKE = 254
    INTERNAL = 255


MEANINGS = {
    Exit.VALID: "Valid.",
    Exit.INVALID: "Invalid: a checker found a violation.",
    Exit.UNKNOWN: "Unknown: nothing was proved.",
    Exit.INTERRUPTED: "Interrupted.",
    Exit.MISTAKE: "A mistake in the arguments or files, or this machine lacks something.",
    Exit.INTERNAL: "The run could not be made, as when a node does not start; or Reprise failed.",
}

EXIT_FOR_GRADE: dict[str, Exit] = {
    "error": Exit.INTERNAL,
    "failed": Exit.INVALID,
    "unknown": Exit.UNKNOWN,
    "passed": Exit.VALID,
    "skipped": Exit.UNKNOWN,  # it is the worst only if no entry has run
}
"""For a night and a guard."""

_FOR_VALID: dict[Any, Exit] = {True: Exit.VALID, False: Exit.INVALID, "unknown": Exit.UNKNOWN}


def exit_for(valid: Any, *, interrupted: bool = False) -> Exit:
    """Return the exit code of a verdict (True, False or ``"unknown"``). `interrupted` takes
    precedence.
    """
    return Exit.INTERRUPTED if interrupted else _FOR_VALID[valid]
