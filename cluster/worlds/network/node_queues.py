"""Injects delay, duplication and reordering with one `PacketQueue` (a netfilter queue and its
daemon) in the network namespace of each node, for the packets that arrive there.

The bridge gets no rules. Those of Docker's would be in the machine's own tables, and any bridge
would need br_netfilter, which changes what the firewall does on all others.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import astuple

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.network.link_plan import LinkPlan
from reprise.cluster.worlds.network.node_tables import in_parallel
from reprise.cluster.worlds.network.packet_queue import PacketQueue, report_gap
from reprise.cluster.worlds.network.packet_queue_daemon import PacketCounts


class NodeQueues:
    """The queues of one run. A node's daemon starts with its first fault."""

    def __init__(self, label: str, changes: ChangeLog, *, seed: int) -> None:
        self._label, self._changes, self._seed = label, changes, seed
        self._queues: dict[str, PacketQueue] = {}
        """By namespace."""
        self._of_closed: list[PacketCounts] = []

    def apply(self, plan: LinkPlan, nodes: Mapping[str, str]) -> None:
        """Carry out `plan` in the namespaces of `nodes` (namespace -> node). Raises WorldFailed."""
        in_parallel(self._close, self._queues.keys() - nodes.keys())

        def apply_in(namespace: str) -> str:
            queue, node = self._queue_in(namespace), nodes[namespace]
            try:
                queue.apply(plan.queued_at(node), plan.receiver(node))
            except WorldFailed:
                if LocalRunner(namespace).exists():  # or its container has just ended
                    raise
            return queue.gap

        for gap in in_parallel(apply_in, nodes):
            report_gap(gap)

    def counts(self) -> PacketCounts:
        counts = [
            PacketCounts(),
            *self._of_closed,
            *(queue.counts() for queue in self._queues.values()),
        ]
        return PacketCounts(*map(sum, zip(*map(astuple, counts), strict=True)))

    def close(self) -> None:
        in_parallel(self._close, [*self._queues])

    def _queue_in(self, namespace: str) -> PacketQueue:
        if namespace not in self._queues:
            self._queues[namespace] = PacketQueue(
                self._label, namespace, self._changes, seed=self._seed, hook="PREROUTING"
            )
        return self._queues[namespace]

    def _close(self, namespace: str) -> None:
        queue = self._queues.pop(namespace)
        queue.close()
        self._of_closed.append(queue.counts())
