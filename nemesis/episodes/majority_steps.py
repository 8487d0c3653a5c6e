"""The step ``await-majority`` of episodes (scripts of faults and waits).

While faults keep only a minority of the nodes out, the others must take writes. The nemesis waits
here, with its faults still in force, until a write succeeds or the recovery timeout is over. It
gives no verdict: `harness.checkers.run.majority` judges that time from the history.
"""

from __future__ import annotations

from typing import Any, cast

from reprise.cluster.worlds.run_signals import signals_of
from reprise.harness.runner.timeouts import recovery_limits
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import ClientProgress, wait_until


class MajoritySteps:
    """Executes the step ``await-majority``."""

    def __init__(self, faults: Faults, clients: ClientProgress, episode: EpisodeState) -> None:
        self._faults, self._clients, self._episode = faults, clients, episode
        self._world = cast("Any", faults.world)

    async def await_majority(self) -> None:
        """Wait until a write succeeds, or each node has failed one after the recovery timeout."""
        faults, world, clients = self._faults, self._world, self._clients
        limit_ns = recovery_limits(world.system, world.first_start_ns).rejoin_ns

        def is_over() -> bool:
            return clients.writes > 0 or signals_of(world).has_failed or not faults.has_majority()

        def all_have_failed() -> bool:
            return clients.unserved_at.keys() >= {*faults.serving()}

        await faults.release()
        clients.count_from(world.now_ns())
        if await wait_until(world, lambda: is_over() or all_have_failed(), limit_ns):
            await wait_until(world, is_over, limit_ns + world.grace_ns(limit_ns))
        if not is_over():
            clients.unserved_at.clear()
            await wait_until(world, lambda: is_over() or all_have_failed(), limit_ns)
        self._episode.saw("a majority serves" if clients.writes else "no write was acknowledged")
