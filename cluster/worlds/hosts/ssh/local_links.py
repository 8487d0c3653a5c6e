"""Injects the network faults of one node on that node's own host, in the world ``ssh``.

The network between the hosts is not under our control. Each host gets the faults of the whole
cluster, and applies the part that `cluster.worlds.network.link_plan` gives to its node. Changes are
recorded before they are made, and undone by `close`. Methods block for about 10 ms.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.link_rules import (
    device_of,
    mac_address_in,
    render_senders,
    render_shut,
    senders_in,
)
from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.network.held_connection import HeldConnection
from reprise.cluster.worlds.network.link_plan import Equipment, LinkPlan
from reprise.cluster.worlds.network.links import Link, Matrix
from reprise.cluster.worlds.network.links_rates import has_netem, queue_drops, shape
from reprise.cluster.worlds.network.links_table import LinksTable
from reprise.cluster.worlds.network.packet_queue import PacketQueue
from reprise.cluster.worlds.world import LinkFault


def own_equipment(address: str) -> Equipment:
    """Return what all hosts must know of this one, which they reach at `address`."""
    run, mac_address = LocalRunner(), ""
    with suppress(WorldFailed):  # cuts need no iproute2
        mac_address = mac_address_in(run(["ip", "-json", "address"]), address)
    has_iptables = not missing_programs(["iptables"])
    return Equipment(mac_address=mac_address, has_netem=has_netem(run), has_iptables=has_iptables)


class LocalLinks:
    """The links of the node `node`."""

    def __init__(self, node: str, label: str, changes: ChangeLog, *, seed: int) -> None:
        """`label` (at most 20 letters and digits) makes the names of the run's rules unique."""
        self._node = node
        self._changes = changes
        self._run = LocalRunner()
        self._table = LinksTable(f"reprise_{label}", self._run, family="inet")
        self._matrix: Matrix | None = None
        self._queue = PacketQueue(label, "", changes, seed=seed, hook="PREROUTING")
        self._shut = HostChange("nft-table", f"ip reprise_{label}_clients")
        self._senders = HostChange("nft-table", f"ip reprise_{label}_senders")
        self.held = HeldConnection(label, self._run, "", changes)
        self._counts_senders = False
        self._old_queue_drops = 0
        self._shaped: dict[str, HostChange] = {}
        self._sent: tuple[dict[str, LinkFault], bool] = ({}, False)
        """The faults of tc by the address of a peer, and whether it uses netem."""

    def apply(
        self,
        addresses: Mapping[str, str],
        cut: Sequence[Link],
        faults: Mapping[Link, LinkFault],
        equipment: Mapping[str, Equipment] = {},
    ) -> str:
        """Apply these cuts and faults in place of earlier ones; return the `PacketQueue.gap`.

        `addresses` has the IPv4 address of each node, and `equipment` its `own_equipment`.
        """
        node = self._node
        plan = LinkPlan(addresses=addresses, equipment=equipment, cut=tuple(cut), faults=faults)
        matrix = plan.matrix().at_node(node)
        if matrix != self._matrix:
            self._changes.open(self._table.change())
            self._table.apply(matrix)
            self._matrix = matrix
        self._queue.apply(plan.queued_at(node), plan.receiver(node))
        shaped, netem = sent = plan.shaped_at(node), plan.uses_netem(node)
        if sent != self._sent:
            self._apply_sent(shaped, netem=netem)
            self._sent = sent
        return self._queue.gap

    def shut_out(self, nodes: Sequence[str], port: int) -> None:
        """Drop packets between the node's `port` and all addresses but `nodes`."""
        self._changes.open(self._shut)
        self._run(["nft", "-f", "-"], render_shut(self._shut.name, nodes, port))

    def let_in(self) -> None:
        """Let clients reach the node again."""
        self._changes.undo(self._shut)

    def count_senders(self, addresses: Mapping[str, str]) -> None:
        """Count the packets that arrive from the other nodes, if the host can do that."""
        others = {node: address for node, address in addresses.items() if node != self._node}
        if not missing_programs(["nft"]):  # a run without cuts does not need it
            self._changes.open(self._senders)
            with suppress(WorldFailed):
                self._run(["nft", "-f", "-"], render_senders(self._senders.name, others))
                self._counts_senders = True

    def senders(self) -> list[str] | None:
        """Return the nodes from which packets have come since `count_senders`; None: unknown."""
        if not self._counts_senders:
            return None
        return senders_in(self._run(["nft", "-j", "list", "table", *self._senders.name.split()]))

    def drops(self) -> int:
        """Return how many packets between nodes were dropped."""
        shaped = self._old_queue_drops + sum(
            queue_drops(self._run, device) for device in self._shaped
        )
        return self._table.drops().total() + self._queue.counts().lost + shaped

    def close(self) -> None:
        """Undo everything, even if a part fails. A second call does nothing."""
        with ExitStack() as steps:
            for device in [*self._shaped]:
                steps.callback(self._changes.undo, self._shaped.pop(device))
            steps.callback(self._queue.close)
            steps.callback(self._changes.undo, self._table.change())
            steps.callback(self._changes.undo, self._senders)
            steps.callback(self.let_in)
            steps.callback(self.held.release)

    def _apply_sent(self, sent: Mapping[str, LinkFault], *, netem: bool) -> None:
        shaped: dict[str, dict[str, LinkFault]] = {device: {} for device in self._shaped}
        for peer, fault in sent.items():
            device = device_of(self._run(["ip", "-o", "route", "get", peer]))
            shaped.setdefault(device, {})[peer] = fault
        for device, faults in shaped.items():
            self._shape(device, faults, netem=netem)

    def _shape(self, device: str, faults: Mapping[str, LinkFault], *, netem: bool) -> None:
        change = HostChange("queue", device)
        if device in self._shaped:
            self._old_queue_drops += queue_drops(self._run, device, with_held=True)
        if not faults:
            self._changes.undo(self._shaped.pop(device))
            return
        self._changes.open(change)
        shape(self._run, device, faults, netem=netem, active=device in self._shaped)
        self._shaped[device] = change
