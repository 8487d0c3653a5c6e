"""The simulated state of TCP sockets in the deterministic simulator: addresses, options, and which
sockets may share a port.

To the kernel, the TCP sockets of the traced programs (*guests*) are Unix sockets, which have no
addresses of IP, no options of TCP and other errors. So the simulator keeps all that here.
"""

from __future__ import annotations

import errno
import os
import socket
from collections import Counter
from collections.abc import Callable
from socket import IPPROTO_IPV6, SOL_SOCKET

from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Process, Thread
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW
from reprise.cluster.worlds.hosts.simulator.socket_addresses import ANY, ANY_6, Endpoint

ESTABLISHED, SYN_SENT, CLOSED, CLOSE_WAIT, LISTEN = 1, 2, 7, 8, 10
"""States, with the numbers of Linux. A socket that has only sent its FIN counts as established."""
READING, WRITING = 1, 2

Option = tuple[int, int]
"""A level and a name."""
REUSE_ADDRESS, REUSE_PORT = (SOL_SOCKET, socket.SO_REUSEADDR), (SOL_SOCKET, socket.SO_REUSEPORT)
ONLY_6 = (IPPROTO_IPV6, socket.IPV6_V6ONLY)
PORTS = 28000

_FIRST_PORT = 32768
_TIME_WAIT_NS = 60 * SECOND_NS
_SWEEP_AFTER = 512


class TcpSocket:
    """One socket of a guest."""

    def __init__(self, node: GuestNode, family: int) -> None:
        self.node, self.family, self.boots = node, family, node.boots
        self.address: Endpoint = (ANY if family == socket.AF_INET else ANY_6, 0)
        self.peer: Endpoint | None = None
        self.state = CLOSED
        self.options: dict[Option, bytes] = {}
        """Those that were set, as they are read."""
        self.error = 0
        """What its next call is told, once."""
        self.refusal = 0
        """Why it could not connect."""
        self.connect_waits = self.connect_reported = False
        """Whether a thread waits in `connect`, and whether that call has told of success."""
        self.spare: socket.socket | None = None
        """After such a thread was refused: the peer of its Unix socket, which can have no other."""
        self.shut = 0
        """`READING` and `WRITING`, after `shutdown`."""
        self.inode = 0
        """0: no guest has it, before `accept` and after `TcpSockets` has seen that it is closed."""
        self.holder: tuple[Process, int] | None = None
        """Who got it, and as which descriptor."""
        self.keeps_port_until_ns = 0
        self.name = b""
        """Of a listener: the abstract name of its Unix socket."""
        self.waiting: dict[bytes, TcpSocket] = {}
        """Of a listener: its connections before `accept`, by the names of their Unix peers."""
        self.retune: Callable[[], None] | None = None
        """Lets its connection follow a change of `options`."""

    def value(self, option: Option, default: int = 0) -> int:
        """Return an option that is a number."""
        data = self.options.get(option)
        return default if data is None else int.from_bytes(data[:4], "little", signed=True)

    def covers(self, host: bytes) -> bool:
        """Return whether its address stands for `host`."""
        own = self.address[0]
        if own == ANY_6:
            return len(host) == len(own) or not self.value(ONLY_6)
        return own == host or (own == ANY and len(host) == len(own))

    def collides_with(self, other: TcpSocket) -> bool:
        """Return whether `other`, which has the same port, keeps it from its address; see
        socket(7).
        """
        if other is self or not (self.covers(other.address[0]) or other.covers(self.address[0])):
            return False
        if self.value(REUSE_PORT) and other.value(REUSE_PORT):
            return False
        both_reuse = self.value(REUSE_ADDRESS) and other.value(REUSE_ADDRESS)
        return other.state == LISTEN or not both_reuse


