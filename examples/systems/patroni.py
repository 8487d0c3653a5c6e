"""Two PostgreSQL servers under Patroni, and the etcd in which Patroni elects the primary.

    reprise search set --system examples/systems/patroni.py

With ``-o replication=asynchronous`` a failover loses acknowledged writes: patroni-failover.toml.
It needs Debian's etcd-server and postgresql too.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from reprise import Node, PostgreSQLClient, Service, System

_API_PORT = 8008


class Etcd(Service):
    """One server, to which no client of the workload goes."""

    port = 2379
    version = ("etcd", "--version")
    install = "apt-get install etcd-server"
    unset_variables = ("ETCD_.*",)

    def command(self, node: Node) -> list[Any]:
        """Start a cluster of one."""
        url = f"http://{node.address}:{node.port}"
        urls = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
        return ["etcd", f"--data-dir={node.data}/etcd", *urls]

    def ready(self, node: Node) -> None:
        """This page answers with an error until etcd has a leader."""
        urlopen(f"http://{node.address}:{node.port}/health", timeout=2).close()


class Patroni(System):
    """A primary and a replica."""

    nodes, sizes, port, user = 2, (2, 3), 5432, "postgres"
    services = {"etcd": Etcd}
    options = {"replication": ("synchronous", "asynchronous")}
    # A primary that was replaced answers reads until it has noticed that.
    promises = {"set": "durable", "register": "durable", "append": "serializable"}
    source = "https://patroni.readthedocs.io/en/latest/replication_modes.html"
    ready_timeout_s, recovery_timeout_s = 180, 120
    failover_timeout_s = 30  # the primary's lease lasts 20 s, the least that Patroni allows
    version = ("patroni", "--version")
    install = "pip install 'patroni[etcd3]' psycopg2-binary"
    unset_variables = ("PATRONI_.*", "PG[A-Z].*")

    def command(self, node: Node) -> list[Any]:
        """Start Patroni, which starts PostgreSQL."""
        api, sql = f"{node.address}:{_API_PORT}", f"{node.address}:{node.port}"
        shared = {
            "ttl": 20,
            "loop_wait": 1,
            "retry_timeout": 3,
            "synchronous_mode": self.options["replication"] == "synchronous",
            "postgresql": {"use_pg_rewind": True},
        }
        settings = {
            "scope": "test",
            "name": node.name,
            "etcd3": {
                "hosts": [f"{member.address}:{member.port}" for member in node.services["etcd"]]
            },
            "watchdog": {"mode": "off"},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"initdb": ["data-checksums", {"wal-segsize": "1"}], "dcs": shared},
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
        """This page answers with an error until PostgreSQL runs."""
        urlopen(f"http://{node.address}:{_API_PORT}/health", timeout=2).close()

    def leader(self, nodes: Sequence[Node]) -> str:
        """Return the node that says it is the primary."""
        return _who("primary", nodes)

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Make the tables, and wait for a synchronous replica: no other may take over."""
        primary = next(node for node in nodes if node.name == self.leader(nodes))
        async with aclosing(PostgreSQLClient(primary)) as client:
            await client.setup(self.value_bytes)
        is_needed = self.options["replication"] == "synchronous"
        async with asyncio.timeout(self.ready_timeout_s):
            while is_needed and not _who("synchronous", nodes):  # noqa: ASYNC110 - it is polled
                await asyncio.sleep(0.2)

    async def client(self, node: Node) -> PostgreSQLClient:
        """Connect; a replica refuses that."""
        client = PostgreSQLClient(node, target_session_attrs="primary", ssl=False)
        await client.connect()
        return client


def _who(role: str, nodes: Sequence[Node]) -> str:
    """Return the first of `nodes` that says it has `role`, or ``""``."""
    for node in nodes:
        with suppress(OSError):
            urlopen(f"http://{node.address}:{_API_PORT}/{role}", timeout=0.3).close()
            return node.name
    return ""
