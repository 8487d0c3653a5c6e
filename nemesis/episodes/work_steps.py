"""The steps of episodes (scripts of faults and waits) for applications that work in the background.

A *burst* lets clients go as fast as they can, so that the next fault meets a busy system. The
*backlog* is the work that was acknowledged and whose effect no read has shown yet, such as queued
jobs. The nemesis can wait until that work has begun, or until it is done.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import outage, signals_of
from reprise.cluster.worlds.time_spent import BACKLOG
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import MS_NS, Faults
from reprise.nemesis.episodes.waits import ClientProgress, wait_until

BURST_GAP_NS: Final = SECOND_NS // 500
POLL_GAP_NS: Final = SECOND_NS // 40
"""The time between two operations of a burst, and between reads that look for the start of work."""
STEP_NS: Final = 2 * SECOND_NS
"""The usual limit of a burst, and the longest wait for work to begin."""
WRITING_NS: Final = SECOND_NS
"""After so long a wait for earlier work, clients only read. New work would hide that it stands
still, and a slow worker would never catch up.
"""


class WorkSteps:
    """Executes the steps ``burst`` and ``await-busy``, and waits for the backlog."""

    def __init__(self, faults: Faults, clients: ClientProgress, episode: EpisodeState) -> None:
        self._world, self._faults, self._clients = faults.world, faults, clients
        self._episode = episode
        self._signals, self._settings = signals_of(self._world), settings_of(self._world)

    async def burst(self, count: str, time_ms: str = "") -> None:
        """Let clients go as fast as they can, until so many operations have succeeded, a node
        has ended, or a disk has begun to return errors.
        """
        clients, faults = self._clients, self._faults
        clients.count_from(self._world.now_ns())
        # An error that came before this burst must not end it, nor every later one.
        awaits_error = not faults.with_errors()

        def is_over() -> bool:
            if faults.has_ended() or (awaits_error and faults.with_errors()):
                return True
            return clients.writes + clients.reads >= int(count)

        limit_ns = int(time_ms) * MS_NS if time_ms else STEP_NS
        with self._pace(BURST_GAP_NS):
            await wait_until(self._world, is_over, limit_ns, 2 * BURST_GAP_NS)
        self._episode.saw(f"a burst of {clients.writes + clients.reads} operations", "bursts")
        if int(count) and limit_ns and not clients.writes + clients.reads:
            self._episode.step.failed("no operation succeeded")

    async def hurry(self, count: int) -> None:
        """Let clients go as fast as they can for so many operations, whatever becomes of them."""
        with self._pace(BURST_GAP_NS):
            await self._world.sleep(count * BURST_GAP_NS)

    async def await_busy(self) -> None:
        """Wait until the answers show that the backlog is being worked on."""
        with self._waiting(), self._pace(POLL_GAP_NS):
            self._only_read()
            await wait_until(self._world, lambda: self._changes() or self._is_done(), STEP_NS)

    async def earlier_work_is_done(self) -> bool:
        """Wait for the work that is acknowledged by now, as long as it makes progress."""
        world, signals = self._world, self._signals
        end_ns = world.now_ns() + max(self._settings.recovery_ns, self._settings.standstill_ns)
        with self._waiting(), signals.spent.on(BACKLOG):
            await wait_until(world, self._is_done, WRITING_NS)
            self._only_read()
            polling = self._while_it_progresses(end_ns)
            # Several reads share the thin load, and could not show their progress in time.
            is_thin = self._awaited() == 1
            await (outage(world, polling, BACKLOG) if is_thin else polling)
            # The load of a shrunk run may have no reads left.
            return self._is_done() or not any(backlog.answers for backlog in signals.backlogs)

    async def _while_it_progresses(self, end_ns: int) -> None:
        while not self._is_done() and self._world.now_ns() < end_ns:
            if not await self._makes_progress():
                return

    async def _makes_progress(self) -> bool:
        before = self._changes()

        def has_changed() -> bool:
            return self._changes() > before or self._is_done()

        return await wait_until(self._world, has_changed, self._settings.standstill_ns)

    def _awaited(self) -> int:
        return sum(len(backlog.awaited) for backlog in self._signals.backlogs)

    def _changes(self) -> int:
        return sum(backlog.changes for backlog in self._signals.backlogs)

    def _is_done(self) -> bool:
        return self._signals.has_failed or all(
            backlog.is_done() for backlog in self._signals.backlogs
        )

    def _only_read(self) -> None:
        for backlog in self._signals.backlogs:
            backlog.only_reads = True

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        for backlog in self._signals.backlogs:
            backlog.begin_wait(self._world.now_ns())
        try:
            yield
        finally:
            for backlog in self._signals.backlogs:
                backlog.end_wait()

    @contextmanager
    def _pace(self, gap_ns: int) -> Iterator[None]:
        self._signals.gap_ns = gap_ns
        try:
            yield
        finally:
            self._signals.gap_ns = 0
