"""The watchdog of a run: it ends the run when the event loop cannot.

A timeout of asyncio needs a loop that turns, and code that accepts its cancellation. A user's code
may block the loop or catch everything, and a call to a stuck disk does not even end by a signal.
"""

from __future__ import annotations

import asyncio
import signal
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from math import inf
from types import FrameType

from reprise.cluster.long_waits import LAST_RESORTS, is_simulated
from reprise.cluster.worlds.errors import WorldFailed

TICK_S = 0.25
_SUSPENDED_S = 5.0
"""After a tick that took so long the process was suspended, which no call is to blame for."""
_BLOCKING_S = 1.0
"""A younger call has not held anything up."""
_SIGNAL = signal.SIGURG
"""Without a handler it is ignored, so one that comes late does no harm."""


class _Call:
    """A call of a user's code that has not returned yet."""

    def __init__(self, limit_s: Callable[[], float], error: Callable[[float], WorldFailed]) -> None:
        self._limit_s, self._error = limit_s, error
        self.began_s = time.monotonic()

    def age_s(self) -> float:
        return time.monotonic() - self.began_s

    def is_late(self) -> bool:
        return self.age_s() > _BLOCKING_S and self.age_s() > self._limit_s()

    def error(self) -> WorldFailed:
        return self._error(self.age_s())


_executing: ContextVar[_Call | None] = ContextVar("executing", default=None)
"""A signal handler sees the value of the task that it has interrupted."""


class Watchdog:
    """Watches one run, from a thread. The tasks and threads of the run find it in `WATCHDOG`."""

    def __init__(
        self, fail: Callable[[Exception], None], is_interrupted: Callable[[], bool]
    ) -> None:
        """`fail` ends the run with an error. Any thread may call both functions."""
        self.is_interrupted = is_interrupted
        self.cause: WorldFailed | None = None
        """Why the run was given up. Its other errors follow from this one."""
        self._fail = fail
        self._calls: dict[_Call, None] = {}
        """Oldest first."""
        self._over = threading.Event()

    def give_up(self, cause: WorldFailed) -> None:
        """End the run with `cause`, unless it has one. Any thread may call this."""
        self.cause = self.cause or cause
        self._fail(self.cause)

    @contextmanager
    def watching(self, exit_s: float, leave: Callable[[], None]) -> Iterator[None]:
        """Watch the run in the block. If that lasts `exit_s` after Ctrl-C, and the process has a
        last resort, `leave` the cleanup to others and take it.
        """
        with ExitStack() as undo:
            undo.callback(WATCHDOG.reset, WATCHDOG.set(self))
            if not is_simulated():  # a thread would change the run; see `interrupt_call`
                is_main = threading.current_thread() is threading.main_thread()
                if is_main:
                    before = signal.signal(_SIGNAL, self.interrupt_call)
                    undo.callback(signal.signal, _SIGNAL, before or signal.SIG_DFL)
                arguments = (threading.get_ident() if is_main else None, exit_s, leave)
                thread = threading.Thread(target=self._watch, args=arguments, daemon=True)
                thread.start()
                undo.callback(thread.join)
                undo.callback(self._over.set)
            yield

    @contextmanager
    def limiting(
        self, limit_s: Callable[[], float], error: Callable[[float], WorldFailed]
    ) -> Iterator[None]:
        """Give the run up if the block lasts longer than `limit_s()`, which is asked only for slow
        blocks. `error` gets how long it has lasted.
        """
        call, outer = _Call(limit_s, error), _executing.get()
        self._calls[call] = None
        _executing.set(call)
        try:
            yield
        finally:
            _executing.set(outer)
            del self._calls[call]

    def interrupt_call(self, _number: int, frame: FrameType | None) -> None:
        """Give the run up for a call that is stuck, and cancel it if it blocks the event loop.

        This is a signal handler. A simulation calls it shortly before its deadline.
        """
        if frame and any(_is_debugger(caller) for caller, _ in traceback.walk_stack(frame)):
            for call in self._calls:
                call.began_s = inf
            return
        # The calls of other tasks are late only because the loop is blocked.
        blocking = _executing.get()
        if blocking is not None and blocking in self._calls and blocking.age_s() > _BLOCKING_S:
            self.give_up(blocking.error())
            raise asyncio.CancelledError
        if late := self._oldest_late_call():
            self.give_up(late.error())

    def _oldest_late_call(self) -> _Call | None:
        return next((call for call in [*self._calls] if call.is_late()), None)

    def _watch(self, main_thread: int | None, exit_s: float, leave: Callable[[], None]) -> None:
        ticked_s, interrupted_s = time.monotonic(), inf
        while not self._over.wait(TICK_S):
            took_s, ticked_s = time.monotonic() - ticked_s, time.monotonic()
            for call in [*self._calls] if took_s > _SUSPENDED_S else ():
                call.began_s += took_s
            if late := self._oldest_late_call():
                if main_thread is None:
                    self.give_up(late.error())
                else:
                    signal.pthread_kill(main_thread, _SIGNAL)
            if self.is_interrupted():
                interrupted_s = min(interrupted_s, ticked_s)
            for exit_process in LAST_RESORTS if ticked_s >= interrupted_s + exit_s else ():
                leave()
                exit_process()


WATCHDOG: ContextVar[Watchdog | None] = ContextVar("watchdog", default=None)
"""None outside of a run."""


def _is_debugger(frame: FrameType) -> bool:
    return frame.f_globals.get("__name__") in ("bdb", "pdb")
