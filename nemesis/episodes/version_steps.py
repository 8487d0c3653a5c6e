"""The steps ``upgrade`` and ``downgrade`` of episodes (scripts of faults and waits).

They restart nodes, one after the other and under load, with the next or the previous version of the
program under test.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, cast

from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.world import Versions
from reprise.harness.checkers.run.episode_facts import DOWNGRADED, UPGRADED
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.upgrade import next_version

WRITES: Final = 5
"""So many writes go through each mix of versions."""


class VersionSteps:
    """Executes the steps ``upgrade`` and ``downgrade``. As in an operator's rolling upgrade, each
    node stops cleanly, and serves again before the next one does.
    """

    def __init__(
        self,
        faults: Faults,
        episode: EpisodeState,
        await_ready: Callable[[list[str]], Awaitable[None]],
        await_writes: Callable[[int], Awaitable[bool]],
    ) -> None:
        self._faults, self._episode = faults, episode
        self._await_ready, self._await_writes = await_ready, await_writes

    async def upgrade(self, nodes: Sequence[str]) -> None:
        """Give the nodes the next version."""
        await self._roll(nodes, 1, UPGRADED)

    async def downgrade(self, nodes: Sequence[str]) -> None:
        """Give the nodes the version before."""
        await self._roll(nodes, -1, DOWNGRADED)

    async def _roll(self, nodes: Sequence[str], step: int, counted: str) -> None:
        world = cast("Versions", self._faults.world)
        wanted = {
            node: next_version(world.versions, world.version_of(node), step) for node in nodes
        }
        changing = [node for node in nodes if wanted[node] != world.version_of(node)]
        if not changing:
            self._episode.step.cannot_work("there is no further version for its nodes")
        for node in changing:
            if not await self._stops_as_promised(node):
                await self._faults.restore([node])
                self._episode.step.cannot_work(
                    f"{node} did not stop cleanly in time, and keeps its version; "
                    "raise stop_timeout_s, or set upgrades_after_crash"
                )
                return
            world.set_version(node, wanted[node])
            await self._faults.restore([node])
            self._episode.saw(f"{node} runs {wanted[node]}", counted)
            await self._await_ready([node])
            if self._episode.is_stuck():
                return
            await self._await_writes(WRITES)

    async def _stops_as_promised(self, node: str) -> bool:
        """Stop `node`, which is killed if that takes too long; return whether another version must
        start on what is left.
        """
        world = cast("Any", self._faults.world)
        began_ns = world.now_ns()
        await self._faults.stop([node])
        ends = [
            event
            for event in world.trace()
            if isinstance(event, Stopped) and event.at_ns >= began_ns
        ]
        was_killed = any((stop.node, stop.cause) == (node, "kill") for stop in ends)
        return not was_killed or world.system.upgrades_after_crash
