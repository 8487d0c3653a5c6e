"""Reserves the ports of a local cluster while the world exists.

The port of a stopped node is free, and another program or an outgoing connection could take it. So
the world keeps a socket bound to each port without listening on it. Linux lets the node bind and
listen on the same port (both sockets set SO_REUSEADDR, one listens), refuses all other programs,
gives the port to no outgoing connection, and answers connections to a stopped node with "refused".
"""

from __future__ import annotations

import socket
from collections.abc import Sequence

from reprise.cluster.reference.node.process_config import Address

HOST = "127.0.0.1"


class HeldPorts:
    """One reserved port for each name, by default any free one of the loopback interface."""

    def __init__(self, names: Sequence[str], listen: Address = (HOST, 0)) -> None:
        """`listen`: host and port; port 0 means any free one, any other only works for a single
        name.

        Raises OSError if the port is in use.
        """
        self._sockets = {name: _bound(listen) for name in names}
        self.addresses: dict[str, Address] = {
            name: (listen[0], held.getsockname()[1]) for name, held in self._sockets.items()
        }

    def release(self) -> None:
        """Free the ports; a second call does nothing."""
        for held in self._sockets.values():
            held.close()


def _bound(listen: Address) -> socket.socket:
    held = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    held.bind(listen)
    return held
