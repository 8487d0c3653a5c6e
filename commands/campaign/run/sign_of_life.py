"""Say on standard error that the command still works, whenever it has long printed nothing.

One thread watches the whole command, so no step can forget it.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

PROGRESS_THREAD: Final = "progress"
"""The name of the threads that do nothing but show progress."""
SILENCE_MAX_S: Final = 14.0
"""With the time between two looks, it is at most 15 s."""
_LOOK_S: Final = 0.5


class SilenceTimer:
    """How long nothing was printed. It does not count while something `is_shown` by itself."""

    def __init__(self, now_s: Callable[[], float] = time.monotonic) -> None:
        self._now_s = now_s
        self._began_s = self._last_s = now_s()
        self.is_shown = False

    def end(self) -> None:
        """Note that something was printed."""
        self._last_s = self._now_s()

    def line(self) -> str:
        """Return the line that is due now, or ``""``."""
        if self.is_shown:
            self.end()
        if self._now_s() - self._last_s < SILENCE_MAX_S:
            return ""
        self.end()
        return f"reprise: still working, {self._last_s - self._began_s:.0f} s so far\n"


SILENCE: Final = SilenceTimer()
_endings: list[threading.Event] = []


@contextmanager
def reporting_activity() -> Iterator[None]:
    """Print a line after every long silence, until the block ends."""
    SILENCE.end()
    _endings.append(threading.Event())
    watch_silence()
    try:
        yield
    finally:
        _endings.pop().set()


@contextmanager
def shown_otherwise() -> Iterator[None]:
    """Print no such line in this block, because a progress bar or another process is at work."""
    before, SILENCE.is_shown = SILENCE.is_shown, True
    try:
        yield
    finally:
        SILENCE.is_shown = before


def watch_silence() -> None:
    """Start the thread of `reporting_activity`. A fork that continues the command needs it too."""
    if not _endings or sys.__stderr__ is None:  # then any file may have got its descriptor
        return
    # It must get no signal that the main thread has blocked in order to put it off.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        threading.Thread(
            target=_watch, args=_endings[-1:], name=PROGRESS_THREAD, daemon=True
        ).start()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _watch(ending: threading.Event) -> None:
    while not ending.wait(_LOOK_S):
        is_at_debugger = "pdb" in sys.modules and os.isatty(0)
        if (line := SILENCE.line()) and not is_at_debugger:
            with suppress(OSError):
                os.write(2, line.encode())  # a fork must not inherit a locked `sys.stderr`
