"""Records in the trace which unsynced writes the nodes of a system under test lose when their power
is cut.
"""

from __future__ import annotations

from reprise.cluster.trace import WorkLost, ZerosLeft
from reprise.cluster.worlds.system.effect_watch import EffectWatch
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder


class PowerLosses:
    """Asks the disks what they have lost, and keeps what the verdict needs of that."""

    def __init__(self, trace: TraceRecorder, effects: EffectWatch) -> None:
        self._trace = trace
        self._effects = effects
        self.out_of_reach: dict[str, list[str]] = {}
        """Node -> `LostWork.out_of_reach` of the last power loss that had such files."""
        self.first_files: dict[str, list[str]] = {}
        """Node -> `LostWork.first_files` of its first power loss."""

    async def record_lost_work(self, slot: NodeSlot, *, torn: bool = False) -> None:
        """Record what a node has just lost; `torn` if the power went in the middle of a write."""
        lost = await slot.host.lost_work()
        node, incarnation = slot.name, len(slot.incarnations)
        if torn and lost.files:
            self._effects.of[node].writes_torn += 1
        if lost.files or lost.names:
            files, names = tuple(lost.files), tuple(lost.names)
            self._trace.record(
                WorkLost(node=node, incarnation=incarnation, files=files, names=names)
            )
        self.first_files.setdefault(node, lost.first_files)
        if lost.out_of_reach:
            self.out_of_reach[node] = lost.out_of_reach
        if lost.zeros:
            self._trace.record(
                ZerosLeft(node=node, incarnation=incarnation, files=tuple(lost.zeros))
            )
