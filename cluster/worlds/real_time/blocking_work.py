"""Runs blocking code in a thread, and lets it call the coroutines of hosts in the event loop. After
Ctrl-C it has the same time limits as a run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, wait
from contextlib import ExitStack
from typing import Any, TypeVar

from reprise.cluster.worlds.real_time.timeline import WallTimeline

Result = TypeVar("Result")
_LOOK_S = 0.1


class BlockingWork(WallTimeline):
    """Runs one function in a thread, and its coroutines in the event loop."""

    def __init__(self) -> None:
        super().__init__()
        self._undo = ExitStack()

    def carry_out(self, work: Callable[[BlockingWork, ExitStack], Result]) -> Result:
        """Return the result of `work`, which gets this object and a stack for its cleanup."""
        results = []

        async def main() -> None:
            results.append(await asyncio.to_thread(work, self, self._undo))
            self._close_unless_cancelled()

        self.run(main())
        return results[0]

    def wait_for(self, coroutine: Coroutine[Any, Any, Result]) -> Result:
        """In the work: return the result of a coroutine. Raises CancelledError after Ctrl-C."""
        if self._loop is None or self._interrupts.came:
            coroutine.close()
            raise CancelledError
        future = asyncio.run_coroutine_threadsafe(coroutine, self._loop)
        while not wait([future], _LOOK_S).done:
            if self._interrupts.came:
                raise CancelledError
        return future.result()

    def _close(self) -> None:
        self._undo.close()
