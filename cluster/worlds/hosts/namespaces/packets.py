"""Parses IPv4 packets of TCP and UDP, and turns a TCP packet into a reset. Pure.

`message_gate` uses it to crash a node at a chosen network message.
"""

import socket
import struct
from typing import NamedTuple

_PUSH = 0x08
_RESET = 0x04
_TCP_HEADER_BYTES = 20
_UDP_HEADER_BYTES = 8


class Packet(NamedTuple):
    """A packet between two addresses; `ports` begin with that of its sender."""

    source: str
    target: str
    ports: tuple[int, int]
    data: bytes
    is_tcp: bool
    ends_message: bool


def read_packet(content: bytes) -> Packet | None:
    """Return the packet that begins with this IP header; None unless it carries bytes."""
    if not content:  # it was queued before the queue was told to copy packets
        return None
    body = content[_header_bytes(content) :]
    is_tcp = content[9] == socket.IPPROTO_TCP
    if is_tcp and len(body) > _TCP_HEADER_BYTES:
        data = body[4 * (body[12] >> 4) :]
    elif content[9] == socket.IPPROTO_UDP:
        data = body[_UDP_HEADER_BYTES:]
    else:
        return None
    if not data:
        return None
    ends_message = not is_tcp or bool(body[13] & _PUSH)
    source = socket.inet_ntoa(content[12:16])
    target = socket.inet_ntoa(content[16:20])
    return Packet(source, target, struct.unpack_from("!HH", body), data, is_tcp, ends_message)


def as_reset(content: bytes) -> bytes:
    """Return a reset with the addresses, the ports and the sequence number of a packet of TCP."""
    size = _header_bytes(content)
    tcp = bytearray(content[size : size + 8])
    tcp += struct.pack("!4xBB6x", _TCP_HEADER_BYTES // 4 << 4, _RESET)
    pseudo_header = content[12:20] + struct.pack("!HH", socket.IPPROTO_TCP, len(tcp))
    tcp[16:18] = _checksum(pseudo_header + tcp)
    header = bytearray(content[:size])
    header[2:4] = struct.pack("!H", size + len(tcp))
    header[10:12] = bytes(2)
    header[10:12] = _checksum(bytes(header))
    return bytes(header + tcp)


def _header_bytes(content: bytes) -> int:
    return 4 * (content[0] & 0x0F)


def _checksum(data: bytes) -> bytes:
    """Return the checksum of the Internet for an even number of bytes."""
    total = sum(word for (word,) in struct.iter_unpack("!H", data))
    return struct.pack("!H", -total % 0xFFFF)
