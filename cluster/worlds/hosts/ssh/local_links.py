"""The faults of one node's links, made on the node's own host.

The network between the hosts is not under our control. Packets of cut links are dropped at both
ends; delay, loss and bandwidth are applied by the sender. Each host gets the faults of the whole
cluster and applies those of its node, with the modules of `cluster.worlds.linux`: a table of packet
filters, netem or a packet queue, and queues at the device that leads to a peer. Changes are
recorded before they are made, and undone by `close`. Methods block for about 10 ms.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack

from cluster.worlds.hosts.ssh.link_rules import device_of, render_shut
from cluster.worlds.linux.programs import LocalRunner
from cluster.worlds.linux.repair_journal import Change, ChangeLog
from cluster.worlds.network.faults import only_loss
from cluster.worlds.network.links import Matrix
from cluster.worlds.network.links_rates import (
    has_netem,
    is_held,
    overtakable,
    queue_drops,
    shape,
    uses_netem,
)
from cluster.worlds.network.links_table import LinksTable
from cluster.worlds.network.packet_queue import PacketQueue
from cluster.worlds.world import LinkFault

Link = tuple[str, str]


class LocalLinks:
    """The links of the node `node`."""

    def __init__(self, node: str, label: str, changes: ChangeLog, *, seed: int) -> None:
        """`label` (at most 20 letters and digits) makes the names of the run's rules unique."""
        self._node = node
        self._changes = changes
        self._run = LocalRunner()
        self._table = LinksTable(f"reprise_{label}", self._run, family="ip")
        self._matrix: Matrix | None = None
        self._queue = PacketQueue(label, "", changes, seed=seed, hook="OUTPUT")
        self._shut = Change("nft-table", f"ip reprise_{label}_clients")
        self._old_queue_drops = 0
        self._shaped: dict[str, Change] = {}
        self._sent: dict[str, LinkFault] = {}
        """Address of a peer -> fault of the link to it."""

    def apply(
        self, addresses: Mapping[str, str], cut: Sequence[Link], faults: Mapping[Link, LinkFault]
    ) -> None:
        """Apply these cuts and faults; replaces earlier ones.

        `addresses` has the IPv4 address of each node.
        """
        outgoing = {
            link: overtakable(fault) for link, fault in faults.items() if link[0] == self._node
        }
        matrix = Matrix(
            addresses=dict(addresses),
            cut=tuple(cut),
            loss={link: fault.loss for link, fault in outgoing.items() if only_loss(fault)},
        )
        if matrix != self._matrix:
            self._changes.open(self._table.change())
            self._table.apply(matrix)
            self._matrix = matrix
        sent = {addresses[target]: fault for (_, target), fault in outgoing.items()}
        if sent != self._sent:
            self._apply_sent(addresses[self._node], sent)
            self._sent = sent

    def shut_out(self, nodes: Sequence[str], port: int) -> None:
        """Drop packets between the node's `port` and all addresses but `nodes`."""
        self._changes.open(self._shut)
        self._run(["nft", "-f", "-"], render_shut(self._shut.name, nodes, port))

    def let_in(self) -> None:
        """Let clients reach the node again."""
        self._changes.undo(self._shut)

    def drops(self) -> int:
        """Return how many packets between nodes were dropped."""
        shaped = self._old_queue_drops + sum(queue_drops(self._run, one) for one in self._shaped)
        return self._table.drops().total() + self._queue.counts().lost + shaped

    def close(self) -> None:
        """Undo everything, even if a part fails. A second call does nothing."""
        with ExitStack() as steps:
            for device in [*self._shaped]:
                steps.callback(self._changes.undo, self._shaped.pop(device))
            steps.callback(self._queue.close)
            steps.callback(self._changes.undo, self._table.change())
            steps.callback(self.let_in)

    def _apply_sent(self, own: str, sent: Mapping[str, LinkFault]) -> None:
        netem = uses_netem(sent) and has_netem(self._run)
        held = {(own, peer): fault for peer, fault in sent.items() if is_held(fault)}
        self._queue.apply({} if netem else held)
        shaped: dict[str, dict[str, LinkFault]] = {device: {} for device in self._shaped}
        for peer, fault in sent.items():
            if fault.bandwidth_bps or (netem and is_held(fault)):
                device = device_of(self._run(["ip", "-o", "route", "get", peer]))
                shaped.setdefault(device, {})[peer] = fault
        for device, faults in shaped.items():
            self._shape(device, faults, netem=netem)

    def _shape(self, device: str, faults: Mapping[str, LinkFault], *, netem: bool) -> None:
        change = Change("queue", device)
        if device in self._shaped:
            self._old_queue_drops += queue_drops(self._run, device, with_held=True)
        if not faults:
            self._changes.undo(self._shaped.pop(device))
            return
        self._changes.open(change)
        shape(self._run, device, faults, netem=netem, active=device in self._shaped)
        self._shaped[device] = change
