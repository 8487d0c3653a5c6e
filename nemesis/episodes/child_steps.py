"""The steps ``kill-process`` and ``kill-child`` of episodes (scripts of faults and waits).

Both kill one child process of a node, such as a worker of a pool, and leave the node's main process
running. The nemesis then gives the node a moment to react.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import cast

from reprise.cluster.worlds.world import Child, Programs
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import REACTION_NS, wait_until


class ChildSteps:
    """Executes the steps ``kill-process`` and ``kill-child``."""

    def __init__(self, faults: Faults, episode: EpisodeState) -> None:
        self._world, self._faults, self._episode = faults.world, faults, episode

    async def kill_process(self, nodes: list[str], seed: str) -> None:
        """Kill the child that `seed` picks."""
        if not await self._kill(nodes, lambda children: [children[int(seed) % len(children)]]):
            self._episode.failed_at(nodes, "no node has a second process")

    async def kill_child(self, nodes: list[str], number: str) -> None:
        """Kill the child with this number."""

        def numbered(children: Sequence[Child]) -> list[Child]:
            return [child for child in children if child.number == int(number)]

        if not await self._kill(nodes, numbered):
            self._episode.failed_at(nodes, f"no node has a child {number}")

    async def _kill(self, nodes: list[str], choose: Callable[[list[Child]], list[Child]]) -> bool:
        """Kill a child at the first node that has one to choose. It may live for one job only."""
        world = cast("Programs", self._world)

        def has_killed() -> bool:
            for node in nodes:
                children = world.children(node)
                for child in choose(children) if children else ():
                    if world.kill_child(node, child):
                        self._faults.note([node])
                        name = f"child {child.number} ({child.command})"
                        self._episode.saw(f"{name} of {node} was killed")
                        return True
            return False

        if has_fired := await wait_until(self._world, has_killed, REACTION_NS):
            await self._world.sleep(REACTION_NS)
        return has_fired
