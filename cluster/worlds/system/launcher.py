"""Starts the processes of the nodes of a system under test, for the first time and after each
crash.

Readiness may need a quorum, so a start returns when the process runs.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.hooks import run_hook
from reprise.cluster.worlds.system.network import NodeNetwork
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.preparation import start_order
from reprise.cluster.worlds.system.process_starter import ProcessStarter
from reprise.cluster.worlds.system.progress import RunProgress
from reprise.cluster.worlds.system.timeline import SystemTimeline

IN_ORDER_WAIT_S = 3.0
"""The least time for which the restart of a system with `in_order` waits for a node."""


class Launcher:
    """Starts nodes by their services, with the hooks of the system around each start."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: SystemTimeline,
        progress: RunProgress,
        thread: CallThread,
        network: NodeNetwork,
        starter: ProcessStarter,
        *,
        before_launch: Callable[[Sequence[str]], Sequence[str]],
    ) -> None:
        """`before_launch` gets the nodes that were asked for, and returns those to start."""
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._progress = progress
        self._thread = thread
        self._network = network
        self._starter = starter
        self._before_launch = before_launch
        self._starting = asyncio.Lock()
        """Held while nodes are started, so that `System.recover` is called once."""

    async def start_together(self, nodes: Sequence[str], **changes: Any) -> None:
        """Like `launch`, but let a node serve that has not since its last start.

        Crashes may hit a node during its recovery, but not every time: such a node may serve before
        the next fault, as soon as all nodes run.
        """
        if all(map(self._slots.is_running, nodes)):
            return
        await self.launch(nodes, **changes)
        starved = [slot for slot in self._slots.values() if slot.starved]
        if self._may_serve():
            for slot in starved:
                slot.starved = False
            await asyncio.gather(
                *(readiness.let_serve(self._system, slot, self._may_serve) for slot in starved)
            )

    async def launch(self, nodes: Sequence[str], **changes: Any) -> None:
        """See `Programs`. The nodes of a service start together, or by their numbers if it has
        `in_order`. A node that was removed starts later, once it has been added.
        """
        asked = [self._slots[node] for node in self._before_launch(nodes)]
        for slot in asked:
            if slot.wanted_back is not None:
                slot.wanted_back.set()
        names = [slot.name for slot in asked if not slot.is_out]
        async with self._starting:
            for service in start_order(self._system):
                slots = [
                    slot
                    for slot in self._slots.of_service(service)
                    if slot.name in names and not self._slots.is_running(slot.name)
                ]
                if slots and not self._progress.is_closing and not self._timeline.is_interrupted:
                    await self._launch_service(slots, changes)

    async def _launch_service(self, slots: Sequence[NodeSlot], changes: Mapping[str, Any]) -> None:
        service, name = slots[0].service, slots[0].node.service
        if slots[0].incarnations and not (
            self._slots.running_nodes(name) or changes.get("is_first")
        ):
            nodes = [slot.node for slot in self._slots.of_service(name)]
            await run_hook(self._system, self._thread, "recover", service.recover, nodes)
        if service.in_order:
            await self._launch_in_order(slots, changes)
            return
        launches = [self._starter.start(slot, changes) for slot in slots]
        for outcome in await asyncio.gather(*launches, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome

    async def _launch_in_order(self, slots: Sequence[NodeSlot], changes: Mapping[str, Any]) -> None:
        """Start each node when the one before is ready.

        A node that began alone may need a majority when it starts again. So if one takes much
        longer than the first start of all, the others start without waiting.
        """
        timeout_s = max(IN_ORDER_WAIT_S, 2 * self._progress.first_start_ns / 1e9)
        waits = not self._network.is_cut
        for slot in slots:
            await self._starter.start(slot, changes)
            if waits and slot is not slots[-1]:
                waits = await readiness.await_ready(self._system, slot, timeout_s)

    def _may_serve(self) -> bool:
        """Return whether no fault is left that may keep a node from serving."""
        all_run = all(
            self._slots.is_running(name) and not slot.paused for name, slot in self._slots.items()
        )
        return all_run and not self._network.is_cut and not self._progress.is_closing
