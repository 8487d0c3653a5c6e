"""The connection of a client to the leader of the reference cluster; it finds the leader and
retries.

A request is retried only after a *definite* refusal by a node that is unavailable or not the
leader: the refusal had no effect, so the retry is still the same operation. After an unknown
outcome there is no retry, because it would falsify the history.
"""

from typing import Any

from reprise.cluster.requests import Reply, Request
from reprise.cluster.worlds.world import Connection, World

_MS = 1_000_000
_RETRYABLE = ("NotLeader", "Unavailable")

ATTEMPTS_MAX = 8
PAUSE_NS = 50 * _MS


class LeaderConnection:
    """The connections of one process to all nodes; `node` is the one that answered last.

    Each Raft group of the nodes has its own leader.
    """

    def __init__(self, world: World, node: str) -> None:
        self.node = node
        self._leaders: dict[int, str] = {}
        """Group -> the node that answered last for it."""
        self._world = world
        self._connections: dict[str, Connection] = {}
        self.last: tuple[str, Any] = ("", None)
        """The node that answered last, and its answer."""

    async def ask(self, request: Request, timeout_ns: int) -> Reply:
        """Return the reply of the leader of the request's group, or the last definite refusal if no
        leader is found within `ATTEMPTS_MAX` retries.
        """
        nodes = self._world.nodes
        self.node = self._leaders.get(request.group, self.node)
        reply = await self.connection_to(self.node).call(request, timeout_ns)
        for attempt in range(ATTEMPTS_MAX):
            if reply.status != "refused" or reply.code not in _RETRYABLE:
                break
            if reply.leader:
                self.node = reply.leader
            else:
                position = nodes.index(self.node)
                self.node = nodes[(position + 1) % len(nodes)]
                if attempt >= len(nodes) - 1:
                    await self._world.sleep(PAUSE_NS)
            reply = await self.connection_to(self.node).call(request, timeout_ns)
        self._leaders[request.group] = self.node
        self.last = (self.node, reply.value)
        return reply

    def connection_to(self, node: str) -> Connection:
        """Return this process's connection to `node`, whether or not it leads."""
        connection = self._connections.get(node)
        if connection is None:
            connection = self._world.connect(node)
            self._connections[node] = connection
        return connection

    line = connection_to

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()
