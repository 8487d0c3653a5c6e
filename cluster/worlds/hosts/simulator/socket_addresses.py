"""Encodes and decodes the ``sockaddr`` of IPv4 and IPv6, as the programs in the deterministic
simulator pass it to system calls. Pure.
"""

from __future__ import annotations

from socket import AF_INET, AF_INET6, inet_ntop, inet_pton
from struct import pack

Endpoint = tuple[bytes, int]
"""A host and a port. A host of IPv4 has four bytes, also if a socket of IPv6 names it."""
ANY, LOOPBACK = bytes(4), bytes([127, 0, 0, 1])
ANY_6, LOOPBACK_6 = bytes(16), bytes(15) + b"\1"
SIZE_MAX = 28

_MAPPED = bytes(10) + b"\xff\xff"
"""What IPv6 puts before a host of IPv4."""
_INET, _INET_6 = pack("H", AF_INET), pack("H", AF_INET6)


def decoded(data: bytes) -> Endpoint | None:
    """Return the address in a sockaddr; None if that is not one of IP."""
    port = int.from_bytes(data[2:4], "big")
    if data[:2] == _INET and len(data) >= 8:
        return data[4:8], port
    if data[:2] == _INET_6 and len(data) >= 24:
        return data[8:24].removeprefix(_MAPPED), port
    return None


def encoded(address: Endpoint, family: int) -> bytes:
    """Return the sockaddr that a socket of this family gets."""
    host, port = address
    if family == AF_INET:
        return _INET + pack("!H4s8x", port, host)
    return _INET_6 + pack("!H4x16s4x", port, _long(host))


def as_text(host: bytes, family: int) -> str:
    """Return a host as Python's sockets of this family take it."""
    return inet_ntop(family, host if family == AF_INET else _long(host))


def of_text(host: str, family: int) -> bytes:
    """Return the host that one of Python's sockets of this family has named."""
    return inet_pton(family, host).removeprefix(_MAPPED)


def is_local(host: bytes) -> bool:
    """Return whether each node means itself by this host."""
    return host in (ANY, ANY_6, LOOPBACK_6) or (len(host) == 4 and host[0] == LOOPBACK[0])


def is_multicast(host: bytes) -> bool:
    """Return whether this is the address of a group."""
    return host[0] >> 4 == 0xE if len(host) == 4 else host[0] == 0xFF


def _long(host: bytes) -> bytes:
    return _MAPPED + host if len(host) == 4 else host
