"""Clients of systems that ship, against servers that answer as their manuals allow: no
false alarm.
"""

from __future__ import annotations

import asyncio
import re
import socket
from pathlib import Path
from struct import pack
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from reprise.cluster.systems import (
    etcd,
    mariadb,
    mongodb,
    mongodb_documents,
    nats,
    rabbitmq,
    redis,
    zookeeper,
)
from reprise.cluster.systems import mysql_group_replication as group
from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.redis_client import _REFUSALS, ErrorReply
from reprise.cluster.systems.refused_logins import LOGIN_REFUSED
from reprise.cluster.systems.replies import BadReply
from reprise.cluster.systems.system import Fail, Node
from reprise.commands.campaign.project.systems import load_system, with_options

NODE = Node("n1", number=1, address="", port=0, data=Path(), folder=Path(), runs=lambda _: None)


def ask_redis(replies: bytes, method: str, *arguments: Any) -> Any:
    """Call a method of a client that gets `replies`, and check that it reads them all."""

    async def main() -> Any:
        client = redis.RedisClient(NODE)
        client._reader, client._writer = asyncio.StreamReader(), SimpleNamespace(write=len)
        client._reader.feed_data(replies)
        client._reader.feed_eof()
        try:
            return await getattr(client, method)(*arguments)
        finally:
            assert client._reader.at_eof()

    return asyncio.run(main())


@pytest.mark.parametrize(
    ("reply", "outcome"),
    [
        (b"ERR IO error: While fdatasync: 000004.log: Input/output error", ErrorReply),
        (b"TIMEOUT not committed yet", ErrorReply),
        (b"ERR", ErrorReply),
        (b"OOMPH is no refusal", ErrorReply),
        (b"LOADING Redis is loading the dataset in memory", Fail),
        (b"READONLY You can't write against a read only replica.", Fail),
        (b"MISCONF Errors writing to the AOF file", Fail),
        (b"MOVED 3999 10.0.0.2:6379", Fail),
        (b"ERR unknown command 'SADD'", Fail),
    ],
)
def test_only_refusals_of_redis_are_definite(reply: bytes, outcome: type[Exception]) -> None:
    """A write whose fsync or commit failed may come back, also as a transaction."""
    with pytest.raises(outcome):
        ask_redis(b"-%s\r\n" % reply, "add", 158)
    with pytest.raises(outcome):
        ask_redis(b"+OK\r\n+QUEUED\r\n-%s\r\n" % reply, "txn", [["append", 1, 2]])


@pytest.mark.parametrize("error", [b"ERR IO error", b"OOM command not allowed"])
def test_an_error_inside_a_transaction_of_redis_is_never_definite(error: bytes) -> None:
    """Its other commands took effect."""
    replies = b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-%s\r\n:1\r\n" % error
    with pytest.raises(ErrorReply, match="a part of the transaction"):
        ask_redis(replies, "txn", [["append", 1, 2], ["append", 3, 4]])


def test_the_manual_lists_the_refusals_of_redis() -> None:
    """The author of a server must know which errors count as definite."""
    page = (Path(__file__).parents[3] / "docs/shipped-systems.md").read_text()
    for words in re.findall(r"(?<=[(|])[\w ]+(?=[|)])", _REFUSALS.pattern):
        assert f"{words}`" in page


def log_in_to_redis(monkeypatch: pytest.MonkeyPatch, reply: bytes, **login: str) -> list[bytes]:
    """Return the words that the client has sent."""
    reader, writer = AsyncMock(), Mock()
    reader.readline.return_value = reply + b"\r\n"
    monkeypatch.setattr(asyncio, "open_connection", AsyncMock(return_value=(reader, writer)))
    asyncio.run(redis.RedisClient(NODE, login={"password": "p", **login}).connect())
    return writer.write.call_args.args[0].split()[2::2]


def test_the_default_user_of_redis_is_not_named(monkeypatch: pytest.MonkeyPatch) -> None:
    """Kvrocks and Redis 5 take only a password."""
    assert log_in_to_redis(monkeypatch, b"+OK") == [b"AUTH", b"p"]
    assert log_in_to_redis(monkeypatch, b"+OK", user="default") == [b"AUTH", b"p"]
    assert log_in_to_redis(monkeypatch, b"+OK", user="u") == [b"AUTH", b"u", b"p"]


