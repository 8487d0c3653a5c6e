"""Redis with Sentinel from compose.yaml, with a client that asks the sentinels for the primary."""

from collections.abc import Sequence
from contextlib import aclosing, suppress
from typing import Any

from reprise import Fail, Node, RedisClient, System


class RedisWithSentinel(System):
    """The compose file has the nodes; this class adds the client, and tells who leads."""

    name = "redis"
    compose = "compose.yaml"

    async def leader(self, nodes: Sequence[Node]) -> str:
        return (await primary(nodes[0])).name

    async def client(self, node: Node) -> "Client":
        connection = RedisClient(await primary(node))
        await connection.connect()
        return Client(connection)


async def primary(node: Node) -> Node:
    """Return the server that the first sentinel names which answers."""
    for sentinel in node.services["sentinel"]:
        with suppress(OSError):
            async with aclosing(RedisClient(sentinel)) as client:
                await client.connect()
                address, _ = await client.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
            return next(peer for peer in node.nodes if peer.address == address.decode())
    raise Fail("no sentinel answers")


class Client:
    """A set. An answer counts only once the replica has all that the primary had then."""

    def __init__(self, connection: RedisClient) -> None:
        self._connection = connection

    async def add(self, element: int) -> None:
        """Add an element."""
        await self._confirmed("SADD", "elements", element)

    async def elements(self) -> list[int]:
        """Return the set."""
        return [int(element) for element in await self._confirmed("SMEMBERS", "elements")]

    async def aclose(self) -> None:
        """Close the connection."""
        await self._connection.aclose()

    async def _confirmed(self, *words: object) -> Any:
        try:
            reply = await self._connection.ask(*words)
            # A replica confirms a write before it syncs it, but syncs before it reads the next.
            for _ in range(2):
                if not await self._connection.ask_at_once([("INCR", "mark"), ("WAIT", 1, 1000)]):
                    raise TimeoutError("the replica does not have it")
        except Fail as refusal:  # after another error the run makes a new client
            raise ConnectionError(f"the server is no primary: {refusal}") from refusal
        return reply
