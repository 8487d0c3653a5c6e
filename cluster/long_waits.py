"""Tells the user on standard error what a run is waiting for, once that has taken long."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

LONG_S = 10.0
WAIT_S_MAX = 14 * 24 * 3600
"""The longest budget. A wait of Linux ends after 24 days at most, and some get extra time."""
LAST_RESORTS: list[Callable[[], None]] = []
"""How this process exits if Ctrl-C cannot end a wait, as one in a library in C. A program that has
only imported Reprise has none.
"""
_is_simulated = threading.Event()
_is_quiet = ContextVar("is_quiet", default=False)


def name_no_waits() -> None:
    """Turn these messages off. Call this inside a simulation: its waits take no real time, and a
    thread would change it.
    """
    _is_simulated.set()


def is_simulated() -> bool:
    """Return whether the waits of this process are in virtual time."""
    return _is_simulated.is_set()


@contextmanager
def quiet_waits() -> Iterator[None]:
    """Name no wait of this block, which is one of hundreds that would all say the same."""
    token = _is_quiet.set(True)
    try:
        yield
    finally:
        _is_quiet.reset(token)


def say_waiting(what: str) -> None:
    """Say that the wait for `what` has lasted `LONG_S`."""
    sys.stderr.write(f"reprise: after {LONG_S:g} s, still waiting for {what}\n")


@contextmanager
def named_wait(what: str | Callable[[], str]) -> Iterator[None]:
    """Say `what` the block waits for if it lasts `LONG_S`. The text is not masked."""
    if is_simulated() or _is_quiet.get():
        yield
        return

    def say() -> None:
        say_waiting(what if isinstance(what, str) else what())

    timer = threading.Timer(LONG_S, say)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()  # a process with a second thread cannot enter a user namespace
