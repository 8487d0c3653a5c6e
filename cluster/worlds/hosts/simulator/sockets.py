"""Simulates the system calls of sockets, such as bind, connect and accept, for the programs in the
deterministic simulator (its *guests*).

A guest that asks for a TCP socket gets a Unix socket, so that the simulator can carry its bytes
with delays and faults. `tcp_sockets` keeps the addresses and the state that TCP would have.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from collections.abc import Callable
from contextlib import suppress
from fcntl import ioctl
from itertools import count
from signal import SIGPIPE
from struct import pack, unpack
from termios import FIONREAD

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator import socket_addresses as addresses
from reprise.cluster.worlds.hosts.simulator.borrowed_sockets import borrowed, is_udp, take_error
from reprise.cluster.worlds.hosts.simulator.clocks import MILLISECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.network import GuestNetwork
from reprise.cluster.worlds.hosts.simulator.pending_signals import end_for_signal
from reprise.cluster.worlds.hosts.simulator.scheduler import NEVER
from reprise.cluster.worlds.hosts.simulator.socket_addresses import (
    ANY,
    ANY_6,
    LOOPBACK,
    LOOPBACK_6,
    Endpoint,
)
from reprise.cluster.worlds.hosts.simulator.socket_kinds import leads_outside, refuses_socket
from reprise.cluster.worlds.hosts.simulator.socket_options import (
    is_length,
    limit_sender,
    pass_timeouts_on,
)
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, handles
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import (
    CLOSED,
    LISTEN,
    ONLY_6,
    PORTS,
    READING,
    SYN_SENT,
    TcpSocket,
)
from reprise.cluster.worlds.hosts.simulator.waits import (
    PARKED,
    READY,
    SIGNALLED,
    TIMED_OUT,
    WaitCalls,
)
from reprise.cluster.worlds.linux.abi import int32, libc

_DATAGRAM_MAX = 65507
_FAMILY_BYTES = 2
_FLAGS_OF_SEND = {NUMBERS["sendto"]: 3, NUMBERS["sendmsg"]: 2, NUMBERS["sendmmsg"]: 3}
"""Call -> the argument that has them."""


class Sockets:
    """The handlers of these system calls, and what the handlers of reads and writes ask about
    sockets.
    """

    def __init__(self, network: GuestNetwork, waits: WaitCalls) -> None:
        self.tcp = network.sockets
        self._connects_datagrams = False
        """Whether a guest has connected a UDP socket to another node."""
        self._network = network
        self._waits = waits
        self._names = count()
        self._netlink_ports = count(1 << 30)
        """Above the ids of processes, which their first sockets get."""
        self._connects_until_ns: dict[Thread, int] = {}
        """Thread that will try again to connect a Unix socket -> when it gives up."""

    def block(self, thread: Thread, descriptor: int, event: int) -> int:
        """Wait until a blocking call on any descriptor will not block, see `WaitCalls.wait_for`.

        When the timeout of a socket ends, the call is answered.
        """
        until_ns = self._timeout_ns(thread, descriptor, event) if self.tcp.have_timeouts else NEVER
        ending = self._waits.wait_for(thread, [(descriptor, event)], until_ns)
        if ending == TIMED_OUT:
            thread.answer(-errno.EAGAIN)
        return ending

    def send_what_fits(self, thread: Thread, descriptor: int, then: Callable[[int], None]) -> None:
        """Let the kernel make a blocking send that we cannot make, such as one with descriptors.

        A poll does not tell how much fits, so a Unix socket must not wait. `then` gets the result.
        """

        def returned(result: int) -> None:
            if result == -errno.EAGAIN:  # the receiver of a datagram is full
                self._waits.repeat(thread, thread.began_ns + MILLISECOND_NS)
            else:
                then(result)

        sock = borrowed(thread, descriptor)
        at = _FLAGS_OF_SEND[thread.number]
        if sock is None or self.block(thread, descriptor, select.POLLOUT) != READY:
            return
        if sock.family == socket.AF_UNIX:
            thread.rewrite({at: thread.arguments[at] | socket.MSG_DONTWAIT}, returned)

    def _timeout_ns(self, thread: Thread, descriptor: int, event: int) -> int:
        """Return when a call that waits for `event` gives up."""
        if (sock := borrowed(thread, descriptor)) is None:
            return NEVER
        option = socket.SO_RCVTIMEO if event == select.POLLIN else socket.SO_SNDTIMEO
        seconds, micros = unpack("qq", sock.getsockopt(socket.SOL_SOCKET, option, 16))
        timeout_ns = (seconds * 10**6 + micros) * 1000
        return self._waits.after(thread, timeout_ns) if timeout_ns else NEVER

    def leads_to_peer(self, thread: Thread, descriptor: int) -> bool:
        """Return whether a descriptor is a connection to another node of the system, or a UDP
        socket.
        """
        if (sock := self.tcp.of(thread, descriptor)) is not None:
            return sock.peer is not None and self._network.is_peer(sock.peer[0], thread.node)
        other = borrowed(thread, descriptor)
        return other is not None and is_udp(other)

    def fails(self, thread: Thread, descriptor: int, found: os.stat_result, *, reads: bool) -> bool:
        """Answer a read or a write with the error that its connection has left, if there is one.

        A Unix socket knows no timeout, and tells a writer EPIPE where TCP tells ECONNRESET.
        """
        sock = self.tcp.at(found)
        if sock is not None and sock.peer is None:
            _refuse_unconnected(thread, reads=reads)
            return True
        if sock is None or not sock.error:
            return False
        unix = borrowed(thread, descriptor)
        if reads and ioctl(unix, FIONREAD, bytes(4)) != bytes(4):
            return False  # what came before the error is read first
        take_error(unix)
        if sock.error == errno.EPIPE:  # the kernel gives a reader the end, and a writer the signal
            sock.error = sock.error if reads else 0
            return False
        thread.answer(-sock.error)
        sock.error = 0
        return True

    def send_datagram(
        self,
        thread: Thread,
        descriptor: int,
        pointer: int,
        read: Callable[[], bytes],
        header: int = 0,
    ) -> bool:
        """Carry out a call that sends to the address at `pointer`, or without one to the socket's
        peer, if that is UDP to another node. Return whether it is; `read` returns the data, and
        `header` is the address of the call's msghdr.
        """
        target = self._other_node(thread, descriptor, pointer)
        if target is not None:
            thread.answer(self._carry(thread, descriptor, target, read(), header))
            self._tell_sent(thread, target)
        return target is not None

    def send_datagrams(self, thread: Thread, descriptor: int, vector: int, most: int) -> bool:
        """Like `send_datagram`, for sendmmsg. It may send fewer messages than it is given, and here
        it ends before the first that goes the other way: through the kernel, or to another node.
        """
        end = vector + min(most, messages.VECTOR_MAX) * messages.ENTRY_SIZE
        headers = range(vector, end, messages.ENTRY_SIZE)
        targets = [self._other_node(thread, descriptor, thread.integer(at)) for at in headers]
        if not targets or targets[0] is None:
            if any(targets):
                thread.rewrite({2: [*map(bool, targets)].index(True)})
            return any(targets)
        sent = size = 0
        for header, target in zip(headers, targets, strict=True):
            if target is None:
                break
            size = self._carry(thread, descriptor, target, messages.content(thread, header), header)
            if size < 0:
                break
            thread.poke(header + messages.SENT_LENGTH, pack("I", size))
            sent += 1
        thread.answer(sent or size)
        self._tell_sent(thread, targets[0])
        return True

    def _other_node(self, thread: Thread, descriptor: int, pointer: int) -> Endpoint | None:
        """Return where a datagram goes, if this is one to another node."""
        sock = borrowed(thread, descriptor) if pointer or self._connects_datagrams else None
        if sock is None or not is_udp(sock):
            return None
        self._give_port(thread.node, sock)
        target = _address_at(thread, pointer) if pointer else _udp_peer(sock)
        if target is None or target[0] in self._network.broadcasts:
            return target
        if addresses.is_multicast(target[0]):
            thread.node.ignored["multicast"] = None
        receiver = self._network.node_at(target[0], thread.node)
        return None if receiver in (None, thread.node) else target

    def _carry(
        self, thread: Thread, descriptor: int, target: Endpoint, data: bytes, header: int
    ) -> int:
        """Send a message of UDP; return its size, or the error as a negative number."""
        if len(data) > _DATAGRAM_MAX:
            return -errno.EMSGSIZE
        sock = borrowed(thread, descriptor)
        if target[0] in self._network.broadcasts and not sock.getsockopt(
            socket.SOL_SOCKET, socket.SO_BROADCAST
        ):
            return -errno.EACCES
        size = messages.segment_size(thread, header) if header else 0
        size = size or sock.getsockopt(*messages.SEGMENT)
        port = sock.getsockname()[1]
        parts = [data[at : at + size] for at in range(0, len(data), size)] if size else []
        for part in parts or [data]:
            self._network.send_datagram(thread.node, port, target, part)
        return len(data)

    def _tell_sent(self, thread: Thread, target: Endpoint) -> None:
        watcher = thread.node.watcher
        if watcher and thread.result >= 0 and self._network.is_peer(target[0], thread.node):
            watcher(thread, "send")

    @handles("socket")
    def _socket(self, thread: Thread, family: int, kind: int, *_: int) -> None:
        def returned(descriptor: int) -> None:
            if descriptor >= 0:
                self.tcp.add(TcpSocket(thread.node, int32(family)), thread, descriptor)

        is_ip = int32(family) in (socket.AF_INET, socket.AF_INET6)
        if not refuses_socket(thread) and is_ip and kind & 15 == socket.SOCK_STREAM:
            thread.rewrite({0: socket.AF_UNIX, 2: 0}, returned)

    @handles("socketpair", timed=False)
    def _pair(self, thread: Thread, *_: int) -> None:
        refuses_socket(thread)

    @handles("bind")
    def _bind(self, thread: Thread, descriptor: int, pointer: int, *_: int) -> None:
        address = _address_at(thread, pointer)
        sock = self.tcp.of(thread, descriptor)
        other = borrowed(thread, descriptor)
        if sock is None and (address is None or other is None or not is_udp(other)):
            if other is not None:
                self._bind_without_chance(thread, other)
                kind = other.getsockopt(socket.SOL_SOCKET, socket.SO_TYPE)
                if (other.family, kind) == (socket.AF_UNIX, socket.SOCK_DGRAM):
                    self._network.note_bypass()  # a sender need not connect
            return
        if (error := _address_error(thread, (sock or other).family)) or address is None:
            pass
        elif sock is None and address[0] in self._network.broadcasts:
            error = self._bind_udp(thread.node, other, address)
        elif self._network.node_at(address[0], thread.node) is not thread.node:
            error = errno.EADDRNOTAVAIL
        elif sock is None:
            error = self._bind_udp(thread.node, other, address)
        elif sock.address[1] or (sock.value(ONLY_6) and len(address[0]) == len(ANY)):
            error = errno.EINVAL
        else:
            error = self.tcp.bind(sock, address)
        thread.answer(-error)

    def _bind_without_chance(self, thread: Thread, sock: socket.socket) -> None:
        """Choose the name of a Unix socket or the port of netlink, where the kernel would draw."""
        _, pointer, size, *_ = thread.arguments
        names: list[bytes | tuple[int, int]] = []
        if sock.family == socket.AF_UNIX and int32(size) == _FAMILY_BYTES:
            names = [b"\0%05x" % next(self._names)]
        elif sock.family == socket.AF_NETLINK and not thread.integer(pointer + 4, 4):
            groups = thread.integer(pointer + 8, 4)
            names = [(thread.process.pid, groups), (next(self._netlink_ports), groups)]
        for name in names:
            with suppress(OSError):
                sock.bind(name)
                thread.answer(0)
                return

    @handles("listen", timed=False)
    def _listen(self, thread: Thread, descriptor: int, *_: int) -> None:
        sock = self.tcp.of(thread, descriptor)
        if sock is None or sock.state == LISTEN:
            return
        if error := errno.EINVAL if sock.peer or sock.name else self.tcp.listen(sock):
            thread.answer(-error)
        else:
            sock.name = b"\0tcp listener %d" % next(self._names)
            borrowed(thread, descriptor).bind(sock.name)

    @handles("shutdown", timed=False)
    def _shut_down(self, thread: Thread, descriptor: int, how: int, *_: int) -> None:
        """The other side of a Unix socket cannot tell a shutdown from a close."""
        sock = self.tcp.of(thread, descriptor)
        directions = int32(how) + 1
        if sock is None or directions not in (1, 2, 3):
            return
        if sock.state == CLOSED:
            thread.answer(-errno.ENOTCONN)
        elif sock.state == LISTEN and directions & READING:
            sock.state = CLOSED
        else:
            sock.shut |= directions

    @handles("connect")
    def _connect(self, thread: Thread, descriptor: int, pointer: int, *_: int) -> None:
        target = _address_at(thread, pointer)
        node = thread.node
        sock = self.tcp.of(thread, descriptor)
        unix = borrowed(thread, descriptor)
        if sock is None:
            if target is not None and unix is not None and is_udp(unix):
                self._give_port(node, unix)
                self._connects_datagrams |= self._network.node_at(target[0], node) is not node
            elif unix is not None and unix.family == socket.AF_UNIX and not leads_outside(thread):
                self._connect_unix(thread, descriptor)
        elif (error := _address_error(thread, sock.family)) or target is None:
            thread.answer(-error)
        elif sock.state == SYN_SENT and os.get_blocking(thread.borrow(descriptor)):
            thread.handler = self._connected  # a signal has restarted it
            self._connected(thread, descriptor)
        elif sock.peer is not None or sock.name:
            if sock.refusal:
                node.refused["another connect after one that did not wait was refused"] = None
            thread.answer(
                -(errno.EISCONN if sock.name or sock.connect_reported else _progress(sock, unix))
            )
        elif error := self._begin(sock, unix, target):
            thread.answer(-error)
        else:
            thread.handler = self._connected
            self._connected(thread, descriptor)

    def _connect_unix(self, thread: Thread, descriptor: int) -> None:
        """A full backlog makes the kernel wait, and no poll tells when that ends. So the guest
        tries without blocking, and again later.
        """

        def note_peer(result: int) -> None:
            if result == 0 and _peer_pid(borrowed(thread, descriptor)) not in thread.node.processes:
                self._network.note_bypass()

        def returned(result: int) -> None:
            note_peer(result)
            os.set_blocking(thread.borrow(descriptor), True)
            if result == -errno.EAGAIN and thread.began_ns < until_ns:
                self._connects_until_ns[thread] = until_ns
                self._waits.repeat(thread, thread.began_ns + MILLISECOND_NS)

        if os.get_blocking(copy := thread.borrow(descriptor)):
            until_ns = self._timeout_ns(thread, descriptor, select.POLLOUT)
            until_ns = self._connects_until_ns.pop(thread, until_ns)
            os.set_blocking(copy, False)
            thread.then = returned
        else:
            thread.then = note_peer

    def _begin(self, sock: TcpSocket, unix: socket.socket, target: Endpoint) -> int:
        """Begin to connect. Return the error, or 0."""
        host = {ANY: LOOPBACK, ANY_6: LOOPBACK_6}.get(target[0], target[0])
        is_4 = len(host) == len(ANY)
        if self._network.node_at(host, sock.node) is None or (is_4 and sock.value(ONLY_6)):
            return errno.ENETUNREACH
        own = socket.inet_aton(sock.node.address)
        if addresses.is_local(host):
            own = LOOPBACK if is_4 else LOOPBACK_6
        if not sock.address[1] and self.tcp.bind(sock, (own, 0)):
            return errno.EADDRNOTAVAIL
        if sock.address[0] in (ANY, ANY_6):
            sock.address = (own, sock.address[1])
        self._network.connect(sock, unix, (host, target[1]))
        return 0

    def _connected(self, thread: Thread, descriptor: int, *_: int) -> None:
        sock = self.tcp.of(thread, descriptor)
        if sock is None:  # another thread has closed it
            thread.answer(-errno.EBADF)
            return
        blocks = os.get_blocking(thread.borrow(descriptor))
        ending = self.block(thread, descriptor, select.POLLOUT) if blocks else TIMED_OUT
        sock.connect_waits = ending == PARKED
        if ending == READY:
            thread.answer(-_progress(sock, borrowed(thread, descriptor)))
        elif ending == SIGNALLED and self._timeout_ns(thread, descriptor, select.POLLOUT) == NEVER:
            end_for_signal(thread)
        elif ending != PARKED:
            thread.answer(-errno.EINTR if ending == SIGNALLED else -errno.EINPROGRESS)

    @handles("accept", "accept4")
    def _accept(self, thread: Thread, descriptor: int, pointer: int, length: int, *_: int) -> None:
        copy = thread.borrow(descriptor)
        listener = self.tcp.of(thread, descriptor)

        def returned(accepted: int) -> None:
            if accepted >= 0 and listener is not None:
                unix = borrowed(thread, accepted)
                sock = listener.waiting.pop(unix.getpeername())
                self.tcp.add(sock, thread, accepted)
                limit_sender(unix, sock)
                if self.tcp.have_timeouts:
                    pass_timeouts_on(borrowed(thread, descriptor), unix)
                if pointer and sock.peer is not None:
                    _give_address(
                        thread, addresses.encoded(sock.peer, sock.family), pointer, length
                    )

        blocks = copy >= 0 and os.get_blocking(copy) and _can_accept(thread, descriptor)
        if blocks and self.block(thread, descriptor, select.POLLIN) != READY:
            return
        if blocks and thread.has_lost(descriptor):  # Linux would still accept this connection
            thread.answer(-errno.EBADF)
        elif listener is not None and listener.waiting:
            thread.rewrite({1: 0, 2: 0}, returned)

    @handles("getsockname", "getpeername")
    def _name_of(self, thread: Thread, descriptor: int, pointer: int, length: int, *_: int) -> None:
        sock = self.tcp.of(thread, descriptor)
        if sock is None or not is_length(thread, length):
            return
        if thread.number == NUMBERS["getsockname"]:
            address = sock.address
        elif sock.peer is None or sock.state in (SYN_SENT, CLOSED):
            thread.answer(-errno.ENOTCONN)
            return
        else:
            address = sock.peer
        _give_address(thread, addresses.encoded(address, sock.family), pointer, length)
        thread.answer(0)

    def _give_port(self, node: GuestNode, sock: socket.socket) -> None:
        """Give a UDP socket a port, unless it has one. The kernel would choose a random one."""
        if not sock.getsockname()[1]:
            self._bind_udp(node, sock, (ANY if sock.family == socket.AF_INET else ANY_6, 0))

    def _bind_udp(self, node: GuestNode, sock: socket.socket, address: Endpoint) -> int:
        """Bind a socket, to the next free port if `address` has none. Return the error, or 0."""
        host = addresses.as_text(address[0], sock.family)
        port = address[1]
        for _ in range(PORTS):
            try:
                sock.bind((host, port or self.tcp.next_port(node)))
            except OSError as error:
                if port or error.errno != errno.EADDRINUSE:
                    return error.errno or errno.EINVAL
            else:
                return 0
        return errno.EADDRINUSE


def _progress(sock: TcpSocket, unix: socket.socket) -> int:
    """Return the error of a socket that has begun to connect; 0: it has connected."""
    if error := sock.refusal:
        sock.error = 0
        take_error(unix)
    if sock.spare is not None:
        sock.peer = None
        sock.refusal = 0
    sock.connect_reported = not error and sock.state != SYN_SENT
    return errno.EALREADY if sock.state == SYN_SENT else error


def _address_error(thread: Thread, family: int) -> int:
    """Return what is wrong with the address of a `bind` or a `connect`, or 0."""
    size = 16 if family == socket.AF_INET else 24
    if int32(thread.arguments[2]) < size:
        return errno.EINVAL
    if len(thread.peek(thread.arguments[1], size)) < size:
        return errno.EFAULT
    return 0 if thread.integer(thread.arguments[1], 2) == family else errno.EAFNOSUPPORT


def _can_accept(thread: Thread, descriptor: int) -> bool:
    """Return whether the kernel would wait, and not refuse the call."""
    flags = int32(thread.arguments[3]) if thread.number == NUMBERS["accept4"] else 0
    sock = borrowed(thread, descriptor)
    listens = sock is not None and sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
    return bool(listens) and not flags & ~(os.O_NONBLOCK | os.O_CLOEXEC)


def _refuse_unconnected(thread: Thread, *, reads: bool) -> None:
    """Give the errors of TCP; a Unix socket has others."""
    thread.answer(-(errno.ENOTCONN if reads else errno.EPIPE))
    at = _FLAGS_OF_SEND.get(thread.number)
    if not reads and not (at and thread.arguments[at] & socket.MSG_NOSIGNAL):
        libc.syscall(NUMBERS["tgkill"], thread.process.pid, thread.tid, SIGPIPE)


def _udp_peer(sock: socket.socket) -> Endpoint | None:
    with suppress(OSError):
        host, port, *_ = sock.getpeername()
        return addresses.of_text(host, sock.family), port
    return None


def _address_at(thread: Thread, pointer: int) -> Endpoint | None:
    return addresses.decoded(thread.peek(pointer, addresses.SIZE_MAX))


def _give_address(thread: Thread, address: bytes, pointer: int, length: int) -> None:
    thread.poke(pointer, address[: thread.integer(length, 4)])
    thread.poke(length, pack("i", len(address)))


def _peer_pid(unix: socket.socket) -> int:
    """Return the process that listened for a connected Unix socket."""
    pid, _user, _group = unpack("3i", unix.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    return int(pid)
