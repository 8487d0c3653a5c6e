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
    """Wrong arguments, or the world lacks a capability."""
    INTERNAL = 255
    """A defect of the harness, or a replay that was not identical."""


_FOR_VALID: dict[Any, Exit] = {True: Exit.VALID, False: Exit.INVALID, "unknown": Exit.UNKNOWN}


def exit_for(valid: Any, *, interrupted: bool = False) -> Exit:
    """Return the exit code of a verdict (True, False or ``"unknown"``). `interrupted` takes
    precedence.
    """
    return Exit.INTERRUPTED if interrupted else _FOR_VALID[valid]
