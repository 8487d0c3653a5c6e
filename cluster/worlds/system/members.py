"""Removes a node of a system from its cluster and adds it again, by the system's own hooks.

A call of a hook that fails may still have taken effect. So each is repeated until it succeeds,
whatever faults come meanwhile, and a disk is wiped only once the cluster has let go of its node.
If it keeps failing in a cluster that works, the run ends with an error: only the user can tell a
wrong hook from a wrong store.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from reprise.cluster.systems.system import System
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.real_time.event_loop import is_set_within
from reprise.cluster.worlds.system.faults import HostFaults
from reprise.cluster.worlds.system.hooks import try_hook
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.preparation import prepare

_AGAIN_S = 0.2


class Members(HostFaults):
    """The part of `cluster.worlds.system.world.SystemWorld` that changes the members."""

    def __init__(
        self, system: System, nodes: Sequence[str], hosts: SystemHosts, folder: Path
    ) -> None:
        super().__init__(system, nodes, hosts, folder)
        self._change: asyncio.Event | None = None
        """While a node leaves, is out or joins: set once it is wanted back."""
        self._changing = ""
        self._first_call_ns = 0
        """CLOCK_MONOTONIC at which the newest hook was first called."""

    async def remove_member(self, node: str, timeout_ns: int) -> bool:
        """See `MemberChanges`."""
        if self._change is not None:
            return False
        self._changing, self._change, has_left = node, asyncio.Event(), asyncio.Event()
        self.spawn(self._leave_and_join(self._slots[node], has_left, self._change))
        await is_set_within(has_left, timeout_ns / 1e9)
        if not has_left.is_set():
            self._change.set()
        return has_left.is_set()

    async def launch(self, nodes: Sequence[str], **changes: Any) -> None:
        """See `Programs`. A node that was removed starts later, once it has been added."""
        if self._change is not None and self._changing in nodes:
            self._change.set()
        await super().launch([one for one in nodes if not self._slots[one].is_out], **changes)

    def _is_hooks_failure(self, slot: NodeSlot) -> bool:
        """Return whether a hook is all that keeps a node from serving: since its first call
        clients were served, no node has failed, and the new member has not given up.
        """
        since_ns = self._first_call_ns
        serves = any(other.succeeded_ns > since_ns for other in self._slots.values())
        joiner = slot.node.name if slot.is_joining else ""
        has_exits = any(
            event.cause == "error" or (event.node == joiner and event.exit_code > 0)
            for event in self._trace
            if isinstance(event, Stopped) and self.start_ns + event.at_ns > since_ns
        )
        return bool(slot.changing) and serves and not has_exits

    async def _leave_and_join(
        self, slot: NodeSlot, has_left: asyncio.Event, wanted: asyncio.Event
    ) -> None:
        name, slot.is_leaving = slot.node.name, True
        await self._until_done(self.system.remove_member, slot)
        slot.is_leaving, slot.is_out = False, True
        self._fault("remove", name)
        await self.kill(name)
        await self._empty_disk(name)
        has_left.set()
        await wanted.wait()
        slot.node.rejoined = True
        await prepare(self.system, slot, self._thread)
        await self._until_done(self.system.add_member, slot)
        slot.is_out, slot.is_joining = False, True
        joins_as_learner = type(self.system).promote_member is not System.promote_member
        if joins_as_learner:
            self._fault("add-learner", name)
            await self.launch([name])
            await self._until_done(self.system.promote_member, slot)
        slot.changing, self._change = "", None
        self._fault("add", name)
        if not joins_as_learner:
            await self.launch([name])

    async def _until_done(self, hook: Callable[..., Any], slot: NodeSlot) -> None:
        """Call `hook` with the other nodes that run, each time with another one first."""
        name, turn = hook.__name__.lstrip("_"), 0
        slot.changing, self._first_call_ns = f"{name} has not returned", time.monotonic_ns()
        while True:
            others = [one for one in self._running_nodes(slot.node.service) if one is not slot.node]
            if others:
                turn = (turn + 1) % len(others)
                members = [*others[turn:], *others[:turn]]
                if not (error := await try_hook(self.system, name, hook, slot.node, members)):
                    return
                slot.changing = f"{name} fails: {error}"
            await asyncio.sleep(_AGAIN_S)
