"""The built-in description of one server of Redis 7 as a system under test, with a client. ``-o
appendfsync`` takes ``always`` (the default here), ``everysec`` or ``no``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import aclosing
from typing import Any, ClassVar

from reprise.cluster.systems.redis_client import ErrorReply, RespClient, numbers_in
from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import Fail, Node
from reprise.cluster.systems.weaknesses import (
    REDIS_LOG,
    REDIS_TORN_TRANSACTION,
    REDIS_UNSYNCED_READ,
)
from reprise.cluster.weakness import Weakness

_CAS = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1
"""
REPAIR = """
set -e
cd "$1/appendonlydir"
while read -r _ name _; do newest=$name; done < appendonly.aof.manifest
echo y | "$0" --fix "$newest"
"""
"""Names the newest file: with the manifest, the tool of Valkey 9.1 refuses a sound snapshot."""


class Redis(Shipped):
    """A server with an append-only file."""

    port = 6379
    options = {
        "appendfsync": ("always", "everysec", "no"),
        "rewrite_at": "64mb",
        "aof_load_truncated": ("yes", "no"),
    }
    options_as_dependency = {"aof_load_truncated": "no"}  # see `REDIS_TORN_TRANSACTION`
    draws = {"rewrite_at": ("64mb", "16kb")}
    maintenance: Sequence[str] = ("rewrite_log",)
    # `source`, on a truncated log: a full disk leaves it consistent, and only its last command is
    # dropped. The page does not name I/O errors, only that the fsync comes before the reply.
    faults_in_searches = ("disk",)
    unsafe: ClassVar[Mapping[str, tuple[Any, ...]]] = {"appendfsync": ("everysec", "no")}
    source = "https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/"
    install = "apt-get install redis-server"
    unset_variables = ("(REDIS|VALKEY)CLI_.*",)
    version = ("redis-server", "--version")
    log_errors = (r"REDIS BUG REPORT START", r"Bad file format reading the append only file")
    known_weaknesses: Sequence[Weakness] = (REDIS_LOG, REDIS_TORN_TRANSACTION, REDIS_UNSYNCED_READ)
    _check_aof = "redis-check-aof"

    def command(self, node: Node) -> Sequence[str]:
        command_line = (
            f"redis-server --bind {node.address} --port {node.port} --protected-mode no "
            "--appendonly yes "
            f"--appendfsync {self.options['appendfsync']} "
            f"--auto-aof-rewrite-min-size {self.options.get('rewrite_at', '64mb')}"
        )
        if self.options.get("aof_load_truncated") == "no":
            command_line += " --aof-load-truncated no"
        return [*command_line.split(), "--dir", str(node.data), "--save", ""]

    def repair(self, node: Node) -> None:
        """Cut the log at its first bad byte, as the server's message advises."""
        node.run(["sh", "-c", REPAIR, self._check_aof, str(node.data)])

    async def ready(self, node: Node) -> None:
        async with aclosing(RedisClient(node)) as client:
            await client.ready()

    async def client(self, node: Node) -> RedisClient:
        client = RedisClient(node, value_bytes=self.value_bytes)
        await client.connect()
        return client


class RedisClient(RespClient):
    """Adds what only Redis has: scripts, sets, queues and transactions."""

    async def cas(self, key: str, old: Any, new: Any) -> None:
        """Replace `old` by `new`."""
        if not await self.ask(
            "EVAL", _CAS, 1, self._prefixed(key), self._stored(old), self._stored(new)
        ):
            raise Fail("another value was found")

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        await self.ask("SADD", self._prefixed("elements"), element)

    async def elements(self) -> list[int]:
        """Return the set."""
        with decoding(await self.ask("SMEMBERS", self._prefixed("elements"))) as elements:
            return numbers_in(elements)

    async def increment(self, amount: int) -> None:
        """Increase the counter."""
        await self.ask("INCRBY", self._prefixed("counter"), amount)

    async def count(self) -> int:
        """Return the counter."""
        with decoding(await self.ask("GET", self._prefixed("counter"))) as count:
            return 0 if count is None else int(count)

    async def enqueue(self, element: int) -> None:
        """Add an element to the end of the queue."""
        await self.ask("RPUSH", self._prefixed("queue"), element)

    async def dequeue(self) -> int | None:
        """Remove and return the first element of the queue; None if there is none."""
        with decoding(await self.ask("LPOP", self._prefixed("queue"))) as element:
            return None if element is None else int(element)

    async def rewrite_log(self) -> None:
        """Begin to replace the append-only file by a snapshot."""
        await self.ask("BGREWRITEAOF")

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Read and append to lists in one transaction."""
        commands = [
            ("LRANGE", self._prefixed(key), 0, -1)
            if f == "r"
            else ("RPUSH", self._prefixed(key), value)
            for f, key, value in operations
        ]
        replies = await self.ask_at_once([("MULTI",), *commands, ("EXEC",)])
        if replies is None:
            raise ErrorReply("the transaction was aborted")
        with decoding(replies):
            return [
                [f, key, numbers_in(reply) if f == "r" else value]
                for (f, key, value), reply in zip(operations, replies, strict=True)
            ]
