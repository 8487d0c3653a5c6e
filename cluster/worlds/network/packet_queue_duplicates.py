"""Hands a second copy of a packet that has arrived to this host's kernel. No copy leaves the host,
unless the kernel forwards the packet too.
"""

from __future__ import annotations

import socket
import struct
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from reprise.cluster.worlds.network.packet_queue_netlink import QueuedPacket

DOUBLE_MARK = 0x7E57
"""The mark of duplicates, which the rules do not queue again."""


def send_duplicate(packet: QueuedPacket, own_address: str) -> None:
    """Send `packet` again. Raises OSError."""
    is_ipv4 = packet.content[0] >> 4 == 4
    family = socket.AF_INET if is_ipv4 else socket.AF_INET6
    with socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW) as raw:
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, DOUBLE_MARK)
        if is_ipv4:
            _send_ipv4(raw, packet, own_address)
        else:
            _send_ipv6(raw, packet)


def _send_ipv4(raw: socket.socket, packet: QueuedPacket, own_address: str) -> None:
    target = IPv4Address(packet.content[16:20])
    if not target.is_multicast:
        try:
            raw.sendto(packet.content, (str(target), 0))
        except PermissionError:  # a broadcast, which the other nodes would get too
            raw.sendto(packet.content, (own_address, 0))
    elif _has_joined("igmp", f"{struct.unpack('=I', target.packed)[0]:08X}"):
        device = struct.pack("=8xi", packet.device)
        raw.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, device)
        raw.sendto(_without_hops(packet.content, 8), (str(target), 0))


def _send_ipv6(raw: socket.socket, packet: QueuedPacket) -> None:
    target = IPv6Address(packet.content[24:40])
    address = (str(target), 0, 0, packet.device)
    if not target.is_multicast:
        raw.sendto(packet.content, address)
    elif _has_joined("igmp6", target.packed.hex()):
        raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, packet.device)
        raw.sendto(_without_hops(packet.content, 7), address)


def _has_joined(listing: str, group: str) -> bool:
    return group in Path("/proc/net", listing).read_text().split()


def _without_hops(content: bytes, offset: int) -> bytes:
    """Set the time to live to 0. A member of the group then keeps a multicast to itself."""
    return content[:offset] + b"\0" + content[offset + 1 :]
