"""A packet queue in the network namespace of each sender.

That is for a bridge of Docker, whose rules would be in the machine's own tables, and for kernels
without br_netfilter. Loading that module would need root, and would change what the firewall does
on all other bridges.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack

from msgspec.structs import astuple

from cluster.worlds.errors import WorldFailed
from cluster.worlds.linux.programs import LocalRunner
from cluster.worlds.linux.repair_journal import ChangeLog
from cluster.worlds.network.node_tables import in_parallel
from cluster.worlds.network.packet_queue import AddressLink, PacketQueue
from cluster.worlds.network.packet_queue_daemon import Counts
from cluster.worlds.world import LinkFault


class SenderQueues:
    """Has the methods of `PacketQueue`. A sender's daemon starts with its first fault."""

    def __init__(
        self,
        label: str,
        namespaces: Callable[[], Mapping[str, str]],
        changes: ChangeLog,
        *,
        seed: int,
    ) -> None:
        """`namespaces` returns the namespace of each address, which may change."""
        self._label, self._namespaces, self._changes, self._seed = label, namespaces, changes, seed
        self._queues: dict[str, PacketQueue] = {}
        """By namespace."""
        self._of_closed = Counts()

    def apply(self, faults: Mapping[AddressLink, LinkFault]) -> None:
        """Apply `faults` at those senders that have a namespace now. Raises WorldFailed."""
        senders = {
            namespace: address
            for address, namespace in self._namespaces().items()
            if LocalRunner(namespace).is_elsewhere()
        }
        for namespace in self._queues.keys() - senders.keys():
            self._close(namespace)

        def apply_in(namespace: str) -> None:
            address = senders[namespace]
            sent = {link: fault for link, fault in faults.items() if link[0] == address}
            try:
                self._queue_in(namespace).apply(sent)
            except WorldFailed:
                if LocalRunner(namespace).exists():  # or its container has just ended
                    raise

        in_parallel(apply_in, senders)

    def counts(self) -> Counts:
        return _total(self._of_closed, *(queue.counts() for queue in self._queues.values()))

    def close(self) -> None:
        with ExitStack() as each:
            for namespace in self._queues:
                each.callback(self._close, namespace)

    def _queue_in(self, namespace: str) -> PacketQueue:
        if namespace not in self._queues:
            # A queued packet skips the rest of its chain, and crashes at messages use OUTPUT.
            self._queues[namespace] = PacketQueue(
                self._label, namespace, self._changes, seed=self._seed, hook="POSTROUTING"
            )
        return self._queues[namespace]

    def _close(self, namespace: str) -> None:
        queue = self._queues.pop(namespace)
        queue.close()
        self._of_closed = _total(self._of_closed, queue.counts())


def _total(*counts: Counts) -> Counts:
    return Counts(*map(sum, zip(*map(astuple, counts), strict=True)))
