"""Patroni with synchronous_mode_strict: n1 is etcd, n2 and n3 are PostgreSQL."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import asyncpg

from reprise import Fail, Node, System

_ETCD_PORT, _API_PORT = 2379, 8008


class Client:
    """A set is a table; only the primary is asked for it."""

    def __init__(self, connection: asyncpg.Connection) -> None:
        self.connection = connection

    async def add(self, element: int) -> None:
        """Add an element."""
        try:
            await self.connection.execute("insert into elements values ($1)", element)
        except asyncpg.ReadOnlySQLTransactionError as error:
            raise Fail("a replica") from error

    async def elements(self) -> list[int]:
        """Return the set."""
        if await self.connection.fetchval("select pg_is_in_recovery()"):
            raise Fail("a replica")
        return [row[0] for row in await self.connection.fetch("select element from elements")]

    def close(self) -> None:
        """Close the connection."""
        self.connection.terminate()


class Patroni(System):
    """It needs etcd and Debian's PostgreSQL too."""

    nodes, port, user, ready_timeout_s, recovery_timeout_s = 3, 5432, "postgres", 60, 90
    promises = {"set": "durable"}  # noqa: RUF012 - never changed
    version = ("patroni", "--version")
    install = "pip install 'patroni[etcd3]' psycopg2-binary"

    def command(self, node: Node) -> list[Any]:
        """Start etcd or Patroni."""
        etcd = f"{node.nodes[0].address}:{_ETCD_PORT}"
        if node.number == 1:
            urls = [f"--{kind}-client-urls=http://{etcd}" for kind in ("listen", "advertise")]
            return ["etcd", f"--data-dir={node.data}/etcd", *urls]
        api, sql = f"{node.address}:{_API_PORT}", f"{node.address}:{node.port}"
        shared = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}
        modes = dict.fromkeys(("synchronous_mode", "synchronous_mode_strict"), True)
        settings = {
            "scope": "test",
            "name": node.name,
            "etcd3": {"hosts": [etcd]},
            "watchdog": {"mode": "off"},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {
                "initdb": ["data-checksums"],
                "dcs": {**shared, **modes, "postgresql": {"use_pg_rewind": True}},
            },
            "postgresql": {
                "listen": sql,
                "connect_address": sql,
                "data_dir": f"{node.data}/pg",
                "bin_dir": str(max(Path("/usr/lib/postgresql").glob("*/bin"))),
                "pgpass": f"{node.data}/pgpass",
                "parameters": {"unix_socket_directories": ""},
                "basebackup": [{"checkpoint": "fast"}],
                "pg_hba": ["host all all all trust", "host replication all all trust"],
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"},
                },
            },
        }
        return ["patroni", node.write("patroni.yml", json.dumps(settings))]

    def ready(self, node: Node) -> None:
        """Both programs have this page."""
        port = _ETCD_PORT if node.number == 1 else _API_PORT
        urlopen(f"http://{node.address}:{port}/health", timeout=2).close()

    def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that says it is the primary."""
        for node in nodes:
            with (
                suppress(OSError),
                urlopen(f"http://{node.address}:{_API_PORT}/primary", None, 0.3),
            ):
                return node.name
        return ""

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Make the table."""
        primary = next(node for node in nodes if node.name == self.leader(nodes))
        await (await self.client(primary)).connection.execute(
            "create table elements (element int8)"
        )

    async def client(self, node: Node) -> Client:
        """Connect; for the node of etcd, to the next one."""
        host = node.nodes[max(1, node.number - 1)].address
        return Client(await asyncpg.connect(host=host, user="postgres", ssl=False))