class TcpSockets:
    """All TCP sockets. `open_inodes` returns the inodes of the Unix sockets that a node has.

    Guests do not stop at `close`. So closed sockets are swept out when one of them could be in the
    way, and when there are many.
    """

    def __init__(self, clock: memoryview, open_inodes: Callable[[GuestNode], set[int]]) -> None:
        self.by_inode: dict[int, TcpSocket] = {}
        self.have_timeouts = False
        """Whether any socket of any kind has got one. Asking for it would slow every wait."""
        self._clock, self._open_inodes = clock, open_inodes
        self._bound: dict[tuple[GuestNode, int], list[TcpSocket]] = {}
        self._listeners: dict[tuple[GuestNode, int], list[TcpSocket]] = {}
        self._ports_given: Counter[GuestNode] = Counter()
        self._until_sweep = _SWEEP_AFTER

    def of(self, thread: Thread, descriptor: int) -> TcpSocket | None:
        """Return the socket behind a descriptor; None if that is no TCP socket."""
        copy = thread.borrow(descriptor)
        return self.at(os.fstat(copy)) if copy >= 0 else None

    def at(self, found: os.stat_result) -> TcpSocket | None:
        """Like `of`. Files of other kinds count their inodes apart."""
        return self.by_inode.get(found.st_ino) if found.st_mode >> 12 == 0o14 else None

    def add(self, sock: TcpSocket, thread: Thread, descriptor: int) -> None:
        """Note that a guest has got a socket."""
        self._until_sweep -= 1
        if self._until_sweep < 0:
            self._sweep()
        sock.inode = os.fstat(thread.borrow(descriptor)).st_ino
        sock.holder = (thread.process, descriptor)
        self.by_inode[sock.inode] = sock
        if sock.address[1]:
            self._bound.setdefault((sock.node.network_owner, sock.address[1]), []).append(sock)

    def next_port(self, node: GuestNode) -> int:
        """Return the next port for a socket that asks for none. The kernel would draw one."""
        self._ports_given[node.network_owner] += 1
        return _FIRST_PORT + (self._ports_given[node.network_owner] - 1) % PORTS

    def bind(self, sock: TcpSocket, address: Endpoint) -> int:
        """Give a socket its address, with a free port for port 0. Return the error, or 0."""
        before, sock.address = sock.address, address
        if not address[1]:
            ports = (self.next_port(sock.node) for _ in range(PORTS))
            sock.address = (address[0], next((at for at in ports if self._is_free(sock, at)), 0))
        if not sock.address[1] or (address[1] and self._is_taken(sock)):
            sock.address = before
            return errno.EADDRINUSE
        self._bound.setdefault((sock.node.network_owner, sock.address[1]), []).append(sock)
        return 0

    def listen(self, sock: TcpSocket) -> int:
        """Let a socket listen. Return the error, or 0."""
        if not sock.address[1]:
            if error := self.bind(sock, sock.address):
                return error
        elif self._is_taken(sock):  # with SO_REUSEADDR two can bind, but only one can listen
            return errno.EADDRINUSE
        sock.state = LISTEN
        self._listeners.setdefault((sock.node.network_owner, sock.address[1]), []).append(sock)
        return 0

    def listeners(self, node: GuestNode, address: Endpoint) -> list[TcpSocket]:
        """Return those that share the connections to an address. Some may be closed by now."""
        if address[0] in node.former_addresses:  # the packet has set out before the node moved
            return []
        on_port = self._listeners.get((node.network_owner, address[1]), ())
        found = [
            socket for socket in on_port if socket.state == LISTEN and socket.covers(address[0])
        ]
        return [socket for socket in found if socket.address[0] not in (ANY, ANY_6)] or found

    def open_at(self, node: GuestNode) -> list[TcpSocket]:
        """Return the sockets that the guests of a node have, oldest first."""
        self._sweep()
        return [
            socket
            for socket in self.by_inode.values()
            if socket.node.network_owner is node.network_owner
        ]

    def time_wait(self, sock: TcpSocket) -> None:
        """Let a socket that was the first to end its connection keep its port for a while."""
        sock.keeps_port_until_ns = self._clock[NOW] + _TIME_WAIT_NS

    def _is_free(self, sock: TcpSocket, port: int) -> bool:
        # TIME_WAIT does not count: Linux has all ports for each peer, and we have them once.
        return not any(
            other.inode for other in self._bound.get((sock.node.network_owner, port), ())
        )

    def _is_taken(self, sock: TcpSocket) -> bool:
        key = (sock.node.network_owner, sock.address[1])
        if any(map(sock.collides_with, self._bound.get(key, ()))):
            self._sweep()
        return any(map(sock.collides_with, self._bound.get(key, ())))

    def _sweep(self) -> None:
        nodes = dict.fromkeys(socket.node for socket in self.by_inode.values())
        still_open = {inode for node in nodes for inode in self._open_inodes(node)}
        for inode in self.by_inode.keys() - still_open:
            sock = self.by_inode.pop(inode)
            sock.inode, sock.holder = 0, None
            if sock.state == LISTEN:
                sock.state = CLOSED
        self._bound = _only(self._bound, self._keeps_port)
        self._listeners = _only(self._listeners, lambda socket: socket.state == LISTEN)
        self._until_sweep = _SWEEP_AFTER + sum(map(len, self._bound.values()))

    def _keeps_port(self, sock: TcpSocket) -> bool:
        # A kernel that has booted since knows nothing of old connections.
        waits = sock.keeps_port_until_ns > self._clock[NOW] and sock.boots == sock.node.boots
        return bool(sock.inode) or waits


def _only(
    table: dict[tuple[GuestNode, int], list[TcpSocket]], keeps: Callable[[TcpSocket], bool]
) -> dict[tuple[GuestNode, int], list[TcpSocket]]:
    return {key: kept for key, sockets in table.items() if (kept := [*filter(keeps, sockets)])}
