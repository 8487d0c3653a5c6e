"""The step ``await-agreement`` of episodes (scripts of faults and waits): compare the replicas.

It holds back the clients' writes, asks each node for its own copy of the data, and waits until all
are equal. This happens between faults, because a later restart or snapshot could repair a replica
that has diverged. The comparison goes into the episode's completion, and
`harness.checkers.run.node_agreement` judges it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final, cast

from reprise.cluster.requests import BAD_REPLY, Reply, ok
from reprise.cluster.worlds.run_settings import settings_of
from reprise.cluster.worlds.run_signals import signals_of
from reprise.harness.checkers.run.node_agreement import (
    COMPARED,
    NEVER_AT_REST,
    NUDGED,
    differ_at_rest,
)
from reprise.harness.generator import SECOND_NS
from reprise.harness.runner.node_states import (
    AGAIN_NS,
    Connections,
    comparison,
    connected,
    in_step,
    keep_changing,
    new_writes,
    observations,
    with_wrong_data,
    write_last,
)
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import POLL_NS, ClientProgress, wait_until
from reprise.nemesis.process import at_once
from reprise.nemesis.ready import AwaitedNodes

NUDGE_NS: Final = 3 * SECOND_NS
"""Nodes that have differed for so long get one more write, see `write_last`."""


class ReplicaSteps:
    """Executes the step ``await-agreement``."""

    def __init__(self, faults: Faults, clients: ClientProgress, episode: EpisodeState) -> None:
        self._world, self._faults, self._clients = faults.world, faults, clients
        self._episode = episode
        self._settings, self._signals = settings_of(self._world), signals_of(self._world)
        self._stores = [*self._settings.replicas]
        """The nodes of each store. One that cannot be judged is not waited for a second time."""

    def compares(self, node: str) -> bool:
        """Return whether `node` is compared with its peers."""
        return any(node in nodes for nodes in self._stores)

    async def await_agreement(self) -> None:
        """Hold the writes, and wait until the replicas that no fault keeps out are equal."""
        if self._stores:
            await self._faults.hold_writes()
        for store in [*self._stores]:
            nodes = [member for member in store if member not in self._faults.out]
            with connected(self._world, [*filter(self._world.running, nodes)]) as connections:
                found = await self._polled(connections) if len(connections) > 1 else None
            if found is not None:
                self._record(store, found)

    def _record(self, store: Sequence[str], found: Mapping[str, Any]) -> None:
        self._episode.done.setdefault(COMPARED, []).append(found)
        if differ_at_rest(found):
            self._episode.saw("the replicas differ, so no further fault begins")
            self._episode.done["is_overdue"] = True
            self._signals.differing_replicas.update(found["held"])
        elif found["differing"] or found["silent"]:
            self._episode.saw("the replicas cannot be compared")
            self._stores.remove(tuple(store))
        else:
            self._episode.saw(f"{', '.join(found['held'])} agree")

    async def _polled(self, connections: Connections) -> dict[str, Any] | None:
        """Return the last comparison; None if the run has failed for another reason meanwhile."""
        world, waiting = self._world, cast("AwaitedNodes", self._world)
        began_ns = waiting.awaited_since_ns = world.now_ns()
        limit_ns, pause_ns, is_nudged = self._settings.agree_ns, POLL_NS, False
        found: dict[str, Any] = {}
        may_write = self._settings.may_write_keys
        test = in_step(
            world, connections, new_writes(connections) if may_write else self._load_once
        )
        while not self._signals.has_failed:
            late_ns = world.now_ns() - began_ns - limit_ns
            replies = await self._states(connections)
            before, found = found, comparison({node: _as_state(replies[node]) for node in replies})
            found |= {"at_ns": began_ns, "waited_ns": world.now_ns() - began_ns}
            is_over = late_ns >= 0 and late_ns >= waiting.grace_ns(limit_ns)
            if is_over or not (found["differing"] or found["silent"]):
                waiting.awaited = {}
                found |= {NUDGED: is_nudged, NEVER_AT_REST: keep_changing(before, found)}
                return found | await observations(world, connections, found, may_write=may_write)
            waiting.awaited = {", ".join(connections): "they do not hold the same"}
            if is_nudged and (wrong := await with_wrong_data(world, connections, test)):
                waiting.awaited = {}
                return wrong | {"at_ns": began_ns, "waited_ns": world.now_ns() - began_ns}
            if not is_nudged and found["waited_ns"] >= min(NUDGE_NS, limit_ns // 2):
                is_nudged = await self._nudge(connections)
            await world.sleep(pause_ns)
            pause_ns = min(2 * pause_ns, AGAIN_NS)
        waiting.awaited = {}
        return None

    async def _states(self, connections: Connections) -> dict[str, Reply]:
        """Ask all nodes at once, so that work in the background changes little in between."""
        replies: dict[str, Reply] = {}

        async def ask(node: str) -> None:
            limit_ns = self._settings.agree_ns
            replies[node] = await connections[node].invoke("local_state", (), limit_ns)

        await at_once(self._world, ask, [*connections])
        return {node: replies[node] for node in connections}

    async def _nudge(self, connections: Connections) -> bool:
        """Make a write. One of the load might overwrite what differs, so it is the last resort."""
        if self._settings.may_write_keys:
            return await write_last(connections.values(), NUDGE_NS)
        await self._load_once()
        return True

    async def _load_once(self) -> bool:
        """Let the load go on until a write has succeeded, and return whether one has."""
        self._clients.count_from(self._world.now_ns())
        await self._faults.release()
        has_written = await wait_until(self._world, lambda: self._clients.writes, NUDGE_NS)
        await self._faults.hold_writes()
        return has_written


def _as_state(reply: Reply) -> Reply:
    """An answer that nobody wrote is a state like no other."""
    return ok(reply.message) if reply.code == BAD_REPLY else reply
