"""The daemon that delays, drops and duplicates packets.

Start this module with ``python -m``, with CAP_NET_ADMIN and the arguments ``QUEUE SEED``. It
binds a netfilter queue, lets `packet_queue_fates` decide what happens to each packet, and accepts
delayed packets when they are due. Orders are lines of JSON on standard input, each answered with a
line of counts. At the end of input the daemon releases all held packets and exits. If it is killed,
packets pass unchanged: the rules say ``--queue-bypass``.
"""

from __future__ import annotations

import os
import selectors
import socket
import sys
import time
from collections.abc import Sequence

import msgspec

from reprise.cluster.worlds.network.packet_queue_duplicates import send_duplicate
from reprise.cluster.worlds.network.packet_queue_fates import (
    AddressLink,
    DelayQueue,
    Receiver,
    Wire,
    fate_of,
)
from reprise.cluster.worlds.network.packet_queue_netlink import (
    NETLINK_NETFILTER,
    QueuedPacket,
    addresses_of,
    configuration,
    read_packets,
    verdict,
)
from reprise.cluster.worlds.world import LinkFault

__all__ = ["RECEIVE_BYTES", "PacketCounts", "QueueOrder", "main", "open_queue"]

RECEIVE_BYTES = 1 << 17
_SOCKET_BYTES = 8 << 20
_SOL_NETLINK, _NO_ENOBUFS = 270, 5
_BURST = 256
"""Packets read from the queue before due ones are released."""
_WAIT_MAX_S = 3600.0
"""epoll refuses a timeout of some weeks."""


class QueueOrder(msgspec.Struct, frozen=True):
    """The faults from now on: (source address, target address, fault). Other packets pass."""

    faults: list[tuple[str, str, LinkFault]]
    receiver: Receiver | None = None
    """Without it, only packets between exactly these addresses belong to a link."""


class PacketCounts(msgspec.Struct):
    """Packets so far: read, delayed, lost, duplicated, and sent ahead of delayed ones.

    `gone` counts packets that could not be released or sent because their link had been taken down.
    """

    seen: int = 0
    delayed: int = 0
    lost: int = 0
    doubled: int = 0
    overtaking: int = 0
    gone: int = 0


class _Duplicate(msgspec.Struct, frozen=True):
    packet: QueuedPacket
    link: AddressLink


class _Daemon:
    def __init__(self, queue: int, seed: int) -> None:
        self._queue = queue
        self._seed = seed
        self._faults: dict[AddressLink, LinkFault] = {}
        self._receiver: Receiver | None = None
        self._numbers: dict[AddressLink, int] = {}
        self._wires: dict[AddressLink, Wire] = {}
        self._counts = PacketCounts()
        self._held: DelayQueue[int | _Duplicate] = DelayQueue()
        self._queue_socket = open_queue(queue)
        self._input = b""

    def run(self) -> None:
        """Serve until the input ends."""
        with selectors.DefaultSelector() as selector:
            selector.register(self._queue_socket, selectors.EVENT_READ)
            selector.register(sys.stdin.fileno(), selectors.EVENT_READ)
            while True:
                wait_ns = self._held.wait_ns(time.monotonic_ns())
                wait_s = _WAIT_MAX_S if wait_ns is None else min(wait_ns / 1e9, _WAIT_MAX_S)
                ready = [key.fileobj for key, _ in selector.select(wait_s)]
                if self._queue_socket in ready:
                    self._read_queue()
                self._release_due(time.monotonic_ns())
                if sys.stdin.fileno() in ready and not self._read_orders():
                    break
        for item in self._held.due(1 << 63):
            self._release(item)

    def _read_orders(self) -> bool:
        """Apply the orders on standard input; return False at the end of input."""
        data = os.read(sys.stdin.fileno(), RECEIVE_BYTES)
        *lines, self._input = (self._input + data).split(b"\n")
        for line in lines:
            order = msgspec.json.decode(line, type=QueueOrder)
            self._faults = {(source, target): fault for source, target, fault in order.faults}
            self._receiver = order.receiver
            self._wires = {link: wire for link, wire in self._wires.items() if link in self._faults}
            sys.stdout.buffer.write(msgspec.json.encode(self._counts) + b"\n")
            sys.stdout.flush()
        return bool(data)

    def _read_queue(self) -> None:
        for _ in range(_BURST):
            try:
                data = self._queue_socket.recv(RECEIVE_BYTES)
            except BlockingIOError:
                return
            now_ns = time.monotonic_ns()
            try:
                for packet in read_packets(data):
                    self._decide(packet, now_ns)
            except FileNotFoundError:
                self._counts.gone += 1

    def _decide(self, packet: QueuedPacket, now_ns: int) -> None:
        counts = self._counts
        counts.seen += 1
        link = addresses_of(packet.content)
        if self._receiver is not None:
            link = self._receiver.link_of(*link, packet.mac_address)
        fault = self._faults.get(link)
        if fault is None:
            self._release(packet.number)
            return
        number = self._numbers[link] = self._numbers.get(link, 0) + 1
        fate = fate_of(fault, self._seed, f"{link[0]}>{link[1]}", number)
        through_ns: int | None = now_ns
        if fate.delays_ns and fault.bandwidth_bps:
            wire = self._wires.setdefault(link, Wire())
            through_ns = wire.carry(len(packet.content), fault.bandwidth_bps, now_ns)
        if not fate.delays_ns or through_ns is None:
            counts.lost += 1
            self._queue_socket.send(verdict(self._queue, packet.number, accept=False))
            return
        counts.overtaking += fate.overtakes
        counts.delayed += fate.delays_ns[0] > 0
        self._held.hold(through_ns + fate.delays_ns[0], packet.number)
        for delay_ns in fate.delays_ns[1:]:
            counts.doubled += 1
            self._held.hold(through_ns + delay_ns, _Duplicate(packet, link))

    def _release_due(self, now_ns: int) -> None:
        for item in self._held.due(now_ns):
            self._release(item)

    def _release(self, item: int | _Duplicate) -> None:
        if not isinstance(item, _Duplicate):
            self._queue_socket.send(verdict(self._queue, item, accept=True))
        elif item.link not in self._faults:  # it may have been cut meanwhile
            self._counts.gone += 1
        else:
            try:
                send_duplicate(item.packet, self._receiver.address if self._receiver else "")
            except OSError:
                self._counts.gone += 1


def open_queue(queue: int) -> socket.socket:
    """Return a socket bound to the queue. Raises OSError if it is taken or not permitted."""
    queue_socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
    queue_socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _SOCKET_BYTES)
    queue_socket.setsockopt(_SOL_NETLINK, _NO_ENOBUFS, 1)
    queue_socket.bind((0, 0))
    for request in configuration(queue):
        queue_socket.send(request)
        # If a rule feeds the queue already, packets may come ahead of the acknowledgement.
        while early := [*read_packets(queue_socket.recv(RECEIVE_BYTES))]:
            for packet in early:
                queue_socket.send(verdict(queue, packet.number, accept=True))
    queue_socket.setblocking(False)
    return queue_socket


def main(arguments: Sequence[str]) -> int:
    """Run the daemon; return 1, with a line on standard error, if it cannot bind the queue."""
    queue, seed = int(arguments[0]), int(arguments[1])
    try:
        daemon = _Daemon(queue, seed)
    except OSError as error:
        sys.stderr.write(f"packet queue {queue}: {error}\n")
        return 1
    daemon.run()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
