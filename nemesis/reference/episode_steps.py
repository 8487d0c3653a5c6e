"""The steps of episodes (scripts of faults and waits) that only the reference cluster, Reprise's
own Raft store, has: named crash points, changes of members, a transfer of leadership, and damage to
its log.

No request waits for its outcome, so that the next fault can come while it is on its way.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Any, Final, cast

from reprise.cluster.requests import CrashOrder, Reply, Request
from reprise.cluster.worlds.damage import DamageImpossible
from reprise.cluster.worlds.world import FileDamage, FileFaults, SpareNodes
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.crashes import Crashes
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.runner import EpisodeNemesis
from reprise.nemesis.episodes.waits import wait_until
from reprise.nemesis.members import first_members
from reprise.nemesis.reference.point_names import points_matching
from reprise.nemesis.targets import leader_of

_ASK_NS: Final = SECOND_NS // 25
_RETRY_NS: Final = SECOND_NS // 200
TAIL_BYTES: Final = 512
"""The end of a log stays whole: damage there cannot be told from a write that a crash tore."""


class EpisodeNemesisOnReference(EpisodeNemesis):
    """Carry out episodes that may have these steps."""

    def __init__(self) -> None:
        super().__init__(ReferenceSteps)


class ReferenceSteps(Crashes):
    """Each verb is the method with its name."""

    def __init__(self, faults: Faults, episode: EpisodeState) -> None:
        super().__init__(faults)
        self._episode = episode
        self._spares_used: list[str] = []

    async def arm_point(self, nodes: list[str], how: Any, pattern: str, nth: str) -> None:
        """Arm all crash points that match; the first that is reached fires."""
        await self.disarm()
        self._armed, self._how, self._pattern = [*nodes], how, pattern
        group = self._faults.group
        for node in nodes:
            for point in points_matching(pattern):
                order = CrashOrder(point=point, nth=max(1, int(nth)), action=how, group=group)
                await self._faults.world.arm(node, order)

    async def disarm(self) -> None:
        """See `Crashes`."""
        armed, self._armed = self._armed, []
        for node in armed:
            await self._faults.world.disarm(node)
            if not self._faults.world.running(node):
                self._faults.note([node], "down")

    async def _fired_at(self, node: str) -> str:
        return "" if self._faults.world.running(node) else f"point {self._pattern}"

    async def change(self, nodes: list[str], kind: str) -> None:
        """Ask for a change of members as soon as one of `nodes` leads, and again while it is
        refused.
        """
        world = self._faults.world

        async def asked() -> bool:
            leader = await leader_of(world, self._faults.group, nodes)
            state = await world.inspect(leader, self._faults.group) if leader else None
            change = state and await self._choose(kind, leader, state["configuration"])
            if not (state and change):
                return bool(state) or not self._faults.has_majority()
            body = {**change, "expected_index": state["configuration"]["index"]}
            reply = await self._ask(leader, "change", body)
            if reply.status != "refused":
                self._spares_used += change.get("adds", [])
                message = " and ".join(f"{verb} {names[0]}" for verb, names in change.items())
                self._episode.saw(f"{leader} {message}", "changes of members")
            return reply.status != "refused"

        elects = {*nodes} - {*self._faults.out}
        await wait_until(world, asked, SECOND_NS if elects else 2 * _ASK_NS, _RETRY_NS)

    async def _choose(
        self, kind: str, leader: str, configuration: dict[str, Any]
    ) -> dict[str, list[str]]:
        """Return the change of this `kind`, or else a new learner, or nothing.

        More than half of the first members stay, because clients know no others.
        """
        world, voters = self._faults.world, configuration["voters"]
        first = first_members(world)
        can_spare = 2 * (len({*first} & {*voters}) - 1) > len(first)
        order = [leader] if kind == "leave" else [*self._faults.members, *voters]
        leaving = [
            node
            for node in order
            if node in voters and (node == leader) == (kind == "leave")
            if can_spare or node not in first
        ]
        change = {
            "promotes": configuration["learners"][:1] if kind in ("promote", "replace") else [],
            "removes": leaving[:1] if kind in ("remove", "leave", "replace") else [],
        }
        if any(change.values()):
            return {verb: names for verb, names in change.items() if names}
        for spare in world.nodes:
            if spare not in (*first, *self._spares_used):
                await cast("SpareNodes", world).start_spare(spare)
                return {"adds": [spare]}
        return {}

    async def hand_over(self, nodes: list[str]) -> None:
        """Ask the leader to let the first node lead."""
        leader = await self._faults.leader()
        if not leader:
            self._episode.step.failed("no node leads")
            return
        reply = await self._ask(leader, "transfer", {"target": nodes[0]})
        if reply.status == "refused" and leader != nodes[0]:
            self._episode.step.failed(reply.message or reply.code)

    async def damage_log(self, nodes: Sequence[str], seed: str) -> None:
        """Kill the nodes, and invert a bit in their logs."""
        self._episode.step.makes_own_faults()
        await self._faults.kill(nodes)
        path = f"g{self._faults.group}/wal"
        damage = FileDamage(kind="flip", path=path, seed=int(seed), spared_bytes=TAIL_BYTES)
        errors = {}
        for node in nodes:
            try:
                await cast("FileFaults", self._faults.world).damage(node, damage)
            except DamageImpossible as error:  # its log is too short
                errors[node] = str(error)
            else:
                self._faults.damaged.append(node)
                self._episode.saw(f"a bit inverted in {path}", "damaged")
        if len(errors) == len(nodes):
            self._episode.step.failed_at(errors)

    async def _ask(self, node: str, what: str, body: dict[str, Any]) -> Reply:
        with closing(self._faults.world.connect(node)) as connection:
            request = Request(f"membership.{what}", body, self._faults.group)
            return await connection.call(request, _ASK_NS)
