"""Removes real times from what programs in the deterministic simulator receive from the kernel, so
that runs repeat.

That concerns the sockets which the real kernel serves: netlink tells how old devices and addresses
are, and a datagram may come with a timestamp.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from socket import AF_INET6, AF_NETLINK, SOL_SOCKET
from struct import Struct

from reprise.cluster.worlds.hosts.simulator import messages
from reprise.cluster.worlds.hosts.simulator.borrowed_sockets import borrowed
from reprise.cluster.worlds.hosts.simulator.clocks import SECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import ARGUMENTS, PAIR, Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import NAMES

_Spans = Mapping[int, "_Spans | slice"]
"""Kind of attribute -> its bytes that do not repeat, or such spans in the attributes inside it."""
_ALL = slice(None)
_OF_IPV6: _Spans = {3: _ALL, 5: slice(4, 12), 6: _ALL}
"""IFLA_INET6_STATS, the age and the drawn timeout in IFLA_INET6_CACHEINFO, and ICMP6STATS."""
_REAL: dict[int, tuple[int, _Spans]] = {
    16: (16, {7: _ALL, 23: _ALL, 12: _OF_IPV6, 26: {AF_INET6: _OF_IPV6}}),  # devices: counters
    20: (8, {6: slice(8, 16)}),  # addresses: IFA_CACHEINFO
    24: (12, {12: _ALL}),  # routes: RTA_CACHEINFO
    28: (12, {3: _ALL}),  # neighbours: NDA_CACHEINFO
    64: (4, {5: _ALL, 6: {2: _ALL, 3: _ALL}, 7: _ALL}),  # their tables, which all namespaces share
}
"""Kind of message of rtnetlink(7) -> how many bytes come before its attributes, and the spans."""
_MESSAGE = Struct("IH10x")
_ATTRIBUTE = Struct("HH")
"""Both have a length and a kind."""
_KIND_BITS = 0x3FFF
_TIMESTAMP_UNITS_NS = {29: 1000, 35: 1, 63: 1000, 64: 1}
"""SO_TIMESTAMP and SO_TIMESTAMPNS, in their old and their new form."""


def mend_on_return(thread: Thread, descriptor: int, wall_ns: int) -> None:
    """Change what the kernel is about to give a thread that receives from a socket."""
    call = NAMES[thread.number]
    _, address, size, *_ = thread.arguments
    then = thread.then
    sock = borrowed(thread, descriptor)
    is_netlink = sock is not None and sock.family == AF_NETLINK

    def mend_message(header: int, length: int) -> None:
        _set_timestamps(thread, header, wall_ns)
        if is_netlink:
            _mend_netlink(thread, messages.pieces(thread, header), length)

    def returned(result: int) -> None:
        if call == "recvmmsg":
            first = thread.registers[ARGUMENTS[1]]  # it may be made in parts
            for header in range(first, first + result * messages.ENTRY_SIZE, messages.ENTRY_SIZE):
                mend_message(header, thread.integer(header + messages.SENT_LENGTH, 4))
        elif call == "recvmsg" and result >= 0:
            mend_message(address, result)
        elif call == "readv" and result > 0:
            _mend_netlink(thread, messages.vector(thread, address, size), result)
        elif result > 0:
            _mend_netlink(thread, [(address, size)], result)
        if then is not None:
            then(result)

    has_control = call == "recvmsg" and messages.has_control(thread, address)
    if is_netlink or has_control or call == "recvmmsg":
        thread.then = returned


def _set_timestamps(thread: Thread, header: int, wall_ns: int) -> None:
    seconds, part_ns = divmod(wall_ns, SECOND_NS)
    for (level, kind), address, size in messages.controls(thread, header):
        if level == SOL_SOCKET and kind in _TIMESTAMP_UNITS_NS:
            thread.poke(address, PAIR.pack(seconds, part_ns // _TIMESTAMP_UNITS_NS[kind])[:size])


def _mend_netlink(thread: Thread, pieces: list[tuple[int, int]], received: int) -> None:
    data = bytearray(b"".join(thread.peek(*piece) for piece in pieces)[:received])
    for kind, body in _parts(memoryview(data), _MESSAGE):
        before_attributes, spans = _REAL.get(kind, (0, {}))
        _clear(body[before_attributes:], spans)
    messages.scatter(thread, pieces, bytes(data))


def _clear(attributes: memoryview, spans: _Spans) -> None:
    for kind, value in _parts(attributes, _ATTRIBUTE):
        span = spans.get(kind & _KIND_BITS)
        if isinstance(span, slice):
            value[span] = bytes(len(value[span]))
        elif span:
            _clear(value, span)


def _parts(data: memoryview, head: Struct) -> Iterator[tuple[int, memoryview]]:
    """Yield kind and content of messages or attributes; the last may be cut."""
    while len(data) >= head.size:
        length, kind = head.unpack_from(data)
        yield kind, data[head.size : length]
        data = data[max(head.size, length + -length % 4) :]
