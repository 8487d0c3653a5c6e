"""The store of server.py as a system; ``-o bug=NAME`` plants a bug."""

import json
import sys
from pathlib import Path

from reprise import RedisClient, System


class Client:
    """Serves the workloads ``register`` and ``set``."""

    def __init__(self, connection):
        self._connection = connection

    async def _ask(self, *words):
        return json.loads(await self._connection.ask(*words) or "null")

    async def read(self, key):
        return await self._ask("GET", key)

    async def write(self, key, value):
        await self._ask("SET", key, value)

    async def add(self, element):
        await self._ask("ADD", element)

    async def elements(self):
        return await self._ask("MEMBERS")

    async def aclose(self):
        await self._connection.aclose()


class Elusive(System):
    """One node."""

    port = 6379
    options = {"bug": "none"}  # noqa: RUF012 - a plain table, as users write it

    def command(self, node):
        server = Path(__file__).with_name("server.py")
        return [sys.executable, "-S", server, node.address, self.options["bug"]]

    async def client(self, node):
        connection = RedisClient(node)
        await connection.connect()
        return Client(connection)
