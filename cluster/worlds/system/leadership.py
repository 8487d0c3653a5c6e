"""Tracks which node of a service is the leader, and since when, by asking the system's own hook
``leader``. The report shows that, and faults use it to aim at the leader or to wait for a new one.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable, Sequence

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.services import tells_leader
from reprise.cluster.systems.system import System
from reprise.cluster.trace import RoleChanged
from reprise.cluster.worlds.system.hooks import HookTimeout, ask_hook
from reprise.cluster.worlds.system.node import NodeSlot, role_of

_TIMEOUT_S = 0.5
_INTERVAL_S = 0.5


def names_of(answer: object) -> list[str]:
    """Return the names in an answer of `System.leader`: none, one, or one for each shard."""
    if isinstance(answer, str) or not isinstance(answer, Iterable):
        return [str(answer)] if answer else []
    return sorted(str(name) for name in answer if name)


class Leadership:
    """Asks a service for its leader, and records changes."""

    def __init__(
        self, system: System, slots: Sequence[NodeSlot], record: Callable[[RoleChanged], None]
    ) -> None:
        """`slots` are the nodes of the service."""
        self._system = system
        self._service = slots[0].service
        self._slots = {slot.name: slot for slot in slots}
        self._record = record
        self._known: dict[str, int] = {}
        """The nodes that led last, with their incarnations."""
        self._newest: list[str] = []
        self._ended = False
        self._timeout = ""
        """The error of a question that has timed out, unless a later one was answered."""

    async def leaders(self, among: Collection[str] | None = None) -> list[str]:
        """Return the nodes, of all or of those `among` these, that say that they lead.

        The newest leader is asked first: one that was cut off may still believe that it leads.
        """
        asked = self._slots if among is None else among
        names = sorted(asked, key=lambda name: name not in self._newest)
        nodes = [self._slots[name].node for name in names if self._slots[name].running]
        try:
            answer = await ask_hook(self._system, _TIMEOUT_S, "leader", self._service.leader, nodes)
            named = names_of(answer)
        except HookTimeout as late:
            self._timeout = f" ({late})"
            return []
        except Exception:  # noqa: BLE001 - during faults nobody may know the leader
            return []
        self._timeout = ""
        first_names = {self._slots[name].node.name: name for name in asked}
        return [first_names[name] for name in named if name in first_names]

    async def await_first(self, limit_s: float) -> None:
        """Wait for a leader, if the service tells who leads."""
        end_s = time.monotonic() + limit_s
        with named_wait(lambda: f"the first leader{self._timeout}"):
            while tells_leader(type(self._service)) and time.monotonic() < end_s:
                if await self.leaders():
                    return
                await asyncio.sleep(_INTERVAL_S / 10)

    def end(self) -> None:
        """Record nothing more: the nodes are stopped now."""
        self._ended = True

    async def update(self, among: Collection[str] | None = None) -> list[str]:
        """Return `leaders`, and record what has changed."""
        leaders = await self.leaders(among)
        if self._ended or (among is not None and not leaders):
            return leaders
        before = self._known
        self._known = {name: len(self._slots[name].incarnations) for name in leaders}
        if among is not None and len(before) > 1:  # those that were not asked lead other shards
            self._known |= {name: before[name] for name in before if name not in among}
        # A node that takes over a further shard becomes a leader again.
        gained = [name for name in self._newest if leaders.count(name) > self._newest.count(name)]
        self._newest = leaders or self._newest
        for name, incarnation in before.items():
            if self._known.get(name) != incarnation and self._slots[name].running:
                self._record(role_of(name, len(self._slots[name].incarnations), "follower"))
        for name, incarnation in self._known.items():
            if before.get(name) != incarnation or name in gained:
                self._record(role_of(name, incarnation, "leader"))
        return leaders

    async def watch(self) -> None:
        """Update again and again, if the service tells who leads."""
        while tells_leader(type(self._service)) and not self._ended:
            await self.update()
            await asyncio.sleep(_INTERVAL_S)
