"""`ReplyCutter` is a TCP proxy between a client and the nodes that loses one reply on purpose. That
shows whether the user's client reports such an operation as of unknown outcome.

The request arrives, so it takes effect; the client cannot know that. A reply is what a server sends
first after something that the client has sent, so an operation may have several.
"""

from __future__ import annotations

import asyncio
import copy
import socket
import struct
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from reprise.cluster.systems.system import Node
from reprise.cluster.worlds.linux.programs import LocalRunner, works_apart

_READ_BYTES = 1 << 16


_ORIGINAL_DESTINATION = 80
"""The option SO_ORIGINAL_DST of <linux/netfilter_ipv4.h>."""
_OWN_MARK = 0x7E57
"""The mark of our own connections, which are not redirected."""
_REDIRECTION = """
table ip reprise_lint {{
  chain leaving {{
    type nat hook output priority -100;
    ip daddr {addresses} meta mark != {mark} ip protocol tcp redirect to :{port}
  }}
}}
"""


def why_no_redirection() -> str:
    """Return what this kernel lacks for `ReplyCutter.take_all`; ``""`` if nothing."""
    rules = _REDIRECTION.format(addresses="127.0.0.2", mark=_OWN_MARK, port=1)
    if works_apart(["nft", "-f", "-"], rules):
        return ""
    return (
        "lint cannot redirect connections here: "
        "use a kernel with CONFIG_NFT_NAT and CONFIG_NFT_REDIR"
    )


class ReplyCutter:
    """Takes the connections of clients, and makes each one to its node."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []
        """The nodes as clients must see them; set by `open`."""
        self.asked_again = False
        """Whether a client has sent something since its reply was lost."""
        self._servers: list[asyncio.Server] = []
        self._wanted = self._seen = 0
        self._closes = True
        self._meanwhile: Callable[[], Awaitable[None]] | None = None
        self._cutting = asyncio.Lock()
        """Held until `meanwhile` is over."""
        self._connections: set[asyncio.Task[None]] = set()

    async def open(self, nodes: Sequence[Node]) -> None:
        """Listen for each of `nodes` at an address of its own, with the node's port."""
        for number, node in enumerate(nodes, 1):
            seen = copy.copy(node)
            seen.address = f"127.0.1.{number}"
            self.nodes.append(seen)

            async def serve(
                reader: asyncio.StreamReader, writer: asyncio.StreamWriter, node: Node = node
            ) -> None:
                await self._serve(reader, writer, node)

            self._servers.append(await asyncio.start_server(serve, seen.address, node.port))
        for seen in self.nodes:
            seen.nodes = tuple(self.nodes)

    async def take_all(self, nodes: Sequence[Node], addresses: str) -> None:
        """Take all connections from this network namespace to `addresses`, such as 10.77.0.0/24.

        Clients then see the nodes as they are, and may find one through another.
        """
        self.nodes = list(nodes)
        # The kernel redirects connections of this machine to its loopback address.
        self._servers.append(await asyncio.start_server(self._serve, "127.0.0.1", 0))
        port = self._servers[0].sockets[0].getsockname()[1]
        rules = _REDIRECTION.format(addresses=addresses, mark=_OWN_MARK, port=port)
        await asyncio.to_thread(LocalRunner(), ["nft", "-f", "-"], rules)

    def arm(
        self, number: int, *, closes: bool, meanwhile: Callable[[], Awaitable[None]] | None = None
    ) -> None:
        """Lose the `number`-th reply from now on, and call `meanwhile` before the client notices.

        With `closes` the connection breaks, else the client hears nothing more on it.
        """
        self._wanted, self._seen = number, 0
        self.asked_again = False
        self._closes, self._meanwhile = closes, meanwhile

    async def disarm(self) -> bool:
        """Lose no further reply; return whether one was lost."""
        async with self._cutting:
            was_lost = 0 < self._wanted <= self._seen
            self._wanted = 0
            return was_lost

    async def close(self) -> None:
        """Stop listening and close all connections."""
        for server in self._servers:
            server.close()
        for task in self._connections:
            task.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    async def _serve(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, node: Node | None = None
    ) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections.add(task)
        task.add_done_callback(self._connections.discard)
        with suppress(OSError, asyncio.CancelledError):
            try:
                from_node, to_node = await _connect(writer, node)
            except OSError:
                writer.transport.abort()
                return
            try:
                await self._carry((reader, writer), (from_node, to_node))
            finally:
                writer.transport.abort()
                to_node.transport.abort()

    async def _carry(
        self,
        client: tuple[asyncio.StreamReader, asyncio.StreamWriter],
        node: tuple[asyncio.StreamReader, asyncio.StreamWriter],
    ) -> None:
        """Carry data both ways until one side closes, or until a reply is lost."""
        asked = lost = False

        async def requests() -> None:
            nonlocal asked
            while data := await client[0].read(_READ_BYTES):
                asked = True
                self.asked_again = 0 < self._wanted <= self._seen
                node[1].write(data)

        async def replies() -> None:
            nonlocal asked, lost
            while data := await node[0].read(_READ_BYTES):
                if asked and self._is_next():
                    lost = True
                    async with self._cutting:
                        if self._meanwhile is not None:
                            await self._meanwhile()
                    if self._closes:
                        return
                asked = False
                if not lost:
                    client[1].write(data)

        tasks = [asyncio.create_task(requests()), asyncio.create_task(replies())]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _is_next(self) -> bool:
        """Count a reply; return whether it is the one to lose."""
        self._seen += 1
        return self._seen == self._wanted


async def _connect(
    client: asyncio.StreamWriter, node: Node | None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to `node`; None: to where a redirected connection was meant to go."""
    if node is not None:
        return await asyncio.open_connection(node.address, node.port)
    taken = client.get_extra_info("socket")
    found = taken.getsockopt(socket.SOL_IP, _ORIGINAL_DESTINATION, 16)
    port, address = struct.unpack("!2xH4s8x", found)
    connection = socket.socket()
    try:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, _OWN_MARK)
        connection.setblocking(False)
        target = (socket.inet_ntoa(address), port)
        await asyncio.get_running_loop().sock_connect(connection, target)
    except BaseException:
        connection.close()
        raise
    return await asyncio.open_connection(sock=connection)
