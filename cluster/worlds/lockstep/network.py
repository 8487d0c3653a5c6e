"""Carries the bytes of TCP between guests, late and in order, and the datagrams of UDP.

A guest's TCP socket is a Unix socket, connected to one of the supervisor. Its abstract name holds
the address that the guest sees. What the supervisor reads there travels as packets to the other
end. A UDP socket is real: what it sends to another node is put into the network namespace of that
node.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from itertools import product
from struct import Struct, pack
from typing import Any

from cluster.worlds.lockstep.clocks import MILLISECOND_NS
from cluster.worlds.lockstep.guests import Node
from cluster.worlds.lockstep.links import CLIENTS, Link, Links, retry_ns
from cluster.worlds.lockstep.linux import NEW_NETWORK, call
from cluster.worlds.lockstep.recording import Recording
from cluster.worlds.lockstep.scheduler import NOW, Scheduler

Address = tuple[bytes, int]
"""The four bytes of a host, and a port."""
ANY, LOOPBACK = bytes(4), bytes([127, 0, 0, 1])

_PREFIX = b"\0tcp"
_NAME = Struct("!4s4sH4sHI")
_OPEN, _OPENED, _CLOSE, _RESET = range(4)
"""Packets without bytes: SYN, its acknowledgement, FIN and RST."""
_UNDER_WAY_MAX = 4 << 20
"""With so many bytes under way, the sender's socket fills up."""
_FULL_NS = 5 * MILLISECOND_NS
_REFUSALS_MAX = 4096
_DIGITS = 4
"""Messages of one kind differ by so many bytes."""
_FILLER = bytes(1 << 15)


def name_of(address: Address, target: Address = (ANY, 0), serial: int = 0) -> bytes:
    """Return the abstract name of a socket; the supervisor's also name the `target` of their
    connection.
    """
    return _NAME.pack(_PREFIX, *address, *target, serial)


def addresses_in(name: object) -> tuple[Address, Address] | None:
    """Return address and target in the name of a socket; None if it is no TCP socket."""
    if not isinstance(name, bytes) or len(name) != _NAME.size or not name.startswith(_PREFIX):
        return None
    _, host, port, target_host, target_port, _ = _NAME.unpack(name)
    return (host, port), (target_host, target_port)


class _End:
    """The supervisor's side of one guest's socket, with the packets that the guest has sent."""

    def __init__(self, serial: int, node: Node, address: Address, peer: Node) -> None:
        self.serial, self.node, self.address = serial, node, address
        self.link = (node.name, peer.name)
        self.socket: socket.socket | None = None
        self.other = self
        self.packets: deque[tuple[int, bytes | int]] = deque()
        self.under_way = self.losses = self.held_until_ns = 0
        self.reading = self.closing = self.closed = self.held = False
        self.inode = self.filler = 0
        """Of a client's socket while it connects: its inode, and the bytes that keep it from being
        writable.
        """