def test_a_needless_password_is_no_error_but_a_wrong_one_is(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The replies are those of Redis 5, Redis 7 and Kvrocks."""
    log_in_to_redis(monkeypatch, b"-ERR Client sent AUTH, but no password is set")
    log_in_to_redis(monkeypatch, b"-ERR AUTH <password> called without any password configured")
    with pytest.raises(ErrorReply, match=LOGIN_REFUSED):
        log_in_to_redis(monkeypatch, b"-ERR Invalid password")


def test_a_group_of_mysql_that_does_not_form_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    """The timeout quotes the last error of each server."""

    async def operate(nodes: Any, errors: dict[str, str]) -> None:
        await group._start(NODE, "begin", 0, errors)

    async def time_out(node: Node) -> None:
        await system._operator
        raise TimeoutError

    system = load_system("mysql-group-replication")()
    monkeypatch.setattr(group, "MySQLClient", Mock(side_effect=RuntimeError("not configured")))
    monkeypatch.setattr(group, "_operate", operate)
    monkeypatch.setattr(group, "_until_online", time_out)

    with pytest.raises(TimeoutError, match=r"n1 was not ONLINE.*of n1: not configured"):
        asyncio.run(system.setup([NODE]))


def read_nats(*contents: bytes) -> list[int]:
    """Read the elements 1, 2 ... with these contents; the reader's own message is the third of the
    stream.
    """
    subjects = ("elements.1", "elements.2", "elements.read")
    messages = [
        SimpleNamespace(
            subject=subject,
            data=data,
            metadata=SimpleNamespace(sequence=SimpleNamespace(stream=number)),
        )
        for number, (subject, data) in enumerate(zip(subjects, contents, strict=False), 1)
    ]
    source = AsyncMock()
    source.next_msg.side_effect = [*messages, TimeoutError]
    client = nats.NatsClient.__new__(nats.NatsClient)
    client.stream = AsyncMock()
    client.stream.publish.return_value.seq = 3
    client.stream.subscribe.return_value = source
    return asyncio.run(client.elements())


def test_the_content_of_messages_of_nats_is_read() -> None:
    """One that changed is an element that nobody added."""
    assert read_nats(b"1  ", b"2  ", b"") == [1, 2]
    with pytest.raises(BadReply, match="2 !"):
        read_nats(b"1  ", b"2 !", b"")


def test_an_old_copy_of_a_stream_of_nats_is_no_answer() -> None:
    """It ends before the reader's own message."""
    with pytest.raises(TimeoutError):
        read_nats(b"1")


def test_responses_of_etcd_are_read_to_their_end() -> None:
    """Errors come in chunks with trailers, and the next response follows on the same connection."""

    async def main() -> list[Any]:
        reader = asyncio.StreamReader()
        reader.feed_data(b"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n")
        reader.feed_data(b'2\r\n{"\r\n5\r\na":1}\r\n0\r\nGrpc-Trailer: x\r\n\r\n')
        reader.feed_data(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
        return [await etcd._response(reader), await etcd._response(reader)]

    assert asyncio.run(main()) == [(False, {"a": 1}), (True, {})]


def test_a_commit_that_a_former_primary_of_mongodb_refuses_may_have_happened() -> None:
    """An error before the commit is definite."""
    append, deposed = [["append", 1, 2]], {"ok": 0, "code": 10107, "errmsg": "not primary"}
    with pytest.raises(Fail, match="conflict"):
        read_mongodb({"ok": 0, "code": 112, "errmsg": "conflict"}, txn=append)
    with pytest.raises(RuntimeError, match="not primary"):
        read_mongodb({"n": 1}, deposed, txn=append)


def read_mongodb(
    *replies: dict[str, Any], txn: Any = None
) -> tuple[list[int], list[dict[str, Any]]]:
    """Return the set, and the commands that were sent."""
    sent: list[bytes] = []

    async def main() -> list[int]:
        client = mongodb.MongoDBClient(1)
        client._reader, client._writer = asyncio.StreamReader(), SimpleNamespace(write=sent.append)
        for reply in replies:
            body = mongodb_documents.encode({"ok": 1, **reply})
            client._reader.feed_data(pack("<i17x", 21 + len(body)) + body)
        return await (client.txn(txn) if txn else client.elements())

    return asyncio.run(main()), [mongodb_documents.decode(message[21:]) for message in sent]


def test_all_batches_of_mongodb_are_read() -> None:
    """The cursor is followed until the server closes it."""
    found, [write, find, *more] = read_mongodb(
        {"n": 1},
        {"cursor": {"id": 2**40, "firstBatch": [{"_id": 1}]}},
        {"cursor": {"id": 2**40, "nextBatch": [{"_id": 2}]}},
        {"cursor": {"id": 0, "nextBatch": [{"_id": 3}]}},
    )

    assert found == [1, 2, 3]
    assert write["writeConcern"]["w"] == "majority"
    assert "singleBatch" not in find
    assert [command["getMore"] for command in more] == [2**40] * 2


def test_a_primary_of_mongodb_without_a_majority_does_not_list_the_set() -> None:
    """It may have been replaced."""
    with pytest.raises(RuntimeError, match="stepped down"):
        read_mongodb({"n": 1, "writeConcernError": {"errmsg": "Primary stepped down"}})


@pytest.mark.slow
@pytest.mark.parametrize("call", [("read", "r0"), ("elements",), ("cas", "r0", 1, 2)])
def test_a_server_of_zookeeper_without_a_quorum_answers_no_read(call: tuple[Any, ...]) -> None:
    """A leader that was replaced still answers ``sync`` and reads, but no write."""

    def write(*_: Any) -> None:
        raise ConnectionError("no quorum")

    client = zookeeper.ZooKeeperClient.__new__(zookeeper.ZooKeeperClient)
    client._sync = True
    old = (b"0", SimpleNamespace(version=0))
    client._session = SimpleNamespace(
        sync=str, set=write, get=lambda _: old, get_children=lambda _: []
    )

    with pytest.raises(ConnectionError, match="no quorum"):
        getattr(client, call[0])(*call[1:])


@pytest.mark.slow
def test_a_message_that_reaches_no_queue_of_rabbitmq_is_not_acknowledged() -> None:
    """RabbitMQ confirms it, and returns it first only if it is mandatory."""
    import aiormq  # noqa: PLC0415 - slow

    async def basic_publish(body: bytes, *, mandatory: bool = False, **_: Any) -> None:
        if mandatory:
            returned = aiormq.spec.Basic.Return(312, "NO_ROUTE", "", "reprise")
            raise aiormq.exceptions.PublishError(SimpleNamespace(delivery=returned), returned)

    client = rabbitmq.RabbitMQClient()
    client._channel = SimpleNamespace(basic_publish=basic_publish)

    with pytest.raises(Fail, match="no such queue"):
        asyncio.run(client.enqueue(1))


@pytest.mark.slow
def test_a_connection_to_mysql_loads_no_certificates(monkeypatch: pytest.MonkeyPatch) -> None:
    """A group is asked for its state several times a second: that starved the clients of a busy
    machine.
    """
    import pymysql  # noqa: PLC0415 - slow

    monkeypatch.delattr("ssl.create_default_context")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setattr(NODE, "address", "127.0.0.1")
        monkeypatch.setattr(NODE, "port", closed.getsockname()[1])

        with pytest.raises(pymysql.OperationalError, match="refused"):
            mariadb.MySQLClient(NODE)


@pytest.mark.parametrize(
    ("name", "options", "ending"),
    [
        ("redis-sentinel", {}, "at a failover, which may lose a write despite WAIT"),
        ("pysyncobj", {}, "at a power loss: PySyncObj never fsyncs"),
        ("valkey", {"appendfsync": "no"}, "with appendfsync=no"),
        (
            "zookeeper",
            {"reads": "local", "forceSync": "no"},
            "with reads=local, or with forceSync=no",
        ),
    ],
)
def test_the_source_says_what_the_vendor_does_not_promise(
    name: str, options: dict[str, Any], ending: str
) -> None:
    """The verdict prints it beside the promise."""
    kind = load_system(name)

    source = with_options(kind, options).source

    assert source == f"{kind.source} (the check exceeds the vendor's promise {ending})"


@pytest.mark.parametrize(
    "name", [shipped.name for shipped in SHIPPED if shipped.name != "maelstrom"]
)
def test_defaults_are_safe(name: str) -> None:
    """No option is unsafe by default, and who does not fsync keeps the power. Unsafe
    values exist.
    """
    kind = load_system(name)
    system = kind()

    assert "=" not in system.source
    assert ("power" in system.faults) is (name not in ("nats", "pysyncobj"))
    assert all(
        {*kind.unsafe.get(option, ())} < {*values}
        for option, values in kind.options.items()
        if isinstance(values, tuple)
    )
