"""Injects process faults into the nodes of a system under test: kill, clean stop, power loss,
pause, and the kill of a child process.
"""

from __future__ import annotations

import time
from textwrap import shorten
from typing import cast

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.linux.process_tree import ProcessFacts, renumbered, without_folders
from reprise.cluster.worlds.real_time.event_loop import ending_nodes
from reprise.cluster.worlds.system.exits import notice_exit
from reprise.cluster.worlds.system.hosts import HostOnThisMachine
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.power_losses import PowerLosses
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import Child

_COMMAND_MAX = 80


class NodeProcesses:
    """Stops and pauses processes. Their exits reach the trace when the hosts report them."""

    def __init__(
        self, system: System, slots: NodeSlots, trace: TraceRecorder, power_losses: PowerLosses
    ) -> None:
        self._system = system
        self._slots = slots
        self._trace = trace
        self._power_losses = power_losses

    async def kill(self, node: str) -> None:
        """See `World`."""
        await self._stop(self._slots[node], "kill")

    async def power_loss(self, node: str) -> None:
        """See `World`. All unsynced data is lost; a stopped node loses it too."""
        await self._stop(self._slots[node], "power")

    async def kill_all(self) -> None:
        """End all processes, because the run is over."""
        async with ending_nodes():
            for slot in self._slots.values():
                await notice_exit(slot)
            for slot in self._slots.values():
                async with slot.turn:
                    slot.intent = slot.intent or "stop"
                    await slot.host.kill()

    async def stop(self, node: str) -> None:
        """See `Programs`."""
        slot = self._slots[node]
        await self.resume(node)
        async with slot.turn:
            await notice_exit(slot)
            slot.intent = "stop"
            if slot.running:
                self._trace.record_fault("clean-stop", node)
                await slot.host.terminate()
                await slot.host.wait(self._system.stop_timeout_s)
        if slot.running:
            await self.kill(node)

    async def pause(self, node: str) -> None:
        """See `World`."""
        slot = self._slots[node]
        async with slot.turn:
            if slot.running and not slot.paused:
                await slot.host.pause()
                slot.paused = True
                self._trace.record_fault("pause", node)

    async def resume(self, node: str) -> None:
        """See `World`."""
        slot = self._slots[node]
        async with slot.turn:
            if slot.running and slot.paused:
                with self._trace.fault_times.undoing("resume", node):
                    await slot.host.resume()
                    slot.paused = False

    async def wait_exit(self, node: str, timeout_ns: int) -> int | None:
        """See `World`."""
        slot = self._slots[node]
        if not slot.running:
            return slot.exit_code
        return await slot.host.wait(timeout_ns / 1e9)

    def children(self, node: str) -> list[Child]:
        """See `Programs`."""
        slot = self._slots[node]
        if not slot.running or slot.paused or slot.turn.locked():
            return []
        found = cast("HostOnThisMachine", slot.host).children()
        slot.child_pids = renumbered(slot.child_pids, [child.pid for child in found])
        return [
            Child(slot.child_pids.index(child.pid) + 1, child.pid, _command(child))
            for child in found
        ]

    def kill_child(self, node: str, child: Child) -> bool:
        """See `Programs`. It never waits, so the fault is recorded before an exit that follows."""
        slot = self._slots[node]
        if was_killed := cast("HostOnThisMachine", slot.host).kill_process(child.pid):
            slot.incarnations[-1].lost_process_ns = time.monotonic_ns()
            self._trace.record_fault("kill-process", node)
        return was_killed

    async def _stop(self, slot: NodeSlot, intent: str) -> None:
        async with slot.turn:
            await notice_exit(slot)
            slot.intent = intent  # also if it has just ended by itself: it must stay down now
            if intent == "power":
                await slot.host.lose_power()
                await self._power_losses.record_lost_work(slot)
            elif slot.running:
                await slot.host.kill()


def _command(process: ProcessFacts) -> str:
    """Return the command without its folders, which differ from machine to machine."""
    arguments = without_folders([masked(word) for word in process.words])
    return shorten(" ".join(arguments), _COMMAND_MAX, placeholder=" ...")
