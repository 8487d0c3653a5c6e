"""`ProgressReporter`: the interface through which long work, such as a search or shrinking, reports
its progress to the command that shows it. `Silent` shows nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Protocol


class ProgressReporter(Protocol):
    """Where a long computation reports its progress."""

    def at(self, done: int, note: str = "") -> None:
        """Report that `done` steps are complete; `note` is a short remark."""

    def say(self, line: str) -> None:
        """Print a line that stays, such as a failing seed."""


ShowProgress = Callable[[str, int], AbstractContextManager[ProgressReporter]]
"""Shows the progress of an activity with so many steps (0: unknown)."""


class Silent:
    """No progress, for ``--quiet`` and for child processes."""

    def at(self, done: int, note: str = "") -> None:
        """See `ProgressReporter`."""

    def say(self, line: str) -> None:
        """See `ProgressReporter`."""


def no_progress(_activity: str, _steps: int) -> AbstractContextManager[ProgressReporter]:
    """The `ShowProgress` that shows nothing."""
    return nullcontext(Silent())
