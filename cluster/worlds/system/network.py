"""Injects network faults into a system under test: partitions and bad links between its nodes, and
between nodes and clients.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, cast

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.compose.shared_networks import SharedNetworks
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Fault, Identity
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.hosts import HostOnThisMachine, MovableHosts, SystemHosts
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import LinkFault


class NodeNetwork:
    """Changes the network of the hosts, one fault at a time, and records each in the trace."""

    def __init__(
        self,
        system: System,
        slots: NodeSlots,
        hosts: SystemHosts,
        trace: TraceRecorder,
        leaderships: Mapping[str, Leadership],
        *,
        effects: EffectWatch,
    ) -> None:
        self._effects = effects
        self._holds: dict[str, Fault] = {}
        """Node -> the fault that holds a connection to it."""
        self._slots = slots
        self._hosts = hosts
        self._trace = trace
        self._leaderships = leaderships
        self._shared = SharedNetworks(containers_of(system))
        self._turn = asyncio.Lock()
        self.is_cut = False
        self.why_not_silent = ""
        """What this machine lacks for silent power losses, if the run should have them."""

    def silence_power_losses(self) -> None:
        """Give peers no end of their connections at a power loss.

        Nodes that share a network are left out, because their machine stays on.
        """
        for name, slot in self._slots.items():
            has_own_link = len(self._slots.members) > 1 and self._shared.nodes_hit([name]) == [name]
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
        self.is_cut = bool(hit)
        with self._trace.fault_times.applying("cut" if links else "heal", _links(hit)):
            await self._change("cut", self._shared.between_owners(hit))

    async def cut_clients(self, nodes: Sequence[str]) -> None:
        """See `ClientFaults`."""
        nodes = self._shared.nodes_hit(nodes)
        owners = [node for node in nodes if self._shared.owner(node) == node]
        with self._trace.fault_times.applying("cut-clients", " ".join(nodes)):
            await self._change("cut_clients", owners)

    async def degrade(self, links: Sequence[tuple[str, str]], fault: LinkFault) -> None:
        """See `LinkFaults`."""
        links = self._shared.links_hit(links)
        with self._trace.fault_times.applying("degrade", _links(links)):
            await self._change("degrade", self._shared.between_owners(links), fault)

    async def hold_connection(self, node: str, senders: Sequence[str], least_bytes: int) -> None:
        """See `ConnectionFaults`. It counts as without effect until a packet was seen to wait."""
        owner = self._shared.owner(node)
        links = self._shared.links_hit([(sender, node) for sender in senders])
        sources = [source for source, _ in self._shared.between_owners(links)]
        if senders and not sources:
            return
        await self._note_held()
        with self._trace.fault_times.applying("hold-connection", _links(links) or node) as fault:
            self._effects.of[owner].unmet.append(fault)
            await self._change("hold_connection", owner, sources, least_bytes)
            self._holds[owner] = fault

    async def slice_messages(self, nodes: Sequence[str]) -> None:
        """See `ConnectionFaults`."""
        for node in nodes:
            self._trace.record_fault("slice-messages", node)
        await self._change("slice_messages", nodes)

    async def move(self, node: str, new: Identity) -> None:
        """See `MovableHosts`. A connection that is held at the node ends with its address."""
        await self._note_held()
        async with self._turn:
            await asyncio.to_thread(cast("MovableHosts", self._hosts).move, node, new)

    async def heal(self) -> None:
        """See `World`."""
        await self._note_held()
        self._holds.clear()
        with self._trace.fault_times.undoing("heal", ""):
            await self._change("heal")
            self.is_cut = False

    async def _note_held(self) -> None:
        for node in await self._change("with_held_connections") if self._holds else ():
            if fault := self._holds.pop(node, None):
                self._effects.of[node].unmet.remove(fault)

    async def _change(self, change: str, *arguments: Any) -> Any:
        async with self._turn:
            return await asyncio.to_thread(getattr(self._hosts.network, change), *arguments)


def _links(links: Sequence[tuple[str, str]]) -> str:
    return " ".join(f"{source}>{target}" for source, target in links)
