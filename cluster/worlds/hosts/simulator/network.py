"""The network of the deterministic simulator: carries TCP bytes, late and in order, and UDP
datagrams between the traced programs (*guests*).

A guest's TCP socket is really a Unix socket, connected to one of the supervisor that traces it.
What the supervisor reads there travels as packets to the other end. A UDP socket is real: what it
sends to another node is put into the network namespace of that node.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Interface
from struct import pack
from typing import Any

from reprise.cluster.worlds.hosts.simulator import socket_options as options
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS, SECOND_NS
from reprise.cluster.worlds.hosts.simulator.connection_end import UNDER_WAY_MAX, ConnectionEnd
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.hosts.simulator.holds import HeldMessages
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS, SimLinks, retry_ns
from reprise.cluster.worlds.hosts.simulator.recording import ActivityRecorder
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW, ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.socket_addresses import Endpoint, is_local
from reprise.cluster.worlds.hosts.simulator.socket_options import setting
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import (
    CLOSE_WAIT,
    CLOSED,
    ESTABLISHED,
    READING,
    SYN_SENT,
    WRITING,
    TcpSocket,
    TcpSockets,
)
from reprise.cluster.worlds.linux.abi import NEW_NETWORK, call, read_file
from reprise.cluster.worlds.network.links import Link

_OPEN, _OPENED, _CLOSE, _RESET = range(4)
"""Packets without bytes: SYN, its acknowledgement, FIN and RST."""
_PACKET_MAX = 1 << 18
_FULL_NS = 5 * MILLISECOND_NS
_FILLER = bytes(1 << 15)
_EVERYTHING, _HANG_UP, _NOTHING = select.EPOLLIN | select.EPOLLRDHUP, select.EPOLLHUP, 0
"""What is watched at the supervisor's side of a socket."""
_ENDED = select.EPOLLRDHUP | select.EPOLLHUP


