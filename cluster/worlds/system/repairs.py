"""Calls the user's hook ``repair`` for a node that refuses to start after a crash, as an operator
would. That happens only if the user has accepted this refusal as a known cause.

The hook may take up to ``ready_timeout_s``.
"""

from __future__ import annotations

import asyncio
from typing import Final

from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.system import Service, System
from reprise.cluster.trace import Repaired, Stopped
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.hooks import try_hook
from reprise.cluster.worlds.system.network import NodeNetwork
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.progress import RunProgress
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import DiskCrash

REPAIRS_MAX: Final = 3
"""How often in a row a node is repaired in vain."""


class _NodeRepairs:
    """What the repairs of one node need to remember."""

    def __init__(self) -> None:
        self.refusal: Stopped | None = None
        """The exit for which a repair is due."""
        self.in_a_row = 0
        self.armed: DiskCrash | None = None
        self.turn = asyncio.Lock()
        """Held during a repair. Faults of the disk wait, because they are meant for the program."""


class Repairs:
    """Notes after an exit that a repair is due, and makes it before the next start."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: WallTimeline,
        trace: TraceRecorder,
        progress: RunProgress,
        network: NodeNetwork,
    ) -> None:
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._trace = trace
        self._progress = progress
        self._network = network
        self._repairs = {node: _NodeRepairs() for node in slots.members}
        self._repaired_ns = 0

    def note_exit(self, slot: NodeSlot) -> None:
        """Note the end of any process."""
        repairs = self._repairs[slot.name]
        if slot.host.killed_by is not None:
            repairs.armed = None
        if slot.served or slot.intent:
            repairs.in_a_row = 0

    def plan_repair(self, slot: NodeSlot, ending: Stopped) -> bool:
        """Let a repair follow an exit with an error, if one may; return whether it does."""
        if not (self._refuses_to_start(slot) and self._can_repair(slot, ending)):
            return False
        self._repairs[ending.node].refusal = ending
        return True

    def turn_of(self, node: str) -> asyncio.Lock:
        """Return the lock that is held during a repair of the node."""
        return self._repairs[node].turn

    def note_armed(self, node: str, crash: DiskCrash | None) -> None:
        """Note the crash that waits in the disk of a node. It is disarmed during a repair."""
        self._repairs[node].armed = crash

    async def before_start(self, slot: NodeSlot) -> None:
        """Repair the files of a node if that is due."""
        repairs = self._repairs[slot.name]
        if refusal := repairs.refusal:
            async with repairs.turn:
                if self._can_repair(slot, refusal):  # its disk may have failed since
                    await self._repair(slot, refusal)
            repairs.refusal = None
        elif isinstance(slot.service, Dependency) and slot.incarnations:
            # After a kill, Redis and ZooKeeper build on writes that they never sync. What a later
            # power loss does to these would look like a bug of the application.
            await slot.host.settle()

    def ended_ns(self) -> int:
        """Return when the last repair has ended; now if one is under way or about to begin."""
        due = [self._slots[node] for node, repairs in self._repairs.items() if repairs.refusal]
        is_waiting = any(not (slot.intent or slot.stays_down or slot.is_out) for slot in due)
        return self._timeline.now_ns() if is_waiting else self._repaired_ns

    def _refuses_to_start(self, slot: NodeSlot) -> bool:
        if not slot.service.may_exit:
            return not slot.served
        # Such a program also exits while it only waits for its peers.
        is_calm = not any(other.intent or other.paused for other in self._slots.values())
        return slot.failed_starts > 1 and is_calm and not self._network.is_cut

    def _can_repair(self, slot: NodeSlot, refusal: Stopped) -> bool:
        return (
            type(slot.service).repair is not Service.repair
            and self._repairs[refusal.node].in_a_row < REPAIRS_MAX
            and self._progress.exit_rules is not None
            and self._progress.exit_rules.may_repair(refusal, self._trace.events)
        )

    async def _repair(self, slot: NodeSlot, refusal: Stopped) -> None:
        repairs = self._repairs[refusal.node]
        repairs.in_a_row += 1
        await asyncio.to_thread(slot.host.arm, None)
        error = await try_hook(self._system, "repair", slot.service.repair, slot.node)
        await slot.host.settle()  # an operator is slower than the kernel's writeback
        await asyncio.to_thread(slot.host.arm, repairs.armed)
        self._repaired_ns = self._timeline.now_ns()
        self._trace.record(
            Repaired(node=refusal.node, incarnation=refusal.incarnation, error=error)
        )
