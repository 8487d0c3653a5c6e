"""Damages the files of a system's stopped nodes: wrong bits, an old copy, or an empty disk."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Any

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.old_disks import MUST_CATCH_UP, MUST_REFUSE, OLD_DISK, WIPED_DISK
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.damage import DamageImpossible
from reprise.cluster.worlds.disks.data_directories import DataDirectories
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.preparation import prepare
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import FileDamage


class DataDamage:
    """Changes the files, and records what the system has promised for such a disk."""

    def __init__(
        self,
        system: System,
        slots: NodeSlots,
        trace: TraceRecorder,
        thread: CallThread,
        folder: Path,
    ) -> None:
        self._system = system
        self._slots = slots
        self._trace = trace
        self._thread = thread
        self._directories = DataDirectories(
            {name: folder / "nodes" / name for name in slots.members}
        )

    async def damage(self, node: str, damage: FileDamage, affected: list[str]) -> dict[str, Any]:
        """See `FileFaults`. The `affected` nodes are those whose files it changes."""
        is_rollback = (damage.kind, damage.path, service_of(node)) == ("stale", "", OWN)
        demand = self._system.on_old_disk if is_rollback else ""
        if demand == MUST_REFUSE:
            await asyncio.to_thread(self._directories.keep_current, node)
        done = await asyncio.to_thread(self._directories.damage, affected, damage)
        for name in affected:
            await self._slots[name].host.settle()
            if damage.kind != "keep":
                action = OLD_DISK if demand else f"disk-{damage.kind}"
                self._note_damage(name, action, demand, self._system.old_disk_message)
        return done

    async def wipe(self, node: str) -> None:
        """Take the disk of a stopped member, which then starts as it did the first time."""
        slot, demand = self._slots[node], self._system.on_wiped_disk
        if demand == MUST_REFUSE:
            await asyncio.to_thread(self._directories.keep_current, node)
            slot.had_rejoined = slot.node.rejoined
        await self.empty_disk(node)
        slot.node.rejoined = False
        await prepare(self._system, slot, self._thread)
        action = WIPED_DISK if demand else "disk-wipe"
        self._note_damage(node, action, demand, self._system.wiped_disk_message)

    async def end_refusal(self, node: str) -> None:
        """Give a node that has refused an old or wiped disk the current one back. One that runs
        keeps what it has, since it has acknowledged writes there.
        """
        slot = self._slots[node]
        if not slot.running:
            await asyncio.to_thread(self._directories.restore_current, node)
            await slot.host.settle()
            slot.node.rejoined |= slot.had_rejoined
        slot.damaged, slot.refusal, slot.failed_starts, slot.had_rejoined = False, "", 0, False
        self._trace.record_fault("disk-heal", node)

    async def empty_disk(self, node: str) -> None:
        """Delete all files on the disk of a stopped node."""
        with suppress(DamageImpossible):  # it has no files
            await asyncio.to_thread(self._directories.damage, [node], FileDamage(kind="wipe"))

    def _note_damage(self, node: str, action: str, demand: str, message: str) -> None:
        slot = self._slots[node]
        slot.damaged |= demand != MUST_CATCH_UP
        self._trace.record_fault(action, node)
        if demand == MUST_REFUSE:
            slot.refusal = message
        elif demand:  # from now on nothing excuses the node
            self._trace.record_fault("disk-heal", node)
