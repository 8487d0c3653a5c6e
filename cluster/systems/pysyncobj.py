"""The built-in description of a small store on top of the Raft library PySyncObj as a system under
test, with a client. ``-o reads=local`` gives stale reads.

The library never fsyncs, so the default faults have no power loss.
The node is `programs.pysyncobj_node`. Needs the library:
``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped, named_by_most
from reprise.cluster.systems.system import Fail, Node


class PySyncObj(Shipped):
    """A cluster of three nodes."""

    nodes = 3
    majority_serves = True
    one_log = True
    port = 4322
    options = {"reads": ("log", "local"), "snapshot_entries": 5000}
    sizes = (1, 3, 5)
    draws = {"snapshot_entries": (5000, 50)}
    maintenance = ("snapshot",)
    # The journal is written through memory, so its size does not show an install.
    snapshot_received = r"^dump\.1\.tmp$"
    faults = ("kill", "pause", "partition", "upgrade")
    unsafe = {"reads": ("local",)}
    unpromised = "at a power loss: PySyncObj never fsyncs"
    source = "https://pysyncobj.readthedocs.io/en/latest/"
    install = "pip install pysyncobj"
    version = (sys.executable, "-c", "from pysyncobj.version import VERSION; print(VERSION)")

    def command(self, node: Node) -> Sequence[str]:
        program = str(Path(__file__).with_name("programs") / "pysyncobj_node.py")
        peers = [peer.address for peer in node.peers]
        own = [node.address, node.port, node.data, self.options["snapshot_entries"]]
        return [sys.executable, program, *map(str, own), *peers]

    async def ready(self, node: Node) -> None:
        status = await _status(node)
        if not status["ready"] or not status["leader"]:
            raise ConnectionError("it has no leader, or not all of its log")

    async def leader(self, nodes: Sequence[Node]) -> str:
        async def known(node: Node) -> str:
            address = str((await _status(node))["leader"]).partition(":")[0]
            return next((peer.name for peer in nodes if peer.address == address), "")

        return await named_by_most(known, nodes)

    async def client(self, node: Node) -> PySyncObjClient:
        client = PySyncObjClient(
            local=self.options["reads"] == "local", value_bytes=self.value_bytes
        )
        await client.connect(node)
        return client


async def _status(node: Node) -> Any:
    client = PySyncObjClient()
    await client.connect(node)
    with closing(client):
        return await client.ask({})


class PySyncObjClient:
    """A connection to one node."""

    def __init__(self, *, local: bool = False, value_bytes: int = 0) -> None:
        """With `local`, reads are answered by the node alone and not through the log."""
        self._local = local
        self._padding = "x" * value_bytes

    async def connect(self, node: Node) -> None:
        """Connect. Raises OSError."""
        self._reader, self._writer = await asyncio.open_connection(
            node.address, node.port, limit=2**28
        )

    def close(self) -> None:
        """Close the connection."""
        self._writer.close()

    async def ask(self, request: dict[str, Any]) -> Any:
        """Send a request and return the answer. Raises Fail if it certainly had no effect."""
        self._writer.write(json.dumps(request).encode() + b"\n")
        line = await self._reader.readline()
        if not line.endswith(b"\n"):
            raise ConnectionResetError("the node closed the connection")
        with decoding(line):
            answer = {**json.loads(line)}
        if "error" in answer:
            raise (Fail if answer["definite"] else RuntimeError)(answer["error"])
        return answer

    async def txn(self, operations: list[list[Any]]) -> Any:
        """Carry out a transaction."""
        reads = all(f == "r" for f, _, _ in operations)
        request = {"txn": operations, "local": reads and self._local}
        answer = await self.ask(request if reads else {**request, "padding": self._padding})
        with decoding(answer):
            return answer["txn"]

    async def local_state(self) -> Any:
        """Return the node's own keys and values."""
        with decoding(await self.ask({"state": True})) as answer:
            return answer["state"]

    async def snapshot(self) -> None:
        """Let the node take a snapshot."""
        await self.ask({"snapshot": True})

    async def read(self, key: str) -> Any:
        """Return the value of `key`."""
        with decoding(await PySyncObjClient.txn(self, [["r", key, None]])) as done:
            return done[0][2]

    async def write(self, key: str, value: Any) -> None:
        """Set `key`."""
        await PySyncObjClient.txn(self, [["w", key, value]])

    async def cas(self, key: str, old: Any, new: Any) -> None:
        """Replace `old` by `new`."""
        await PySyncObjClient.txn(self, [["cas", key, [old, new]]])

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        await PySyncObjClient.txn(self, [["append", "elements", element]])

    async def elements(self) -> Any:
        """Return the set."""
        return await PySyncObjClient.read(self, "elements")
