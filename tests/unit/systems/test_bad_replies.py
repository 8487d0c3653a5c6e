"""Every shipped client reports a successful reply that nobody wrote, and nothing else as one."""

from __future__ import annotations

import asyncio
import inspect
import json
import runpy
from base64 import b64encode
from pathlib import Path
from struct import pack
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from background_work import run_to_the_end

import reprise
from reprise.cluster.requests import BAD_REPLY, Reply, ok, unknown
from reprise.cluster.systems import (
    etcd,
    maelstrom,
    mariadb,
    mongodb,
    mongodb_documents,
    nats,
    postgresql,
    pysyncobj,
    rabbitmq,
    redis,
    tarantool,
    zookeeper,
)
from reprise.cluster.systems.system import Node
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.plan import all_methods, plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.checker import Run
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import Scenario

pytestmark = pytest.mark.slow

ROOT = Path(reprise.__file__).parents[2]
JUNK = "x7#"
READ, ELEMENTS, TXN = ("read", "r1"), ("elements",), ("txn", [["r", 1, None]])


def called(make: Any, call: tuple, *replies: bytes, greeting: bytes = b"", typed=True) -> Reply:
    """Call the client that `make` returns. Its server answers one request with each of `replies`,
    and then ends the connection.
    """

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)
        for reply in replies:
            await reader.read(1 << 16)
            writer.write(reply)
        writer.close()

    async def main() -> Reply:
        async with await asyncio.start_server(serve, "127.0.0.1") as server:
            address, port = server.sockets[0].getsockname()
            node = Node(
                "n1", number=1, address=address, port=port, data=ROOT, folder=ROOT, runs=Mock()
            )
            connection = SystemConnection(SimpleNamespace(client=make), node, Mock())
            connection.checks_types = typed
            reply = await connection.invoke(call[0], call[1:], 60 * 10**9)
            connection.close()
            assert reply.code != "no client", reply
            return reply

    return run_to_the_end(main())


def connecting(kind: type, *arguments: Any, **named: Any) -> Any:
    async def make(node: Node) -> Any:
        is_told_later = "node" in inspect.signature(kind.connect).parameters
        client = kind() if is_told_later else kind(node, *arguments, **named)
        await (client.connect(node) if is_told_later else client.connect())
        return client

    return make


def example(name: str) -> type:
    return load_system(str(ROOT / f"examples/systems/{name}.py")).client.__globals__["Client"]


def http(body: Any, status: int = 200) -> bytes:
    text = body if isinstance(body, str) else json.dumps(body)
    return f"HTTP/1.1 {status} X\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()


def line(value: Any) -> bytes:
    return json.dumps(value).encode() + b"\n"


def message(**body: Any) -> bytes:
    return line({"body": {"type": "read_ok", "in_reply_to": 1, **body}})


def bson(**fields: Any) -> bytes:
    body = mongodb_documents.encode({"ok": 1, **fields})
    return pack("<i17x", 21 + len(body)) + body


ENCODED = b64encode(JUNK.encode()).decode()
PAIR = {"key": b64encode(b"e/x7#").decode(), "value": ENCODED, "mod_revision": "2"}
CLIENTS = {
    "redis": connecting(redis.RedisClient),
    "etcd": etcd.EtcdClient,
    "maelstrom": connecting(maelstrom.MaelstromSetClient, "g-set"),
    "mongodb": connecting(mongodb.MongoDBClient),
    "pysyncobj": connecting(pysyncobj.PySyncObjClient),
    "template": runpy.run_path(str(ROOT / "commands/templates/system.py"))["Client"],
}


