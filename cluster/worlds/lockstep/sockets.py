"""The system calls of sockets: a TCP socket is made as a Unix socket, and its addresses are
translated.

There is no IPv6.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from struct import pack, unpack
from typing import Any

from cluster.worlds.lockstep.guests import Node, Thread
from cluster.worlds.lockstep.linux import int32
from cluster.worlds.lockstep.network import ANY, LOOPBACK, Address, Network, addresses_in, name_of
from cluster.worlds.lockstep.scheduler import NEVER
from cluster.worlds.lockstep.system_calls import NUMBERS, handles
from cluster.worlds.lockstep.waits import PARKED, READY, SIGNALLED, TIMED_OUT, Waits

_FIRST_PORT, _PORTS, _DATAGRAM_MAX = 32768, 28000, 65507
_INET = pack("H", socket.AF_INET)
_SHARES_PORT = socket.SO_BROADCAST
"""Stands for SO_REUSEPORT, which a Unix socket does not have."""


class Sockets:
    """The handlers, and what `streams` asks about sockets."""

    def __init__(self, network: Network, waits: Waits) -> None:
        self._connects_datagrams = False
        """Whether a guest has connected a UDP socket to another node."""
        self._network, self._waits = network, waits
        self._ports: Counter[Node] = Counter()

    def block(self, thread: Thread, descriptor: int, event: int) -> int:
        """Wait until a blocking call on any descriptor will not block, see `Waits.wait_for`.

        When the timeout of a socket ends, the call is answered.
        """
        until_ns = NEVER
        one = _borrowed(thread, descriptor)
        if one is not None:
            option = socket.SO_RCVTIMEO if event == select.POLLIN else socket.SO_SNDTIMEO
            seconds, micros = unpack("qq", one.getsockopt(socket.SOL_SOCKET, option, 16))
            if seconds or micros:
                until_ns = self._waits.after(thread, (seconds * 10**6 + micros) * 1000)
        ending = self._waits.wait_for(thread, [(descriptor, event)], until_ns)
        if ending == TIMED_OUT:
            thread.answer(-errno.EAGAIN)
        return ending

    def leads_to_peer(self, thread: Thread, descriptor: int) -> bool:
        """Return whether a descriptor is a connection to another node of the system, or a UDP
        socket.
        """
        one = _borrowed(thread, descriptor)
        if one is None or _is_udp(one):
            return one is not None
        found = _peer(one)
        return found is not None and self._network.is_peer(found[0][0], thread.node)

    def send_datagram(
        self, thread: Thread, descriptor: int, pointer: int, read: Callable[[], bytes]
    ) -> bool:
        """Carry out a call that sends to the address at `pointer`, or without one to the socket's
        peer, if that is UDP to another node. Return whether it is; `read` returns the data.
        """
        one = _borrowed(thread, descriptor) if pointer or self._connects_datagrams else None
        if one is None or not _is_udp(one):
            return False
        port = self._port_of(thread.node, one)
        target = _address_at(thread, pointer) if pointer else _udp_peer(one)
        if target is None or self._network.node_at(target[0], thread.node) in (None, thread.node):
            return False
        if len(data := read()) > _DATAGRAM_MAX:
            thread.answer(-errno.EMSGSIZE)
            return True
        self._network.send_datagram(thread.node, port, target, data)
        thread.answer(len(data))
        if thread.node.watcher and self._network.is_peer(target[0], thread.node):
            thread.node.watcher(thread, "send")
        return True

    @handles("socket")
    def _socket(self, thread: Thread, family: int, kind: int, *_: int) -> None:
        if int32(family) == socket.AF_INET6:
            thread.answer(-errno.EAFNOSUPPORT)
        elif int32(family) == socket.AF_INET and kind & 15 == socket.SOCK_STREAM:
            thread.rewrite({0: socket.AF_UNIX, 2: 0})

    @handles("bind")
    def _bind(self, thread: Thread, descriptor: int, pointer: int, *_: int) -> None:
        address = _address_at(thread, pointer)
        one = _borrowed(thread, descriptor)
        if address is None or one is None or not (_is_unix(one) or _is_udp(one)):
            return
        if self._network.node_at(address[0], thread.node) is not thread.node:
            thread.answer(-errno.EADDRNOTAVAIL)
            return
        try:
            self._name(thread.node, one, address)
            thread.answer(0)
        except OSError as error:
            thread.answer(-(error.errno or errno.EINVAL))

    @handles("connect")
    def _connect(self, thread: Thread, descriptor: int, pointer: int, *_: int) -> None:
        target, node = _address_at(thread, pointer), thread.node
        one = _borrowed(thread, descriptor)
        if target is None or one is None:
            return
        if not _is_unix(one):
            if _is_udp(one):
                self._port_of(node, one)
                self._connects_datagrams |= self._network.node_at(target[0], node) is not node
        elif _peer(one) is not None:
            thread.answer(-(self._state(one) or errno.EISCONN))
        elif self._network.node_at(target[0], node) is None:
            thread.answer(-errno.ENETUNREACH)
        else:
            target = (LOOPBACK if target[0] == ANY else target[0], target[1])
            own = LOOPBACK if target[0][0] == LOOPBACK[0] else socket.inet_aton(node.address)
            bound = addresses_in(one.getsockname())
            host, port = bound[0] if bound else self._name(node, one, (own, 0))
            self._network.connect(node, one, (own if host == ANY else host, port), target)
            thread.handler = self._connected
            self._connected(thread, descriptor)

    def _connected(self, thread: Thread, descriptor: int, *_: int) -> None:
        copy = thread.borrow(descriptor)
        blocks = os.get_blocking(copy)
        ending = self.block(thread, descriptor, select.POLLOUT) if blocks else TIMED_OUT
        if ending == READY:
            thread.answer(-self._state(_borrowed(thread, descriptor)))
        elif ending != PARKED:
            thread.answer(-errno.EINTR if ending == SIGNALLED else -errno.EINPROGRESS)

    @handles("accept", "accept4")
    def _accept(self, thread: Thread, listener: int, pointer: int, length: int, *_: int) -> None:
        copy, room = thread.borrow(listener), thread.integer(length, 4)

        def returned(descriptor: int) -> None:
            if found := _peer(_borrowed(thread, descriptor)):
                _give_address(thread, found[0], pointer, length, room)

        blocks = copy >= 0 and os.get_blocking(copy)
        if blocks and self.block(thread, listener, select.POLLIN) != READY:
            return
        if pointer:
            thread.then = returned

    @handles("getsockname", "getpeername")
    def _name_of(self, thread: Thread, descriptor: int, pointer: int, length: int, *_: int) -> None:
        one = _borrowed(thread, descriptor)
        own = addresses_in(one.getsockname()) if one else None
        if one is None or own is None:
            return
        peer = _peer(one)
        if thread.number == NUMBERS["getsockname"]:
            address = peer[1] if peer else own[0]
        elif peer is None or self._state(one):
            thread.answer(-errno.ENOTCONN)
            return
        else:
            address = peer[0]
        _give_address(thread, address, pointer, length, thread.integer(length, 4))
        thread.answer(0)

    @handles("setsockopt")
    def _set_option(self, thread: Thread, _: int, level: int, option: int, *__: int) -> None:
        if int32(level) != socket.SOL_SOCKET:
            thread.answer(0)
        elif int32(option) == socket.SO_REUSEPORT:
            thread.rewrite({2: _SHARES_PORT})

    @handles("getsockopt")
    def _get_option(self, thread: Thread, descriptor: int, level: int, *more: int) -> None:
        option, pointer, length = int32(more[0]), more[1], more[2]
        if int32(level) != socket.SOL_SOCKET:
            value = 0
        elif (copy := thread.borrow(descriptor)) < 0:
            return
        elif option == socket.SO_ERROR and os.fstat(copy).st_ino in self._network.refused:
            value = errno.ECONNREFUSED
        elif option == socket.SO_DOMAIN and _peer(_borrowed(thread, descriptor)):
            value = socket.AF_INET
        else:
            return
        room = min(thread.integer(length, 4), 256)
        thread.poke(pointer, pack("i", value).ljust(room, b"\0")[:room])
        thread.answer(0)

    def _state(self, one: socket.socket) -> int:
        """Return the error of a socket that has begun to connect; 0: it is connected."""
        inode = os.fstat(one.fileno()).st_ino
        if inode in self._network.refused:
            return errno.ECONNREFUSED
        return errno.EALREADY if inode in self._network.connecting else 0

    def _port_of(self, node: Node, one: socket.socket) -> int:
        """Return the port of a UDP socket. The kernel would choose a random one."""
        return int(one.getsockname()[1]) or self._name(node, one, (ANY, 0))[1]

    def _name(self, node: Node, one: socket.socket, address: Address) -> Address:
        """Bind a socket, to the next free port if `address` has none. Raises OSError."""
        (host, port), place, unix = address, 0, _is_unix(one)
        shares = unix and one.getsockopt(socket.SOL_SOCKET, _SHARES_PORT)
        while True:
            if not address[1]:
                port = _FIRST_PORT + self._ports[node] % _PORTS
                self._ports[node] += 1
            name = name_of((host, port), serial=place) if unix else (socket.inet_ntoa(host), port)
            try:
                one.bind(name)
            except OSError as error:
                if (address[1] and not shares) or error.errno != errno.EADDRINUSE:
                    raise
                place += bool(address[1])
            else:
                self._network.sharers = max(self._network.sharers, place + 1)
                return host, port


class _Borrowed(socket.SocketType):
    """A socket that does not close its descriptor."""

    __del__ = socket.SocketType.detach


def _borrowed(thread: Thread, descriptor: int) -> Any:
    """Return a guest's socket; None if the descriptor is none."""
    try:
        return _Borrowed(-1, socket.SOCK_STREAM, 0, thread.borrow(descriptor))
    except (OSError, ValueError):
        return None


def _is_unix(one: socket.socket) -> bool:
    return one.family == socket.AF_UNIX


def _is_udp(one: socket.socket) -> bool:
    protocol = one.getsockopt(socket.SOL_SOCKET, socket.SO_PROTOCOL)
    return one.family == socket.AF_INET and protocol == socket.IPPROTO_UDP


def _udp_peer(one: socket.socket) -> Address | None:
    with suppress(OSError):
        host, port = one.getpeername()
        return socket.inet_aton(host), port
    return None


def _peer(one: socket.socket) -> tuple[Address, Address] | None:
    """Return the other and the own address of a TCP connection."""
    with suppress(OSError, AttributeError):
        return addresses_in(one.getpeername())
    return None


def _address_at(thread: Thread, pointer: int) -> Address | None:
    data = thread.peek(pointer, 8)
    return (data[4:], int.from_bytes(data[2:4], "big")) if data[:2] == _INET else None


def _give_address(thread: Thread, address: Address, pointer: int, length: int, room: int) -> None:
    host, port = address
    thread.poke(pointer, (_INET + port.to_bytes(2, "big") + host + bytes(8))[:room])
    thread.poke(length, pack("i", 16))
