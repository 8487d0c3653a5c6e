"""A store with quorum writes, and a bug that needs a fault between two rounds: ``-o mistake``."""

import asyncio
import json
import sys
from pathlib import Path

from reprise import Fail, System

MISTAKES = ("a half-done write has failed",)


class Quorum(System):
    """It never syncs. Its nodes are equal, but it names two leaders, as one with shards would."""

    nodes = 3
    port = 7000
    faults = ("kill", "partition")
    options = {"mistake": ("none", *MISTAKES)}  # noqa: RUF012 - as users write it

    def command(self, node):
        server = Path(__file__).with_name("server.py")
        peers = [peer.address for peer in node.peers]
        return [sys.executable, "-S", server, node.address, self.options["mistake"], *peers]

    async def leader(self, nodes):
        return sorted(node.name for node in nodes)[:2]

    async def client(self, node) -> "Client":
        return Client(*await asyncio.open_connection(node.address, node.port))


class Client:
    """One line for each request and each answer."""

    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer

    async def read(self, key):
        return await self._ask(key)

    async def write(self, key, value):
        await self._ask(key, value)

    async def aclose(self):
        self._writer.close()

    async def _ask(self, *words):
        self._writer.write(json.dumps(words).encode() + b"\n")
        answer = json.loads(await self._reader.readline())
        if isinstance(answer, str):
            raise Fail(answer) if answer == "failed" else TimeoutError(answer)
        return answer