class Network:
    """All connections."""

    def __init__(self, scheduler: Scheduler, links: Links, nodes: list[Node]) -> None:
        self.connecting: dict[int, None] = {}
        self.refused: dict[int, None] = {}
        """Both have inodes of the guests' sockets."""
        self.sent = select.epoll()
        """Ready when `collect` has something to do."""
        self.sharers = 1
        """The most sockets that have shared one port; connections go to them in turn."""
        self.recording: Recording | None = None
        self._scheduler, self._links = scheduler, links
        self._nodes = {socket.inet_aton(node.address): node for node in nodes}
        self._ends: dict[int, _End] = {}
        self._serial = 0
        self._holding: dict[str, dict[Link, int]] = {}
        """Node whose message is to be held -> the size of the last one on each link."""
        self._inside: Node | None = None

    def node_at(self, host: bytes, asking: Node) -> Node | None:
        """Return the node that `asking` reaches at this address."""
        return asking if host == ANY or host[0] == LOOPBACK[0] else self._nodes.get(host)

    def is_peer(self, host: bytes, asking: Node) -> bool:
        """Return whether this is the address of another node of the system, to which the link is
        not cut.
        """
        node = self.node_at(host, asking)
        if node is None or node is asking or node.name == CLIENTS:
            return False
        return not self._links.is_cut((asking.name, node.name))

    def connect(self, node: Node, client: socket.socket, origin: Address, target: Address) -> None:
        """Begin to connect a guest's socket. It becomes writable when the answer has arrived."""
        server = self.node_at(target[0], node)
        assert server is not None, "the caller has checked the address"
        self._serial += 2
        near = _End(self._serial, node, origin, server)
        near.other = _End(self._serial + 1, server, target, node)
        near.other.other = near
        with self._socket(node) as listener:
            listener.bind(name := name_of(target, origin, near.serial))
            listener.listen()
            client.connect(name)
            near.socket = listener.accept()[0]
        near.socket.setblocking(False)
        self._ends[near.socket.fileno()] = near
        while _has_event(client, select.POLLOUT):
            near.filler += client.send(_FILLER, socket.MSG_DONTWAIT)
        near.inode = os.fstat(client.fileno()).st_ino
        self.connecting[near.inode] = None
        self._send(near, _OPEN)

    def collect(self, events: list[tuple[int, int]]) -> None:
        """Turn what guests have sent into packets; `events` are those of `sent`."""
        ends = [self._ends[descriptor] for descriptor, _ in events]
        if len(ends) > 1:
            ends.sort(key=lambda end: end.serial)
        for end in ends:
            assert end.socket is not None
            try:
                data = end.socket.recv(1 << 18)
            except ConnectionResetError:
                data = b""
            end.closing = not data
            end.under_way += len(data)
            if end.node.name in self._holding and self.is_peer(end.other.address[0], end.node):
                sizes = self._holding[end.node.name]
                if len(data) > sizes.get(end.link, _UNDER_WAY_MAX) + _DIGITS:
                    del self._holding[end.node.name]
                    end.held = True
                    end.socket.shutdown(socket.SHUT_RDWR)
                sizes[end.link] = len(data) or sizes.get(end.link, _UNDER_WAY_MAX)
            if self.recording and data:
                self.recording.sent(end.serial, end.link, end.other.address[1], data)
            self._send(end, data or _CLOSE)
            self._scheduler.changed[end.node] = None
            if not data or end.under_way > _UNDER_WAY_MAX:
                self._read(end, on=False)

    def send_datagram(self, sender: Node, port: int, target: Address, data: bytes) -> None:
        """Send `data` from a `port` of `sender` to the address of another node."""
        source, receiver = socket.inet_aton(sender.address), self._nodes[target[0]]
        link = (sender.name, receiver.name)
        packet = pack("!B7xBB2x4s4s", 0x45, 64, socket.IPPROTO_UDP, source, target[0])
        packet += pack("!HHH2x", port, target[1], 8 + len(data)) + data

        def deliver(sent_ns: int) -> None:
            lost = self._links.loses(link)
            if self.recording:
                self.recording.datagram(sent_ns, link, target[1], data, lost=lost)
            if not lost:
                with self._socket(
                    receiver, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW
                ) as raw:
                    raw.sendto(packet, (receiver.address, 0))
                self._scheduler.changed[receiver] = None

        for _ in range(self._links.copies(link)):
            due_ns = self._links.arrival_ns(link, self._scheduler.clock[NOW], len(data))
            self._scheduler.at(due_ns, deliver, self._scheduler.clock[NOW])

    def hold(self, node: Node, duration_ns: int) -> None:
        """Hold what a node sends to its peers from now on, on the connections that it has now."""
        for end in self._ends.values():
            if end.node is node and self.is_peer(end.other.address[0], node):
                end.held_until_ns = self._scheduler.clock[NOW] + duration_ns

    def hold_message(self, names: Sequence[str]) -> list[str]:
        """See `cluster.worlds.world.Moments`. Return the sender of each message that is let go."""
        self._holding = {name: {} for name in names}
        released = [end for end in self._ends.values() if end.held and not names]
        for end in released:
            end.held = False
        return [end.node.name for end in released]

    def _socket(self, node: Node, *kind: int) -> socket.socket:
        """Return a new socket in the network namespace of `node`; by default a Unix socket."""
        if node is not self._inside:
            call("setns", node.network, NEW_NETWORK)
            self._inside = node
        return socket.socket(*kind or (socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))

    def _read(self, end: _End, *, on: bool) -> None:
        if end.socket is not None and on != end.reading:
            end.reading = on
            if on:
                self.sent.register(end.socket, select.EPOLLIN)
            else:
                self.sent.unregister(end.socket)

    def _send(self, end: _End, packet: bytes | int) -> None:
        size = len(packet) if isinstance(packet, bytes) else 0
        due_ns = self._links.arrival_ns(end.link, self._scheduler.clock[NOW], size)
        end.packets.append((max(due_ns, end.held_until_ns), packet))
        if len(end.packets) == 1:
            self._scheduler.at(due_ns, self._deliver, end)

    def _deliver(self, end: _End) -> None:
        """Hand over the packets of `end` that are due, and set a timer for the others."""
        now_ns = self._scheduler.clock[NOW]
        while end.packets:
            due_ns, packet = end.packets[0]
            if end.held:
                due_ns = now_ns + _FULL_NS
            elif due_ns <= now_ns and self._links.loses(end.link):
                due_ns = now_ns + retry_ns(end.losses)
                end.losses += 1
            elif due_ns <= now_ns:
                end.losses = 0
                self._scheduler.changed[end.other.node] = None
                hand_over: Any = self._write if isinstance(packet, bytes) else self._tell
                if hand_over(end, packet):
                    continue
                due_ns = now_ns + _FULL_NS
            self._scheduler.at(due_ns, self._deliver, end)
            return

    def _write(self, end: _End, data: bytes) -> bool:
        """Deliver the first packet, which has `data`; False if the receiver has no room for all of
        it.
        """
        assert end.other.socket is not None
        try:
            count = end.other.socket.send(data, socket.MSG_NOSIGNAL)
        except BlockingIOError:
            return False
        except OSError:
            self._drop_packets(end)
            end.closing = True
            self._read(end, on=False)
            self._send(end.other, _RESET)
            return True
        end.packets.popleft()
        end.under_way -= count
        if count < len(data):
            end.packets.appendleft((0, data[count:]))
        elif self.recording:
            self.recording.arrived(end.serial)
        if not end.closing and not end.reading and end.under_way <= _UNDER_WAY_MAX:
            self._read(end, on=True)
        return count == len(data)

    def _tell(self, end: _End, packet: int) -> bool:
        """Deliver the first packet, which has no bytes; False if the listener has no room
        for it.
        """
        other = end.other
        if packet == _OPEN:
            return self._open(end)
        end.packets.popleft()
        assert other.socket is not None
        if packet == _OPENED:
            del self.connecting[other.inode]
            while other.filler:
                other.filler -= len(other.socket.recv(other.filler))
            self._read(other, on=True)
        elif packet == _CLOSE and not other.closed:
            end.closed = True
            with suppress(OSError):
                other.socket.shutdown(socket.SHUT_WR)
        else:
            self._close(end)
        return True

    def _open(self, client: _End) -> bool:
        server, answer = client.other, _RESET
        assert client.socket is not None
        if _has_event(client.socket, select.POLLHUP):  # it has given up
            self._close(client)
            return True
        far = self._socket(server.node)
        far.bind(name_of(client.address, server.address, server.serial))
        for host, turn in product((server.address[0], ANY), range(self.sharers)):
            place = (client.serial // 2 + turn) % self.sharers
            error = far.connect_ex(name_of((host, server.address[1]), serial=place))
            if error != errno.ECONNREFUSED:
                break
        if error:
            far.close()
            if error == errno.EAGAIN:
                return False
        else:
            server.socket, answer = far, _OPENED
            self._ends[far.fileno()] = server
            self._read(server, on=True)
        client.packets.popleft()
        self._send(server, answer)
        return True

    def _drop_packets(self, end: _End) -> None:
        end.packets.clear()
        if self.recording:
            self.recording.dropped(end.serial)

    def _close(self, one: _End) -> None:
        """End a connection at both sides."""
        for end in (one, one.other):
            self._drop_packets(end)
            self._read(end, on=False)
            self._scheduler.changed[end.node] = None
            if end.socket is not None:
                del self._ends[end.socket.fileno()]
                end.socket.close()
                end.socket = None
            if self.connecting.pop(end.inode, False) is None:
                self.refused[end.inode] = None
                if len(self.refused) > _REFUSALS_MAX:
                    del self.refused[next(iter(self.refused))]


def _has_event(polled: socket.socket, event: int) -> bool:
    poller = select.poll()
    poller.register(polled, event)
    return any(events & event for _, events in poller.poll(0))
