"""Calls a method of the user's system or client from the event loop. A coroutine is awaited; a
method that blocks runs in a `CallThread`.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from queue import SimpleQueue
from threading import Thread
from typing import Any

from reprise.cluster.systems.missing_library import with_remedy


class ProcessExit(Exception):
    """A call raised something that ends a process, such as SystemExit."""


class CallThread:
    """A thread that runs blocking calls one after the other.

    It is a daemon thread: a call that never returns does not keep the harness from ending.
    """

    def __init__(self) -> None:
        self._calls: SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None]
        self._calls = SimpleQueue()
        self._thread: Thread | None = None
        self.turn = asyncio.Lock()
        """For callers whose time limit must begin only with their call."""

    def run(self, function: Callable[[], Any]) -> asyncio.Future[Any]:
        """Return a future for the result of `function`."""
        if self._thread is None:
            self._thread = Thread(target=self._serve, name="client", daemon=True)
            self._thread.start()
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._calls.put((future, function))
        return future

    def close(self) -> None:
        """End the thread after its current call."""
        self._calls.put(None)

    def _serve(self) -> None:
        while (item := self._calls.get()) is not None:
            future, function = item
            result, error = None, None
            try:
                result = function()
            except BaseException as raised:  # noqa: BLE001 - raised again where the call was made
                error = raised
            try:
                future.get_loop().call_soon_threadsafe(_finish, future, result, error)
            except RuntimeError:
                return  # the event loop is closed: nobody waits any more


def _finish(future: asyncio.Future[Any], result: Any, error: BaseException | None) -> None:
    if future.done():
        return
    if isinstance(error, StopIteration):
        error = RuntimeError(f"the call raised {error!r}")  # a future cannot carry a StopIteration
    if error is not None:
        future.set_exception(error)
    else:
        future.set_result(result)


async def call(thread: CallThread, function: Callable[..., Any], *arguments: Any) -> Any:
    """Call `function` and return its result; one that is no coroutine function runs in `thread`."""
    try:
        with with_remedy():
            if inspect.iscoroutinefunction(function):
                return await function(*arguments)
            result = await thread.run(lambda: function(*arguments))
            return await result if inspect.isawaitable(result) else result
    except (Exception, asyncio.CancelledError, KeyboardInterrupt, GeneratorExit):
        raise
    except BaseException as error:  # noqa: BLE001 - the event loop would end without a word
        message = (
            f"the client crashed the process with {error!r}; it must raise an Exception instead"
        )
        raise ProcessExit(message).with_traceback(error.__traceback__) from None