@pytest.mark.parametrize(
    ("name", "call", "reply"),
    [
        *[("redis", call, b"$3\r\nx7#\r\n") for call in (READ, ELEMENTS, ("count",), ("dequeue",))],
        ("redis", READ, b'$5\r\n"x7#"\r\n'),
        ("redis", READ, b"$2\r\n1x7#"),
        ("redis", ("write", "r1", 1), b"x7#\r\n"),
        ("redis", ("increment", 1), b":x7#\r\n"),
        ("redis", TXN, b"+OK\r\n+QUEUED\r\n*1\r\n*1\r\n$3\r\nx7#\r\n"),
        *[("etcd", call, http({"kvs": [PAIR]})) for call in (READ, ELEMENTS)],
        ("etcd", ("acquire",), http(JUNK)),
        ("etcd", ("write", "r1", 1), http({"header": {"revision": JUNK}})),
        ("etcd", TXN, http({"succeeded": True, "responses": JUNK})),
        ("etcd", ("watch", "w", 0), http("") + line({"result": {"events": [{"kv": PAIR}]}})),
        *[("maelstrom", call, message(value=JUNK)) for call in (READ, ELEMENTS, TXN)],
        ("maelstrom", TXN, message(txn=[["r", 1, [JUNK]]])),
        ("maelstrom", TXN, message(txn=[["r", JUNK, []]])),
        ("maelstrom", READ, line({"body": JUNK})),
        ("mongodb", READ, bson(cursor={"firstBatch": [{"v": JUNK}]})),
        ("mongodb", TXN, bson(cursor=JUNK)),
        ("mongodb", READ, pack("<i17x", 24) + b"x7#"),
        ("pysyncobj", READ, b"x7#\n"),
        ("pysyncobj", ELEMENTS, line({"txn": [["r", "elements", [JUNK]]]})),
        ("template", READ, b"x7#\xff\n"),
        ("template", READ, line(JUNK)),
        ("consul", READ, http([{"Value": ENCODED}])),
        ("consul", ELEMENTS, http([JUNK])),
        ("couchdb", ELEMENTS, http({"rows": [{"id": JUNK}]})),
        *[(name, READ, http(JUNK)) for name in ("consul", "dqlite", "minio", "vault")],
        ("minio", ELEMENTS, http(f"<Key>set-{JUNK}</Key>")),
        ("vault", READ, http({"data": {"value": JUNK}})),
    ],
)
def test_garbage_is_a_bad_reply_only_if_it_arrived_whole(name, call, reply) -> None:
    """The message shows it. The same reply, cut short, is a broken connection."""
    make = CLIENTS.get(name) or example(name)

    whole = called(make, call, reply)

    assert (whole.code, JUNK in whole.message) == (BAD_REPLY, True), whole
    for end in (len(reply) // 3, -1):
        cut = called(make, call, reply[:end])
        assert (cut.status, cut.code == BAD_REPLY) == ("unknown", False), cut


@pytest.mark.parametrize(
    ("name", "reply"),
    [
        ("redis", b"-\xff\0\r\n"),
        ("maelstrom", message(type="error", code=13)),
        ("maelstrom", message(value=[1])),
        ("maelstrom", message(messages=[1])),
        ("mongodb", bson(ok=0)),
        ("pysyncobj", line({"error": JUNK, "definite": False})),
        *[(name, http(JUNK, 500)) for name in ("etcd", "consul", "dqlite", "minio", "vault")],
    ],
)
def test_an_error_is_no_bad_reply(name, reply) -> None:
    """Nor is the answer of a node for another workload of Maelstrom."""
    found = called(CLIENTS.get(name) or example(name), READ, reply)

    assert found.status != "ok"
    assert found.code != BAD_REPLY


@pytest.mark.parametrize(("cell", "code"), [(pack(">i", 7), ""), (b"x7#", BAD_REPLY)])
def test_a_row_that_asyncpg_cannot_decode_is_a_bad_reply(cell, code) -> None:
    """An integer has four bytes."""

    def frame(kind: bytes, body: bytes = b"") -> bytes:
        return kind + pack(">i", len(body) + 4) + body

    ready = frame(b"Z", b"I")
    login = frame(b"R", bytes(4)) + frame(b"S", b"server_version\x0015.0\0") + ready
    column = b"\0\1v\0" + pack(">ihihih", 0, 0, 23, 4, -1, 0)
    described = frame(b"1") + frame(b"t", bytes(2)) + frame(b"T", column)
    rows = frame(b"2") + frame(b"D", pack(">hi", 1, len(cell)) + cell) + frame(b"C", b"SELECT 1\0")
    make = connecting(postgresql.PostgreSQLClient, ssl=False)

    assert called(make, ELEMENTS, login, described, rows + ready).code == code


@pytest.mark.parametrize(("column_type", "call"), [(3, READ), (253, READ), (253, TXN)])
def test_a_row_of_mysql_that_holds_no_number_is_a_bad_reply(column_type, call) -> None:
    """PyMySQL decodes a column of integers, and the client one of text."""

    def packets(first: int, *bodies: bytes) -> bytes:
        return b"".join(pack("<HxB", len(body), at) + body for at, body in enumerate(bodies, first))

    greeting = packets(0, b"\x0a8.0\0" + bytes(13) + b"\0\x82" + bytes(16))
    done, end = b"\0\0\0\2\0\0\0", b"\xfe\0\0\2\0"
    column = b"\3def\0\0\0\1v\1v" + pack("<BHIB5x", 12, 45, 11, column_type)
    before = [packets(2, done), *[packets(1, done)] * (3 if call == TXN else 2)]
    rows = packets(1, b"\1", column, end, b"\3x7#", end)

    found = called(mariadb.MySQLClient, call, *before, rows, greeting=greeting)

    assert (found.code, JUNK in found.message) == (BAD_REPLY, True), found


def answering(method: str, **fields: Any) -> Mock:
    return Mock(**{method: AsyncMock(return_value=SimpleNamespace(**fields))})


KAZOO = Mock(get=lambda _: (b"x7#", Mock()), get_children=lambda _: [JUNK])
OWN_NODE = Mock(call=AsyncMock(return_value=ok({"value": [JUNK]})))


@pytest.mark.parametrize(
    ("kind", "call", "fields"),
    [
        (zookeeper.ZooKeeperClient, READ, {"_session": KAZOO, "_sync": False}),
        (zookeeper.ZooKeeperClient, ELEMENTS, {"_session": KAZOO, "_sync": False}),
        (tarantool.TarantoolClient, READ, {"_connection": answering("eval", body=[JUNK])}),
        (
            rabbitmq.RabbitMQClient,
            ("dequeue",),
            {"_channel": answering("basic_get", body=b"x7#", delivery_tag=1)},
        ),
        (nats.NatsClient, ("newest_revision",), {"stream": answering("publish", seq=JUNK)}),
        (
            postgresql.PostgreSQLClient,
            ("balances",),
            {"_ask": AsyncMock(return_value=[("a0", JUNK)])},
        ),
        (None, READ, {"connections": {"n1": OWN_NODE}, "node": "n1", "name": "c", "sequence": 0}),
    ],
)
def test_garbage_that_a_library_hands_over_is_a_bad_reply(kind, call, fields) -> None:
    """These clients do not see the bytes."""
    client = object.__new__(kind or example("own_cluster"))
    vars(client).update(fields)

    found = called(lambda _: client, call)

    assert (found.code, JUNK in found.message) == (BAD_REPLY, True), found


def test_the_system_is_not_blamed_for_a_type_that_code_of_the_user_may_have_written() -> None:
    """That code is a workload, or a method of the client."""

    class Own(redis.RedisClient):
        async def write(self, key: str, value: Any) -> None:
            await super().write(key, str(value))

    assert called(connecting(Own), READ, b'$3\r\n"5"\r\n') == ok("5")
    assert called(CLIENTS["redis"], READ, b'$3\r\n"5"\r\n', typed=False) == ok("5")


def test_a_mistyped_name_is_no_bad_reply() -> None:
    """It stays a mistake of the client."""
    with pytest.raises(AttributeError), reprise.decoding("5") as text:
        json.laods(text)


@pytest.mark.parametrize(
    ("workload", "f", "value"),
    [
        ("register", "read", ["r1", None]),
        ("set", "read", None),
        ("append", *TXN),
        ("counter", "read", None),
        ("queue", "dequeue", None),
        ("bank", "read", ["a0"]),
        ("lock", "acquire", None),
        ("watch", "watch", None),
        ("register+set", "register/read", ["r1", None]),
    ],
)
def test_a_bad_reply_is_a_finding_of_every_workload(workload, f, value) -> None:
    """It names the node and shows the reply."""
    scenario = Scenario(workload=workload, system="redis", world="local", nodes=1)
    test = plan_system(
        resolve(scenario, load_system("redis")()), Tape(0), all_methods(workload)
    ).test
    connection = SimpleNamespace(invoke=AsyncMock(return_value=unknown(BAD_REPLY, JUNK)))

    async def main() -> Operation:
        client = await test.client.open(Mock(connect=lambda _: connection), "n1", 0)
        return await client.invoke(Operation(process=0, type="invoke", f=f, value=value))

    run = Run(nodes=("n1",), history=[asyncio.run(main())], trace=[], options={}, final_state={})
    [verdict] = [checker.check(run) for checker in test.checkers if checker.name == "answers"]
    assert connection.checks_types
    assert verdict.valid is False
    assert [(finding["node"], finding["what"]) for finding in verdict.evidence] == [
        ("n1", f"{f}: {JUNK}")
    ]


def test_the_template_does_not_discard_a_line_too_many() -> None:
    """It is taken for the next answer."""

    class ReadsTwice(CLIENTS["template"]):
        def read(self, key: str) -> Any:
            super().read(key)
            return super().read(key)

    assert called(ReadsTwice, READ, line(1) + line(JUNK), line(1)).code == BAD_REPLY
