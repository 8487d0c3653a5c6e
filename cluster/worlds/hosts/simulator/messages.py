"""Reads and fills the ``struct msghdr`` of sendmsg and recvmsg, with its buffers and control
messages, in the memory of a program that the deterministic simulator traces.
"""

from __future__ import annotations

from collections.abc import Iterator
from socket import CMSG_SPACE, IPPROTO_UDP
from struct import Struct

from reprise.cluster.worlds.hosts.simulator.guests import PAIR, Thread

NAME_LENGTH, CONTROL_LENGTH, SENT_LENGTH = 8, 40, 56
"""Offsets in it; the last is that of the mmsghdr around it."""
ENTRY_SIZE, VECTOR_MAX = 64, 1024
"""Of the vectors of sendmmsg and recvmmsg."""
SEGMENT = (IPPROTO_UDP, 103)
"""The option and the control message that cut what is sent into datagrams of one size."""

_CONTROL, _CONTROL_MAX = 32, 4096
_CONTROL_HEAD = Struct("Qii")
"""Length, level and type."""


def vector(thread: Thread, address: int, count: int) -> list[tuple[int, int]]:
    """Return address and size of the buffers in an array of iovec; none if that is wrong."""
    data = thread.peek(address, PAIR.size * count) if 0 <= count <= VECTOR_MAX else b""
    return [] if len(data) % PAIR.size else [*PAIR.iter_unpack(data)]


def pieces(thread: Thread, header: int) -> list[tuple[int, int]]:
    """Return address and size of the buffers of a message."""
    return vector(thread, thread.integer(header + 16), thread.integer(header + 24))


def content(thread: Thread, header: int) -> bytes:
    """Return the bytes of a message."""
    return b"".join(thread.peek(*piece) for piece in pieces(thread, header))


def has_control(thread: Thread, header: int) -> bool:
    """Return whether it has control messages, or room for them."""
    return bool(thread.integer(header + CONTROL_LENGTH))


def scatter(thread: Thread, buffers: list[tuple[int, int]], data: bytes) -> None:
    """Fill one buffer after the other with `data`."""
    for address, size in buffers:
        thread.poke(address, data[:size])
        data = data[size:]


def controls(thread: Thread, header: int) -> Iterator[tuple[tuple[int, int], int, int]]:
    """Yield its control messages: level and type, and the address and size of their data."""
    start = thread.integer(header + _CONTROL)
    control = thread.peek(start, min(thread.integer(header + CONTROL_LENGTH), _CONTROL_MAX))
    at = 0
    while at + _CONTROL_HEAD.size <= len(control):
        length, level, kind = _CONTROL_HEAD.unpack_from(control, at)
        size = max(0, min(length, len(control) - at) - _CONTROL_HEAD.size)
        yield (level, kind), start + at + _CONTROL_HEAD.size, size
        at += CMSG_SPACE(size)


def segment_size(thread: Thread, header: int) -> int:
    """Return the size in its control message `SEGMENT`; 0: it has none."""
    for kind, address, _ in controls(thread, header):
        if kind == SEGMENT:
            return thread.integer(address, 2)
    return 0
