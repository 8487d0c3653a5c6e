"""Let Ctrl-C and SIGTERM end a search between two steps, never inside one.

Python raises KeyboardInterrupt at any line. Between "the run has failed" and "the failure is
stored" that would lose the failure. So a search only notes the signal, and looks at the note when
its records are complete. Work that may be thrown away, such as a run without a verdict yet, is
marked as `interruptible`.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from reprise.cluster.worlds.real_time.interrupts import acts_like_ctrl_c

_SAME_REQUEST_S: Final = 1.0
"""`timeout` sends its signal twice. A later signal is from a user who does not want to wait."""


class _State(threading.local):
    first_signal_s: float | None = None
    is_deferring = False
    is_interruptible = False


_state = _State()
os.register_at_fork(after_in_child=lambda: vars(_state).clear())  # a worker has its own signals


def _note(_number: int, _frame: object) -> None:
    if _state.first_signal_s is None:
        _state.first_signal_s = time.monotonic()
    if _state.is_interruptible or time.monotonic() - _state.first_signal_s > _SAME_REQUEST_S:
        _state.is_interruptible = False  # the cleanup that follows is not
        raise KeyboardInterrupt


# A run in real time replaces such a handler while its nodes are up.
_note.acts_like_ctrl_c = True  # type: ignore[attr-defined]  # a mark on a function


@contextmanager
def deferring_interrupts() -> Iterator[None]:
    """In the block, a signal that would raise KeyboardInterrupt only sets `is_interrupted`."""
    if _state.is_deferring or threading.current_thread() is not threading.main_thread():
        yield
        return
    before = {
        number: signal.signal(number, _note)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
        if acts_like_ctrl_c(signal.getsignal(number))
    }
    _state.is_deferring = True
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        _state.is_deferring, _state.first_signal_s = False, None


def is_interrupted() -> bool:
    """Return whether a signal has come inside `deferring_interrupts`."""
    return _state.first_signal_s is not None


@contextmanager
def interruptible() -> Iterator[None]:
    """Raise KeyboardInterrupt in the block as usual, also for a signal that came before it."""
    before, _state.is_interruptible = _state.is_interruptible, True
    try:
        if is_interrupted():
            raise KeyboardInterrupt
        yield
    finally:
        _state.is_interruptible = before
