"""A client's connection to a node in a container. It refuses calls while the node is down.

The kernel refuses connections to such a node, but not while its clients are cut off; a call would
then wait until its timeout. The world knows that the node is down and refuses the call; since
nothing is sent, the call certainly has no effect.
"""

from __future__ import annotations

from collections.abc import Callable

from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.requests import Reply, Request, refused


class ContainerConnection:
    """Implements `cluster.worlds.world.Connection`."""

    def __init__(self, connection: NodeConnection, running: Callable[[], bool]) -> None:
        """`running` returns whether the node's process exists."""
        self.node = connection.node
        self._connection = connection
        self._running = running

    async def call(self, request: Request, timeout_ns: int) -> Reply:
        if not self._running():
            return refused("Unavailable", f"{self.node} is down")
        return await self._connection.call(request, timeout_ns)

    def close(self) -> None:
        self._connection.close()
