"""The steps ``maintain`` and ``await-maintenance`` of episodes (scripts of faults and waits).

A maintenance operation is one that an operator would ask for, such as a snapshot or a compaction.
``maintain`` starts it at some nodes and does not wait, so that the next step can crash a node in
the middle of it. ``await-maintenance`` waits for its end.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import Any, cast

from reprise.cluster.requests import Reply, Request
from reprise.cluster.worlds.world import Programs
from reprise.nemesis.episodes.crashes import Crashes
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import wait_until


class MaintenanceSteps:
    """Executes the steps of maintenance. `limit_ns` returns how long an operation may take."""

    def __init__(
        self, faults: Faults, episode: EpisodeState, crashes: Crashes, limit_ns: Callable[[], int]
    ) -> None:
        self._world, self._faults, self._episode = faults.world, faults, episode
        self._crashes, self._limit_ns = crashes, limit_ns
        self._under_way = 0

    async def maintain(self, nodes: list[str], name: str) -> None:
        """Begin the operation at each of the nodes, and go on."""
        running = [node for node in nodes if self._world.running(node)]
        self._faults.note(running)
        self._crashes.enter(running, name)
        step, counts = self._episode.step, self._episode.done["counts"]
        errors: dict[str, str] = {}

        async def maintain_at(node: str) -> None:
            reply = await self._ask(node, name)
            self._under_way -= 1
            if reply.status == "ok":
                counts[f"maintenance {name}"] += 1
                return
            if isinstance(self._world, Programs):  # only their searches say what never succeeded
                counts[f"failed maintenance {name}"] += 1
            errors[node] = reply.message or reply.code
            if len(errors) == len(running):
                step.failed_at(errors)

        for node in running:
            self._under_way += 1
            self._world.spawn(maintain_at(node))

    async def await_maintenance(self) -> None:
        await wait_until(self._world, self.is_idle, self._limit_ns())

    def is_idle(self) -> bool:
        """Return whether all operations have ended."""
        return not self._under_way

    async def _ask(self, node: str, name: str) -> Reply:
        with closing(self._world.connect(node)) as connection:
            if isinstance(self._world, Programs):
                return cast(
                    "Reply", await cast("Any", connection).invoke(name, (), self._limit_ns())
                )
            request = Request(f"inspect.{name}", {}, self._faults.group)
            return await connection.call(request, self._limit_ns())
