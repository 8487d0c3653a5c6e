"""Finds the nodes of a system under test that have restarted and caught up by replaying their log,
without a snapshot from a peer.

Only such a node shows whether recovery is right: an installed snapshot overwrites what it has done.
"""

from __future__ import annotations

from reprise.cluster.ledger import creates_match
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.system.disks import NodeDisks
from reprise.cluster.worlds.system.node import LOG_READ_BYTES
from reprise.cluster.worlds.system.node_slots import NodeSlots


class ReplayWatch:
    """Looks at the log and the disk of a node for the restarts since it was last asked."""

    def __init__(self, system: System, slots: NodeSlots, disks: NodeDisks) -> None:
        self._system = system
        self._slots = slots
        self._disks = disks
        self._last_compared: dict[str, tuple[int, int]] = {}
        """Node -> its incarnation, and the position in its ledger."""

    def has_only_replayed(self, node: str) -> bool:
        """Return whether the node has restarted, and has received no snapshot since."""
        slot, hint = self._slots[node], self._system.snapshot_received
        known, position = self._last_compared.get(node, (1, 0))
        self._last_compared[node] = len(slot.incarnations), self._disks.position(node)
        new = slot.incarnations[known:]
        if not new or slot.log_end() - new[0].log_start > LOG_READ_BYTES:
            return False
        line, _ = slot.find_log_line(new[0].log_start, hint)
        return not line and not creates_match(self._disks.records(node, position), hint)
