"""Built-in clients, ready checks and logins for an etcd or ZooKeeper server that the user has
configured, and for which a TOML or compose file names that `Protocol`.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing, closing

from reprise.cluster.systems import etcd, zookeeper
from reprise.cluster.systems.protocols.ports import PortSettings
from reprise.cluster.systems.protocols.protocol import ConnectsLater, Protocol
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.system import Node

_ROOT = "/reprise"


class EtcdProtocol(ConnectsLater):
    """The JSON gateway of etcd."""

    shipped = etcd.Etcd
    signs = r"\betcd\b"
    port_settings = PortSettings(
        "etcd", ("--listen-client-urls", "-listen-client-urls"), ("ETCD_LISTEN_CLIENT_URLS",)
    )
    login_keys = ("user", "password")

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        return {"password": server.variable("ETCD_ROOT_PASSWORD") if server.is_bitnami else ""}

    def unconnected(self, node: Node) -> etcd.EtcdClient:
        return etcd.EtcdClient(
            node, value_bytes=self.value_bytes, prefix=self.prefix, login=self.login
        )

    async def ready(self, node: Node) -> None:
        async with aclosing(self.unconnected(node)) as client:
            await client.ready()
            if "password" not in self.login:
                await client.probe_login()

    async def term(self, node: Node) -> int:
        async with aclosing(await self.client(node)) as client:
            status = await client.ask("maintenance/status", {})
        leads = status.get("leader") == status["header"]["member_id"]
        return int(status["raftTerm"]) if leads else 0


class ZooKeeperProtocol(Protocol):
    """Clients do not log in, and keep their znodes below ``/reprise``."""

    shipped = zookeeper.ZooKeeper
    signs = r"\b(zookeeper|zkServer)\b"
    port_settings = PortSettings(of_bitnami=("ZOO_PORT_NUMBER", "ZOOKEEPER_CLIENT_PORT"))
    login_keys = ()

    def methods(self, node: Node) -> frozenset[str]:
        return frozenset(dir(zookeeper.ZooKeeperClient))

    def client(self, node: Node) -> zookeeper.ZooKeeperClient:
        return zookeeper.ZooKeeperClient(node, value_bytes=self.value_bytes, root=_ROOT)

    async def ready(self, node: Node) -> None:
        await self.shipped().ready(node)

    async def create(self, node: Node) -> None:
        def create_znodes() -> None:
            with closing(zookeeper.ZooKeeperClient(node)) as client:
                client.setup(_ROOT)

        await asyncio.to_thread(create_znodes)

    async def term(self, node: Node) -> int:
        return int(await zookeeper.mode_of(node) == "leader")
