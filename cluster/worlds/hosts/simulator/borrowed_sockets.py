"""Wraps a socket of a simulated program in a Python socket, so that the simulator can query it.

The descriptor is *borrowed*: it is a copy of that of the traced program (the *guest*), and is valid
only while its thread is stopped.
"""

from __future__ import annotations

import socket
from typing import Any

from reprise.cluster.worlds.hosts.simulator.guests import Thread


class _Borrowed(socket.SocketType):
    """A socket that does not close its descriptor."""

    __del__ = socket.SocketType.detach


def borrowed(thread: Thread, descriptor: int) -> Any:
    """Return a guest's socket, valid until the thread goes on; None if the descriptor is none."""
    try:
        return _Borrowed(-1, socket.SOCK_STREAM, 0, thread.borrow(descriptor))
    except (OSError, ValueError):
        return None


def is_udp(sock: socket.socket) -> bool:
    """Return whether this is a socket of UDP."""
    if sock.family not in (socket.AF_INET, socket.AF_INET6):
        return False
    return sock.getsockopt(socket.SOL_SOCKET, socket.SO_PROTOCOL) == socket.IPPROTO_UDP


def take_error(sock: socket.socket) -> int:
    """Return the error that the kernel has for a socket, which it then forgets."""
    return sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
