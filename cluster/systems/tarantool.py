"""The built-in description of one server of Tarantool 2 as a system under test, with a client. ``-o
wal_mode`` takes ``fsync`` (the default here) or ``write``, Tarantool's own default.

Needs asynctnt: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from reprise.cluster.systems.shipped import Shipped, quoted
from reprise.cluster.systems.system import Fail, Node

_START = """
box.cfg{{work_dir = {data}, wal_mode = '{wal_mode}'}}
box.schema.user.grant('guest', 'super', nil, nil, {{if_not_exists = true}})
for name, kind in pairs({{registers = 'string', elements = 'unsigned', barrier = 'unsigned'}}) do
    local space = box.schema.space.create(name, {{if_not_exists = true}})
    space:create_index('primary', {{parts = {{1, kind}}, if_not_exists = true}})
end
box.cfg{{listen = '{address}:{port}'}}
"""
"""Listens last: before that the spaces do not exist."""

_READ = """
local found = box.space.registers:get(...)
box.space.barrier:replace{1}
return found and found[2]
"""
"""Ends with a write, because a read also sees changes that are still on their way to the log."""

_ELEMENTS = """
local found = {}
for _, element in box.space.elements:pairs() do table.insert(found, element[1]) end
box.space.barrier:replace{1}
return found
"""
_CAS = """
local key, old, new = ...
local found = box.space.registers:get(key)
if not found or found[2] ~= old then return false end
box.space.registers:replace{key, new}
return true
"""


class Tarantool(Shipped):
    """A server that keeps its data in memory, with a write-ahead log."""

    port = 3301
    options = {"wal_mode": ("fsync", "write")}
    maintenance = ("snapshot",)
    unsafe = {"wal_mode": ("write",)}
    source = "https://www.tarantool.io/en/doc/latest/reference/configuration/#cfg-binary-logging-snapshots-wal-mode"
    install = "apt-get install tarantool"
    unset_variables = ("TT_.*",)
    version = ("tarantool", "--version")

    def prepare(self, node: Node) -> None:
        values = {"data": quoted(node.data), "address": node.address, "port": node.port}
        node.write("start.lua", _START.format(**values, **self.options))

    def command(self, node: Node) -> Sequence[str]:
        return ["tarantool", str(node.folder / "start.lua")]

    async def client(self, node: Node) -> TarantoolClient:
        client = TarantoolClient(node)
        await client.connect()
        return client


class TarantoolClient:
    """One connection, which is not made again."""

    def __init__(self, node: Node) -> None:
        import asynctnt  # noqa: PLC0415 - an extra

        self._connection = asynctnt.Connection(
            host=node.address,
            port=node.port,
            reconnect_timeout=0,
            fetch_schema=False,
            auto_refetch_schema=False,
        )

    async def connect(self) -> None:
        """Connect as guest."""
        await self._connection.connect()

    def close(self) -> None:
        """Drop the connection without waiting for the server."""
        self._connection.close()

    async def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        return await self._ask(_READ, key)  # type: ignore[no-any-return]

    async def write(self, key: str, value: int) -> None:
        """Set `key`."""
        await self._ask("box.space.registers:replace{...}", key, value)

    async def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        if not await self._ask(_CAS, key, old, new):
            raise Fail("another value was found")

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        await self._ask("box.space.elements:replace{...}", element)

    async def elements(self) -> list[int]:
        """Return the set."""
        return await self._ask(_ELEMENTS)  # type: ignore[no-any-return]

    async def snapshot(self) -> None:
        """Write all data to a snapshot, and begin a new log."""
        await self._ask("box.snapshot()")

    async def _ask(self, program: str, *arguments: Any) -> Any:
        """Run Lua in the server and return its first result."""
        results = (await self._connection.eval(program, list(arguments))).body
        return results[0] if results else None
