"""The built-in description of RabbitMQ 3.8 and later as a system under test, with a client for a
quorum queue. With ``-o confirms=no`` publishers do not wait for acknowledgements.

Needs aiormq: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
from collections.abc import Mapping, Sequence
from contextlib import aclosing, suppress
from pathlib import Path
from urllib.parse import quote

from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import Fail, Node
from reprise.cluster.systems.weaknesses import RABBITMQ_FEATURE_FLAGS

_QUEUE = "reprise"
_GUEST = "guest"
_WRAPPER = "/usr/sbin/rabbitmq-server"
"""Debian's command changes the user and writes the log elsewhere."""
_SERVER = Path("/usr/lib/rabbitmq/bin/rabbitmq-server")
"""What it starts."""
_VERSION = """
for plugins in "$(dirname "$(readlink -f "$(command -v rabbitmqctl)")")/../plugins" \\
    /usr/lib/rabbitmq/lib/*/plugins; do
    ls "$plugins" 2> /dev/null | grep '^rabbit-[0-9]' && break
done
"""
"""``rabbitmqctl version`` needs seconds."""
_UNTIL_KEPT = 'until grep -q "$1" "$2"; do sleep 0.1; done'
"""A new quorum queue is registered on disk up to a second later. If all nodes are killed before
that, it never has a leader again: https://github.com/rabbitmq/rabbitmq-server/issues/15725.
"""

_SCHEDULERS = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
"""Several schedulers wait for each other actively: on a busy machine a start takes a minute."""

_SETTINGS = """
listeners.tcp.default = {address}:{port}
distribution.listener.interface = {address}
loopback_users = none
log.console = true
log.console.level = info
log.file = false
cluster_partition_handling = {cluster_partition_handling}
cluster_formation.peer_discovery_backend = classic_config
net_ticktime = 4
"""

logging.getLogger("aiormq").addHandler(logging.NullHandler())


class RabbitMQ(Shipped):
    """A cluster of three nodes."""

    nodes = 3
    port = 5672
    options = {
        "confirms": ("yes", "no"),
        "cluster_partition_handling": ("pause_minority", "autoheal", "ignore"),
    }
    promises = {"queue": "at-least-once"}
    unsafe = {"confirms": ("no",)}
    source = "https://www.rabbitmq.com/docs/quorum-queues"
    install = "apt-get install rabbitmq-server"
    unset_variables = ("RABBITMQ_(?!HOME$).*",)
    version = ("sh", "-c", _VERSION)
    known_weaknesses = (RABBITMQ_FEATURE_FLAGS,)
    ready_timeout_s = 120

    def prepare(self, node: Node) -> None:
        nodes = [
            f"cluster_formation.classic_config.nodes.{peer.number} = rabbit@{peer.name}"
            for peer in node.nodes
        ]
        settings = _SETTINGS.format(address=node.address, port=node.port, **self.options)
        node.write("rabbitmq.conf", "\n".join([settings, *nodes, ""]))

    def command(self, node: Node) -> Sequence[str]:
        found = shutil.which("rabbitmq-server") or _WRAPPER
        return [str(_SERVER) if found == _WRAPPER and _SERVER.exists() else "rabbitmq-server"]

    def environment(self, node: Node) -> Mapping[str, str]:
        return {
            "HOME": str(node.folder),
            "ERL_EPMD_ADDRESS": node.address,
            "RABBITMQ_NODENAME": f"rabbit@{node.name}",
            "RABBITMQ_CONFIG_FILE": str(node.folder / "rabbitmq.conf"),
            "RABBITMQ_CONF_ENV_FILE": "/dev/null",
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(node.folder / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(node.data),
            "RABBITMQ_LOG_BASE": str(node.folder),
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"-setcookie reprise {_SCHEDULERS}",
        }

    async def setup(self, nodes: Sequence[Node]) -> None:
        async with aclosing(await self.client(nodes[0])) as client:
            await client.declare()
        for node in nodes:
            names = f"{node.data}/rabbit@{node.name}/quorum/rabbit@{node.name}/names.dets"
            await asyncio.to_thread(node.run, ["sh", "-c", _UNTIL_KEPT, "sh", _QUEUE, names])

    async def client(self, node: Node) -> RabbitMQClient:
        client = RabbitMQClient()
        await client.connect(node, confirms=self.options["confirms"] == "yes")
        return client


class RabbitMQClient:
    """One connection with one channel."""

    async def connect(
        self,
        node: Node,
        *,
        confirms: bool,
        user: str = _GUEST,
        password: str = _GUEST,
        database: str = "",
    ) -> None:
        """Connect. With `confirms` an enqueue waits until the queue has the message.

        `database` is the virtual host.
        """
        import aiormq  # noqa: PLC0415 - an extra

        login = f"{quote(user, safe='')}:{quote(password, safe='')}"
        url = f"amqp://{login}@{node.address}:{node.port}/{quote(database, safe='')}"
        self._connection = await aiormq.connect(url)
        self._channel = await self._connection.channel(publisher_confirms=confirms)

    async def aclose(self) -> None:
        """Close the connection."""
        await self._connection.close()

    async def declare(self) -> None:
        """Create the queue."""
        await self._channel.queue_declare(
            _QUEUE, durable=True, arguments={"x-queue-type": "quorum"}
        )

    async def enqueue(self, element: int) -> None:
        """Publish a message. It is mandatory, or one that reaches no queue would be
        confirmed too.
        """
        import aiormq  # noqa: PLC0415 - an extra

        persistent = aiormq.spec.Basic.Properties(delivery_mode=2)
        try:
            await self._channel.basic_publish(
                str(element).encode(), routing_key=_QUEUE, properties=persistent, mandatory=True
            )
        except aiormq.exceptions.PublishError as error:
            raise Fail("the node knows no such queue") from error

    async def dequeue(self) -> int | None:
        """Take a message; None if there is none."""
        message = await self._channel.basic_get(_QUEUE)
        if message.delivery_tag is None:
            return None
        with suppress(Exception):  # the message has arrived, and may arrive again
            await self._channel.basic_ack(message.delivery_tag, wait=False)
        with decoding(message.body):
            return int(message.body)
