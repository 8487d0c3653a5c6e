"""Simulates getsockopt and setsockopt for the programs in the deterministic simulator.

A simulated TCP socket is a Unix socket to the kernel. So the options of TCP are kept here, with the
defaults and ranges of tcp(7), ip(7) and socket(7); the kernel keeps the others.
"""

from __future__ import annotations

import errno
import socket
from socket import IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET
from struct import pack

from reprise.cluster.worlds.hosts.simulator.borrowed_sockets import borrowed, is_udp, take_error
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import handles
from reprise.cluster.worlds.hosts.simulator.tcp_sockets import (
    ONLY_6,
    REUSE_ADDRESS,
    REUSE_PORT,
    Option,
    TcpSocket,
    TcpSockets,
)
from reprise.cluster.worlds.linux import linux_calls
from reprise.cluster.worlds.linux.abi import int32
from reprise.cluster.worlds.network.silence import KEEPALIVE_PROBES, KEEPALIVE_S

KEEPALIVE, LINGER = (SOL_SOCKET, socket.SO_KEEPALIVE), (SOL_SOCKET, socket.SO_LINGER)
SEND_BUFFER, RECEIVE_BUFFER = (SOL_SOCKET, socket.SO_SNDBUF), (SOL_SOCKET, socket.SO_RCVBUF)
IDLE_S, INTERVAL_S = (IPPROTO_TCP, socket.TCP_KEEPIDLE), (IPPROTO_TCP, socket.TCP_KEEPINTVL)
PROBES, USER_TIMEOUT_MS = (IPPROTO_TCP, socket.TCP_KEEPCNT), (IPPROTO_TCP, socket.TCP_USER_TIMEOUT)

_QUICK_ACK, _SYN_COUNT = (IPPROTO_TCP, socket.TCP_QUICKACK), (IPPROTO_TCP, socket.TCP_SYNCNT)
_INFO, _CONGESTION = (IPPROTO_TCP, socket.TCP_INFO), (IPPROTO_TCP, socket.TCP_CONGESTION)
_TTL, _MTU_DISCOVER = (IPPROTO_IP, socket.IP_TTL), (IPPROTO_IP, 10)
_ERROR, _DOMAIN = (SOL_SOCKET, socket.SO_ERROR), (SOL_SOCKET, socket.SO_DOMAIN)
_DEFAULTS = {
    IDLE_S: 7200,
    INTERVAL_S: 75,
    PROBES: 9,
    SEND_BUFFER: 16384,
    RECEIVE_BUFFER: 131072,
    _QUICK_ACK: 1,
    _SYN_COUNT: 6,
    _TTL: 64,
    _MTU_DISCOVER: 1,
    (IPPROTO_TCP, socket.TCP_MAXSEG): 536,
    (IPPROTO_TCP, socket.TCP_LINGER2): 60,
    (IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS): 64,
    (SOL_SOCKET, socket.SO_PROTOCOL): IPPROTO_TCP,
}
"""The others are 0."""
_WITH_SHORT_KEEPALIVES = {
    **_DEFAULTS,
    IDLE_S: KEEPALIVE_S,
    INTERVAL_S: KEEPALIVE_S,
    PROBES: KEEPALIVE_PROBES,
}
_RANGES = {
    **dict.fromkeys((IDLE_S, INTERVAL_S), range(1, 1 << 15)),
    **dict.fromkeys((PROBES, _SYN_COUNT), range(1, 128)),
    USER_TIMEOUT_MS: range(1 << 31),
    _TTL: range(1, 256),
    _MTU_DISCOVER: range(6),
}
_SWITCHES = {KEEPALIVE, REUSE_ADDRESS, REUSE_PORT, ONLY_6, _QUICK_ACK}
_SWITCHES |= {(IPPROTO_TCP, socket.TCP_NODELAY), (IPPROTO_TCP, socket.TCP_CORK)}
_BUFFER_MIN = {SEND_BUFFER: 4608, RECEIVE_BUFFER: 2304}
_BUFFER_MAX, _UNIX_BUFFER_MAX = 4 << 20, 212992
_OF_SOCKET = {KEEPALIVE, LINGER, REUSE_ADDRESS, REUSE_PORT, SEND_BUFFER, RECEIVE_BUFFER}
"""Those of SOL_SOCKET that are not left to the Unix socket, as timeouts are."""
_PEER = (SOL_SOCKET, socket.SO_PEERCRED)
_FACTS = {_ERROR, _DOMAIN, _PEER, (SOL_SOCKET, socket.SO_PROTOCOL)}
_GROUPS = {(IPPROTO_IP, name) for name in (32, *range(35, 49))}
_GROUPS |= {(IPPROTO_IPV6, name) for name in (17, 20, 21, *range(42, 49))}
"""Multicast reaches no other node, but a program that joins a group is not stopped by that."""
_SHARES_PORT = socket.SO_BROADCAST
"""Stands for SO_REUSEPORT of UDP: the kernel would choose the receiver by a random hash."""
_TIMEOUTS = [(SOL_SOCKET, name) for name in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO, 66, 67)]
"""The last two are other names for the first."""
_TIMESTAMPING = {(SOL_SOCKET, 37), (SOL_SOCKET, 65)}
"""It would tell the real time. For the simpler timestamps see `kernel_messages`."""
_OF_REAL_MACHINE = {
    (SOL_SOCKET, 49): "SO_INCOMING_CPU",
    (SOL_SOCKET, 57): "SO_COOKIE",
    (SOL_SOCKET, 71): "SO_NETNS_COOKIE",
}
_ONLY_KEPT = """
TCP_CORK TCP_DEFER_ACCEPT TCP_FASTOPEN TCP_LINGER2 TCP_MAXSEG TCP_SYNCNT
TCP_WINDOW_CLAMP SO_BINDTODEVICE SO_OOBINLINE SO_RCVLOWAT
"""
_WITHOUT_EFFECT = {
    (IPPROTO_TCP if name.startswith("TCP") else SOL_SOCKET, getattr(socket, name)): name
    for name in _ONLY_KEPT.split()
} | {(IPPROTO_TCP, linux_calls.TCP_NOTSENT_LOWAT): "TCP_NOTSENT_LOWAT"}
"""Options of TCP sockets that are read back, and on Linux change what a program sees."""
_NAMES_OF_TCP = range(1, 47)
_VALUE_MAX = 256


