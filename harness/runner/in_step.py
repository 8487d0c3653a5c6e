"""While replicas differ, tell one with wrong data from one that is only behind, so that the wait
for equal replicas can end early. This works in a store with one ordered log.

A node that has applied the newest write has applied all others. What it reports of its data may be
a checksum, so that shows only in its timing: it is *in step* if its state changes with each of
several new writes, and never in between.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from reprise.cluster.requests import Reply
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.node_agreement import differences
from reprise.harness.generator import SECOND_NS

_FIRST_NS: Final = SECOND_NS
"""Most replicas that are behind catch up sooner."""
_FOLLOW_NS: Final = 3 * SECOND_NS // 2
_POLL_NS: Final = SECOND_NS // 25
_PAUSES: Final = (2, 4, 2, 4)
"""The pause after each write, as a multiple of the time in which the nodes have followed it. A node
that catches up at a pace of its own cannot be in step with both lengths.
"""
_LAST_PAUSE_NS: Final = 3 * SECOND_NS
"""Longer than a usual heartbeat: a leader may send a few entries with each, and with each write."""

Held = Mapping[str, Any]


class InStep:
    """Serves one wait for equal nodes. `ask` returns what they hold, and `write` makes a write."""

    def __init__(
        self,
        world: World,
        ask: Callable[[], Awaitable[Mapping[str, Reply]]],
        write: Callable[[], Awaitable[bool]],
    ) -> None:
        self._world, self._ask, self._write = world, ask, write
        self._began_ns = world.now_ns()
        self._due_ns = self._began_ns + _FIRST_NS

    async def differ_for_good(self) -> bool:
        """Return whether all nodes have applied the newest write, and yet differ.

        This looks ever less often, since many writes might cure a replica that is stuck.
        """
        if self._world.now_ns() < self._due_ns:
            return False
        is_certain = await self._follow_all_writes()
        self._due_ns = 2 * self._world.now_ns() - self._began_ns
        return is_certain

    async def _follow_all_writes(self) -> bool:
        held, earlier = await self._held(), list[Any]()
        for pause in _PAUSES:
            began_ns = self._world.now_ns()
            earlier += held.values()
            if not _differ(held) or not await self._write() or not await self._all_change(held):
                return False
            await self._world.sleep(2 * _POLL_NS)  # one write may take a node several steps
            held = await self._held()
            await self._world.sleep(pause * (self._world.now_ns() - began_ns))
            # Some nodes learn only from the next write what is committed.
            is_behind = any(_is_same(state, old) for state in held.values() for old in earlier)
            if is_behind or not await self._is_at_rest(held):
                return False
        await self._world.sleep(_LAST_PAUSE_NS)
        return _differ(held) and await self._is_at_rest(held)

    async def _is_at_rest(self, before: Held) -> bool:
        now = await self._held()
        return now.keys() == before.keys() and not _changed(before, now)

    async def _all_change(self, before: Held) -> bool:
        end_ns = self._world.now_ns() + _FOLLOW_NS
        while _changed(before, await self._held()) != before.keys():
            if self._world.now_ns() >= end_ns:
                return False
            await self._world.sleep(_POLL_NS)
        return True

    async def _held(self) -> Held:
        """Return what the nodes hold; nothing if one does not answer."""
        replies = await self._ask()
        if any(reply.status != "ok" for reply in replies.values()):
            return {}
        return {node: reply.value for node, reply in replies.items() if reply.value is not None}


def _differ(held: Held) -> bool:
    return bool(differences(held)["differing"])


def _is_same(state: Any, other: Any) -> bool:
    return not _differ({"one": state, "other": other})


def _changed(before: Held, now: Held) -> set[str]:
    return {node for node in before.keys() & now.keys() if not _is_same(before[node], now[node])}
