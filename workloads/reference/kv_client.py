"""The client of the key-value store: numbered requests to the leader, linearizable reads at any
node, both in the Raft group of the key.

Each operation has one request number, so the retries of `LeaderConnection` after a definite refusal
are the same request. A read changes nothing: if it does not succeed it *failed*, and its process
continues.

With `insists` a request whose outcome is unknown is repeated a few times with the same number. That
is still one operation, because the store's sessions apply it once (Ongaro's thesis, 2014, section
6.3), and it tests these sessions. Without a definite answer in the end, the outcome is unknown.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, ClassVar, Self

import msgspec

from reprise.cluster.reference.machine.key_ranges import group_of
from reprise.cluster.reference.machine.kv_requests import (
    STALE,
    KvResponse,
    is_read_only,
    micro_operations,
)
from reprise.cluster.requests import Reply, Request
from reprise.cluster.worlds.world import Connection, World, groups_of
from reprise.harness.history.operation import Operation
from reprise.harness.runner.client import WrongAnswer
from reprise.workloads.reference.leader_client import LeaderConnection

TIMEOUT_NS = 1_000_000_000
"""How long an operation waits for its answer."""

INSISTING_MAX = 8
"""How often a request with an unknown outcome is repeated."""

PAUSE_NS = 500_000_000
"""Pause before the next repetition when every node refuses."""


_NOT_UNDERSTOOD = (
    AttributeError,
    IndexError,
    KeyError,
    TypeError,
    ValueError,
    msgspec.MsgspecError,
)
"""What our clients raise if an answer has the wrong form."""


@contextmanager
def answers_understood(connection: KeyValueConnection | LeaderConnection) -> Iterator[None]:
    """Turn the errors of a client that cannot interpret the last answer into WrongAnswer."""
    try:
        yield
    except _NOT_UNDERSTOOD as error:
        node, answer = connection.last
        if not node:
            raise
        raise WrongAnswer(
            f"{node} answered {answer!r} ({type(error).__name__}: {error})"
        ) from error


class KeyValueConnection:
    """The connection of `process`, which reads at `node`."""

    def __init__(
        self,
        world: World,
        node: str,
        process: int,
        *,
        insists: bool = False,
        repeats: int = INSISTING_MAX,
    ) -> None:
        self._world = world
        self._leader = LeaderConnection(world, node)
        self._read_connection = world.connect(node)
        self._client = f"p{process}"
        self._sequence = 0
        self._attempts = 1 + insists * repeats
        self.nodes = world.nodes
        self.groups = groups_of(world)
        self.index = 0
        """The highest log index in any answer so far: what this process has seen."""
        self.last: tuple[str, Any] = ("", None)
        """The node that answered last, and its answer."""

    async def change(self, operation: Operation, **request: Any) -> Operation:
        """Carry out `operation` as a request with these fields (op, key, value ...) and return its
        completion.

        ``fail`` if it had no effect: refused, or a compare-and-set that found another value. The
        outcome is unknown (``info``) if the store no longer remembers the request.
        """
        return (await self._numbered(operation, self._request("kv", request["key"], request)))[0]

    async def transact(
        self, operation: Operation, operations: list[list[Any]], **fields: Any
    ) -> tuple[Operation, Any]:
        """Carry out `operation` as a transaction of these micro-operations, or as a read if it only
        reads. `fields` are more fields of a request that writes.

        Its keys must belong to one group. Returns the completion, with the invoked value, and the
        results, one for each micro-operation. If the operation did not end ``ok``, the results are
        the value of the response (`KvResponse`), if any.
        """
        steps = micro_operations(operations)
        request = self._request("txn", steps[0].key, {"operations": operations, **fields})
        if not is_read_only(steps):
            return await self._numbered(operation, request)
        return await self._read(operation, request)

    async def read(self, operation: Operation, key: str) -> tuple[Operation, Any]:
        """Read `key` at this process's node. Return the completion, with the invoked value, and the
        value read.
        """
        return await self._read(operation, self._request("get", key, {"key": key}))

    async def read_at(self, operation: Operation, key: str, node: str) -> tuple[Operation, Any]:
        """Read `key` from the state of `node` alone, which must be as new as everything that this
        process has seen.
        """
        body = {"key": key, "stale": True, "at_least": self.index}
        return await self._read(
            operation, self._request("get", key, body), self._leader.connection_to(node)
        )

    async def read_as_of(
        self, operation: Operation, keys: Sequence[str], at: int, *, alone: bool = False
    ) -> tuple[Operation, tuple[int, Any]]:
        """Read `keys` as they were at the timestamp `at` (0: now) at this process's node, which
        asks no other node if `alone`. Return the completion, the timestamp and the values.
        """
        body = {"operations": [["r", key, None] for key in keys], "at": at, "stale": alone}
        completed, values = await self._read(operation, self._request("txn", keys[0], body))
        return completed, (self.last[1]["at"] if completed.type == "ok" else 0, values)

    def close(self) -> None:
        """Close all connections."""
        self._leader.close()
        self._read_connection.close()

    def _request(self, kind: str, key: str, body: dict[str, Any]) -> Request:
        """Return a request to the group that has `key`."""
        return Request(kind, body, group_of(key, self.groups))

    async def _numbered(self, operation: Operation, request: Request) -> tuple[Operation, Any]:
        self._sequence += 1
        body = {"client": self._client, "sequence": self._sequence, **request.body}
        request = Request(request.kind, body, request.group)
        unknown = False
        for _ in range(self._attempts):
            reply = await self._leader.ask(request, TIMEOUT_NS)
            self.last = (self._leader.node, reply.value)
            if reply.status == "ok":
                return self._answered(operation, reply, self._leader.node)
            if reply.definite and not unknown:
                break
            if reply.definite:
                # There is no leader, and the refusal took no time.
                await self._world.sleep(PAUSE_NS)
            unknown = True
        return _unsuccessful(
            operation, reply, self._leader.node, "info" if unknown else "fail"
        ), None

    async def _read(
        self, operation: Operation, request: Request, connection: Connection | None = None
    ) -> tuple[Operation, Any]:
        connection = connection or self._read_connection
        node = connection.node
        reply = await connection.call(request, TIMEOUT_NS)
        self.last = (node, reply.value)
        if reply.status != "ok":
            return _unsuccessful(operation, reply, node, "fail"), None
        if "result" in reply.value:
            return self._answered(operation, reply, node)
        self.index = max(self.index, reply.value["index"])
        return operation.completed("ok", node=node), reply.value["value"]

    def _answered(self, operation: Operation, reply: Reply, node: str) -> tuple[Operation, Any]:
        """Return the completion for a response of the store, and the value of the response."""
        self.index = max(self.index, reply.value["index"])
        response = msgspec.convert(reply.value["result"], KvResponse)
        if response.ok:
            return operation.completed("ok", node=node), response.value
        kind: Any = "info" if response.error == STALE else "fail"
        return operation.completed(kind, error=response.error, node=node), response.value


class KeyValueClient:
    """The base of clients of key-value workloads: subclasses define `ask`. See `Client`.

    `values` maps f to the type of the value that an operation must have when it ended ``ok``.
    """

    values: ClassVar[Mapping[str, Any]] = {}

    repeats = INSISTING_MAX

    def __init__(
        self, connection: KeyValueConnection | None = None, *, insists: bool = False
    ) -> None:
        self._connection = connection
        self._insists = insists

    async def open(self, world: World, node: str, process: int) -> Self:
        """See `Client`."""
        return type(self)(
            KeyValueConnection(world, node, process, insists=self._insists, repeats=self.repeats)
        )

    async def invoke(self, operation: Operation) -> Operation:
        """See `Client`."""
        assert self._connection is not None, "open it first"
        with answers_understood(self._connection):
            completed = await self.ask(self._connection, operation)
            if completed.type == "ok" and operation.f in self.values:
                msgspec.convert(completed.value, self.values[operation.f])
        return completed

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """Carry out `operation` through `connection` and return its completion."""
        raise NotImplementedError

    def close(self) -> None:
        """See `Client`."""
        if self._connection is not None:
            self._connection.close()


def _unsuccessful(operation: Operation, reply: Reply, node: str, kind: Any) -> Operation:
    return operation.completed(kind, error=f"{reply.code}: {reply.message}", node=node)
