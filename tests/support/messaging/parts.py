"""What the systems in this folder share."""

import asyncio
import json
import sys
from pathlib import Path

from reprise import Service


def command_of(role, service, node):
    """Return the command that runs a role of programs.py."""
    stores = [store.address for store in node.services["store"]]
    programs = Path(__file__).with_name("programs.py")
    return [sys.executable, "-S", programs, role, service.options["mistake"], *stores]


class Store(Service):
    """It keeps everything in memory, so it gets no faults."""

    port = 7000
    faults = ()

    def command(self, node):
        return command_of("store", self, node)


class Client:
    """One line for each request and each answer."""

    def __init__(self, reader, writer):
        self._reader = reader
        self._writer = writer

    @classmethod
    async def at(cls, node):
        return cls(*await asyncio.open_connection(node.address, node.port))

    async def add(self, number):
        await self._ask("add", number)

    async def elements(self):
        return await self._ask("elements")

    async def aclose(self):
        self._writer.close()

    async def _ask(self, *words):
        self._writer.write(json.dumps(words).encode() + b"\n")
        return json.loads(await self._reader.readuntil())
