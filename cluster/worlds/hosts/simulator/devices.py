"""Makes the network namespace of a node in the deterministic simulator, with `lo` and `eth0`.

No packet leaves by `eth0`, since the simulator carries all traffic itself. The device is there for
programs that look for their own address.
"""

from __future__ import annotations

import fcntl
import os
import socket
from contextlib import suppress
from pathlib import Path
from struct import pack, unpack_from

from reprise.cluster.worlds.hosts.namespaces.namespaces import DEVICE
from reprise.cluster.worlds.linux.abi import NEW_NETWORK, call

_SET_ADDRESS, _SET_MASK, _SET_FLAGS = 0x8916, 0x891C, 0x8914
_UP, _NO_ARP, _MULTICAST = 0x1, 0x80, 0x1000
_KINDS = (b"dummy", b"ifb")
"""Devices that drop all packets and have a carrier at once. That of a veth comes in real time."""
_NEW_LINK, _CREATE_AND_ANSWER = 16, 0x405
_HARDWARE_ADDRESS, _NAME, _ABOUT, _KIND = 1, 3, 18, 1


def make_network(address: str, netmask: str = "255.255.255.0") -> int:
    """Enter a new network namespace that has `address`; return its descriptor.

    If the kernel has none of the `_KINDS`, the address is one more of the loopback device.
    """
    call("unshare", NEW_NETWORK)
    host = socket.inet_aton(address)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, _SET_FLAGS, pack("16sH22x", b"lo", _UP))
        if any(_add_device(kind, b"\2\0" + host) for kind in _KINDS):
            name = DEVICE.encode()
            with suppress(OSError):  # an address of IPv6 would be tried out in real time
                Path("/proc/sys/net/ipv6/conf", DEVICE, "disable_ipv6").write_bytes(b"1")
            # Without ARP, which would also fail in real time.
            fcntl.ioctl(control, _SET_FLAGS, pack("16sH22x", name, _UP | _NO_ARP | _MULTICAST))
        set_address(control, address, netmask)
    return os.open("/proc/self/ns/net", os.O_RDONLY)


def change_address(network: int, address: str, netmask: str) -> None:
    """Enter a namespace of `make_network`, and give it another address."""
    call("setns", network, NEW_NETWORK)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        set_address(control, address, netmask)


def set_address(control: socket.socket, address: str, netmask: str) -> None:
    """Set the address of the namespace that this process and the socket `control` are in."""
    name = DEVICE.encode() if DEVICE in dict(socket.if_nameindex()).values() else b"lo:node"
    for request, text in ((_SET_ADDRESS, address), (_SET_MASK, netmask)):
        value = socket.inet_aton(text)
        fcntl.ioctl(control, request, pack("16sH2x4s16x", name, socket.AF_INET, value))


def _add_device(kind: bytes, hardware_address: bytes) -> bool:
    """Ask for `DEVICE`, see rtnetlink(7). Return whether the kernel has made it."""
    body = bytes(16) + _attribute(_NAME, DEVICE.encode() + b"\0")
    body += _attribute(_HARDWARE_ADDRESS, hardware_address)
    body += _attribute(_ABOUT, _attribute(_KIND, kind))
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(pack("IHH8x", 16 + len(body), _NEW_LINK, _CREATE_AND_ANSWER) + body)
        return not unpack_from("16xi", kernel.recv(1024))[0]


def _attribute(kind: int, data: bytes) -> bytes:
    return pack("HH", 4 + len(data), kind) + data + bytes(-len(data) % 4)
