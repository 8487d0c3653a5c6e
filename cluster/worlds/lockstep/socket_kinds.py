"""Which sockets guests can make.

Only those that the simulation carries, or that stay in the kernel of their node. Network
namespaces do not confine all families, and asking for one makes the real kernel load its module.
"""

from __future__ import annotations

import errno
from socket import (
    AF_INET,
    AF_INET6,
    AF_NETLINK,
    AF_UNIX,
    IPPROTO_TCP,
    IPPROTO_UDP,
    NETLINK_ROUTE,
    SOCK_DGRAM,
    SOCK_STREAM,
)

from cluster.worlds.lockstep.guests import Thread
from cluster.worlds.lockstep.linux import int32

_KIND = 15
"""The other bits are flags."""
_MULTIPATH_TCP = 262
"""It falls back to TCP."""
_PROTOCOLS_OF_IP: dict[int, tuple[int, ...]] = {
    SOCK_STREAM: (0, IPPROTO_TCP, _MULTIPATH_TCP),
    SOCK_DGRAM: (0, IPPROTO_UDP),
}


def socket_error(family: int, kind: int, protocol: int) -> int:
    """Return the error of a kernel that lacks such sockets; 0: guests can have them."""
    if family in (AF_INET, AF_INET6):
        return 0 if protocol in _PROTOCOLS_OF_IP.get(kind & _KIND, ()) else errno.EPROTONOSUPPORT
    if family == AF_NETLINK:  # the C library asks it for the addresses of the node
        return 0 if protocol == NETLINK_ROUTE else errno.EPROTONOSUPPORT
    return 0 if family == AF_UNIX else errno.EAFNOSUPPORT


def refuses_socket(thread: Thread) -> bool:
    """Answer a `socket` or `socketpair` that asks for another kind. Return whether it does."""
    family, kind, protocol = map(int32, thread.arguments[:3])
    if error := socket_error(family, kind, protocol):
        thread.refuse(
            f"sockets of family {family}, type {kind & _KIND}, protocol {protocol}", error
        )
    return bool(error)
