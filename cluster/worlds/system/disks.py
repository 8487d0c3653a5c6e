"""Injects faults into the disks under the running nodes of a system under test: errors, delays, a
lack of space, and crashes at a file operation. The disks are also asked here what they have seen.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.worlds.disks.control_copies import Copies
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.repairs import Repairs
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import ARMED_CRASH_TIMEOUT_S, DiskCrash, DiskFault


class NodeDisks:
    """Passes faults on to the disks and records them. A fault waits for the end of a repair."""

    def __init__(
        self,
        slots: NodeSlots,
        hosts: SystemHosts,
        trace: TraceRecorder,
        effects: EffectWatch,
        repairs: Repairs,
    ) -> None:
        self._slots = slots
        self._hosts = hosts
        self._trace = trace
        self._effects = effects
        self._repairs = repairs
        self.differences: dict[str, list[str]] = {}
        """Node -> what `ask_for_differences` has learned, if anything."""

    async def inject(self, node: str, fault: DiskFault) -> None:
        """See `DiskFaults`. It is recorded first, because it excuses only what comes later."""
        async with self._repairs.turn_of(node):
            with self._trace.fault_times.applying(f"disk-{fault.kind}", node) as event:
                await self._effects.disk_fails(event)
                if fault.kind != "slow":
                    self._slots[node].mark_log(event.at_ns)
                await self._slots[node].host.disk_fault(fault)

    async def heal(self, node: str) -> None:
        """See `DiskFaults`."""
        with self._trace.fault_times.undoing("disk-heal", node):
            await self._slots[node].host.disk_heal()
            await self._effects.disk_healed(node)
        self._slots[node].failed_starts = 0  # they may have been the disk's fault

    async def limit(self, node: str, disk_bytes: int) -> None:
        """See `DiskLimits`."""
        async with self._repairs.turn_of(node):
            slot = self._slots[node]
            if disk_bytes:
                with self._trace.fault_times.applying("disk-small", node) as event:
                    await self._effects.disk_fails(event)
                    slot.mark_log(event.at_ns)
                    await slot.host.limit_disk(disk_bytes)
            else:
                slot.failed_starts = 0
                with self._trace.fault_times.undoing("disk-heal", node):
                    await slot.host.limit_disk(0)
                    await self._effects.disk_healed(node, ["disk-small"])

    async def arm(self, node: str, crash: DiskCrash | None) -> None:
        """See `DiskCrashes`."""
        async with self._repairs.turn_of(node):
            slot = self._slots[node]
            self._repairs.note_armed(node, crash)
            if crash is not None and crash.torn:
                self._effects.of[node].tears_armed += 1
            await asyncio.to_thread(slot.host.arm, crash)
            if (
                crash is None and slot.running and slot.host.killed_by
            ):  # it fired in the last moment
                await slot.host.wait(ARMED_CRASH_TIMEOUT_S)

    def crashed_at(self, node: str) -> str:
        """See `DiskCrashes`."""
        killed_by = self._slots[node].host.killed_by
        if killed_by is None:
            return ""
        met = getattr(killed_by, "held", killed_by.crash)  # other hosts do not tell the file
        return f"{met.operation} of {met.path}"

    async def ask_for_differences(self) -> None:
        """Learn which calls the disks have refused or ignored, unlike ext4."""
        for name, slot in self._slots.items():
            with suppress(WorldFailed):  # its disk or its host has failed, and so does the run
                if calls := await slot.host.disk_differences():
                    self.differences[name] = calls

    async def use_control_copies(self, work: Callable[[str, Copies], None]) -> None:
        """Call `work` with each node and its copies, all at once."""
        await asyncio.gather(
            *(
                asyncio.to_thread(work, node, slot.host.control_copies())
                for node, slot in self._slots.items()
            )
        )

    def position(self, node: str) -> int:
        """See `Programs`."""
        return int(self._hosts.hosts[node].disk.status().newest)

    def errors(self, node: str) -> int:
        """See `Programs`."""
        return int(self._hosts.hosts[node].disk.status().errors)

    def records(self, node: str, since: int) -> list[LedgerRecord]:
        """See `Programs`."""
        return list(self._hosts.hosts[node].disk.ledger(since, with_data=False))
