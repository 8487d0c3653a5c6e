"""Membership changes for a system under test: removes a node from its cluster and adds it again, by
the *hooks* (methods) that the user has written for that.

A call of a hook that fails may still have taken effect. So each is repeated until it succeeds,
whatever faults come meanwhile, and a disk is wiped only once the cluster has let go of its node.
If it keeps failing in a cluster that works, the run ends with an error: only the user can tell a
wrong hook from a wrong store.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Any

from reprise.cluster.systems.system import System
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.real_time.event_loop import is_set_within
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.data_damage import DataDamage
from reprise.cluster.worlds.system.hooks import try_hook
from reprise.cluster.worlds.system.launcher import Launcher
from reprise.cluster.worlds.system.new_identities import NewIdentities
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.preparation import prepare
from reprise.cluster.worlds.system.processes import NodeProcesses
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

_AGAIN_S = 0.2


class MemberChanger:
    """Changes the members, one node at a time."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: WallTimeline,
        trace: TraceRecorder,
        thread: CallThread,
        launcher: Launcher,
        processes: NodeProcesses,
        damage: DataDamage,
        identities: NewIdentities,
    ) -> None:
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._trace = trace
        self._thread = thread
        self._launcher = launcher
        self._processes = processes
        self._damage = damage
        self._identities = identities
        self._first_call_ns = 0
        """CLOCK_MONOTONIC at which the newest hook was first called."""

    async def remove(self, node: str, timeout_ns: int, *, as_new: bool) -> bool:
        """See `MemberChanges`. The node is added again when somebody starts it."""
        if any(slot.wanted_back is not None for slot in self._slots.values()):
            return False
        slot, has_left, wanted = self._slots[node], asyncio.Event(), asyncio.Event()
        slot.wanted_back = wanted
        self._timeline.spawn(self._leave_and_join(slot, has_left, wanted, as_new=as_new))
        await is_set_within(has_left, timeout_ns / 1e9)
        if not has_left.is_set():
            wanted.set()
        return has_left.is_set()

    def is_hooks_failure(self, slot: NodeSlot) -> bool:
        """Return whether a hook is all that keeps a node from serving: since its first call
        clients were served, no node has failed, and the new member has not given up.
        """
        since_ns = self._first_call_ns
        serves = any(other.succeeded_ns > since_ns for other in self._slots.values())
        joiner = slot.name if slot.is_joining else ""
        has_exits = any(
            event.cause == "error" or (event.node == joiner and event.exit_code > 0)
            for event in self._trace.events
            if isinstance(event, Stopped) and self._timeline.start_ns + event.at_ns > since_ns
        )
        return bool(slot.changing) and serves and not has_exits

    async def _leave_and_join(
        self, slot: NodeSlot, has_left: asyncio.Event, wanted: asyncio.Event, *, as_new: bool
    ) -> None:
        name, slot.is_leaving = slot.name, True
        await self._until_done(self._system.remove_member, slot)
        slot.is_leaving, slot.is_out = False, True
        self._trace.record_fault("remove", name)
        await self._processes.kill(name)
        await self._damage.empty_disk(name)
        if as_new:
            await self._identities.give(slot)
        has_left.set()
        await wanted.wait()
        slot.node.rejoined = True
        await prepare(self._system, slot, self._thread)
        await self._until_done(self._system.add_member, slot)
        slot.is_out, slot.is_joining = False, True
        joins_as_learner = type(self._system).promote_member is not System.promote_member
        if joins_as_learner:
            self._trace.record_fault("add-learner", name)
            await self._launcher.launch([name])
            await self._until_done(self._system.promote_member, slot)
        slot.changing, slot.wanted_back = "", None
        self._trace.record_fault("add", name)
        if not joins_as_learner:
            await self._launcher.launch([name])

    async def _until_done(self, hook: Callable[..., Any], slot: NodeSlot) -> None:
        """Call `hook` with the other nodes that run, each time with another one first."""
        name, turn = hook.__name__.lstrip("_"), 0
        slot.changing, self._first_call_ns = f"{name} has not returned", time.monotonic_ns()
        while True:
            running = self._slots.running_nodes(slot.node.service)
            others = [node for node in running if node is not slot.node]
            if others:
                turn = (turn + 1) % len(others)
                members = [*others[turn:], *others[:turn]]
                if not (error := await try_hook(self._system, name, hook, slot.node, members)):
                    return
                slot.changing = f"{name} fails: {error}"
            await asyncio.sleep(_AGAIN_S)
