"""UDP between nodes. Guests have real sockets; the supervisor takes what they send to another node, and
later puts it into the network namespace of that node.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from struct import pack

from cluster.worlds.lockstep.guests import Node
from cluster.worlds.lockstep.links import Links
from cluster.worlds.lockstep.network import Address, Network
from cluster.worlds.lockstep.scheduler import NOW, Scheduler

__all__ = ["DATAGRAM_BYTES_MAX", "Datagrams"]

DATAGRAM_BYTES_MAX = 65507


class Datagrams:
    """The datagrams that are under way."""

    def __init__(self, scheduler: Scheduler, links: Links, network: Network) -> None:
        self._scheduler, self._links, self._network = scheduler, links, network
        self._inlets: dict[Node, socket.socket] = {}

    def send(self, sender: Node, port: int, target: Address, data: bytes) -> None:
        """Send `data` from a `port` of `sender` to the address of another node."""
        receiver = self._network.node_at(target[0], sender)
        assert receiver is not None, "the caller has checked the address"
        source, link = socket.inet_aton(sender.address), (sender.name, receiver.name)
        header = pack("!B7xBB2x4s4s", 0x45, 64, socket.IPPROTO_UDP, source, target[0])
        packet = header + pack("!HHH2x", port, target[1], 8 + len(data)) + data
        for _ in range(self._links.copies(link)):
            due_ns = self._links.arrival_ns(link, self._scheduler.clock[NOW], len(data))
            self._scheduler.at(due_ns, self._deliver, (link, receiver, packet))

    def _deliver(self, datagram: tuple[tuple[str, str], Node, bytes]) -> None:
        link, receiver, packet = datagram
        if self._links.loses(link):
            return
        if receiver not in self._inlets:
            self._network.enter(receiver)
            self._inlets[receiver] = socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_RAW)
        with suppress(BlockingIOError):
            self._inlets[receiver].sendto(packet, socket.MSG_DONTWAIT, (receiver.address, 0))
        self._scheduler.changed[receiver] = None
