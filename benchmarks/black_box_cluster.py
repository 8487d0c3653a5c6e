"""The reference cluster as an ordinary system: no trace, no crash points, only a command and a
client.

    ./reprise search --system benchmarks/black_box_cluster.py -o bug=R-D10 --budget 2m
"""

from __future__ import annotations

import asyncio
import json
import secrets
import sys
from collections import Counter
from collections.abc import Sequence
from typing import Any

from reprise import Fail, Node, System
from reprise.cluster.python_path import IMPORT_FOLDER
from reprise.reference_client import NodeConnection, Request

CLUSTER = "black-box"
MS = 1_000_000
TRIES = 3
"""How often a write is sent under the same number; the sessions of the store apply it once."""


class BlackBox(System):
    """Three nodes of the reference cluster, with the seeded bug in the option ``bug``."""

    name = "black-box"
    nodes = 3
    sizes = (1, 3, 5)
    port = 7000
    options = {"bug": "", "snapshot_threshold": 50, "durability": ("data", "every", "snapshot")}  # noqa: RUF012 - as `System` has it
    draws = {  # noqa: RUF012 - as above
        "snapshot_threshold": (10, 50, 1000),
        "durability": ("data", "data", "every", "snapshot"),
    }
    maintenance = ("snapshot",)

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self._starts: Counter[str] = Counter()

    def command(self, node: Node) -> Sequence[str]:
        """Write the configuration of this start, and run the node."""
        self._starts[node.name] += 1
        config = {
            "node": {
                "name": node.name,
                "peers": [peer.name for peer in node.nodes],
                "incarnation": self._starts[node.name],
                "election_timeout_ns": 400 * MS,
                "heartbeat_interval_ns": 80 * MS,
                "applied_index_durability": self.options["durability"],
                "snapshot_threshold": self.options["snapshot_threshold"],
                "wal_segment_bytes": 16 * 1024,
                "forward_writes": True,
                "inspection": True,
            },
            "cluster": CLUSTER,
            "listen": [node.address, node.port],
            "peers": {peer.name: [peer.address, peer.port] for peer in node.peers},
            "data": str(node.data),
            "parts": [
                "reprise.cluster.reference.bugs.catalogue",
                "node_parts",
                self.options["bug"],
                "",
            ],
        }
        file = node.write("node.json", json.dumps(config))
        return [sys.executable, "-m", "reprise.cluster.reference.node.main", "--config", str(file)]

    def environment(self, node: Node) -> dict[str, str]:
        """Let the node find the code that the harness runs."""
        return {"PYTHONPATH": str(IMPORT_FOLDER)}

    async def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that leads in the highest term."""
        states = await asyncio.gather(*map(_status, nodes))
        leaders = [
            (state["term"], state["node"]) for state in states if state.get("role") == "leader"
        ]
        return str(max(leaders, default=(0, ""))[1])

    def client(self, node: Node) -> Client:
        """Return a client of `node`."""
        return Client(node)


async def _status(node: Node) -> dict[str, Any]:
    connection = NodeConnection(node.name, (node.address, node.port), CLUSTER)
    try:
        reply = await connection.call(Request("status", {}), 300 * MS)
    finally:
        connection.close()
    return dict(reply.value) if reply.status == "ok" else {}


class Client:
    """Talks to one node, which passes writes on to its leader."""

    def __init__(self, node: Node) -> None:
        self._connection = NodeConnection(node.name, (node.address, node.port), CLUSTER)
        self._name = secrets.token_hex(6)
        self._sequence = 0

    async def aclose(self) -> None:
        """Close the connection."""
        self._connection.close()

    async def _ask(self, kind: str, body: dict[str, Any], tries: int = 1) -> Any:
        unknown = False
        for _ in range(tries):
            reply = await self._connection.call(Request(kind, body), 600 * MS)
            if reply.status == "ok":
                return reply.value
            if reply.definite and not unknown:
                raise Fail(reply.message)
            unknown = True
            await asyncio.sleep(0.3 if reply.definite else 0)
        raise TimeoutError(reply.message)

    async def _change(self, kind: str, **body: Any) -> Any:
        self._sequence += 1
        numbered = {"client": self._name, "sequence": self._sequence, **body}
        return _result(await self._ask(kind, numbered, TRIES))

    async def read(self, key: str) -> Any:
        """Return the value of `key`."""
        return _result(await self._ask("get", {"key": key}))

    async def write(self, key: str, value: int) -> None:
        """Set `key`."""
        await self._change("kv", op="put", key=key, value=value)

    async def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        await self._change("kv", op="cas", key=key, expected=old, value=new)

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        await self._change("kv", op="append", key="set", value=element)

    async def elements(self) -> Any:
        """Return the set."""
        return await self.read("set")

    async def increment(self, amount: int) -> None:
        """Add to the counter."""
        await self._change("txn", operations=[["add", "counter", amount]])

    async def count(self) -> Any:
        """Return the counter."""
        return await self.read("counter")

    async def enqueue(self, value: int) -> None:
        """Add to the queue."""
        await self._change("txn", operations=[["append", "queue", value]])

    async def dequeue(self) -> Any:
        """Take from the queue."""
        return (await self._change("txn", operations=[["take", "queue", None]]))[0]

    async def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        """Read and append in one transaction."""
        operations = [[f, str(key), value] for f, key, value in steps]
        if all(f == "r" for f, _, _ in steps):
            results = _result(await self._ask("txn", {"operations": operations}))
        else:
            results = await self._change("txn", operations=operations)
        return [
            [f, key, result if f == "r" else value]
            for (f, key, value), result in zip(steps, results, strict=True)
        ]

    async def snapshot(self) -> None:
        """Take a snapshot."""
        await self._ask("inspect.snapshot", {})


def _result(answer: dict[str, Any]) -> Any:
    if "result" not in answer:
        return answer["value"]
    done, value, error = answer["result"]
    if not done:
        raise TimeoutError(error) if error == "stale" else Fail(error)
    return value
