"""The faults of a system's network, disks, wall clocks and limits; each goes into the trace."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import Any, cast

import msgspec

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.old_disks import MUST_CATCH_UP, MUST_REFUSE, OLD_DISK, WIPED_DISK
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import System, configuration_of
from reprise.cluster.trace import LIMIT_LIFTED
from reprise.cluster.worlds.damage import DamageImpossible, require_stopped
from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk
from reprise.cluster.worlds.disks.control_copies import Copies
from reprise.cluster.worlds.disks.data_directories import DataDirectories
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.message_points import Message, MessageWatch
from reprise.cluster.worlds.real_time.event_loop import is_set_within
from reprise.cluster.worlds.system.hosts import HostOnThisMachine, SystemHosts
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.preparation import prepare
from reprise.cluster.worlds.system.processes import NodeProcesses
from reprise.cluster.worlds.world import (
    STRIKE_TIMEOUT_S,
    DiskCrash,
    DiskFault,
    FileDamage,
    Limits,
    LinkFault,
    Moment,
)


class HostFaults(NodeProcesses):
    """The part of `cluster.worlds.system.world.SystemWorld` that passes faults on to the hosts."""

    def __init__(
        self, system: System, nodes: Sequence[str], hosts: SystemHosts, folder: Path
    ) -> None:
        super().__init__(system, nodes, hosts)
        self.disk_differences: dict[str, list[str]] = {}
        """Node -> what `ask_disks` has learned, if anything."""
        self._leaderships: dict[str, Leadership] = {}
        """Of each service, once the nodes are made."""
        self._shared = SharedNetworks(containers_of(system))
        self.why_not_silent = ""
        """What this machine lacks for silent power losses, if the run should have them."""
        self._network_turn = asyncio.Lock()
        self._limits: dict[str, Limits] = {}
        self._directories = DataDirectories({name: folder / "nodes" / name for name in nodes})

    # -- network and disks -------------------------------------------------------------------------

    def _silence_power_losses(self) -> None:
        """Give peers no end of their connections at a power loss.

        Nodes that share a network are left out, because their machine stays on.
        """
        for name, slot in self._slots.items():
            has_own_link = len(self.nodes) > 1 and self._shared.nodes_hit([name]) == [name]
            if not has_own_link or not isinstance(slot.host, HostOnThisMachine):
                continue
            self.why_not_silent = slot.host.silence_power_losses(self._hosts.network)
            program = slot.service
            if isinstance(program, Dependency):
                # Or it would keep the locks of a silent client. MySQL has no setting for this.
                slot.host.shorten_keepalives()
                program = program.database
            if isinstance(program, Shipped):
                program.meets_silence = True

    async def cut(self, links: Sequence[tuple[str, str]]) -> None:
        """See `World`. The trace says who led before, because a cut works by whom it isolates."""
        for leadership in self._leaderships.values():
            await leadership.update()
        hit = self._shared.links_hit(links)
        self._is_cut = bool(hit)
        with self._applying("cut" if links else "heal", _links(hit)):
            await self._network("cut", self._shared.between_owners(hit))

    def note_empty_cut(self) -> None:
        """See `Programs`."""
        self._fault("cut", "")

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        """See `ClientFaults`."""
        nodes = self._shared.nodes_hit(nodes)
        owners = [one for one in nodes if self._shared.owner(one) == one]
        with self._applying("cut-clients", " ".join(nodes)):
            await self._network("cut_clients", owners)

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        """See `LinkFaults`."""
        links = self._shared.links_hit(links)
        with self._applying("degrade", _links(links)):
            await self._network("degrade", self._shared.between_owners(links), fault)

    async def heal(self) -> None:
        """See `World`."""
        with self._undoing("heal", ""):
            await self._network("heal")
            self._is_cut = False

    async def _network(self, change: str, *arguments: Any) -> None:
        async with self._network_turn:
            await asyncio.to_thread(getattr(self._hosts.network, change), *arguments)

    async def ask_disks(self) -> None:
        """Learn which calls the disks have refused or ignored, unlike ext4."""
        for name, slot in self._slots.items():
            with suppress(WorldFailed):  # its disk or its host has failed, and so does the run
                if calls := await slot.host.disk_differences():
                    self.disk_differences[name] = calls

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        """See `DiskFaults`. It is recorded first, because it excuses only what comes later."""
        with self._applying(f"disk-{fault.kind}", node) as event:
            await self.effects.disk_fails(event)
            if fault.kind != "slow":
                self._slots[node].mark_log(event.at_ns)
            await self._slots[node].host.disk_fault(fault)

    async def arm_disk(self, node: str, crash: DiskCrash | None) -> None:
        """See `DiskCrashes`."""
        slot = self._slots[node]
        if crash is not None and crash.torn:
            self.effects.of[node].tears_armed += 1
        await asyncio.to_thread(slot.host.arm, crash)
        if crash is None and slot.running and slot.host.killed_by:  # it struck in the last moment
            await slot.host.wait(STRIKE_TIMEOUT_S)

    def crashed_at(self, node: str) -> str:
        """See `DiskCrashes`."""
        killed_by = self._slots[node].host.killed_by
        if killed_by is None:
            return ""
        met = getattr(killed_by, "strike", killed_by.crash)  # other hosts do not tell the file
        return f"{met.operation} of {met.path}"

    async def disk_heal(self, node: str) -> None:
        """See `DiskFaults`."""
        with self._undoing("disk-heal", node):
            await self._slots[node].host.disk_heal()
            await self.effects.disk_healed(node)

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        """See `DiskLimits`."""
        slot = self._slots[node]
        if disk_bytes:
            with self._applying("disk-small", node) as event:
                await self.effects.disk_fails(event)
                slot.mark_log(event.at_ns)
                await slot.host.limit_disk(disk_bytes)
        else:
            with self._undoing("disk-heal", node):
                await slot.host.limit_disk(0)
                await self.effects.disk_healed(node, ["disk-small"])

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        """See `FileFaults`."""
        affected = require_stopped(self, node, damage)
        is_rollback = (damage.kind, damage.path, service_of(node)) == ("stale", "", OWN)
        demand = self.system.on_old_disk if is_rollback else ""
        if demand == MUST_REFUSE:
            await asyncio.to_thread(self._directories.keep_current, node)
        done = await asyncio.to_thread(self._directories.damage, affected, damage)
        for name in affected:
            await self._slots[name].host.settle()
            if damage.kind != "keep":
                action = OLD_DISK if demand else f"disk-{damage.kind}"
                self._note_damage(name, action, demand, self.system.old_disk_message)
        return done

    async def wipe(self, node: str) -> None:
        """Take the disk of a stopped member, which then starts as it did the first time."""
        slot, demand = self._slots[node], self.system.on_wiped_disk
        if demand == MUST_REFUSE:
            await asyncio.to_thread(self._directories.keep_current, node)
            slot.had_rejoined = slot.node.rejoined
        await self._empty_disk(node)
        slot.node.rejoined = False
        await prepare(self.system, slot, self._thread)
        action = WIPED_DISK if demand else "disk-wipe"
        self._note_damage(node, action, demand, self.system.wiped_disk_message)

    def files_beside_disks(self) -> dict[str, FilesBesideDisk]:
        """Note the files that each node has beside its disk now. A compose file's have none."""
        return {
            node: FilesBesideDisk(
                slot.host.folder,
                configuration_of(slot.node),
                slot.host.processes if self.name == "local" else list,
            )
            for node, slot in self._slots.items()
            if isinstance(slot.host, HostOnThisMachine) and not containers_of(self.system)
        }

    async def use_control_copies(self, work: Callable[[str, Copies], None]) -> None:
        """Call `work` with each node and its copies, all at once."""
        await asyncio.gather(
            *(
                asyncio.to_thread(work, node, slot.host.control_copies())
                for node, slot in self._slots.items()
            )
        )

    async def _empty_disk(self, node: str) -> None:
        with suppress(DamageImpossible):  # it has no files
            await asyncio.to_thread(self._directories.damage, [node], FileDamage(kind="wipe"))

    def _note_damage(self, node: str, action: str, demand: str, message: str) -> None:
        slot = self._slots[node]
        slot.damaged |= demand != MUST_CATCH_UP
        self._fault(action, node)
        if demand == MUST_REFUSE:
            slot.refusal = message
        elif demand:  # from now on nothing excuses the node
            self._fault("disk-heal", node)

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
        self._fault("disk-heal", node)

    # -- crashes at messages -----------------------------------------------------------------------

    async def sample_messages(self, nodes: Sequence[str], time_ns: int) -> list[Message]:
        """See `MessageCrashes`."""
        gate = cast("Any", self._hosts).gate
        await asyncio.to_thread(gate.prepare, nodes)
        watch = MessageWatch()
        with gate.watching(nodes, watch, on_strike=lambda: None):
            await self.sleep(time_ns)
        return watch.sample

    async def strike_at(self, nodes: Sequence[str], moment: Moment, timeout_ns: int) -> str:
        """See `MessageCrashes`."""
        gate = cast("Any", self._hosts).gate
        await asyncio.to_thread(gate.prepare, nodes)
        watch = MessageWatch(moment.message, moment.number)
        reached = asyncio.Event()
        on_strike = partial(asyncio.get_running_loop().call_soon_threadsafe, reached.set)
        with gate.watching(nodes, watch, on_strike):
            if await is_set_within(reached, timeout_ns / 1e9):
                await self._crash_at(watch.struck, moment)
                return watch.struck
        if watch.struck:  # in the last moment; its connections are broken, so it must not go on
            await self._crash_at(watch.struck, moment)
        return watch.struck

    async def _crash_at(self, node: str, moment: Moment) -> None:
        self._slots[node].incarnations[-1].crashed_at = moment.message
        await (self.power_loss if moment.then == "power" else self.kill)(node)

    # -- wall clocks and limits --------------------------------------------------------------------

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `RealtimeFaults`."""
        await self._slots[node].host.set_realtime(offset_ns, drift_ppm)
        self._fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def limit(self, node: str, limits: Limits) -> None:
        """See `ResourceFaults`."""
        self._limits[node] = limits
        slot = self._slots[node]
        if limits.memory_bytes:
            slot.memory_limit_end_ns = inf
        await slot.host.limit(limits)
        if not limits.memory_bytes:
            slot.memory_limit_end_ns = min(slot.memory_limit_end_ns, time.monotonic_ns())
        self._fault(LIMIT_LIFTED if limits == Limits() else "limit", node)

    async def limit_files(self, node: str, open_files: int) -> None:
        """See `FileLimits`."""
        limits = self._limits.get(node, Limits())
        await self.limit(node, msgspec.structs.replace(limits, open_files=open_files))


def _links(links: Sequence[tuple[str, str]]) -> str:
    return " ".join(f"{source}>{target}" for source, target in links)
