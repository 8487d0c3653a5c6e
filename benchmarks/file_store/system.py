"""The key-value server in this folder, as its authors would describe it.

benchmarks/file_mistakes.py searches it.
"""

import asyncio
import json
import sys
import tomllib
from pathlib import Path
from typing import Any

from reprise import Fail, Node, System, decoding

SERVER = Path(__file__).with_name("server.py")
BUGS = tomllib.loads(Path(__file__).with_name("bugs.toml").read_text())


class FileStore(System):
    """One server, which promises to survive a failing disk too."""

    port = 7000
    faults = ("kill", "power", "pause", "disk")
    maintenance = ("merge",)
    # A plain table, as users write it, so without the ClassVar that RUF012 asks for.
    options = {"bug": ("none", *BUGS)}  # noqa: RUF012 - as users write it

    def command(self, node: Node) -> list[Any]:
        return [sys.executable, SERVER, node.address, node.port, node.data, self.options["bug"]]

    async def client(self, node: Node) -> "Client":
        reader, writer = await asyncio.open_connection(node.address, node.port, limit=1 << 24)
        return Client(reader, writer, self.value_bytes)


class Client:
    """One connection."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, value_bytes: int
    ) -> None:
        self._reader, self._writer, self._value_bytes = reader, writer, value_bytes

    async def ask(self, *request: Any) -> Any:
        """Send a request, and return its result."""
        self._writer.write(json.dumps(request).encode() + b"\n")
        line = await self._reader.readuntil()
        with decoding(line):
            outcome, result = json.loads(line)
        if outcome == "refused":
            raise Fail(result)
        return result

    async def aclose(self) -> None:
        self._writer.close()

    async def read(self, key: str) -> Any:
        text = await self.ask("get", key)
        with decoding(text):
            return None if text is None else json.loads(text)

    async def write(self, key: str, value: int) -> None:
        await self.ask("put", key, self._padded(value))

    async def cas(self, key: str, old: int | None, new: int) -> bool:
        return bool(await self.ask("cas", key, old, self._padded(new)))

    async def delete(self, key: str) -> None:
        await self.ask("delete", key)

    async def add(self, element: int) -> None:
        await self.write(f"set/{element}", element)

    async def elements(self) -> list[int]:
        keys = await self.ask("keys", "set/")
        with decoding(keys):
            return [int(key.removeprefix("set/")) for key in keys]

    async def increment(self, amount: int) -> None:
        await self.ask("increment", "counter", amount)

    async def count(self) -> int:
        return int(await self.read("counter") or 0)

    async def merge(self) -> None:
        await self.ask("merge")

    def _padded(self, value: int) -> str:
        return json.dumps(value).ljust(self._value_bytes)
