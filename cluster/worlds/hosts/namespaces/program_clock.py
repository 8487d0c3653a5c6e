"""Injects clock faults into a running program: keeps the offset and the drift of a node's wall
clock, and applies them to each of its processes, also to new ones. `wall_clock` patches a single
process.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Callable

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.process import RunningProgram
from reprise.cluster.worlds.hosts.namespaces.wall_clock import (
    ClockError,
    is_set,
    require_patchable,
    set_clock,
    wait_stopped,
)

_WATCH_S = 0.05
"""How soon the clock of a process that was executed later is changed."""
_TRIES = 20


class ProgramClock:
    """What is wrong with the clock now; None: nothing."""

    def __init__(self) -> None:
        self.error: ClockError | None = None
        self._watcher: asyncio.Task[None] | None = None

    def set(self, offset_ns: int, drift_ppm: int) -> None:
        """Decide the error; zeros: none. Raises WorldMissing where clocks cannot be changed."""
        require_patchable()
        wrong = offset_ns or drift_ppm
        self.error = ClockError(offset_ns, drift_ppm, time.time_ns()) if wrong else None

    async def apply(
        self, program: RunningProgram, signals: asyncio.Lock, is_paused: Callable[[], bool]
    ) -> None:
        """Change the clocks of all processes, which are stopped for some ms."""
        async with signals:
            await asyncio.to_thread(_change, program, self.error, is_paused)

    def watch(
        self, program: RunningProgram, signals: asyncio.Lock, is_paused: Callable[[], bool]
    ) -> None:
        """Change the clocks of processes that execute another program from now on."""
        self.forget()
        if self.error is not None:
            watching = self._watch(program, signals, is_paused)
            self._watcher = asyncio.get_running_loop().create_task(watching)

    def forget(self) -> None:
        """Stop watching; the program has ended."""
        watcher, self._watcher = self._watcher, None
        if watcher is not None and not watcher.get_loop().is_closed():
            watcher.cancel()

    async def _watch(
        self, program: RunningProgram, signals: asyncio.Lock, is_paused: Callable[[], bool]
    ) -> None:
        while True:
            if not await asyncio.to_thread(lambda: all(map(is_set, program.members()))):
                await self.apply(program, signals, is_paused)
            await asyncio.sleep(_WATCH_S)


def _change(
    program: RunningProgram, error: ClockError | None, is_paused: Callable[[], bool]
) -> None:
    for _ in range(_TRIES):
        program.signal_all(signal.SIGSTOP)
        try:
            members = program.members()
            if wait_stopped(members):
                for pid in members:
                    set_clock(pid, error)
                return
        finally:
            if not is_paused():
                program.signal_all(signal.SIGCONT)
    raise WorldFailed("the program reads its clock all the time: it cannot be changed")
