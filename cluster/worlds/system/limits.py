"""Injects resource faults: limits the memory, the processor time and the open files of the nodes of
a system under test, and records that in the trace.
"""

from __future__ import annotations

import time
from math import inf

import msgspec

from reprise.cluster.trace import LIMIT_LIFTED
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder
from reprise.cluster.worlds.world import Limits


class NodeLimits:
    """Passes limits on to the hosts, and records them."""

    def __init__(self, slots: NodeSlots, trace: TraceRecorder) -> None:
        self._slots = slots
        self._trace = trace
        self._limits: dict[str, Limits] = {}

    async def limit(self, node: str, limits: Limits) -> None:
        """See `ResourceFaults`."""
        self._limits[node] = limits
        slot = self._slots[node]
        if limits.memory_bytes:
            slot.memory_limit_end_ns = inf
        await slot.host.limit(limits)
        if not limits.memory_bytes:
            slot.memory_limit_end_ns = min(slot.memory_limit_end_ns, time.monotonic_ns())
        self._trace.record_fault(LIMIT_LIFTED if limits == Limits() else "limit", node)

    async def limit_files(self, node: str, open_files: int) -> None:
        """See `FileLimits`."""
        limits = self._limits.get(node, Limits())
        await self.limit(node, msgspec.structs.replace(limits, open_files=open_files))
