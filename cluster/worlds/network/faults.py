"""`HostNetwork`: all network faults between nodes that are joined by a bridge of this host.

It keeps the current cuts and bad links, and applies each with the tool that `link_plan` names.
Changes are recorded before they are made, and undone by `heal` and `close`. Methods block for 10 to
100 ms: call them from a thread.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress

import msgspec

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.network.held_connection import HeldConnection, WantedConnection
from reprise.cluster.worlds.network.link_plan import Equipment, LinkPlan
from reprise.cluster.worlds.network.links import Drops, Link
from reprise.cluster.worlds.network.links_rates import has_netem, queue_drops, shape
from reprise.cluster.worlds.network.node_queues import NodeQueues
from reprise.cluster.worlds.network.node_tables import NodeTables
from reprise.cluster.worlds.network.packet_queue_daemon import PacketCounts
from reprise.cluster.worlds.network.silence import NodeSilence
from reprise.cluster.worlds.world import LinkFault

__all__ = [
    "HostNetwork",
    "NodeInterface",
]


class NodeInterface(msgspec.Struct, frozen=True, kw_only=True):
    """The network interface of a node.

    A node whose namespace is ``""`` or does not exist has no device, and gets no rules.
    """

    address: str
    namespace: str
    device: str = "eth0"
    mac_address: str = ""
    """Tells the node's packets if their source is another address."""


