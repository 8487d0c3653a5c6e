"""Real time and concurrency of a world: asyncio behind the awaitables of `cluster.worlds.world`.

Time is CLOCK_MONOTONIC since the creation of the timeline. The nodes of this machine stamp their
events with the same clock, so all events have one order.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Generic, TypeVar

from reprise.cluster.worlds.linux.guard import guard_until_exit
from reprise.cluster.worlds.linux.watchdog import Watchdog
from reprise.cluster.worlds.real_time.event_loop import RunLoop
from reprise.cluster.worlds.real_time.interrupts import Interrupts

Item = TypeVar("Item")

UNDO_S, BLOCKED_S, TASKS_S, THREADS_S, CLEANUP_S = 3.0, 4.0, 5.0, 7.0, 12.0
"""Seconds after Ctrl-C at which the main coroutine is cancelled again, code that blocks the event
loop gets KeyboardInterrupt, coroutines are abandoned, the world is closed although threads still
work on it, and the cleanup is left to a guard.
"""
LAST_RESORT_S = 1.0
"""So long after `CLEANUP_S` a command exits, although its run has not ended."""
UNHURRIED = 5
"""Without Ctrl-C, coroutines and threads get so many times as long from the end of the run."""
HOOKS_S = 2.0
"""In place of `THREADS_S` without Ctrl-C. The command of a hook may end only with the world, and a
search does not wait long for a run that it has cut off.
"""
CANCEL_AGAIN_S = 0.5
"""A library may swallow a cancellation."""


class RealMailbox(Generic[Item]):
    """An unbounded queue in real time; see `cluster.worlds.world.Mailbox`. One reader at a time."""

    __slots__ = ("_items", "_reader", "_timeline")

    def __init__(self, timeline: WallTimeline) -> None:
        self._timeline = timeline
        self._items: deque[Item] = deque()
        self._reader: asyncio.Future[None] | None = None

    def put(self, item: Item) -> None:
        self._items.append(item)
        self._wake()

    async def get(self, until_ns: int | None) -> Item | None:
        if not self._items and (until_ns is None or until_ns > self._timeline.now_ns()):
            loop = asyncio.get_running_loop()
            self._reader = loop.create_future()
            timer = None
            if until_ns is not None:
                real_ns = self._timeline.start_ns + until_ns * self._timeline.slowdown
                timer = loop.call_at(real_ns / 1e9, self._wake)
            try:
                await self._reader
            finally:
                self._reader = None
                if timer is not None:
                    timer.cancel()
        return self._items.popleft() if self._items else None

    def _wake(self) -> None:
        if self._reader is not None and not self._reader.done():
            self._reader.set_result(None)


class WallTimeline:
    """Implements `cluster.worlds.world.Timeline`; `run` is the counterpart of `Kernel.run`."""

    _new_loop: type[RunLoop] = RunLoop

    name = ""
    slowdown = 1
    """How many real seconds a second of the run takes."""

    def __init__(self) -> None:
        self.start_ns = time.monotonic_ns()
        """The CLOCK_MONOTONIC reading at which the run began."""
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._errors: list[BaseException] = []
        """Exceptions of spawned coroutines, in order."""
        self._loop: RunLoop | None = None
        self._interrupts = Interrupts(self._wake)
        self._ended_s: float | None = None
        """When (`time.monotonic`) `run` began to cancel what was left."""

    def now_ns(self) -> int:
        return (time.monotonic_ns() - self.start_ns) // self.slowdown

    async def sleep(self, duration_ns: int) -> None:
        await asyncio.sleep(max(0, duration_ns) * self.slowdown / 1e9)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """See `Timeline`. Only inside `run`."""
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks[task] = None
        task.add_done_callback(self._done)

    def mailbox(self) -> RealMailbox[Any]:
        return RealMailbox(self)

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run until `main` finishes. Exceptions of all coroutines are raised here.

        Several exceptions (of a spawned coroutine, and of `main` during its cleanup) are raised as
        a group. Ctrl-C cancels `main`, whose ``finally`` blocks run, and raises KeyboardInterrupt
        within `CLEANUP_S`. In every case unfinished coroutines are cancelled, and the world is
        closed. If the `Watchdog` has given the run up, only its cause is raised.
        """
        self._loop = loop = self._new_loop()
        self._interrupts, self._ended_s = Interrupts(self._wake), None
        watchdog = Watchdog(self.fail, self._interrupts.has_arrived)
        watching = watchdog.watching(CLEANUP_S + LAST_RESORT_S, self._start_guard)
        try:
            with self._interrupts.noted(), watching:
                try:
                    self._run_tasks(loop, main)
                finally:
                    left = self._clean_up(loop)
        except Exception as error:
            if watchdog.cause is None:
                raise
            raise watchdog.cause from error
        if self._interrupts.came:
            raise KeyboardInterrupt(left) from next(iter(self._errors), None)
        _raise_all([watchdog.cause] if watchdog.cause else self._errors)

    def fail(self, error: Exception) -> None:
        """End `run` with `error`, unless it is ending with another."""
        if self._loop is not None and not self._errors:
            self._errors.append(error)
            self._wake()

    def call_or_fail(self, callback: Callable[..., None], *arguments: object) -> None:
        """Call `callback`, and end `run` with its error. The event loop would only log that."""
        try:
            callback(*arguments)
        except Exception as error:  # noqa: BLE001 - `run` raises it
            self.fail(error)

    def _close(self) -> None:
        """Undo all that a world has made, without the event loop. It may be called repeatedly."""

    def _close_unless_cancelled(self) -> None:
        """The thread of a cancelled call may still be making things; `run` closes after it."""
        if self._ended_s is None:
            with self._interrupts.within(CLEANUP_S):
                self._close()

    def _run_tasks(self, loop: RunLoop, main: Coroutine[Any, Any, None]) -> None:
        asyncio.set_event_loop(loop)
        first = loop.create_task(main)
        self._tasks[first] = None
        first.add_done_callback(self._done)
        try:
            while not (first.done() or self._errors or self._interrupts.came):
                self._step(loop, [first], None)
        finally:
            self._ended_s = time.monotonic()
            try:
                first.cancel()
                # Other tasks last: the cleanup of `main` needs those that watch processes.
                self._cancel(loop, lambda: [*self._tasks], first)
                last = loop.create_task(loop.shutdown_asyncgens())
                self._cancel(loop, lambda: [*asyncio.all_tasks(loop)], last)
            finally:
                loop.abandon_tasks()
                asyncio.set_event_loop(None)
                loop.close()

    def _cancel(
        self, loop: RunLoop, left: Callable[[], list[asyncio.Task[Any]]], spared: asyncio.Task[None]
    ) -> None:
        """Cancel tasks until none is `left` or the time is up; `spared` may clean up first."""
        again_s = 0.0
        while tasks := left():
            now_s = time.monotonic()
            if now_s >= again_s:
                again_s = now_s + CANCEL_AGAIN_S
                for task in tasks:
                    if task is not spared or now_s >= self._end_of(UNDO_S):
                        task.cancel()
            self._step(loop, tasks, min(again_s, self._end_of(TASKS_S)) - now_s)
            if now_s >= self._end_of(TASKS_S):
                return

    def _step(self, loop: RunLoop, tasks: list[asyncio.Task[Any]], timeout_s: float | None) -> None:
        try:
            with self._interrupts.within(BLOCKED_S):
                loop.step(tasks, timeout_s)
        except KeyboardInterrupt:
            if not self._interrupts.came:
                raise

    def _clean_up(self, loop: RunLoop) -> str:
        """Close the world. After Ctrl-C return what went wrong, instead of raising it."""
        problem, soon_s = "did not end in time", time.monotonic() + HOOKS_S
        try:
            with self._interrupts.within(CLEANUP_S):
                is_quiet = loop.join_threads(
                    lambda: self._end_of(THREADS_S) if self._interrupts.came else soon_s
                )
                self._close()
                if not is_quiet:  # most end when their programs and connections are gone
                    is_quiet = loop.join_threads(lambda: self._end_of(CLEANUP_S))
                    self._close()
            if is_quiet and time.monotonic() < self._interrupts.at_s + CLEANUP_S:
                return ""
        except (KeyboardInterrupt, Exception) as error:
            if not self._interrupts.came:
                raise
            if isinstance(error, Exception):
                problem = f"failed ({error})"
        self._start_guard()
        return f"the cleanup {problem}; a guard process or the next run removes what is left"

    def _start_guard(self) -> None:
        if self.name != "sim":  # a simulation ends with all that is in it
            guard_until_exit(containers=self.name == "docker")

    def _end_of(self, limit_s: float) -> float:
        """Return when (`time.monotonic`) one of the limits above is reached."""
        assert self._ended_s is not None
        return min(self._interrupts.at_s + limit_s, self._ended_s + UNHURRIED * limit_s)

    def _wake(self) -> None:
        if self._loop is not None:
            self._loop.wake()

    def _done(self, task: asyncio.Task[None]) -> None:
        del self._tasks[task]
        if errors := _errors_of(task):
            self._errors += errors
            self._wake()


def _errors_of(task: asyncio.Task[None]) -> list[BaseException]:
    error = None if task.cancelled() else task.exception()
    return [] if error is None else [error]


def _raise_all(errors: list[BaseException]) -> None:
    """Raise a single error as it is, and several as a group."""
    if len(errors) == 1:
        raise errors[0]
    if errors:
        raise BaseExceptionGroup("several coroutines of the run failed", errors)
