"""The built-in description of NATS with JetStream as a system under test, with a client for the
workload ``set``: its elements are messages of a stream with three replicas.

Before 2.10.23, and with ``-o sync_interval=2m``, a server acknowledges a message before it is
fsynced, so the default faults then have no power loss.
Needs nats-py: ``pip install 'reprise-harness[systems]'``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import aclosing, suppress
from json import JSONDecodeError
from typing import Any

from reprise.cluster.systems.replies import BadReply, decoding
from reprise.cluster.systems.shipped import Shipped, named_by_most, quoted, release_of
from reprise.cluster.systems.system import Node, System
from reprise.cluster.systems.weaknesses import NATS_UNSYNCED_LOG
from reprise.cluster.weakness import Weakness

_MARK = "read"
"""How the subject ends of the message that each read publishes first."""
_SERVER = """
server_name: {name}
listen: "{address}:{port}"
debug: {debug}
jetstream {{
    store_dir: {data}
    sync_interval: "{sync}"
}}
cluster {{
    name: reprise
    listen: "{address}:6222"
    routes: [{routes}]
}}
"""
_SYNCS_SINCE = (2, 10, 23)
"""From this release on, ``sync_interval: always`` fsyncs a message before it is acknowledged. Those
from 2.10.0 on have the setting, but do not apply it to their Raft log (nats-server #6041).
"""
_PLACING_S = 0.5
"""How long the creation of a consumer may take; it never ends at a server that is down."""
_AGAIN_S = 0.25
"""JetStream drops a request that comes while it has no leader, so it is asked again this often."""
_NO_WAIT: dict[str, Any] = {
    "allow_reconnect": False,
    "max_reconnect_attempts": 1,
    "reconnect_time_wait": 0,
}
"""By default nats-py tries a refused connection again every 2 s, even if it may not reconnect."""
_FIT = 'file=$1; shift; "$@" -t -c "$file" || sed -i /sync_interval/d "$file"'
"""Removes the setting for a release that does not know it."""


class Nats(Shipped):
    """A cluster of three servers."""

    nodes = 3
    majority_serves = True
    port = 4222
    sizes = (3, 5)
    options = {"sync_interval": ("always", "2m")}
    unsafe = {"sync_interval": ("2m",)}
    maintenance = ("hand_over",)
    snapshot_received = "Pausing our apply channel"  # while it fetches the messages of a snapshot
    recovery_timeout_s = 60  # a stream of 2.9 may stay without a leader for 20 s at a time
    faults: Sequence[str] = ("kill", "pause", "partition", "upgrade")
    unpromised = "at a power loss before 2.10.23, which acknowledges a message before its fsync"
    known_weaknesses: Sequence[Weakness] = (NATS_UNSYNCED_LOG,)
    source = "https://docs.nats.io/using-nats/developer/develop_jetstream"
    install = "apt-get install nats-server"
    unset_variables = ("NATS_.*",)
    version = ("nats-server", "--version")

    def fit_to_releases(self) -> None:
        """Cut the power too, if all releases of the run promise to survive that."""
        programs = [program or "nats-server" for program in self.versions.values()] or [
            "nats-server"
        ]
        if min(release_of(program, "nats-server: v") for program in programs) < _SYNCS_SINCE:
            return
        self.unpromised, self.known_weaknesses = "", ()
        self._state_exceptions()
        if self.options.get("sync_interval", "always") == "always" and self.faults is Nats.faults:
            self.faults = System.faults

    def prepare(self, node: Node) -> None:
        routes = ", ".join(f'"nats://{peer.address}:6222"' for peer in node.peers)
        values = {"address": node.address, "port": node.port, "data": quoted(node.data)}
        sync = self.options.get("sync_interval", "always")
        debug = "false" if self.is_dependency else "true"  # for `snapshot_received`
        text = _SERVER.format(name=node.name, routes=routes, sync=sync, debug=debug, **values)
        program = self.versions.get(node.version) or "nats-server"
        command = [program] if isinstance(program, str) else program
        node.run(["sh", "-c", _FIT, "sh", str(node.write("nats.conf", text)), *command])

    def command(self, node: Node) -> Sequence[str]:
        return ["nats-server", "-c", str(node.folder / "nats.conf")]

    async def ready(self, node: Node) -> None:
        """Ask for something that only a cluster with a leader answers."""
        async with aclosing(await self.client(node)) as client:
            await first_answer(client.stream.account_info)

    async def leader(self, nodes: Sequence[Node]) -> str:
        return await named_by_most(self._leader, nodes)

    async def _leader(self, node: Node) -> str:
        async with aclosing(await self.client(node)) as client:
            return await client.leader()

    async def setup(self, nodes: Sequence[Node]) -> None:
        async with aclosing(await self.client(nodes[0])) as client:
            await client.setup(len(nodes), self.ready_timeout_s)

    async def client(self, node: Node) -> NatsClient:
        client = NatsClient(self.value_bytes)
        await client.connect(node)
        return client


class NatsClient:
    """One connection, which is not made again."""

    stream_name = "elements"

    def __init__(self, value_bytes: int = 0) -> None:
        import nats.aio.client  # noqa: PLC0415 - an extra

        self._value_bytes = value_bytes
        self._connection = nats.aio.client.Client()
        self.stream: Any = self._connection.jetstream()

    async def connect(self, node: Node, **login: Any) -> None:
        """Connect to one server, and to no other that it names."""
        url = f"nats://{node.address}:{node.port}"
        try:
            await self._connection.connect(url, error_cb=_ignore, **_NO_WAIT, **login)
        except BaseException:
            await self.aclose()  # nats-py leaves the socket of a failed greeting open
            raise

    async def aclose(self) -> None:
        """Close the connection."""
        await self._connection.close()

    async def setup(self, servers: int, timeout_s: float) -> None:
        """Create the stream. The leader refuses until it has heard of enough servers."""
        from nats.js.errors import APIError  # noqa: PLC0415 - an extra

        subjects, replicas = [f"{self.stream_name}.*"], min(5, servers)
        reason = "the server did not answer"
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while True:
                    try:
                        with suppress(TimeoutError):
                            await self.stream.add_stream(
                                name=self.stream_name, subjects=subjects, num_replicas=replicas
                            )
                            return
                    except APIError as error:
                        reason = f"the server's last error: {error}"
                    await asyncio.sleep(0.1)
        raise TimeoutError(f"the stream was not created within {timeout_s:g} s; {reason}")

    def greeting(self) -> dict[str, Any]:
        """Return what the server has said about itself."""
        return self._connection._server_info  # noqa: SLF001 - nats-py offers only its version

    async def leader(self) -> str:
        """Return the name of the server that leads the stream, or ``""``."""
        return str((await self.stream.stream_info(self.stream_name)).cluster.leader or "")

    async def add(self, element: int) -> int:
        """Publish the element under a subject of its own; return the number of the message."""
        content = str(element).ljust(self._value_bytes).encode()
        return await self._publish(f"{self.stream_name}.{element}", content)

    async def newest_revision(self) -> int:
        """Publish a message that is no element, and return its number."""
        return await self._publish(f"{self.stream_name}.{_MARK}", b"")

    async def elements(self) -> list[int]:
        """Return the set as a consumer gets it.

        The consumer's server may have an old copy, so it must get as far as a message that is
        published first.
        """
        newest, reached, found = await NatsClient.newest_revision(self), 0, []
        source = await self.stream.subscribe(
            f"{self.stream_name}.*", stream=self.stream_name, ordered_consumer=True
        )
        while reached < newest:
            message = await source.next_msg(timeout=None)
            reached = message.metadata.sequence.stream
            if message.subject != f"{self.stream_name}.{_MARK}":
                element = message.subject.rpartition(".")[2]
                if message.data.rstrip() != element.encode():
                    raise BadReply(message.data, f"it is the content of {message.subject}")
                with decoding(message.subject):
                    found.append(int(element))
        await source.unsubscribe()
        return found

    async def local_state(self) -> dict[str, str] | None:
        """Return the subject and size of each element in this server's own copy of the stream, by
        the number of its message. None if it has no copy.
        """
        server = self.greeting()["server_name"]
        cluster = (await self.stream.stream_info(self.stream_name)).cluster
        others = [replica.name for replica in cluster.replicas or []] if cluster else []
        if others and server not in (cluster.leader, *others):
            return None
        consumer = await self._consumer_at(server if others else "")
        source = await self._connection.subscribe(consumer.config.deliver_subject)
        state, pending = {}, consumer.num_pending
        while pending:
            message = await source.next_msg(timeout=None)
            pending = message.metadata.num_pending
            if message.subject != f"{self.stream_name}.{_MARK}":
                size = (message.headers or {})["Nats-Msg-Size"]
                state[str(message.metadata.sequence.stream)] = f"{message.subject}, {size} bytes"
        await source.unsubscribe()
        await self.stream.delete_consumer(self.stream_name, consumer.name)
        return state

    async def _consumer_at(self, server: str) -> Any:
        """Return a consumer that `server` serves from its own copy; ``""``: any server.

        No request reads a chosen copy, but the cluster puts each new consumer on a random one.
        """
        while True:
            with suppress(TimeoutError):
                consumer = await self.stream.add_consumer(
                    self.stream_name,
                    timeout=_PLACING_S,
                    deliver_subject=self._connection.new_inbox(),
                    ack_policy="none",
                    headers_only=True,
                    mem_storage=True,
                    num_replicas=1,
                )
                if not server or (consumer.cluster and consumer.cluster.leader == server):
                    return consumer
                await self.stream.delete_consumer(self.stream_name, consumer.name)

    async def hand_over(self) -> None:
        """Let another server lead the stream."""
        await self._connection.request(f"$JS.API.STREAM.LEADER.STEPDOWN.{self.stream_name}", b"")

    async def _publish(self, subject: str, content: bytes) -> int:
        try:
            acknowledgement = await self.stream.publish(subject, content, stream=self.stream_name)
        except JSONDecodeError as error:
            if not error.doc:  # an error may be only a status in the header
                raise
            raise BadReply(error.doc, "it is no acknowledgement") from error
        with decoding(acknowledgement):
            return int(acknowledgement.seq)


async def first_answer(ask: Callable[[], Coroutine[Any, Any, object]]) -> None:
    """Repeat a request until one is answered, and raise its error. Earlier ones are not given up,
    so a slow server has the whole timeout of nats-py.
    """
    requests: list[asyncio.Task[object]] = []
    try:
        while not (done := [request for request in requests if request.done()]):
            requests.append(asyncio.create_task(ask()))
            await asyncio.wait(requests, timeout=_AGAIN_S, return_when=asyncio.FIRST_COMPLETED)
        done[-1].result()
    finally:
        for request in requests:
            request.cancel()
        await asyncio.gather(*requests, return_exceptions=True)


async def _ignore(error: Exception) -> None:
    """Keep nats-py from printing errors: the operations raise them too."""
