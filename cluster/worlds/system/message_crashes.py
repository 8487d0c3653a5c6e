"""Crashes a node of a system under test just before or after it sends a chosen network message.

The *message gate* of the hosts inspects the node's packets, and holds them back until it is dead.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any, cast

from reprise.cluster.worlds.message_points import MessageWatch, SampledMessage
from reprise.cluster.worlds.real_time.event_loop import is_set_within
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.processes import NodeProcesses
from reprise.cluster.worlds.world import FaultMoment


class CrashesAtMessages:
    """Watches the packets of nodes at the message gate of their hosts."""

    def __init__(
        self, slots: NodeSlots, hosts: SystemHosts, timeline: WallTimeline, processes: NodeProcesses
    ) -> None:
        self._slots = slots
        self._hosts = hosts
        self._timeline = timeline
        self._processes = processes

    async def sample_messages(self, nodes: Sequence[str], time_ns: int) -> list[SampledMessage]:
        """See `MessageCrashes`."""
        gate = cast("Any", self._hosts).gate
        await asyncio.to_thread(gate.prepare, nodes)
        watch = MessageWatch()
        with gate.watching(nodes, watch, on_fire=lambda: None):
            await self._timeline.sleep(time_ns)
        return watch.sample

    async def fire_at(self, nodes: Sequence[str], moment: FaultMoment, timeout_ns: int) -> str:
        """See `MessageCrashes`."""
        gate = cast("Any", self._hosts).gate
        await asyncio.to_thread(gate.prepare, nodes)
        watch = MessageWatch(moment.message, moment.number)
        reached = asyncio.Event()
        on_fire = partial(asyncio.get_running_loop().call_soon_threadsafe, reached.set)
        with gate.watching(nodes, watch, on_fire):
            if await is_set_within(reached, timeout_ns / 1e9):
                await self.crash_at(watch.crashed_node, moment)
                return watch.crashed_node
        if (
            watch.crashed_node
        ):  # in the last moment; its connections are broken, so it must not go on
            await self.crash_at(watch.crashed_node, moment)
        return watch.crashed_node

    async def crash_at(self, node: str, moment: FaultMoment) -> None:
        """Crash a node that has reached its `moment`."""
        self._slots[node].incarnations[-1].crashed_at = moment.message
        crash = self._processes.power_loss if moment.then == "power" else self._processes.kill
        await crash(node)