class HostNetwork:
    """The network of one run.

    `namespace` is the network namespace of the bridge and the clients, if the run has made it.
    ``""`` stands for that of the machine, which gets no rules.
    """

    def __init__(
        self,
        nodes: Mapping[str, NodeInterface],
        *,
        label: str,
        namespace: str,
        changes: ChangeLog,
        seed: int,
    ) -> None:
        """`label` (at most 20 letters and digits) makes the names of the run's rules unique."""
        self._nodes = dict(nodes)
        self._label, self._changes = label, changes
        self._namespace = namespace
        self._tables = NodeTables(f"reprise_{label}", changes)
        self._queues = NodeQueues(label, changes, seed=seed)
        self._netem = has_netem(LocalRunner())
        self._has_iptables = not missing_programs(["iptables"])
        self._cut: tuple[Link, ...] = ()
        self._shut: tuple[str, ...] = ()
        self._faults: dict[Link, LinkFault] = {}
        self._shaped: dict[str, HostChange] = {}
        self._held: dict[str, HeldConnection] = {}
        self._silences: dict[str, NodeSilence] = {}
        self._reported: dict[str, int] = {}
        """Packets that `swallowed` has already returned."""
        self._queue_drops: dict[str, int] = {}
        self._old_queue_drops = 0
        """Packets dropped by the present queues of each node, and by removed queues."""

    def cut(self, links: Sequence[Link]) -> None:
        """Drop all packets from first to second node of each link; replaces earlier cuts."""
        self._cut = tuple(links)
        self._apply_tables()
        if self._faults:
            self._apply_queues()

    def cut_clients(self, nodes: Sequence[str]) -> None:
        """Drop all packets between `nodes` and clients; replaces earlier such cuts."""
        self._shut = tuple(nodes)
        self._apply_tables()

    def degrade(self, links: Sequence[Link], fault: LinkFault) -> None:
        """Apply `fault` to these links; other bad links stay as they are."""
        self._faults |= dict.fromkeys(links, fault)
        self._apply_tables()
        self._apply_queues()
        self._apply_rates()

    def hold_connection(self, node: str, senders: Sequence[str], least_bytes: int) -> None:
        """See `ConnectionFaults`."""
        interface = self._nodes[node]
        run = LocalRunner(interface.namespace)
        if not run.is_elsewhere():
            raise WorldFailed(f"{node} has no network of its own")
        wanted = WantedConnection(
            address=interface.address,
            nodes=[self._nodes[sender].address for sender in senders or self._nodes],
            is_of_a_client=not senders,
            least_bytes=least_bytes,
        )
        held = HeldConnection(self._label, run, interface.namespace, self._changes)
        held.hold(wanted)
        self._held[node] = held

    def with_held_connections(self) -> list[str]:
        """Return the nodes from which a packet was kept back."""
        return [
            node
            for node, held in self._held.items()
            if LocalRunner(self._nodes[node].namespace).exists() and held.has_held()
        ]

    def silence_of(self, node: str) -> NodeSilence:
        """Return what keeps `node` silent while it has no power; there must be other nodes."""
        self._silences[node] = NodeSilence(*self._surroundings(node))
        return self._silences[node]

    def _surroundings(self, node: str) -> tuple[str, list[str], list[str]]:
        """Return the namespace of `node`, and the IP and MAC addresses of the others."""
        peers = [interface for name, interface in self._nodes.items() if name != node]
        macs = [interface.mac_address for interface in peers if interface.mac_address]
        return self._nodes[node].namespace, [interface.address for interface in peers], macs

    def move(self, node: str, interface: NodeInterface) -> None:
        """Give a node another interface, and apply its faults there."""
        is_in_place = interface.namespace == self._nodes[node].namespace
        self._nodes[node] = interface
        for name, silence in self._silences.items():
            silence.follow(*self._surroundings(name))
        if held := self._held.pop(node, None):
            held.release()
        self._apply_tables()
        if not is_in_place:  # its queues are gone with its namespace
            self._shaped.pop(node, None)
        if self._faults:
            self._apply_queues()
            self._apply_rates()

    def heal(self) -> None:
        """Undo all faults; counts are kept."""
        self._cut, self._shut, self._faults = (), (), {}
        while self._held:
            self._held.popitem()[1].release()
        self._apply_tables()
        self._apply_queues()
        self._apply_rates()

    def drops(self) -> Drops:
        """Return the packets dropped by cuts and plain loss."""
        return self._tables.drops()

    def peers(self) -> dict[str, list[str]]:
        """Return for each node the others that it has tried to reach, as far as that is known.

        A cut has dropped packets for them, or the node's kernel has asked for their addresses.
        """
        dropped, found = self.drops().cut, {}
        for node, interface in self._nodes.items():
            run = LocalRunner(interface.namespace)
            with suppress(WorldFailed):
                if run.is_elsewhere():
                    neighbours = _neighbours(run)
                    found[node] = [
                        peer
                        for peer, other in self._nodes.items()
                        if other.address in neighbours or dropped.get((node, peer))
                    ]
        return found

    def packets(self) -> PacketCounts:
        return self._queues.counts()

    def swallowed(self) -> dict[str, int]:
        """Return the drops on ``links`` and to and from ``clients`` since the last call."""
        drops = self.drops()
        for node in self._shaped:
            self._count_queue_drops(node)
        in_queues = self.packets().lost + self._old_queue_drops + sum(self._queue_drops.values())
        now = {
            "links": drops.total() - sum(drops.shut.values()) + in_queues,
            "clients": sum(drops.shut.values()),
        }
        before, self._reported = self._reported, now
        return {kind: now[kind] - before.get(kind, 0) for kind in now}

    def close(self) -> None:
        """Undo everything, even if a part fails.

        Counts stay readable. A second call does nothing.
        """
        with ExitStack() as each:
            for node in [*self._shaped]:
                each.callback(self._changes.undo, self._shaped.pop(node))
            while self._held:
                each.callback(self._held.popitem()[1].release)
            each.callback(self._queues.close)
            each.callback(self._tables.apply, {})

    def _plan(self) -> LinkPlan:
        host = Equipment(has_netem=self._netem, has_iptables=self._has_iptables)
        return LinkPlan(
            addresses={node: interface.address for node, interface in self._nodes.items()},
            equipment={
                node: msgspec.structs.replace(host, mac_address=interface.mac_address)
                for node, interface in self._nodes.items()
            },
            cut=self._cut,
            shut=self._shut,
            faults=self._faults,
        )

    def _namespaces(self) -> dict[str, str]:
        """Return the node of each namespace that exists."""
        return {
            interface.namespace: node
            for node, interface in self._nodes.items()
            if LocalRunner(interface.namespace).is_elsewhere()
        }

    def _apply_tables(self) -> None:
        matrix = self._plan().matrix()
        parts = {path: matrix.at_node(node) for path, node in self._namespaces().items()}
        if self._namespace:
            parts[self._namespace] = matrix.at_clients()
        self._tables.apply(parts)

    def _apply_queues(self) -> None:
        self._queues.apply(self._plan(), self._namespaces())

    def _count_queue_drops(self, node: str, *, with_held: bool = False) -> None:
        interface = self._nodes[node]
        count = queue_drops(LocalRunner(interface.namespace), interface.device, with_held=with_held)
        self._queue_drops[node] = max(count, self._queue_drops.get(node, 0))  # it may have exited

    def _apply_rates(self) -> None:
        plan = self._plan()
        for node, interface in self._nodes.items():
            self._apply_rates_of(node, interface, plan.shaped_at(node), netem=plan.uses_netem(node))

    def _apply_rates_of(
        self, node: str, interface: NodeInterface, faults: dict[str, LinkFault], *, netem: bool
    ) -> None:
        if node in self._shaped:
            self._count_queue_drops(node, with_held=True)
        self._old_queue_drops += self._queue_drops.pop(node, 0)
        if not faults:
            if node in self._shaped:
                self._changes.undo(self._shaped.pop(node))
            return
        run = LocalRunner(interface.namespace)
        if not run.is_elsewhere():
            return
        change = HostChange("queue", interface.device, interface.namespace)
        self._changes.open(change)
        try:
            shape(run, interface.device, faults, netem=netem, active=node in self._shaped)
        except WorldFailed:
            self._shaped.pop(node, None)
            self._changes.undo(change)  # half a tree would block every later fault
            raise
        self._shaped[node] = change


def _neighbours(run: LocalRunner) -> list[str]:
    return run(["cat", "/proc/net/arp"]).split()
