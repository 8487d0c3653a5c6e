"""The built-in description of Redis with two replicas and three sentinels as a system under test. A
failover may lose acknowledged writes, with ``-o wait=0`` many.

Each node runs a server and a sentinel. Clients ask a sentinel which server is the primary.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from typing import Any

from reprise.cluster.systems.redis import Redis, RedisClient
from reprise.cluster.systems.redis_client import ErrorReply, RespClient
from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import named_by_most, quoted
from reprise.cluster.systems.system import Fail, Node

_SENTINEL_PORT = 26379
_SERVER = """
bind {address}
port {port}
dir {data}
protected-mode no
appendonly yes
appendfsync {appendfsync}
auto-aof-rewrite-min-size {rewrite_at}
save ""
repl-diskless-sync-delay 0
repl-ping-replica-period 1
# A replica waits this long if the primary loses power during their handshake. The default of 60 s
# is longer than a recovery may take.
repl-timeout 15
min-replicas-to-write {min_replicas_to_write}
min-replicas-max-lag 1
"""
_SENTINEL = """
bind {address}
port {sentinel_port}
dir {data}
protected-mode no
sentinel monitor main {primary} {port} {quorum}
sentinel down-after-milliseconds main 1000
sentinel failover-timeout main 2000
"""
_START = 'redis-server "$1/sentinel.conf" --sentinel & exec redis-server "$1/redis.conf"'
"""Both programs keep their configuration up to date themselves."""


class RedisSentinel(Redis):
    """A primary, two replicas, and a sentinel beside each of them."""

    name = "redis-sentinel"
    nodes = 3
    options = {"wait": (1, 0), "min_replicas_to_write": (0, 1), **Redis.options}
    snapshot_received = "REPLICA sync: Loading DB in memory"
    unpromised = "at a failover, which may lose a write despite WAIT"
    source = "https://redis.io/docs/latest/commands/wait/"

    def prepare(self, node: Node) -> None:
        values = {
            "rewrite_at": Redis.options["rewrite_at"],
            **self.options,
            "address": node.address,
            "port": node.port,
            "data": quoted(node.data),
            "sentinel_port": _SENTINEL_PORT,
            "primary": node.nodes[0].address,
            "quorum": len(node.nodes) // 2 + 1,
        }
        server = _SERVER.format(**values)
        if self.options.get("aof_load_truncated") == "no":
            server += "aof-load-truncated no\n"
        if node.number > 1:
            server += f"replicaof {node.nodes[0].address} {node.port}\n"
        node.write(node.data / "redis.conf", server)
        node.write(node.data / "sentinel.conf", _SENTINEL.format(**values))

    def command(self, node: Node) -> Sequence[str]:
        return ["sh", "-c", _START, "sh", str(node.data)]

    async def ready(self, node: Node) -> None:
        """Return if the node's sentinel knows all others, and its server follows or is followed."""
        others = len(node.peers)
        main = await _ask(node, _SENTINEL_PORT, "SENTINEL", "MASTER", "main")
        known = dict(zip(main[::2], main[1::2], strict=True))
        if {int(known[b"num-slaves"]), int(known[b"num-other-sentinels"])} != {others}:
            raise ConnectionError("its sentinel does not know all nodes")
        role, *state = await _ask(node, node.port, "ROLE")
        if len(state[1]) != others if role == b"master" else state[2] != b"connected":
            raise ConnectionError(f"it is a {role.decode()} without connection to the others")

    async def leader(self, nodes: Sequence[Node]) -> str:
        async def known(node: Node) -> str:
            return (await _primary(node)).name

        return await named_by_most(known, nodes)

    async def client(self, node: Node) -> RedisClient:
        client = ConfirmedClient(await _primary(node), self.options["wait"])
        await client.connect()
        return client


_MARK = ("PUBLISH", "confirm", "")
"""Since Redis 7.2 ``WAIT`` waits only for what its own connection has sent to replicas, so not for
the writes of others that it has read. A message is sent to them, and stored nowhere.
"""


class ConfirmedClient(RedisClient):
    """Waits after each command until replicas have everything that the primary had then."""

    def __init__(self, node: Node, replicas: int) -> None:
        super().__init__(node)
        self._replicas = replicas

    async def ask(self, *arguments: Any) -> Any:
        """Send a command and return its reply. Raises TimeoutError if too few replicas have it."""
        return await self._confirmed(await super().ask(*arguments))

    async def ask_at_once(self, commands: Sequence[Sequence[Any]]) -> Any:
        """See `RespClient`, and `ask`."""
        return await self._confirmed(await super().ask_at_once(commands))

    async def _confirmed(self, reply: Any) -> Any:
        if not self._replicas:
            return reply
        try:
            reached = await super().ask_at_once([_MARK, ("WAIT", self._replicas, 1000)])
        except (Fail, ErrorReply) as refusal:  # the command itself took effect
            raise ConnectionError(f"the server is no primary any more: {refusal}") from refusal
        with decoding(reached):
            is_confirmed = reached >= self._replicas
        if not is_confirmed:
            raise TimeoutError("too few replicas have it")
        return reply


async def _primary(node: Node) -> Node:
    """Return the primary that the sentinel of `node` knows."""
    found = await _ask(node, _SENTINEL_PORT, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
    return next(peer for peer in node.nodes if peer.address == found[0].decode())


async def _ask(node: Node, port: int, *arguments: str) -> Any:
    async with aclosing(RespClient(node, port)) as client:
        await client.connect()
        return await client.ask(*arguments)
