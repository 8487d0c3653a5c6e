"""The state of one end of a TCP connection in the deterministic simulator: its packets in flight,
retransmissions and keep-alives.

A *guest* is a program under test, and the *supervisor* is the process that traces all guests. The
module `network` carries the packets from one end to the other.
"""

from __future__ import annotations

import socket
from collections import deque
from typing import Any

from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import TcpSocket

UNDER_WAY_MAX = 4 << 20
"""With so many bytes under way the sender's socket fills up, unless it has set its buffer."""


class ConnectionEnd:
    """The supervisor's side of one guest's socket, with the packets that the guest has sent."""

    def __init__(self, serial: int, guest: TcpSocket, peer: GuestNode) -> None:
        self.serial = serial
        self.guest = guest
        self.node = guest.node
        self.link = (self.node.name, peer.name)
        self.socket: socket.socket | None = None
        self.other = self
        self.packets: deque[tuple[int, bytes | int]] = deque()
        self.under_way = self.losses = self.held_until_ns = 0
        self.under_way_max = UNDER_WAY_MAX
        self.watched = 0
        """The events of epoll that are watched at `socket`."""
        self.closing = self.closed = False
        """Whether it sends no more bytes, and whether its FIN has arrived."""
        self.aborted = self.held = False
        self.is_muted = False
        """Whether its node crashes before a message, so that no further bytes may follow."""
        self.lost_power = False
        """Whether its packets are from before a power loss, so that none is sent again."""
        self.filler = 0
        """The bytes that keep a client's socket from being writable while it connects."""
        self.stuck_since_ns = 0
        """Since when its first packet does not get through; 0: it has not failed."""
        self.heard_ns = self.probes = 0
        """When the other end was last heard, and how many probes it has not answered since."""
        self.sent_ns = self.received_ns = 0
        """When its guest last sent bytes, and when it last got any or was connected."""
        self.keepalive: list[Any] | None = None

    def move_to(self, node: GuestNode) -> None:
        """Hand it to the node that listens, which may be any of those that share the address."""
        if node is not self.node:
            self.node = self.guest.node = node
            self.guest.boots = node.boots
            self.link = (node.name, self.link[1])
            self.other.link = (self.link[1], node.name)
