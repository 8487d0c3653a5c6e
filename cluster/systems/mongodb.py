"""The built-in description of a replica set of MongoDB 5 and later as a system under test, with a
client. ``-o w=1`` loses acknowledged writes at a failover.

The client speaks MongoDB's wire protocol itself (OP_MSG with documents in BSON): drivers send again
what failed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import closing
from struct import pack, unpack_from
from typing import Any
from uuid import uuid4

from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.shipped import Shipped, named_by_most
from reprise.cluster.systems.system import Fail, Node

_OP_MSG = 2013
_HEADER_BYTES = 21
"""Of a message: length, two numbers, operation, flags and the kind of its only section."""
_NOT_PRIMARY = (10107, 13435, 13436)
"""Errors of servers that are not the primary, and refused the command."""
_JOURNAL = "log=(enabled=true,file_max=2MB,prealloc=false)"
"""Small files: after each crash the server writes new ones in full, by default 100 MB."""
_ELECTION_TRIES = 300


class MongoDB(Shipped):
    """Three members."""

    nodes = 3
    majority_serves = True
    port = 27017
    options = {"w": ("majority", 1)}
    promises = {"set": "durable", "append": "snapshot-isolation"}
    maintenance = ("hand_over",)
    unsafe = {"w": (1,)}
    source = "https://www.mongodb.com/docs/manual/reference/write-concern/"
    install = "micromamba install -c conda-forge mongodb"
    unset_variables = ("MONGODB_.*",)
    version = ("mongod", "--version")
    log_errors = (r'"s":"F"',)
    ready_timeout_s = 60

    def prepare(self, node: Node) -> None:
        node.run(["mkdir", str(node.data / "db")])

    def command(self, node: Node) -> Sequence[str]:
        command_line = (
            f"mongod --replSet reprise --bind_ip {node.address} --port {node.port} --nounixsocket "
            "--wiredTigerCacheSizeGB 0.25 --setParameter diagnosticDataCollectionEnabled=false"
        )
        journal = ["--wiredTigerEngineConfigString", _JOURNAL]
        return [*command_line.split(), *journal, "--dbpath", str(node.data / "db")]

    async def ready(self, node: Node) -> None:
        """Return if the member knows a primary, or waits for `setup`."""
        state = await state_of(node)
        if not state.get("isreplicaset") and not state.get("primary"):
            raise ConnectionError("it knows no primary")

    async def setup(self, nodes: Sequence[Node]) -> None:
        client = MongoDBClient()
        await client.connect(nodes[0])
        await client.initiate("reprise", nodes)
        client.close()
        for node in nodes:
            await _until_elected(node)
        client = await self.client(nodes[0])
        await client.ask({"create": "lists", "writeConcern": {"w": len(nodes)}})
        client.close()

    async def leader(self, nodes: Sequence[Node]) -> str:
        async def known(node: Node) -> str:
            return (await _primary(node)).name

        return await named_by_most(known, nodes)

    async def client(self, node: Node) -> MongoDBClient:
        client = MongoDBClient(self.options["w"], member=node)
        await client.connect(await _primary(node))
        return client


async def state_of(node: Node) -> dict[str, Any]:
    """Return what a member says about itself and the primary."""
    client = MongoDBClient()
    await client.connect(node)
    with closing(client):
        return await client.ask({"hello": 1}, database="admin")


async def _until_elected(node: Node) -> None:
    """Wait until `node` knows a primary, or takes writes itself. Raises TimeoutError."""
    for _ in range(_ELECTION_TRIES):
        state = await state_of(node)
        if state["isWritablePrimary"] or state.get("primary") not in (None, state.get("me")):
            return
        await asyncio.sleep(0.1)
    detail = state.get("info") or (
        "it is a secondary" if state.get("secondary") else "it is starting"
    )
    raise TimeoutError(f"no primary was elected; {node.name}: {detail}")


async def _primary(node: Node) -> Node:
    """Return the primary that `node` knows."""
    found = (await state_of(node)).get("primary", "")
    for peer in node.nodes:
        if found == f"{peer.address}:{peer.port}":
            return peer
    raise ConnectionError("there is no primary")


class MongoDBClient:
    """A connection to one member, or to the primary."""

    database = "reprise"
    prefix = ""
    """How the names of its collections begin."""

    def __init__(
        self, acknowledged_by: str | int = "majority", *, member: Node | None = None
    ) -> None:
        """`acknowledged_by`: how many members must have a write before it is acknowledged. `member`
        is asked for the new primary when there is one.
        """
        self._concern = {"w": acknowledged_by, "j": True}
        self._member = member
        self._session, self._transactions = uuid4(), 0
        self._deposed = False
        """Whether the connected member is not the primary any more."""

    async def connect(self, node: Node) -> None:
        """Connect. Raises OSError."""
        self._reader, self._writer = await asyncio.open_connection(node.address, node.port)

    def close(self) -> None:
        """Close the connection."""
        self._writer.close()

    async def ask(self, command: dict[str, Any], database: str = "") -> dict[str, Any]:
        """Send a command and return the reply. Raises Fail if it certainly had no effect."""
        from reprise.cluster.systems import mongodb_documents as documents  # noqa: PLC0415 - extra

        if self._deposed and self._member is not None:
            await self._follow(self._member)
        body = documents.encode({**command, "$db": database or self.database})
        self._writer.write(pack("<iiiiIB", _HEADER_BYTES + len(body), 1, 0, _OP_MSG, 0, 0) + body)
        header = await self._reader.readexactly(_HEADER_BYTES)
        content = await self._reader.readexactly(unpack_from("<i", header)[0] - _HEADER_BYTES)
        with decoding(content):
            reply = documents.decode(content)
            succeeded = reply["ok"] == 1
        if not succeeded:
            self._deposed = reply.get("code") in _NOT_PRIMARY
            raise (Fail if self._deposed else RuntimeError)(reply.get("errmsg"))
        if "writeErrors" in reply or "writeConcernError" in reply:
            raise RuntimeError(str(reply))
        return reply

    async def initiate(self, name: str, nodes: Sequence[Node]) -> None:
        """Make a replica set of `nodes`."""
        members = [{"_id": peer.number, "host": f"{peer.address}:{peer.port}"} for peer in nodes]
        settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
        wanted = {"_id": name, "members": members, "settings": settings}
        await self.ask({"replSetInitiate": wanted}, database="admin")

    async def _follow(self, member: Node) -> None:
        """Connect to the new primary. Raises Fail if there is none yet."""
        try:
            primary = await _primary(member)
            self.close()
            await self.connect(primary)
        except OSError as error:
            raise Fail(str(error)) from error
        self._deposed = False

    async def read(self, key: str) -> int | None:
        """Return the value of `key`."""
        query = {"find": f"{self.prefix}registers", "filter": {"_id": key}, "maxTimeMS": 1500}
        found = await self.ask({**query, "readConcern": {"level": "linearizable"}})
        return next(iter(_batch(found, "v")), None)

    async def write(self, key: str, value: int) -> None:
        """Set `key`."""
        await self._update({"_id": key}, value, upsert=True)

    async def cas(self, key: str, old: int, new: int) -> None:
        """Replace `old` by `new`."""
        if not await self._update({"_id": key, "v": old}, new, upsert=False):
            raise Fail("another value was found")

    async def add(self, element: int) -> None:
        """Add an element to the set."""
        inserted = {"insert": f"{self.prefix}elements", "documents": [{"_id": element}]}
        await self.ask({**inserted, "writeConcern": self._concern})

    async def elements(self) -> list[int]:
        """Return the set, batch by batch: one ends at 16 MiB.

        A write to a majority comes first, because a primary that was replaced still answers reads.
        """
        change = {"q": {"_id": 0}, "u": {"$inc": {"reads": 1}}, "upsert": True}
        majority = {"w": "majority", "j": True}
        await self.ask(
            {"update": f"{self.prefix}barrier", "updates": [change], "writeConcern": majority}
        )
        query = {
            "find": f"{self.prefix}elements",
            "batchSize": 1_000_000,
            "readConcern": {"level": "majority"},
        }
        reply = await self.ask(query)
        found = _batch(reply, "_id")
        while cursor := _cursor(reply):
            reply = await self.ask({"getMore": cursor, "collection": f"{self.prefix}elements"})
            found += _batch(reply, "_id", "nextBatch")
        return found

    async def txn(self, operations: list[list[Any]]) -> list[list[Any]]:
        """Read and append to lists in one transaction, on a snapshot."""
        self._transactions += 1
        inside = {
            "lsid": {"id": self._session},
            "txnNumber": self._transactions,
            "autocommit": False,
        }
        first = {"startTransaction": True, "readConcern": {"level": "snapshot"}}
        done: list[list[Any]] = []
        for f, key, value in operations:
            push = {"q": {"_id": key}, "u": {"$push": {"v": value}}, "upsert": True}
            read = {"find": f"{self.prefix}lists", "filter": {"_id": key}}
            command = read if f == "r" else {"update": f"{self.prefix}lists", "updates": [push]}
            try:
                reply = await self.ask({**command, **inside, **({} if done else first)})
            except RuntimeError as error:  # it is never committed
                raise Fail(str(error)) from error
            lists = _batch(reply, "v") if f == "r" else [value]
            done.append([f, key, lists[0] if lists else []])
        try:
            await self.ask(
                {"commitTransaction": 1, **inside, "writeConcern": self._concern}, "admin"
            )
        except Fail as error:  # the primary may have stepped down after the commit
            raise RuntimeError(str(error)) from error
        return done

    async def hand_over(self) -> None:
        """Let the primary step down."""
        await self.ask({"replSetStepDown": 2, "secondaryCatchUpPeriodSecs": 1}, "admin")

    async def _update(self, query: dict[str, Any], value: int, *, upsert: bool) -> int:
        """Return how many documents matched."""
        change = {"q": query, "u": {"$set": {"v": value}}, "upsert": upsert}
        changed = {
            "update": f"{self.prefix}registers",
            "updates": [change],
            "writeConcern": self._concern,
        }
        with decoding(await self.ask(changed)) as reply:
            return int(reply["n"])


def _batch(reply: dict[str, Any], field: str, batch: str = "firstBatch") -> list[Any]:
    """Return a field of each document that a query found."""
    with decoding(reply):
        return [document[field] for document in reply["cursor"][batch]]


def _cursor(reply: dict[str, Any]) -> int:
    """Return the number with which to ask for the next batch; 0: there is none."""
    with decoding(reply):
        return int(reply["cursor"]["id"])
