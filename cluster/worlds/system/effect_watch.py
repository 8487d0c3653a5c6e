"""Measures whether the faults of a run had any effect, from the disks, the network and the
processes of its nodes.

The result is one `Effects` for each node. A run whose faults had no effect is unknown, not valid.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise
from typing import Protocol, runtime_checkable

from reprise.cluster.effects import DiskCounts, Effects
from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.disks.failing_disks import DISK_ERRORS, FailingDisks
from reprise.cluster.worlds.system.hosts import HostOnThisMachine, SystemHosts
from reprise.cluster.worlds.system.node import NodeSlot


@runtime_checkable
class _HostElsewhere(Protocol):
    """A host whose disk is on another machine."""

    async def disk_counts(self) -> DiskCounts:
        """Ask the disk."""


class EffectWatch:
    """Collects the effects of one run. It asks no host before `begin`."""

    def __init__(self, slots: Mapping[str, NodeSlot], hosts: SystemHosts) -> None:
        self._slots, self._hosts = slots, hosts
        self.of: defaultdict[str, Effects] = defaultdict(Effects)
        self.complete: dict[str, Effects] = {}
        """Those of all nodes, after `end`."""
        self._operations_before: dict[str, int] = {}
        self._failing = FailingDisks()

    async def begin(self) -> None:
        """Note the state before the load."""
        for node, slot in self._slots.items():
            if isinstance(slot.host, HostOnThisMachine | _HostElsewhere):
                self._operations_before[node] = (await self._counts(node)).operations

    async def disk_fails(self, fault: Fault) -> None:
        """Note that a fault of a disk is about to begin."""
        if fault.target in self._operations_before:
            self._failing.begin(fault, (await self._counts(fault.target)).errors)

    async def disk_healed(self, node: str, actions: Collection[str] = DISK_ERRORS) -> None:
        """Note that these faults of a disk have ended."""
        if self._failing.has_fault(node):
            errors = (await self._counts(node)).errors
            self.of[node].unmet += self._failing.end(node, errors, actions)

    async def end(self, trace: Sequence[Event], start_ns: int, now_ns: int) -> None:
        """Complete the effects. The nodes must still run."""
        faults = [event for event in trace if isinstance(event, Fault)]
        if self._slots and any(fault.action == "cut" and fault.target for fault in faults):
            for node, peers in (await asyncio.to_thread(self._hosts.network.peers)).items():
                self.of[node].peers = peers
        has_hit_disks = any(fault.action.startswith("disk-") for fault in faults)
        for node, slot in self._slots.items():
            effects = self.of[node]
            await self.disk_healed(node)
            effects.down_ns = [
                (incarnation.ended_ns, following.began_ns - start_ns if following else now_ns)
                for incarnation, following in pairwise([*slot.incarnations, None])
                if incarnation and incarnation.ended_ns >= 0
            ]
            if has_hit_disks and node in self._operations_before:
                newest = (await self._counts(node)).operations
                effects.disk_operations = newest - self._operations_before[node]
        self.complete = {node: self.of[node] for node in self._slots}

    async def _counts(self, node: str) -> DiskCounts:
        host = self._hosts.hosts[node]
        if isinstance(host, _HostElsewhere):
            return await host.disk_counts()
        status = host.disk.status()
        return DiskCounts(operations=status.newest, errors=status.errors)