def setting(sock: TcpSocket, option: Option) -> int:
    """Return an option that is a number, or its default."""
    defaults = _WITH_SHORT_KEEPALIVES if sock.node.has_short_keepalives else _DEFAULTS
    return sock.value(option, defaults.get(option, 0))


def is_length(thread: Thread, address: int) -> bool:
    """Return whether the kernel would take the size of a buffer at `address`."""
    data = thread.peek(address, 4)
    return len(data) == 4 and data[3] < 0x80


def resets_at_close(sock: TcpSocket) -> bool:
    """Return whether SO_LINGER is on, with no time."""
    return sock.options.get(LINGER) == pack("ii", 1, 0)


def limit_buffer(unix: socket.socket, size: int) -> None:
    """Let a Unix socket have about `size` bytes unread at its peer.

    The kernel doubles what it is told. More than its default would depend on the machine.
    """
    unix.setsockopt(SOL_SOCKET, socket.SO_SNDBUF, min(size, _UNIX_BUFFER_MAX) // 2)


def limit_sender(unix: socket.socket, sock: TcpSocket) -> None:
    """Give the Unix socket of a guest its half of the send buffer; the other is under way."""
    if size := sock.value(SEND_BUFFER):
        limit_buffer(unix, size // 2)


def pass_timeouts_on(listener: socket.socket, accepted: socket.socket) -> None:
    """Do what TCP does at `accept`, and a Unix socket does not."""
    for option in _TIMEOUTS[:2]:
        accepted.setsockopt(*option, listener.getsockopt(*option, 16))


class SocketOptions:
    """The handlers of getsockopt and setsockopt."""

    def __init__(self, sockets: TcpSockets) -> None:
        self._sockets = sockets

    @handles("setsockopt")
    def _set(self, thread: Thread, descriptor: int, level: int, name: int, *more: int) -> None:
        option = (int32(level), int32(name))
        sock = self._sockets.of(thread, descriptor)
        self._sockets.have_timeouts |= option in _TIMEOUTS
        if what := _ignored(thread, option, more[0], is_tcp=sock is not None):
            thread.node.ignored[what] = None
        if sock is None:
            if option in _GROUPS or option in _TIMESTAMPING:
                thread.answer(0)
            elif option == REUSE_PORT:
                _stand_in(thread, descriptor)
        elif option[0] != SOL_SOCKET or option in _OF_SOCKET:
            size = min(max(0, int32(more[1])), _VALUE_MAX)
            data = thread.peek(more[0], size)
            thread.answer(-(errno.EFAULT if len(data) < size else _store(sock, option, data)))
            if option == SEND_BUFFER:
                limit_sender(borrowed(thread, descriptor), sock)
            if sock.retune is not None:
                sock.retune()

    @handles("getsockopt")
    def _get(self, thread: Thread, descriptor: int, level: int, name: int, *more: int) -> None:
        option = (int32(level), int32(name))
        sock = self._sockets.of(thread, descriptor)
        if option in _OF_REAL_MACHINE:
            thread.refuse(_OF_REAL_MACHINE[option], errno.ENOPROTOOPT)
            return
        if sock is None:
            if option == REUSE_PORT:
                _stand_in(thread, descriptor)
            return
        if option[0] == SOL_SOCKET and option not in _OF_SOCKET and option not in _FACTS:
            return
        if not is_length(thread, more[1]):
            thread.answer(-errno.EINVAL if thread.peek(more[1], 4) else -errno.EFAULT)
            return
        if not _has_level(sock, option[0]) or _is_unknown(option):
            thread.answer(-(errno.ENOPROTOOPT if _is_unknown(option) else errno.EOPNOTSUPP))
            return
        data = _load(sock, option)[: thread.integer(more[1], 4)]
        if option == _ERROR:
            sock.error = 0
            take_error(borrowed(thread, descriptor))
        thread.poke(more[0], data)
        thread.poke(more[1], pack("i", len(data)))
        thread.answer(0)


def _ignored(thread: Thread, option: Option, address: int, *, is_tcp: bool) -> str:
    """Return the name of an option that is turned on to no effect, or ``""``."""
    if option in _GROUPS:
        return "multicast"
    if option == LINGER and is_tcp and thread.integer(address + 4, 4):
        name = "SO_LINGER with a time"
    elif option == REUSE_PORT and not is_tcp:
        name = "SO_REUSEPORT of UDP"
    elif option in _TIMESTAMPING:
        name = "SO_TIMESTAMPING"
    else:
        name = _WITHOUT_EFFECT.get(option, "") if is_tcp else ""
    return name if name and thread.integer(address, 4) else ""


def _stand_in(thread: Thread, descriptor: int) -> None:
    if (unix := borrowed(thread, descriptor)) is not None and is_udp(unix):
        thread.rewrite({2: _SHARES_PORT})


def _is_unknown(option: Option) -> bool:
    return option[0] == IPPROTO_TCP and option[1] not in _NAMES_OF_TCP


def _has_level(sock: TcpSocket, level: int) -> bool:
    if level == IPPROTO_IPV6:
        return sock.family == socket.AF_INET6
    return level in (SOL_SOCKET, IPPROTO_IP, IPPROTO_TCP)


def _store(sock: TcpSocket, option: Option, data: bytes) -> int:
    """Set an option. Return the error, or 0."""
    if not _has_level(sock, option[0]) or _is_unknown(option):
        return errno.ENOPROTOOPT
    if option == _CONGESTION:
        sock.options[option] = data[:15].ljust(16, b"\0")
        return 0
    if option[0] == IPPROTO_IP and len(data) < 4:  # it also takes a single byte
        data = data[:1].ljust(4, b"\0")
    if len(data) < (8 if option == LINGER else 4) or (option == ONLY_6 and sock.address[1]):
        return errno.EINVAL
    value = int.from_bytes(data[:4], "little", signed=True)
    if (option, value) == (_TTL, -1):
        value = _DEFAULTS[option]
    if value not in _RANGES.get(option, (value,)):
        return errno.EINVAL
    if option in _SWITCHES or option == LINGER:
        value = bool(value)
    elif option in _BUFFER_MIN:
        value = max(_BUFFER_MIN[option], 2 * min(value & 0xFFFFFFFF, _BUFFER_MAX))
    sock.options[option] = pack("i", value) + (data[4:8] if option == LINGER else b"")
    return 0


def _load(sock: TcpSocket, option: Option) -> bytes:
    if option in sock.options:
        return sock.options[option]
    others = {
        _ERROR: pack("i", sock.error),
        _DOMAIN: pack("i", sock.family),
        _INFO: pack("B231x", sock.state),
        _CONGESTION: pack("16s", b"cubic"),
        LINGER: bytes(8),
        _PEER: pack("iii", 0, -1, -1),
    }
    return others.get(option) or pack("i", setting(sock, option))
