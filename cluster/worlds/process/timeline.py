"""Real time and concurrency of a world: asyncio behind the awaitables of `cluster.worlds.world`.

Time is CLOCK_MONOTONIC since the creation of the timeline. The nodes of this machine stamp their
events with the same clock, so all events have one order.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Coroutine
from typing import Any, Generic, TypeVar

Item = TypeVar("Item")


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
                timer = loop.call_at((self._timeline.start_ns + until_ns) / 1e9, self._wake)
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

    def __init__(self) -> None:
        self.start_ns = time.monotonic_ns()
        """The CLOCK_MONOTONIC reading at which the run began."""
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._errors: list[BaseException] = []
        """Exceptions of spawned coroutines, in order."""
        self._failed: asyncio.Event | None = None

    def now_ns(self) -> int:
        return time.monotonic_ns() - self.start_ns

    async def sleep(self, duration_ns: int) -> None:
        await asyncio.sleep(max(0, duration_ns) / 1e9)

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
        a group. Ctrl-C cancels `main`, whose ``finally`` blocks run, and raises KeyboardInterrupt.
        Unfinished coroutines are cancelled at the end.
        """
        asyncio.run(self._drive(main))

    async def _drive(self, main: Coroutine[Any, Any, None]) -> None:
        loop = asyncio.get_running_loop()
        self._failed = asyncio.Event()
        main_task = loop.create_task(main)
        failed_task = loop.create_task(self._failed.wait())
        try:
            await asyncio.wait({main_task, failed_task}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await _cancel([failed_task, main_task, *self._tasks])
            _raise_all([*self._errors, *_errors_of(main_task)])

    def _done(self, task: asyncio.Task[None]) -> None:
        del self._tasks[task]
        errors = _errors_of(task)
        if errors and self._failed is not None:
            self._errors += errors
            self._failed.set()

    def fail(self, error: Exception) -> None:
        """End `run` with `error`, unless it is ending with another."""
        if self._failed is not None and not self._errors:
            self._errors.append(error)
            self._failed.set()


def _errors_of(task: asyncio.Task[None]) -> list[BaseException]:
    error = None if task.cancelled() else task.exception()
    return [] if error is None else [error]


def _raise_all(errors: list[BaseException]) -> None:
    """Raise a single error as it is, and several as a group."""
    if len(errors) == 1:
        raise errors[0]
    if errors:
        raise BaseExceptionGroup("several coroutines of the run failed", errors)


async def _cancel(tasks: list[asyncio.Task[Any]]) -> None:
    """Cancel unfinished tasks and wait until they have ended."""
    for task in tasks:
        if not task.done():
            task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
