"""The waits of the step ``await-calm``, which ends an episode (a script of faults and waits).

A *calm* is a time without any fault. Once the nemesis has undone the faults of an episode, it waits
here until clients are served again at every node. What is still refused after the recovery timeout
goes into the completion of the episode, where the checkers find it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import signals_of
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.refusals import RefusalWatch, Refused
from reprise.nemesis.episodes.waits import REACTION_NS, ClientProgress, wait_until
from reprise.nemesis.ready import ReadyChecks


class CalmWaits:
    """The parts of ``await-calm``. `work_ns` is the time for work that a step waits for."""

    def __init__(
        self, faults: Faults, clients: ClientProgress, episode: EpisodeState, work_ns: int
    ) -> None:
        self._world, self._faults, self._clients = faults.world, faults, clients
        self._episode, self._work_ns = episode, work_ns
        self._signals, self._settings = signals_of(self._world), settings_of(self._world)

    def gap_ns(self) -> int:
        """Return how long held writes and calls that hang may keep clients from a new attempt."""
        timeout_s: float = cast("Any", self._world).system.timeout_s
        return self._work_ns + round(2 * timeout_s * SECOND_NS)

    async def outlast(self, refusals: RefusalWatch, nodes: list[str], calm_ns: int) -> None:
        """Wait until clients are refused no more; record what lasts for the recovery timeout."""
        world, signals, gap_ns = self._world, self._signals, self.gap_ns()

        def lasting() -> dict[Refused, str]:
            return {} if signals.has_failed else refusals.lasting(nodes, world.now_ns() - gap_ns)

        def is_served() -> bool:
            return self._clients.writes > 0 and self._clients.served_at.keys() >= {*nodes}

        # A failed run does not wait here. But it is not stuck either: its nodes may only be slow,
        # and its last reads may show a second finding.
        if not is_served() and not signals.has_failed:
            self._episode.saw("clients were not served, with no fault in force", "waits in vain")
            # Calls that hang have not failed yet.
            await wait_until(world, lambda: is_served() or lasting(), gap_ns)
        if not lasting() or broken_at(world.trace()):  # a broken node may own the data
            return
        recovery_ns = self._settings.recovery_ns
        limit_ns = recovery_ns + cast("ReadyChecks", world).grace_ns(recovery_ns)
        await self.let_catch_up(lambda: not lasting(), calm_ns + limit_ns - world.now_ns())
        # A short timeout may end in a gap. An old failure proves nothing, so the next try decides.
        recent_ns = world.now_ns() - min(gap_ns, limit_ns // 4)

        def confirmed() -> dict[Refused, str]:
            return {} if signals.has_failed else refusals.lasting(nodes, recent_ns)

        await wait_until(world, lambda: confirmed() or not lasting(), gap_ns)
        if refused := confirmed():
            self._episode.done["refused"] = [[*what, error] for what, error in refused.items()]

    async def let_catch_up(self, served: Callable[[], bool], limit_ns: int) -> None:
        """Wait until all nodes have `served`. If that takes long, writes are mostly held: clients
        write as fast as the other nodes apply, so a node that is behind would never gain on them.
        """
        world = self._world
        if "hold-writes" not in world.capabilities or limit_ns <= self._work_ns:
            await wait_until(world, served, limit_ns)
            return
        end_ns, open_ns = world.now_ns() + limit_ns, self._work_ns
        while not await wait_until(world, served, open_ns) and world.now_ns() < end_ns:
            await self._faults.hold_writes()
            await wait_until(world, served, min(self._work_ns, end_ns - world.now_ns()))
            await self._faults.release()
            open_ns = REACTION_NS
