"""The steps of episodes (scripts of faults and waits) that concern the members of a system.

``remove`` takes a node out of its cluster; when the nemesis later undoes that fault, the node is
added again with an empty disk, and ``await-start`` waits until it runs. After ``replace`` it is
added under a new name and address. ``await-members`` compares the nodes' lists of members.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from reprise.cluster.worlds.world import MemberChanges
from reprise.harness.checkers.run.episode_facts import NEW_NODES
from reprise.harness.checkers.run.member_agreement import mistake_in
from reprise.harness.runner.member_lists import compare_members
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.steps import NEW_MEMBERS, RESTORES_TO_NEW_NODES
from reprise.nemesis.episodes.waits import FailoverTimeout, wait_until


class MemberSteps:
    """Executes these steps."""

    def __init__(
        self, faults: Faults, episode: EpisodeState, failover_timeout: FailoverTimeout
    ) -> None:
        self._world, self._faults = faults.world, faults
        self._episode, self._failover_timeout = episode, failover_timeout
        self._new_names: set[str] = set()
        """Those under which a node has been seen to serve."""

    async def remove(self, nodes: Sequence[str], *, as_new: bool = False) -> None:
        """Remove the first node from the cluster; restoring it adds it with an empty disk."""
        if not self._faults.has_majority():
            return
        world = cast("MemberChanges", self._world)
        self._faults.note(nodes[:1], "down")
        if await world.remove_member(nodes[0], self._failover_timeout.limit_ns, as_new=as_new):
            self._episode.saw(f"{nodes[0]} is no member", "members removed")

    async def replace(self, nodes: Sequence[str]) -> None:
        """As `remove`, but the node is added under a new name and address."""
        await self.remove(nodes, as_new=True)

    def all_are_ready(self, nodes: Sequence[str]) -> None:
        """Count the new identities of `nodes`: each has just answered at its present address."""
        if self._world.capabilities.isdisjoint((NEW_MEMBERS, RESTORES_TO_NEW_NODES)):
            return
        for node in cast("Any", self._world).places():
            if node.first_name in nodes and node.name not in (node.first_name, *self._new_names):
                self._new_names.add(node.name)
                serves = f"{node.first_name} serves as {node.name} at {node.address}"
                self._episode.saw(serves, NEW_NODES)

    async def await_members(self) -> None:
        """Wait until the lists of members are right, unless a fault keeps a member from that."""
        if {*self._faults.out.values()} - {"down"}:
            return
        listed = await compare_members(self._world)
        if listed and mistake_in(listed):
            self._episode.saw("the lists of members are wrong, so no further fault begins")
            self._episode.done["is_overdue"] = True

    async def await_start(self, nodes: Sequence[str]) -> None:
        """Wait until the nodes run. One that was removed starts only once it has been added."""
        world, limit_ns = self._world, self._failover_timeout.limit_ns
        if not await wait_until(world, lambda: all(map(world.running, nodes)), limit_ns):
            self._episode.step.failed_at(dict.fromkeys(nodes, "it has not started"))
