"""The steps ``remove`` and ``await-start`` of episodes (scripts of faults and waits).

They test the membership changes of a system. ``remove`` takes a node out of its cluster; when the
nemesis later undoes that fault, the node is added again with an empty disk, and ``await-start``
waits until it runs.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from reprise.cluster.worlds.world import MemberChanges
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import FailoverTimeout, wait_until


class MemberSteps:
    """Executes the steps ``remove`` and ``await-start``."""

    def __init__(
        self, faults: Faults, episode: EpisodeState, failover_timeout: FailoverTimeout
    ) -> None:
        self._world, self._faults = faults.world, faults
        self._episode, self._failover_timeout = episode, failover_timeout

    async def remove(self, nodes: Sequence[str]) -> None:
        """Remove the first node from the cluster; restoring it adds it with an empty disk."""
        if not self._faults.has_majority():
            return
        world = cast("MemberChanges", self._world)
        self._faults.note(nodes[:1], "down")
        if await world.remove_member(nodes[0], self._failover_timeout.limit_ns):
            self._episode.saw(f"{nodes[0]} is no member", "members removed")

    async def await_start(self, nodes: Sequence[str]) -> None:
        """Wait until the nodes run. One that was removed starts only once it has been added."""
        world, limit_ns = self._world, self._failover_timeout.limit_ns
        if not await wait_until(world, lambda: all(map(world.running, nodes)), limit_ns):
            self._episode.step.failed_at(dict.fromkeys(nodes, "it has not started"))
