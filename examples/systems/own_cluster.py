"""Upgrades of the reference cluster: nodes of an older checkout are replaced by nodes of this one.

    git worktree add ../older REVISION
    ./reprise run append --system examples/systems/own_cluster.py
        -o older=../older --nemesis upgrade

With ``--nemesis downgrade`` the nodes go back, too.
"""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from reprise import Fail, Node, System, decoding
from reprise.reference_client import NodeConnection, Request
from reprise.reference_node import CLUSTER, PORT


class OwnCluster(System):
    """Three nodes; the version decides from which checkout a node's code comes."""

    name = "own-cluster"
    nodes = 3
    port = PORT
    options = {"older": ""}
    versions = {"older": "", "newer": ""}

    def command(self, node: Node) -> Sequence[str]:
        nodes = ",".join(f"{peer.name}={peer.address}:{peer.port}" for peer in node.nodes)
        start = [sys.executable, "-m", "reprise.reference_node"]
        return [*start, "--name", node.name, "--nodes", nodes, "--directory", str(node.data)]

    def environment(self, node: Node) -> Mapping[str, str]:
        if node.version != "older" or not self.options["older"]:
            return {}
        source = Path(self.options["older"], "src").resolve()
        if not (source / "reprise").is_dir():  # Python would take this checkout instead
            raise ValueError(f"{source.parent} is no checkout of Reprise 0.3 or later")
        return {"PYTHONPATH": str(source)}

    async def ready(self, node: Node) -> None:
        client = Client(node)
        try:
            if not (await client.ask("status")).get("leader"):
                raise ConnectionError("there is no leader")
        finally:
            client.close()

    def client(self, node: Node) -> "Client":
        return Client(node)


class Client:
    """Asks its node, and the leader that the node names after a refusal."""

    numbers = iter(range(1, sys.maxsize))

    def __init__(self, node: Node) -> None:
        self.name = f"client-{next(self.numbers)}"
        self.sequence = 0
        self.node = node.name
        self.connections = {
            peer.name: NodeConnection(peer.name, (peer.address, peer.port), CLUSTER, self.name)
            for peer in node.nodes
        }

    def close(self) -> None:
        """Close all connections."""
        for connection in self.connections.values():
            connection.close()

    async def ask(self, kind: str, **body: Any) -> Any:
        """Return the reply to a request. Raises Fail if it certainly had no effect."""
        for _ in self.connections:
            reply = await self.connections[self.node].call(Request(kind, body), 2_000_000_000)
            if reply.status != "refused" or not reply.leader:
                break
            self.node = reply.leader
        if reply.status == "refused":
            raise Fail(f"{reply.code}: {reply.message}")
        if reply.status == "unknown":
            raise OSError(f"{reply.code}: {reply.message}")
        return reply.value

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Carry out a transaction."""
        self.sequence += 1
        body = {"operations": [[f, str(key), value] for f, key, value in operations]}
        answer = await self.ask("txn", client=self.name, sequence=self.sequence, **body)
        with decoding(answer):
            done, results, error = answer.get("result") or (True, answer["value"], "")
            if done:
                return [
                    [f, key, result if f == "r" else value]
                    for (f, key, value), result in zip(operations, results, strict=True)
                ]
        raise (RuntimeError if error == "stale" else Fail)(error)

    async def read(self, key: str) -> Any:
        """Return the value of `key`."""
        [[_, _, value]] = await self.txn([["r", key, None]])
        with decoding(value):
            return None if value is None else int(value)

    async def write(self, key: str, value: Any) -> None:
        """Set `key`."""
        await self.txn([["w", key, value]])
