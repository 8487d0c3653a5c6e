"""The simulation kernel: a heap of events on integer nanoseconds, and coroutines driven by it.

Events at the same time run in the order in which they were scheduled, so a run is a function of its
input. Coroutines are plain ``async def`` code driven by `send`; they can await only the futures
defined here. An asyncio loop on virtual time would cost eight times as much per event.

Prior art: simloop, FoundationDB's Flow, TigerBeetle's VOPR.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Coroutine, Generator, Iterator
from heapq import heappop, heappush
from typing import Any, Generic, TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")


NEVER = 1 << 62
"""More events than any run has."""


def _nothing() -> None:
    """The check of a kernel that nobody watches."""


class Deadlock(Exception):
    """No event is scheduled, and the run's main coroutine has not finished.

    This is a defect of the harness: something awaits an event that never happens.
    """


class Future(Generic[Result]):
    """A value that is set later.

    At most one coroutine may await it; only the first `resolve` counts.
    """

    __slots__ = ("_done", "_kernel", "_result", "_task")

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._done = False
        self._result: Result | None = None
        self._task: _Task | None = None

    def resolve(self, result: Result) -> None:
        """Set the value.

        The waiting coroutine continues at this time, after events already scheduled.
        """
        if self._done:
            return
        self._done = True
        self._result = result
        if self._task is not None:
            self._kernel.at(self._kernel.now_ns, self._task.step)

    def __await__(self) -> Generator[Future[Result], None, Result]:
        if not self._done:
            yield self
        return self._result  # type: ignore[return-value]  # resolved: the slot holds a Result

    def wait_by(self, task: _Task) -> None:
        """Register the waiting `task`. Only the kernel calls this."""
        assert self._task is None, "a future is awaited by one coroutine only"
        self._task = task


class _Task:
    """A running coroutine."""

    __slots__ = ("_coroutine", "finished")

    def __init__(self, coroutine: Coroutine[Future[Any], None, Any]) -> None:
        self._coroutine = coroutine
        self.finished = False

    def step(self) -> None:
        try:
            future = self._coroutine.send(None)
        except StopIteration:
            self.finished = True
            return
        future.wait_by(self)

    def close(self) -> None:
        self._coroutine.close()


class SimMailbox(Generic[Item]):
    """An unbounded queue in simulated time; see `cluster.worlds.world.Mailbox`."""

    __slots__ = ("_items", "_kernel", "_reader")

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._items: deque[Item] = deque()
        self._reader: Future[None] | None = None

    def put(self, item: Item) -> None:
        self._items.append(item)
        if self._reader is not None:
            self._reader.resolve(None)

    async def get(self, until_ns: int | None) -> Item | None:
        if not self._items and (until_ns is None or until_ns > self._kernel.now_ns):
            reader: Future[None] = Future(self._kernel)
            self._reader = reader
            if until_ns is not None:
                self._kernel.at(until_ns, reader.resolve, None)
            await reader
            self._reader = None
        return self._items.popleft() if self._items else None


class Kernel:
    """Simulated time.

    Provides the methods of `cluster.worlds.world.Timeline`, with `now_ns` as an attribute.
    """

    __slots__ = ("_check", "_check_at", "_check_every", "_heap", "_sequence", "_tasks", "now_ns")

    def __init__(self) -> None:
        self.now_ns = 0
        self._heap: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0
        self._tasks: list[_Task] = []
        self._check: Callable[[], None] = _nothing
        self._check_every = self._check_at = NEVER

    def watch(self, every: int, check: Callable[[], None]) -> None:
        """Call `check` after each `every` scheduled events; what it raises ends the run."""
        self._check = check
        self._check_every = every
        self._check_at = self._sequence + every

    def pending(self) -> Iterator[tuple[Callable[..., None], tuple[Any, ...]]]:
        """Yield the scheduled calls, in no particular order."""
        return ((action, arguments) for _, _, action, arguments in self._heap)

    @property
    def events(self) -> int:
        """Return how many events have run so far."""
        return self._sequence - len(self._heap)

    def at(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        """Call `action(*arguments)` at `time_ns`, which must not be in the past."""
        self._sequence += 1
        heappush(self._heap, (time_ns, self._sequence, action, arguments))

    def sleep(self, duration_ns: int) -> Future[None]:
        """Return an awaitable that resolves after `duration_ns`."""
        future: Future[None] = Future(self)
        self.at(self.now_ns + max(0, duration_ns), future.resolve, None)
        return future

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run `coroutine` concurrently; `run` raises its exceptions."""
        task = _Task(coroutine)
        self._tasks.append(task)
        self.at(self.now_ns, task.step)

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run until `main` finishes. Exceptions of coroutines and events are raised here.

        Raises Deadlock if no event is left before that. Closes unfinished coroutines at the end.
        """
        task = _Task(main)
        self._tasks.append(task)
        heap = self._heap
        task.step()
        try:
            while not task.finished:
                if not heap:
                    raise Deadlock("no event is scheduled, but the run has not ended")
                self.now_ns, _, action, arguments = heappop(heap)
                action(*arguments)
                if self._sequence >= self._check_at:
                    self._check_at = self._sequence + self._check_every
                    self._check()
        finally:
            for open_task in self._tasks:
                if not open_task.finished:
                    open_task.close()
            self._tasks.clear()
