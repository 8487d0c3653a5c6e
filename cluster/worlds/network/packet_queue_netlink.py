"""The messages of the kernel's packet queue (nfnetlink_queue), encoded and decoded. Pure functions.

The constants are from Linux's ``uapi/linux/netfilter/nfnetlink_queue.h`` and never change. The
length of an attribute includes its header; attributes are padded to four bytes. Netlink headers are
in host byte order, netfilter's fields in network order.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator

import msgspec

NETLINK_NETFILTER = 12

_QUEUE = 3 << 8
_MSG_PACKET, _MSG_VERDICT, _MSG_CONFIG = _QUEUE, _QUEUE | 1, _QUEUE | 2
_ERROR = 2
_REQUEST, _ACKNOWLEDGE = 1, 4

_CFG_COMMAND, _CFG_PARAMETERS, _CFG_LENGTH, _CFG_MASK, _CFG_FLAGS = 1, 2, 3, 4, 5
_BIND = 1
_COPY_PACKET = 2
_FAIL_OPEN = 1
_PACKET_HEADER, _VERDICT_HEADER, _IN_DEVICE, _MAC_ADDRESS, _PAYLOAD = 1, 2, 5, 9, 10
_DROP, _ACCEPT = 0, 1

_message = struct.Struct("=IHHII")
_subject = struct.Struct(">BBH")
_attribute = struct.Struct("=HH")

_LENGTH_MAX = 65_536
"""Packets that may wait in the kernel; further ones pass unchanged (`_FAIL_OPEN`)."""
_COPY_BYTES = 65_535


class QueuedPacket(msgspec.Struct, frozen=True):
    """A packet that waits in the kernel for our verdict. `content` begins with the IP header."""

    number: int
    content: bytes
    device: int = 0
    mac_address: str = ""
    """The index of the device at which it has arrived, and the sender of its frame."""


def configuration(queue: int) -> list[bytes]:
    """Return the requests that bind `queue`; the kernel acknowledges each."""
    fail_open = struct.pack(">I", _FAIL_OPEN)
    settings = (
        [(_CFG_COMMAND, struct.pack(">BBH", _BIND, 0, 0))],
        [(_CFG_PARAMETERS, struct.pack(">IB", _COPY_BYTES, _COPY_PACKET))],
        [(_CFG_LENGTH, struct.pack(">I", _LENGTH_MAX))],
        [(_CFG_FLAGS, fail_open), (_CFG_MASK, fail_open)],
    )
    return [_request(_MSG_CONFIG, queue, attributes) for attributes in settings]


def verdict(queue: int, number: int, *, accept: bool, content: bytes = b"") -> bytes:
    """Return the request that accepts or drops packet `number`; `content` replaces its own."""
    decision = struct.pack(">II", _ACCEPT if accept else _DROP, number)
    attributes = [(_VERDICT_HEADER, decision)]
    if content:
        attributes.append((_PAYLOAD, content))
    return _request(_MSG_VERDICT, queue, attributes, flags=_REQUEST)


def read_packets(data: bytes) -> Iterator[QueuedPacket]:
    """Yield the packets in `data`. Raises OSError with the errno of a refused request."""
    at = 0
    while at + _message.size <= len(data):
        length, kind, _, _, _ = _message.unpack_from(data, at)
        body = data[at + _message.size : at + length]
        if kind == _ERROR:
            (number,) = struct.unpack_from("=i", body)
            if number:
                raise OSError(-number, "the kernel refuses the packet queue")
        elif kind == _MSG_PACKET:
            attributes = dict(_attributes(body[_subject.size :]))
            (packet,) = struct.unpack_from(">I", attributes[_PACKET_HEADER])
            device = int.from_bytes(attributes.get(_IN_DEVICE, b""), "big")
            mac_address = attributes.get(_MAC_ADDRESS, b"")[4:10].hex(":")  # after its length
            yield QueuedPacket(packet, attributes.get(_PAYLOAD, b""), device, mac_address)
        at += length + 3 & ~3


def addresses_of(content: bytes) -> tuple[str, str]:
    """Return source and destination address of an IPv4 packet; two empty strings for
    other packets.
    """
    if len(content) < 20 or content[0] >> 4 != 4:
        return "", ""
    return ".".join(map(str, content[12:16])), ".".join(map(str, content[16:20]))


def _request(
    kind: int, queue: int, attributes: list[tuple[int, bytes]], flags: int = _REQUEST | _ACKNOWLEDGE
) -> bytes:
    body = _subject.pack(0, 0, queue)
    for name, value in attributes:
        body += _attribute.pack(_attribute.size + len(value), name) + value
        body += bytes(-len(body) % 4)
    return _message.pack(_message.size + len(body), kind, flags, 0, 0) + body


def _attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at + _attribute.size <= len(data):
        length, name = _attribute.unpack_from(data, at)
        yield name & 0x3FFF, data[at + _attribute.size : at + length]
        at += length + 3 & ~3
