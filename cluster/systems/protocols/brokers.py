"""Built-in clients, ready checks and logins for a NATS or RabbitMQ server that the user has
configured, and for which a TOML or compose file names that `Protocol`.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from typing import Final

from reprise.cluster.systems import nats, rabbitmq
from reprise.cluster.systems.protocols.ports import PortSettings
from reprise.cluster.systems.protocols.protocol import Protocol
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.system import Node

_QUEUE_KEPT_S: Final = 2.0
"""RabbitMQ registers a new quorum queue on its disk up to a second later."""


class NatsProtocol(Protocol):
    """A stream of JetStream. A password without a user is a token."""

    shipped = nats.Nats
    signs = r"\bnats\b"
    port_settings = PortSettings(
        "nats-server", ("-p", "--port", "-port"), (), ("NATS_CLIENT_PORT_NUMBER",)
    )
    login_keys = ("user", "password")

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        if password := server.option("--pass", "-pass", "--auth", "-auth"):
            return {"user": server.option("--user", "-user"), "password": password}
        if password := server.variable("NATS_PASSWORD"):
            user = server.variable("NATS_USERNAME", "NATS_USER") or "nats"
            return {"user": user, "password": password}
        return {"password": server.variable("NATS_TOKEN")}

    def methods(self, node: Node) -> frozenset[str]:
        return frozenset(dir(nats.NatsClient))

    async def client(self, node: Node) -> nats.NatsClient:
        client = nats.NatsClient(self.value_bytes)
        client.stream_name = self.prefix + client.stream_name
        login = self.login if "user" in self.login else {"token": self.login.get("password")}
        await client.connect(node, **login)
        return client

    async def ready(self, node: Node) -> None:
        async with aclosing(await self.client(node)) as client:
            if not client.greeting().get("jetstream"):
                raise ConnectionError("JetStream is off; add --jetstream to its command")
            await client.stream.account_info()

    async def create(self, node: Node) -> None:
        async with aclosing(await self.client(node)) as client:
            await client.setup(len(node.nodes), self.shipped.ready_timeout_s)

    async def term(self, node: Node) -> int:
        async with aclosing(await self.client(node)) as client:
            return int(await client.leader() == client.greeting()["server_name"])


class RabbitMQProtocol(Protocol):
    """A quorum queue with confirms. The database of the login is the virtual host."""

    shipped = rabbitmq.RabbitMQ
    signs = r"\brabbitmq\b"
    port_settings = PortSettings(
        variables=("RABBITMQ_NODE_PORT",), of_bitnami=("RABBITMQ_NODE_PORT_NUMBER",)
    )

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        user, password = ("user", "bitnami") if server.is_bitnami else ("", "")
        names = {
            "user": ["RABBITMQ_DEFAULT_USER", "RABBITMQ_USERNAME"],
            "password": ["RABBITMQ_DEFAULT_PASS", "RABBITMQ_PASSWORD"],
            "database": ["RABBITMQ_DEFAULT_VHOST", "RABBITMQ_VHOST"],
        }
        known = 1 if server.is_official else 2
        found = {key: server.variable(*names[key][:known]) for key in names}
        return found | {"user": found["user"] or user, "password": found["password"] or password}

    def methods(self, node: Node) -> frozenset[str]:
        return frozenset(dir(rabbitmq.RabbitMQClient))

    async def client(self, node: Node) -> rabbitmq.RabbitMQClient:
        client = rabbitmq.RabbitMQClient()
        await client.connect(node, confirms=True, **self.login)
        return client

    async def ready(self, node: Node) -> None:
        await (await self.client(node)).aclose()

    async def create(self, node: Node) -> None:
        async with aclosing(await self.client(node)) as client:
            await client.declare()
        await asyncio.sleep(_QUEUE_KEPT_S)
