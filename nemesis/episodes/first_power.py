"""The step ``first-power``: a power loss right after the first acknowledged write of a run.

It takes what a program has written in its first start and never synced, such as its identity or its
first log file. Only a run with this step leaves such files un-synced, so its world must know of the
step before the nodes start; `services_hit` tells it. See
`cluster.worlds.disks.mounted.first_files`. In such a run, the first power loss of each node of that
service takes these files, whichever step causes it.
"""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, cast

from reprise.cluster.node_names import service_of
from reprise.harness.checkers.run.episode_facts import FIRST_FILES_LOST
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.steps import FIRST_POWER, ROLES
from reprise.nemesis.targets import service_word


def services_hit(value: Mapping[str, Any], nodes: Sequence[str]) -> set[str]:
    """Return the services at which the steps of `value`, which were checked, have this fault."""

    def service_in(role: str) -> str:
        if role in ROLES:
            return service_of(value.get("order", nodes)[0])
        return service_of(role) if role in nodes else service_word(role)[0] or role

    steps = map(shlex.split, value["steps"])
    return {service_in(arguments[0]) for verb, *arguments in steps if verb == FIRST_POWER}


class FirstPower:
    """Executes the step ``first-power``."""

    def __init__(
        self, faults: Faults, episode: EpisodeState, await_writes: Callable[[str], Awaitable[bool]]
    ) -> None:
        self._faults, self._episode, self._await_writes = faults, episode, await_writes
        self._world = cast("Any", faults.world)

    async def first_power(self, nodes: Sequence[str]) -> None:
        """Cut the power after an acknowledged write: before it, a program has promised nothing."""
        if not await self._await_writes("1"):
            self._episode.done["is_cut_short"] = True  # so the list of faults tries it again
            return
        first_files = self._world.power_losses.first_files
        at_stake = self._world.startup.untrusted.difference(first_files)
        await self._faults.power(nodes)
        for node in nodes:
            if node in at_stake and (files := first_files.get(node)):
                message = (
                    f"{node} loses files of its first start: {len(files):,}, such as {files[0]}"
                )
                self._episode.saw(message, FIRST_FILES_LOST)
