"""Crashes a node at one of its network messages, in the world ``local``. The *gate* shows each
packet of the node to a `MessageWatch`, and holds the packets once that has found the chosen
message.

Rules in the node's network namespace hand its packets to a netfilter queue. They pass at once
while nobody has bound that queue, so the rules stay, and end with the namespace. Packets that
arrive are only read, since they tell what the node answers.

A kill takes a few milliseconds. So all packets from the crash point on are held until the node is
dead: it gets no reply, and nobody hears what it sends meanwhile. But it may still write to its disk
in that time.
"""

from __future__ import annotations

import select
import socket
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.namespaces import (
    BRIDGE_ADDRESS,
    DEVICE,
    NetworkNamespace,
)
from reprise.cluster.worlds.hosts.namespaces.packets import Packet, as_reset, read_packet
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.message_points import ANYBODY, CLIENTS, CONTENT_BYTES, MessageWatch
from reprise.cluster.worlds.network.packet_queue_daemon import RECEIVE_BYTES, open_queue
from reprise.cluster.worlds.network.packet_queue_netlink import QueuedPacket, read_packets, verdict

_QUEUE = 1
_RULES = [
    f"-t mangle -A {direction} {DEVICE} -j NFQUEUE --queue-num {_QUEUE} --queue-bypass"
    for direction in ("OUTPUT -o", "INPUT -i")
]
_LAST_PACKETS_MAX = 4096
"""So many waiting packets are read before a queue closes. It drops others, and TCP resends them."""


class MessageGate:
    """The gate of one run. `endpoints` has the namespace and the address of each node."""

    def __init__(
        self, endpoints: Mapping[str, tuple[NetworkNamespace, str]], clients: str = BRIDGE_ADDRESS
    ) -> None:
        self._endpoints = dict(endpoints)
        self._receivers = {address: node for node, (_, address) in reversed([*endpoints.items()])}
        self._receivers[clients] = CLIENTS
        self._prepared: set[str] = set()

    def move(self, node: str, address: str) -> None:
        """Know `node` by another address."""
        self._endpoints[node] = (self._endpoints[node][0], address)
        self._receivers[address] = node

    def prepare(self, nodes: Sequence[str]) -> None:
        """Add the rules for `nodes`, which takes some milliseconds. Raises WorldFailed."""
        for node in nodes:
            if (namespace := self._endpoints[node][0].path) not in self._prepared:
                for rule in _RULES:
                    LocalRunner(namespace)(["iptables", "-w", *rule.split()])
                self._prepared.add(namespace)

    @contextmanager
    def watching(
        self, nodes: Sequence[str], watch: MessageWatch, on_fire: Callable[[], object]
    ) -> Iterator[None]:
        """Show the messages of prepared `nodes` to `watch`. Raises WorldFailed.

        Another thread calls `on_fire` at the crash point. Kill the node before leaving the block.
        """
        with ExitStack() as undo:
            queues = []
            # The packets of nodes that share a network count as those of the first.
            senders = {self._endpoints[node][0]: node for node in reversed(nodes)}
            for namespace, node in senders.items():
                with namespace.entered():
                    queue = _Queue(node, self._endpoints[node][1], self._receivers, watch, on_fire)
                queues.append(undo.enter_context(closing(queue)))
            stop, stopped = map(undo.enter_context, socket.socketpair())
            # Not in the event loop: a client that blocks it may be waiting for these packets.
            thread = threading.Thread(target=_serve, args=(queues, stopped), daemon=True)
            thread.start()
            undo.callback(thread.join)
            undo.callback(stop.send, b"stop")
            yield


def _serve(queues: Sequence[_Queue], stopped: socket.socket) -> None:
    by_descriptor = {queue.socket.fileno(): queue for queue in queues}
    poller = select.poll()
    for descriptor in (*by_descriptor, stopped.fileno()):
        poller.register(descriptor, select.POLLIN)
    while True:
        for descriptor, _ in poller.poll():
            if descriptor == stopped.fileno():
                return
            by_descriptor[descriptor].read()


class _Queue:
    """The packets that one node sends and receives."""

    def __init__(
        self,
        node: str,
        address: str,
        receivers: Mapping[str, str],
        watch: MessageWatch,
        on_fire: Callable[[], object],
    ) -> None:
        try:
            self.socket = open_queue(_QUEUE)
        except OSError as error:
            raise WorldFailed(f"the messages of {node} cannot be watched: {error}") from error
        self._node = node
        self._address = address
        self._receivers = receivers
        self._watch = watch
        self._on_fire = on_fire
        self._held: list[QueuedPacket] = []
        self._beginnings: dict[tuple[str, str, tuple[int, int]], bytes] = {}
        """For each connection, the first bytes of a long message whose end has not come."""

    def read(self) -> None:
        """Pass the next packet on, or hold it."""
        for queued in self._receive():
            packet = read_packet(queued.content)
            if packet is not None and self._arrives(packet):
                self._accept(queued)
                self._note_arrival(packet)
            elif self._held:
                self._held.append(queued)
            elif packet is not None and self._is_crash_point(packet):
                self._held.append(queued)
                self._on_fire()
            else:
                self._accept(queued)

    def close(self) -> None:
        """Let the packets go, except for the bytes that the node has sent after its crash point."""
        with self.socket:
            dispose = self._suppress if self._held else self._accept
            if self._held and self._watch.lets_it_arrive:
                self._accept(self._held.pop(0))
            for queued in self._held:
                dispose(queued)
            for _ in range(_LAST_PACKETS_MAX):
                if not (waiting := self._receive()):
                    break
                for queued in waiting:
                    dispose(queued)

    def _receive(self) -> list[QueuedPacket]:
        # The kernel answers ENOENT to the verdict on a packet that it has dropped meanwhile.
        with suppress(BlockingIOError, FileNotFoundError):
            return [*read_packets(self.socket.recv(RECEIVE_BYTES))]
        return []

    def _arrives(self, packet: Packet) -> bool:
        is_from_peer = packet.source != self._address and packet.source in self._receivers
        return is_from_peer or packet.target == self._address

    def _note_arrival(self, packet: Packet) -> None:
        if data := self._message_ended_by(packet):
            link = (self._receivers.get(packet.source, ANYBODY), self._node)
            self._watch.receives(link, packet.ports, data)

    def _is_crash_point(self, packet: Packet) -> bool:
        data = self._message_ended_by(packet)
        link = (self._node, self._receivers.get(packet.target, ANYBODY))
        return bool(data) and self._watch.reaches(link, packet.ports, data)

    def _message_ended_by(self, packet: Packet) -> bytes:
        """Return the first bytes of the packet's message; none if more of it is to come."""
        connection = (packet.source, packet.target, packet.ports)
        data = self._beginnings.pop(connection, b"")
        if len(data) < 2 * CONTENT_BYTES:  # a secret at the limit must be whole to be masked
            data += packet.data
        if packet.ends_message:
            return data
        self._beginnings[connection] = data
        return b""

    def _accept(self, queued: QueuedPacket, content: bytes = b"") -> None:
        self.socket.send(verdict(_QUEUE, queued.number, accept=True, content=content))

    def _suppress(self, queued: QueuedPacket) -> None:
        packet = read_packet(queued.content)
        if packet is None or self._arrives(packet):
            self._accept(queued)
        elif packet.is_tcp:  # the kernel would send dropped bytes again, also for a dead process
            self._accept(queued, as_reset(queued.content))
        else:
            self.socket.send(verdict(_QUEUE, queued.number, accept=False))
