"""A set on disk in runtimes that no shipped system has: Node.js, tokio and a current Go.
``-o command=...`` starts one.

A line with a number adds it, an empty line reads all. Each is 16 bytes of the log, so none is torn.
"""

from __future__ import annotations

import asyncio
import shlex

from reprise import Node, System


class Client:
    """One connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def _ask(self, element: int | str) -> bytes:
        """Send a line and return the answer."""
        self._writer.write(f"{element}\n".encode())
        return await self._reader.readuntil()

    async def add(self, element: int) -> None:
        """Add an element."""
        await self._ask(element)

    async def elements(self) -> list[int]:
        """Return the set."""
        return [*{int(word) for word in (await self._ask("")).split()}]

    async def aclose(self) -> None:
        """Close the connection."""
        self._writer.close()


class SetServer(System):
    """One server."""

    port = 7000
    options = {"command": str}  # noqa: RUF012 - never changed

    def command(self, node: Node) -> list[str]:
        """Return the command of the option."""
        return shlex.split(self.options["command"])

    async def client(self, node: Node) -> Client:
        """Connect."""
        return Client(*await asyncio.open_connection(node.address, node.port, limit=1 << 24))
