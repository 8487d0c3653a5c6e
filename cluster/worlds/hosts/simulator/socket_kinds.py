"""Decides which families and types of socket the programs in the deterministic simulator (its
*guests*) may make, and refuses the others.

Only those that the simulation carries, or that stay in the kernel of their node. Network
namespaces do not confine all families, and asking for one makes the real kernel load its module.
"""

from __future__ import annotations

import errno
import os
from contextlib import suppress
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
from stat import S_ISSOCK

from reprise.cluster.worlds.hosts.simulator.file_status import seen_from_here
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.linux.abi import AT_CWD, int32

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


def leads_outside(thread: Thread) -> bool:
    """Answer a `connect` to a Unix socket among the installed files. Return whether it is one.

    A server of the real machine listens there, and a read-only mount does not hide it.
    """
    with suppress(OSError):
        path = seen_from_here(thread, AT_CWD, thread.arguments[1] + 2)
        if S_ISSOCK(os.stat(path).st_mode) and os.statvfs(path).f_flag & os.ST_RDONLY:
            thread.refuse("Unix sockets of the real machine", errno.ECONNREFUSED)
            return True
    return False
