"""The built-in description of PostgreSQL with a replica as a system under test. With ``-o
reads=replica`` clients read at the replica, and with ``primary`` they do not.

The second node is a copy of the first and follows its log; with ``-o synchronous_standby_names=*``
the first waits for it. Nothing fails over by itself: while the primary is down, nobody can write
until somebody promotes the replica. Clients then use that.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from reprise.cluster.systems.postgresql import DATABASE, PostgreSQL, PostgreSQLClient
from reprise.cluster.systems.system import Node


class PostgreSQLReplica(PostgreSQL):
    """A primary and its replica."""

    name = "postgresql-replica"
    nodes = 2
    in_order = True
    options = {
        **PostgreSQL.options,
        "reads": ("primary", "replica"),
        "synchronous_standby_names": ("", "*"),
    }
    draws = {}  # a small log is removed before a replica that was down has it
    unsafe = {**PostgreSQL.unsafe, "reads": ("replica",)}
    unpromised = "if an asynchronous replica is promoted"
    source = "https://www.postgresql.org/docs/current/warm-standby.html"

    def prepare(self, node: Node) -> None:
        if node.number == 1:
            super().prepare(node)
            node.run(
                [
                    "sh",
                    "-c",
                    'echo "host replication all all trust" >> "$1"',
                    "sh",
                    f"{node.data}/pg/pg_hba.conf",
                ]
            )
            return
        primary = node.nodes[0]
        command_line = (
            f"pg_basebackup -h {primary.address} -p {primary.port} -U postgres -R -X stream -c fast"
        )
        # The replica inherits this setting. Without it, a power loss of the primary during their
        # handshake goes unnoticed until TCP's first keep-alive, after two hours.
        connection = "keepalives_idle=5 keepalives_interval=5"
        node.run([*command_line.split(), "-d", connection, "-D", f"{node.data}/pg"])

    def command(self, node: Node) -> Sequence[str]:
        names = self.options["synchronous_standby_names"]
        return [*super().command(node), "-c", f"synchronous_standby_names={names}"]

    async def leader(self, nodes: Sequence[Node]) -> str:
        return (await _primary(nodes)).name

    async def client(self, node: Node) -> Any:
        primary = await super().client(await _primary(node.nodes))
        if self.options["reads"] == "primary" or node.number == 1:
            return primary
        replica = PostgreSQLClient(node, "repeatable read", DATABASE)
        await replica.connect()
        return ReplicaReadClient(primary, replica)


async def _primary(nodes: Sequence[Node]) -> Node:
    """Return the primary that was promoted last."""
    histories = await asyncio.gather(*map(_history, nodes))
    newest = max(histories)
    if not newest:
        raise ConnectionError("there is no primary")
    return nodes[histories.index(newest)]


async def _history(node: Node) -> str:
    """Return the timeline of a primary, which grows with each promotion; ``""`` for others."""
    client = PostgreSQLClient(node, database=DATABASE)
    try:
        async with asyncio.timeout(1):
            return await client.timeline()
    except Exception:  # noqa: BLE001 - it is down or cut off
        return ""
    finally:
        await client.aclose()


class ReplicaReadClient:
    """Writes at the primary and reads at the replica."""

    def __init__(self, primary: PostgreSQLClient, replica: PostgreSQLClient) -> None:
        self._primary, self._replica = primary, replica
        self.write, self.cas, self.add = primary.write, primary.cas, primary.add
        self.read, self.elements = replica.read, replica.elements
        self.transfer, self.balances = primary.transfer, replica.balances

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Carry out a transaction: at the replica if it only reads."""
        reads = all(f == "r" for f, _, _ in operations)
        return await (self._replica if reads else self._primary).txn(operations)

    async def aclose(self) -> None:
        """Close both connections."""
        await self._primary.aclose()
        await self._replica.aclose()