class GuestNetwork:
    """All TCP connections of a simulation, and the packets in flight."""

    def __init__(self, scheduler: ThreadScheduler, links: SimLinks, nodes: list[GuestNode]) -> None:
        self.sockets = TcpSockets(scheduler.clock, self._unix_inodes)
        self.sent = select.epoll()
        """Ready when `collect` has something to do."""
        self.recording: ActivityRecorder | None = None
        self.gate: Callable[[Link, tuple[int, int], bytes], bool] | None = None
        """Gets each message with its link and its ports, and returns whether it is sent."""
        self._scheduler = scheduler
        self._links = links
        self._all_nodes = nodes
        self.by_address = {socket.inet_aton(node.address): node.network_owner for node in nodes}
        if len(self.by_address) < len(nodes):
            self.note_bypass()  # the kernel carries datagrams within a shared network
        subnet = IPv4Interface(f"{nodes[0].address}/{nodes[0].netmask}").network
        self.broadcasts = (subnet.broadcast_address.packed, b"\xff" * 4)
        """The hosts that stand for all nodes: that of their network, and that of any."""
        self.ends: dict[int, ConnectionEnd] = {}
        self._serial = 0
        self._buffer = memoryview(bytearray(_PACKET_MAX))
        self._messages = HeldMessages()
        self._inside: GuestNode | None = None
        self._between_nodes = 0

    def messages_between_nodes(self) -> int:
        """Return how many packets with bytes have arrived from a node at another."""
        return self._between_nodes

    def node_at(self, host: bytes, asking: GuestNode) -> GuestNode | None:
        """Return the node that `asking` reaches at this address."""
        node = self.by_address.get(host)
        return asking if is_local(host) or node is asking.network_owner else node

    def udp_socket(self, node: GuestNode) -> socket.socket:
        """Return a new socket of the supervisor that the guests of `node` reach on loopback."""
        return self._socket(node, socket.AF_INET, socket.SOCK_DGRAM)

    def note_bypass(self) -> None:
        """Note that nodes may talk through the kernel, on a Unix socket. We do not see such bytes
        arrive, so from now on every turn of a thread may wake any node.
        """
        self._scheduler.always_polled = dict.fromkeys(self._all_nodes)

    def is_peer(self, host: bytes, asking: GuestNode) -> bool:
        """Return whether this is the address of another node of the system, to which the link is
        not cut. While there is a `gate`, the clients count too.
        """
        node = self.node_at(host, asking)
        if node is None or node is asking or (node.name == CLIENTS and not self.gate):
            return False
        return not self._links.is_cut((asking.name, node.name))

    def connect(self, guest: TcpSocket, client: socket.socket, target: Endpoint) -> None:
        """Begin to connect a guest's socket, which is `client` to the kernel. It becomes writable
        when the answer has arrived.
        """
        server = self.node_at(target[0], guest.node)
        assert server is not None, "the caller has checked the address"
        guest.peer = target
        guest.state = SYN_SENT
        accepted = TcpSocket(server, guest.family)
        accepted.address = target
        accepted.peer = guest.address
        self._serial += 2
        near = ConnectionEnd(self._serial, guest, server)
        near.other = ConnectionEnd(self._serial + 1, accepted, guest.node)
        near.other.other = near
        near.socket = guest.spare
        guest.spare = None
        if near.socket is None:
            with self._socket(guest.node) as listener:
                listener.bind(name := _name_of(near))
                listener.listen()
                client.connect(name)
                near.socket = listener.accept()[0]
        near.socket.setblocking(False)
        self.ends[near.socket.fileno()] = near
        # A Unix socket is connected at once. A full one is not writable, as TCP while it connects.
        while _has_event(client, select.POLLOUT):
            near.filler += client.send(_FILLER, socket.MSG_DONTWAIT)
        self._send(near, _OPEN)

    def collect(self, events: list[tuple[int, int]]) -> None:
        """Turn what guests have sent into packets; `events` are those of `sent`."""
        ends = [(self.ends[descriptor], what) for descriptor, what in events]
        if len(ends) > 1:  # the kernel's order need not repeat
            ends.sort(key=lambda pair: pair[0].serial)
        for end, what in ends:
            self._scheduler.changed[end.node] = None
            if what & _ENDED:
                self._take_last(end, hung_up=bool(what & _HANG_UP))
            else:
                self._take(end)

    def send_datagram(self, sender: GuestNode, port: int, target: Endpoint, data: bytes) -> None:
        """Send `data` from a `port` of `sender` to the address of another node, or to all."""
        is_broadcast = target[0] in self.broadcasts
        for receiver in self.by_address.values() if is_broadcast else [self.by_address[target[0]]]:
            self._send_copy(sender, receiver, port, target, data)

    def _send_copy(
        self, sender: GuestNode, receiver: GuestNode, port: int, target: Endpoint, data: bytes
    ) -> None:
        source = socket.inet_aton(sender.address)
        route = (
            socket.inet_ntoa(self.broadcasts[0])
            if target[0] in self.broadcasts
            else receiver.address
        )
        link = (sender.name, receiver.name)
        if self.gate and not self.gate(link, (port, target[1]), data):
            return
        packet = pack("!B7xBB2x4s4s", 0x45, 64, socket.IPPROTO_UDP, source, target[0])
        packet += pack("!HHH2x", port, target[1], 8 + len(data)) + data

        def deliver(sent_ns: int) -> None:
            lost = self._links.loses(link)
            if self.recording:
                self.recording.datagram(sent_ns, link, target[1], data, lost=lost)
            if not lost:
                self._between_nodes += CLIENTS not in link
                with self._socket(
                    receiver, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW
                ) as raw:
                    raw.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                    raw.sendto(packet, (route, 0))
                self._scheduler.changed[receiver] = None

        for _ in range(self._links.copies(link)):
            due_ns = self._links.arrival_ns(link, self._scheduler.clock[NOW], len(data))
            self._scheduler.at(due_ns, deliver, self._scheduler.clock[NOW])

    def hold(self, node: GuestNode, duration_ns: int) -> None:
        """Hold what a node sends to its peers from now on, on the connections that it has now."""
        for end in self.ends.values():
            if end.node is node and self.is_peer(end.other.guest.address[0], node):
                end.held_until_ns = self._scheduler.clock[NOW] + duration_ns

    def hold_message(self, names: Sequence[str]) -> list[str]:
        """See `cluster.worlds.world.Moments`. Return the sender of each message that is let go."""
        self._messages = HeldMessages(names)
        released = [end for end in self.ends.values() if end.held and not names]
        for end in released:
            end.held = False
        return [end.node.name for end in released]

    def switch_off(self, node: GuestNode) -> None:
        """Let a node forget its connections to other nodes, and tell them nothing. What is on the
        wire still arrives. Kill its program before any thread runs.
        """
        self.collect(self.sent.poll(0, 1024))
        self._links.without_power.add(node.name)
        for end in [*self.ends.values()]:
            if end.node is node and end.link[1] not in (CLIENTS, node.name):
                # A peer whose packets were refused sends no more, so its reset must not get lost.
                end.lost_power = not (end.aborted and end.other.closing)
                is_stuck = end.losses or end.stuck_since_ns
                if end.lost_power and (is_stuck or end.guest.state == SYN_SENT):
                    self._lose_packets(end)
                self._close_socket(end)

    def _enter(self, node: GuestNode) -> None:
        # Abstract names of Unix sockets and raw sockets belong to a network namespace.
        if node is not self._inside:
            call("setns", node.network, NEW_NETWORK)
            self._inside = node

    def _socket(self, node: GuestNode, *kind: int) -> socket.socket:
        """Return a new socket in the network namespace of `node`; by default a Unix socket."""
        self._enter(node)
        return socket.socket(*kind or (socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))

    def _unix_inodes(self, node: GuestNode) -> set[int]:
        self._enter(node)
        rows = [line.split() for line in read_file("/proc/self/net/unix").split(b"\n")]
        # The name of a socket, which comes last, may have line breaks.
        return {int(row[6]) for row in rows if len(row) > 6 and row[6].isdigit()}

    # -- from the sender -------------------------------------------------------------------------

    def _watch(self, end: ConnectionEnd, events: int) -> None:
        if end.socket is None or events == end.watched:
            return
        if not events:
            self.sent.unregister(end.socket)
        else:
            (self.sent.modify if end.watched else self.sent.register)(end.socket, events)
        end.watched = events

    def _take(self, end: ConnectionEnd) -> None:
        """Send as much of what a guest has written as its buffer allows."""
        assert end.socket is not None
        if (room := end.under_way_max - end.under_way) > 0:
            try:
                size = end.socket.recv_into(self._buffer, min(room, _PACKET_MAX))
            except BlockingIOError:  # it was urgent data, which is not carried
                return
            self._send_bytes(end, self._buffer[:size].tobytes())
        if end.under_way >= end.under_way_max:
            self._watch(end, _HANG_UP)

    def _take_last(self, end: ConnectionEnd, *, hung_up: bool) -> None:
        """Send the rest of what a guest has written, and its end. That cannot be left to the next
        `collect`: perhaps no thread runs until it has arrived.
        """
        assert end.socket is not None
        guest = end.guest
        # A shutdown in both directions, by the guest or by us, also looks like a close.
        is_closed = not guest.shut or (guest.shut != READING | WRITING and not end.other.closed)
        aborts = hung_up and is_closed and options.resets_at_close(guest)
        try:
            while data := end.socket.recv(_PACKET_MAX):
                self._send_bytes(end, data)
        except ConnectionResetError:  # it has left bytes unread, or its listener is closed
            aborts = True
        if not end.closing and (guest.shut & WRITING or not aborts):
            if not end.other.closed:
                self.sockets.time_wait(guest)
            self._send(end, _CLOSE)
        end.closing = True
        self._watch(end, _NOTHING if hung_up else _HANG_UP)
        if aborts:
            self._abort(end)

    def _resume(self, end: ConnectionEnd) -> None:
        """Go on with a sender whose buffer was full; it may be the only one that could run."""
        if end.socket is not None and not end.closing:
            self._watch(end, _EVERYTHING)
            self.collect(self.sent.poll(0, 1024))

    def _send_bytes(self, end: ConnectionEnd, data: bytes) -> None:
        assert end.socket is not None
        host, port = end.other.guest.address
        if self.gate and not self.gate(end.link, (end.guest.address[1], port), data):
            end.is_muted = True
        if end.is_muted:
            return
        end.under_way += len(data)
        end.sent_ns = self._scheduler.clock[NOW]
        is_awaited = self._messages.awaits(end.node.name) and self.is_peer(host, end.node)
        if is_awaited and self._messages.takes(end.link, len(data)):
            end.held = True
            # Its sender must connect again, or newer messages would wait behind this one.
            end.socket.shutdown(socket.SHUT_RDWR)
        self._links.connections.see(end.link, end.serial, len(data))
        if self.recording:
            self.recording.sent(end.serial, end.link, port, data)
        self._send(end, data)

    def _abort(self, end: ConnectionEnd) -> None:
        """Send a reset. It follows the packets that are on the wire."""
        end.lost_power = False
        if not end.aborted:
            end.aborted = end.closing = True
            end.guest.keeps_port_until_ns = 0
            self._watch(end, _NOTHING)
            self._send(end, _RESET)

    def _send(self, end: ConnectionEnd, packet: bytes | int) -> None:
        size = len(packet) if isinstance(packet, bytes) else 0
        due_ns = self._links.arrival_ns(end.link, self._scheduler.clock[NOW], size)
        end.packets.append((max(due_ns, end.held_until_ns), packet))
        # Only the first packet has a timer, so that none overtakes another.
        if len(end.packets) == 1:
            self._scheduler.at(due_ns, self._deliver, end)

    # -- to the receiver -------------------------------------------------------------------------

    def _deliver(self, end: ConnectionEnd) -> None:
        """Hand over the packets of `end` that are due, and set a timer for the others."""
        now_ns = self._scheduler.clock[NOW]
        while end.packets:
            due_ns, packet = end.packets[0]
            if end.held or end.serial in self._links.connections.held.values():
                due_ns = now_ns + _FULL_NS
            elif due_ns <= now_ns and self._links.loses(end.link):
                due_ns = self._retry(end, retry_ns(end.losses))
                end.losses += 1
            elif due_ns <= now_ns:
                end.losses = 0
                end.other.heard_ns = now_ns
                end.other.probes = 0
                self._scheduler.changed[end.other.node] = None
                hand_over: Any = self._write if isinstance(packet, bytes) else self._tell
                if hand_over(end, packet):
                    end.stuck_since_ns = 0
                    continue
                due_ns = self._retry(end, _FULL_NS)
            self._scheduler.at(due_ns, self._deliver, end)
            return

    def _retry(self, end: ConnectionEnd, after_ns: int) -> int:
        """Return when to go on with an end whose first packet has not got through."""
        now_ns = self._scheduler.clock[NOW]
        if end.lost_power:
            self._lose_packets(end)
            return now_ns
        if end.aborted:
            if end.packets[0][1] in (_OPENED, _RESET):
                return now_ns + after_ns
            reset = end.packets[-1]  # its kernel has thrown the others away
            self._drop_packets(end)
            end.packets.append(reset)
            return now_ns
        end.stuck_since_ns = end.stuck_since_ns or now_ns
        if timeout_ns := end.guest.value(options.USER_TIMEOUT_MS) * MILLISECOND_NS:
            after_ns = min(after_ns, end.stuck_since_ns + timeout_ns - now_ns)
            if after_ns <= 0:
                self._time_out(end)
        return now_ns + after_ns

    def _write(self, end: ConnectionEnd, data: bytes) -> bool:
        """Deliver the first packet, which has `data`; False if the receiver has no room for all of
        it.
        """
        receiver = end.other
        if receiver.socket is None:
            return self._refuse(end)
        is_rest = not end.packets[0][0]
        size = len(data) if is_rest else self._links.first_part(end.link, len(data))
        try:
            count = receiver.socket.send(data[:size], socket.MSG_NOSIGNAL)
        except BlockingIOError:
            return False
        except OSError:
            if receiver.guest.shut != READING or receiver.closing:
                return self._refuse(end)
            count = len(data)  # unlike a Unix socket, TCP lets the peer write after SHUT_RD
        end.packets.popleft()
        self._between_nodes += CLIENTS not in end.link
        end.under_way -= count
        receiver.received_ns = self._scheduler.clock[NOW]
        end.stuck_since_ns = 0
        if count < len(data):
            end.packets.appendleft((0, data[count:]))
        elif self.recording:
            self.recording.arrived(end.serial)
        if end.watched == _HANG_UP and not end.closing:
            self._scheduler.at(self._scheduler.clock[NOW], self._resume, end)
        return count == len(data)

    def _refuse(self, end: ConnectionEnd) -> bool:
        """Answer the packets of `end` with a reset, because their receiver is gone."""
        if end.aborted:
            self._close(end)
        else:
            self._drop_packets(end)
            end.closing = True
            self._watch(end, _NOTHING)
            self._abort(end.other)
        return True

    def _tell(self, end: ConnectionEnd, packet: int) -> bool:
        """Deliver the first packet, which has no bytes; False if the listener has no room
        for it.
        """
        other = end.other
        if packet == _OPEN:
            return self._open(end)
        if other.socket is None and packet != _RESET:
            return self._refuse(end)
        end.packets.popleft()
        if packet == _RESET and other.guest.state == SYN_SENT and other.guest.connect_waits:
            self._keep_for_next_try(other)
        if packet == _RESET:
            # After a FIN a reader has had all that there was, so only a writer is told.
            error = errno.EPIPE if end.closed else errno.ECONNRESET
            self._fail(other, errno.ECONNREFUSED if other.guest.state == SYN_SENT else error)
            self._close(end)
            return True
        assert other.socket is not None
        if packet == _OPENED:
            while other.filler:
                other.filler -= len(other.socket.recv(other.filler))
            self._establish(other)
        elif other.closed:
            self._close(end)
        else:
            end.closed = True
            other.guest.state = CLOSE_WAIT
            with suppress(OSError):
                other.socket.shutdown(socket.SHUT_WR)
        return True

    def _open(self, client: ConnectionEnd) -> bool:
        server = client.other
        accepted = client.other.guest
        assert client.socket is not None
        if _has_event(client.socket, select.POLLHUP):  # it has given up
            self._close(client)
            return True
        far = self._socket(server.node)
        far.bind(name := _name_of(server))
        while listeners := self.sockets.listeners(server.node, accepted.address):
            listener = listeners[client.serial // 2 % len(listeners)]
            error = far.connect_ex(listener.name)
            if error == errno.EAGAIN:
                far.close()
                return False
            if not error:
                server.move_to(listener.node)
                accepted.family = listener.family
                accepted.options = listener.options.copy()
                listener.waiting[name] = accepted
                server.socket = far
                self.ends[far.fileno()] = server
                self._establish(server)
                self._send(server, _OPENED)
                break
            # Guests do not stop at `close`: only now does it show that this listener is gone.
            listener.state = CLOSED
        else:
            far.close()
            self._abort(server)
        client.packets.popleft()
        return True

    # -- options and timeouts --------------------------------------------------------------------

    def _establish(self, end: ConnectionEnd) -> None:
        end.guest.state = ESTABLISHED
        end.guest.retune = partial(self._tune, end)
        end.heard_ns = end.received_ns = self._scheduler.clock[NOW]
        self._watch(end, _EVERYTHING)
        self._tune(end)

    def _tune(self, end: ConnectionEnd) -> None:
        """Follow the options of the guest's socket."""
        assert end.socket is not None
        end.under_way_max = end.guest.value(options.SEND_BUFFER) // 2 or UNDER_WAY_MAX
        if size := end.guest.value(options.RECEIVE_BUFFER):
            options.limit_buffer(end.socket, size)
        self._probe_at(end, end.heard_ns + setting(end.guest, options.IDLE_S) * SECOND_NS)

    def _probe_at(self, end: ConnectionEnd, when_ns: int) -> None:
        if end.keepalive is not None:
            self._scheduler.cancel(end.keepalive)
        wanted = end.socket is not None and end.guest.value(options.KEEPALIVE)
        end.keepalive = self._scheduler.at(when_ns, self._probe, end) if wanted else None

    def _probe(self, end: ConnectionEnd) -> None:
        """Keepalive, see tcp(7). A probe and its answer take no time."""
        now_ns = self._scheduler.clock[NOW]
        guest = end.guest
        idle_ns = setting(guest, options.IDLE_S) * SECOND_NS
        silent_ns = now_ns - end.heard_ns
        timeout_ns = guest.value(options.USER_TIMEOUT_MS) * MILLISECOND_NS
        is_over = end.probes >= setting(guest, options.PROBES)
        if end.packets:  # Linux sends these again instead
            self._probe_at(end, now_ns + idle_ns)
        elif silent_ns < idle_ns:
            self._probe_at(end, end.heard_ns + idle_ns)
        elif end.probes and (silent_ns >= timeout_ns if timeout_ns else is_over):
            self._time_out(end)
        elif self._links.loses(end.link) or self._links.loses(end.other.link):
            end.probes += 1
            self._probe_at(end, now_ns + setting(guest, options.INTERVAL_S) * SECOND_NS)
        elif end.other.socket is None:
            self._abort(end.other)
        else:
            end.heard_ns = now_ns
            end.probes = 0
            self._probe_at(end, now_ns + idle_ns)

    def _time_out(self, end: ConnectionEnd) -> None:
        """Give up at one side. The other learns of it when it sends something."""
        self._fail(end, errno.ETIMEDOUT)
        self._release(end)
        if end.other.closing and not end.other.packets:  # it never will
            self._abort(end)

    # -- the end of a connection -----------------------------------------------------------------

    def _fail(self, end: ConnectionEnd, error: int) -> None:
        """Leave an error for the guest of an end that is about to be released."""
        guest = end.guest
        if end.socket is None:
            return
        guest.error = error
        guest.keeps_port_until_ns = 0
        if guest.state == SYN_SENT:
            guest.refusal = error
        # A Unix socket shows POLLERR only if its peer is closed with bytes unread. So send one.
        if guest.holder is not None and guest.holder[0].threads:
            copy = guest.holder[0].copy(guest.holder[1])
            if copy >= 0 and self.sockets.at(os.fstat(copy)) is guest:
                with socket.socket(fileno=copy) as unix, suppress(OSError):
                    unix.send(b"\0", socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)
            elif copy >= 0:
                os.close(copy)

    def _keep_for_next_try(self, end: ConnectionEnd) -> None:
        """Refuse a `connect` that waits, and leave its socket fit for another."""
        if end.socket is not None:
            while end.filler:
                end.filler -= len(end.socket.recv(end.filler))
            del self.ends[end.socket.fileno()]
            end.guest.refusal = errno.ECONNREFUSED
            end.guest.spare = end.socket
            end.socket = None

    def _drop_packets(self, end: ConnectionEnd) -> None:
        end.packets.clear()
        if self.recording:
            self.recording.dropped(end.serial)

    def _lose_packets(self, end: ConnectionEnd) -> None:
        """Drop what a node without power cannot send again."""
        self._drop_packets(end)
        end.aborted = False
        if end.other.guest.state == SYN_SENT:  # it keeps asking, until the next boot refuses it
            self._send(end.other, _CLOSE)

    def _release(self, end: ConnectionEnd) -> None:
        self._drop_packets(end)
        self._close_socket(end)

    def _close_socket(self, end: ConnectionEnd) -> None:
        self._watch(end, _NOTHING)
        self._scheduler.changed[end.node] = None
        end.guest.state = CLOSED
        end.guest.retune = None
        if end.socket is not None:
            del self.ends[end.socket.fileno()]
            end.socket.close()
            end.socket = None
            self._probe_at(end, 0)

    def _close(self, end: ConnectionEnd) -> None:
        """End a connection at both sides."""
        self._release(end)
        self._release(end.other)


def _name_of(end: ConnectionEnd) -> bytes:
    return b"\0tcp end %d" % end.serial


def _has_event(polled: socket.socket, event: int) -> bool:
    poller = select.poll()
    poller.register(polled, event)
    return any(events & event for _, events in poller.poll(0))
