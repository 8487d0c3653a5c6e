"""The asyncio event loop of a run in real time, and waits that have a timeout and lose no
cancellation.

`asyncio.run` does not do: at its end it waits without a limit for tasks and for threads.
"""

from __future__ import annotations

import asyncio
import ctypes
import threading
import time
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager, suppress
from typing import Any

from reprise.cluster.worlds.errors import WorldFailed

NODES_END_S = 60.0
"""How long nodes may take to end; even a killed process can hang in the kernel."""
_LOOK_S = 0.1


class RunLoop(asyncio.SelectorEventLoop):
    """An event loop that is run in steps, and knows the threads of `asyncio.to_thread`."""

    def __init__(self) -> None:
        super().__init__()
        self._workers: dict[threading.Thread, None] = {}

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> Any:  # type: ignore[override]
        def work() -> Any:
            self._workers[threading.current_thread()] = None
            return func(*args)

        if executor is None:
            return super().run_in_executor(None, work)
        return super().run_in_executor(executor, func, *args)

    def step(self, tasks: Collection[asyncio.Task[Any]], timeout_s: float | None = None) -> None:
        """Run until one of `tasks` ends, the time is up, or `wake` is called."""
        timer = None if timeout_s is None else self.call_later(timeout_s, self.stop)
        for task in tasks:
            task.add_done_callback(self._stop_after)
        try:
            self.run_forever()
        finally:
            for task in tasks:
                task.remove_done_callback(self._stop_after)
            if timer is not None:
                timer.cancel()

    def wake(self) -> None:
        """End `step`. A signal handler may call this."""
        with suppress(RuntimeError):  # the loop is closed
            self.call_soon_threadsafe(self.stop)

    def abandon_tasks(self) -> None:
        """Never resume or free the tasks that are left.

        Freeing one raises GeneratorExit in it, and code that catches everything would spin.
        """
        for task in asyncio.all_tasks(self):
            ctypes.pythonapi.Py_IncRef(ctypes.py_object(task))

    def join_threads(self, end_s: Callable[[], float]) -> bool:
        """After `close`, return whether all threads end before `end_s()` (`time.monotonic`)."""
        for thread in [*self._workers]:
            while thread.is_alive():
                if time.monotonic() >= end_s():
                    return False
                thread.join(_LOOK_S)
        return True

    def _stop_after(self, _task: object) -> None:
        self.stop()


async def is_set_within(event: asyncio.Event, timeout_s: float | None) -> bool:
    """Wait for `event`; return False after the timeout.

    In Python 3.11 `asyncio.wait_for` drops a cancellation that comes together with the result, and
    before 3.11.3 `asyncio.timeout` does not work in the cleanup of a cancelled task.
    """
    if timeout_s is None:
        return await event.wait()
    waiting = asyncio.ensure_future(event.wait())
    try:
        await asyncio.wait([waiting], timeout=timeout_s)
    finally:
        is_late = waiting.cancel()
    if is_late:
        await asyncio.wait([waiting])
    return not is_late


@asynccontextmanager
async def ending_nodes() -> AsyncIterator[None]:
    """Raise WorldFailed if the block, which ends the nodes, takes longer than `NODES_END_S`."""
    try:
        async with asyncio.timeout(NODES_END_S):
            yield
    except TimeoutError:
        raise WorldFailed(
            f"a node was killed, but has not ended after {NODES_END_S:g} s; check its host"
        ) from None
