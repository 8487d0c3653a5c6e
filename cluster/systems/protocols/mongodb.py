"""The built-in client, ready check and login for a MongoDB server or replica set that the user has
configured, and for which a TOML or compose file names that `Protocol`.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
from base64 import b64decode, b64encode
from collections.abc import Sequence
from contextlib import closing
from functools import lru_cache
from typing import Final
from uuid import uuid4

from reprise.cluster.systems import mongodb
from reprise.cluster.systems.protocols.ports import PortSettings
from reprise.cluster.systems.protocols.protocol import Protocol
from reprise.cluster.systems.protocols.server import ServerSettings
from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.system import Node

_ELECTION_S: Final = 60
_salted = lru_cache(maxsize=16)(hashlib.pbkdf2_hmac)
"""It is slow on purpose, and the same for each connection."""


class MongoDBProtocol(Protocol):
    """The user is one of the login's database, or else of ``admin``."""

    shipped = mongodb.MongoDB
    signs = r"\b(mongo|mongod|mongodb|MONGO_VERSION)\b"
    port_settings = PortSettings("mongo[ds]", ("--port",), (), ("MONGODB_PORT_NUMBER",))

    @classmethod
    def login_of(cls, server: ServerSettings) -> dict[str, str]:
        for start in ("MONGO_INITDB_ROOT", "MONGODB_INITDB_ROOT"):
            if password := server.variable(f"{start}_PASSWORD"):
                return {"user": server.variable(f"{start}_USERNAME"), "password": password}
        if server.is_official:
            return {}
        if password := server.variable("MONGODB_ROOT_PASSWORD"):
            return {"user": server.variable("MONGODB_ROOT_USER"), "password": password}
        return {
            "user": server.variable("MONGODB_USERNAME"),
            "password": server.variable("MONGODB_PASSWORD"),
            "database": server.variable("MONGODB_DATABASE"),
        }

    async def client(self, node: Node) -> mongodb.MongoDBClient:
        state = await mongodb.state_of(node)
        is_single = not state.keys() & {"setName", "isreplicaset", "msg"}  # mongos has msg
        client = _SingleServerClient() if is_single else mongodb.MongoDBClient()
        client.prefix = self.prefix
        client.database = self.login.get("database", client.database)
        await client.connect(node)
        try:
            if "password" in self.login:
                await _log_in(client, **self.login)
        except BaseException:
            client.close()
            raise
        return client

    async def ready(self, node: Node) -> None:
        """A member of no set counts as ready, because a health check or a job may make the set."""
        state = await mongodb.state_of(node)
        if "setName" in state and not state.get("primary"):
            raise ConnectionError("it knows no primary")
        if state["isWritablePrimary"]:
            (await self.client(node)).close()

    async def setup(self, nodes: Sequence[Node]) -> None:
        if not self.server.folders and (await mongodb.state_of(nodes[0])).get("isreplicaset"):
            await self._initiate(nodes)  # a compose file does that itself
        for _ in range(_ELECTION_S):
            if leader := await self.leader(nodes):
                return await self.create(next(peer for peer in nodes if peer.name == leader))
            await asyncio.sleep(1)
        raise TimeoutError("MongoDB has no primary; call rs.initiate() in a job or a health check")

    async def create(self, node: Node) -> None:
        """A transaction on a snapshot cannot create its collection."""
        with closing(await self.client(node)) as client:
            change = {"q": {"_id": "first"}, "u": {"v": []}, "upsert": True}
            command = {"update": f"{self.prefix}lists", "updates": [change]}
            await client.ask({**command, "writeConcern": {"w": "majority"}})

    async def term(self, node: Node) -> int:
        state = await mongodb.state_of(node)
        last_write = state.get("lastWrite", {}).get("opTime", {})
        return max(1, int(last_write.get("t", 1))) if state["isWritablePrimary"] else 0

    async def _initiate(self, nodes: Sequence[Node]) -> None:
        with closing(await self.client(nodes[0])) as client:
            stated = (await client.ask({"getCmdLineOpts": 1}, "admin"))["parsed"]["replication"]
            await client.initiate(stated.get("replSet") or stated["replSetName"], nodes)


class _SingleServerClient(mongodb.MongoDBClient):
    """Outside a replica set there are no transactions and no linearizable reads."""

    def __dir__(self) -> list[str]:
        return [name for name in super().__dir__() if name != "txn"]

    async def read(self, key: str) -> int | None:
        """Read by a write to the journal: a plain read may see what a crash then loses."""
        change = {"query": {"_id": key}, "update": {"$inc": {"reads": 1}}, "upsert": True}
        command = {"findAndModify": f"{self.prefix}registers", **change, "new": True}
        with decoding(await self.ask({**command, "writeConcern": self._concern})) as reply:
            value: int | None = reply["value"].get("v")
        return value


async def _log_in(
    client: mongodb.MongoDBClient, password: str, user: str = "root", database: str = "admin"
) -> None:
    """Authenticate by SCRAM-SHA-256 (RFC 7677). Raises RuntimeError if the server refuses."""
    name = user.replace("=", "=3D").replace(",", "=2C")
    first = f"n={name},r={uuid4().hex}"
    start = {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": f"n,,{first}".encode()}
    reply = await client.ask(start, database)
    following = {"saslContinue": 1, "conversationId": reply["conversationId"]}
    answer = scram_answer(password, first, reply["payload"].decode())
    reply = await client.ask({**following, "payload": answer.encode()}, database)
    if not reply["done"]:
        await client.ask({**following, "payload": b""}, database)


def scram_answer(password: str, first: str, challenge: str) -> str:
    """Return the client's last message, after its `first` one and the server's `challenge`."""
    parts = dict(part.split("=", 1) for part in challenge.split(","))
    salted = _salted("sha256", password.encode(), b64decode(parts["s"]), int(parts["i"]))
    key = hmac.digest(salted, b"Client Key", "sha256")
    last = f"c=biws,r={parts['r']}"
    signed = f"{first},{challenge},{last}".encode()
    signature = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
    proof = bytes(key_byte ^ other for key_byte, other in zip(key, signature, strict=True))
    return f"{last},p={b64encode(proof).decode()}"
