"""The store of a primary and backups in this folder, as its authors would describe it.

benchmarks/primary_backup.py builds the program and searches it.
"""

import asyncio
import tomllib
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any

from reprise import Fail, Node, System
from reprise.commands.templates.system import NewName

BUGS = tomllib.loads(Path(__file__).with_name("bugs.toml").read_text())


class BackupStore(System):
    """It has the faults of a file that ``reprise new system`` has written."""

    nodes = 3
    port = 7000
    faults = NewName.faults
    maintenance = ("checkpoint",)
    # Plain tables, as users write them, so without the ClassVar that RUF012 asks for.
    options = {"program": str, "bug": ("none", *BUGS), "checkpoint_every": 1000}  # noqa: RUF012
    draws = {"checkpoint_every": (100, 1000)}  # noqa: RUF012

    def command(self, node: Node) -> list[Any]:
        settings = [self.options[name] for name in ("checkpoint_every", "bug")]
        addresses = [peer.address for peer in node.nodes]
        return [self.options["program"], node.port, *settings, node.number - 1, *addresses]

    async def client(self, node: Node) -> "Client":
        return Client(*await asyncio.open_connection(node.address, node.port, limit=1 << 24))

    async def leader(self, nodes: list[Node]) -> str:
        views = {"": 0}
        for node in nodes:
            with suppress(OSError, TimeoutError):
                async with asyncio.timeout(0.2), aclosing(await self.client(node)) as client:
                    views[node.name] = int((await client.ask("view"))[0])
        return max(views, key=lambda name: views[name])


class Client:
    """One connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def ask(self, *words: Any) -> list[str]:
        """Send a line, and return the words of the answer."""
        self._writer.write(" ".join(map(str, words)).encode() + b"\n")
        line = (await self._reader.readline()).decode()
        outcome, *rest = line.removesuffix("\n").split(" ")
        if outcome == "ok" and line.endswith("\n"):
            return rest
        raise Fail(" ".join(rest)) if outcome == "fail" else ConnectionError(line.strip())

    async def aclose(self) -> None:
        self._writer.close()

    async def read(self, key: str) -> int | None:
        [value] = await self.ask("get", key)
        return int(value) if value else None

    async def write(self, key: str, value: int) -> None:
        await self.ask("put", key, value)

    async def cas(self, key: str, old: int, new: int) -> None:
        await self.ask("cas", key, "" if old is None else old, new)

    async def add(self, element: int) -> None:
        await self.ask("push", "set", element)

    async def elements(self) -> list[int]:
        return _numbers(*await self.ask("get", "set"))

    async def increment(self, amount: int) -> None:
        await self.ask("add", "counter", amount)

    async def count(self) -> int | None:
        return await self.read("counter")

    async def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        words = [f"r {key} -" if f == "r" else f"a {key} {value}" for f, key, value in steps]
        lists = map(_numbers, await self.ask("txn", *words))
        return [[f, key, next(lists) if f == "r" else value] for f, key, value in steps]

    async def checkpoint(self) -> None:
        await self.ask("checkpoint")


def _numbers(text: str) -> list[int]:
    return [int(number) for number in text.split(",")[:-1]]
