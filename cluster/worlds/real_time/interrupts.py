"""Ctrl-C during a run in real time: it is noted, so that the cleanup is not torn apart.

KeyboardInterrupt is raised in the middle of other code only when that has used up its time.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from math import inf
from typing import Any

from reprise.cluster.long_waits import is_simulated

_REPEAT_S = 0.2
"""How often the signal is sent again, which is the only way to end a blocking call."""


class Interrupts:
    """The signals that end one run. Only the first counts."""

    def __init__(self, wake: Callable[[], None]) -> None:
        """`wake` is called at the first one, in the signal handler."""
        self.at_s = inf
        """When (`time.monotonic`) it came."""
        self._wake = wake
        self._limit_s = inf
        self._over = threading.Event()
        self._repeater: threading.Thread | None = None
        self._numbers: list[int] = []
        """The signals that are handled here."""
        self._arrivals = -1
        """A pipe that gets the number of each signal, before Python calls its handler."""
        self._has_arrived = False

    @property
    def came(self) -> bool:
        """Whether the run was interrupted."""
        return self.at_s < inf

    def has_arrived(self) -> bool:
        """In another thread: return whether a signal came, even if the main thread is stuck.

        Python calls handlers only in that thread. While it waits for a stuck disk, the kernel even
        keeps the signal for it, until another thread unblocks that.
        """
        if self._arrivals >= 0 and not self._has_arrived:
            before = signal.pthread_sigmask(signal.SIG_BLOCK, self._numbers)
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
            with suppress(OSError):  # the pipe is empty
                if any(number in self._numbers for number in os.read(self._arrivals, 4096)):
                    self._has_arrived = True
        return self._has_arrived or self.came

    @contextmanager
    def noted(self) -> Iterator[None]:
        """Handle the signals that would raise KeyboardInterrupt; other handlers stay in place."""
        is_main = threading.current_thread() is threading.main_thread()
        before = {
            number: signal.signal(number, self._handle)
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
            if is_main and acts_like_ctrl_c(signal.getsignal(number))
        }
        self._numbers = [*before]
        try:
            with ExitStack() as undo:
                if before and not is_simulated():
                    self._note_arrivals(undo)
                yield
        finally:
            self._limit_s = inf
            self._over.set()
            if self._repeater is not None:
                self._repeater.join()
            for number, handler in before.items():
                signal.signal(number, handler)

    @contextmanager
    def within(self, limit_s: float) -> Iterator[None]:
        """Raise KeyboardInterrupt in the block, again and again, from `limit_s` after Ctrl-C."""
        before_s, self._limit_s = self._limit_s, limit_s
        try:
            yield
        finally:
            self._limit_s = before_s

    def _note_arrivals(self, undo: ExitStack) -> None:
        self._arrivals, writing = os.pipe()
        for end in (self._arrivals, writing):
            undo.callback(os.close, end)
            os.set_blocking(end, False)
        undo.callback(setattr, self, "_arrivals", -1)
        before = signal.set_wakeup_fd(writing, warn_on_full_buffer=False)
        undo.callback(signal.set_wakeup_fd, before)

    def _is_late(self) -> bool:
        return time.monotonic() >= self.at_s + self._limit_s

    def _handle(self, number: int, _frame: object) -> None:
        if self._is_late():
            raise KeyboardInterrupt
        if not self.came:
            self.at_s = time.monotonic()
            arguments = (threading.get_ident(), number)
            self._repeater = threading.Thread(target=self._repeat, args=arguments, daemon=True)
            self._repeater.start()
            self._wake()

    def _repeat(self, thread: int, number: int) -> None:
        while not self._over.wait(_REPEAT_S):
            if self._is_late():
                signal.pthread_kill(thread, number)


def acts_like_ctrl_c(handler: Any) -> bool:
    """The command line marks its handler of SIGTERM and SIGHUP."""
    return handler is signal.default_int_handler or hasattr(handler, "acts_like_ctrl_c")
