"""The client of Maelstrom's protocol: which messages it sends, and what replies mean."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from reprise.cluster.systems.maelstrom import MaelstromClient, MaelstromSetClient
from reprise.cluster.systems.system import Fail, Node


class Writer:
    """Keeps what is written, and answers each request with the next of `replies`."""

    def __init__(self, reader: asyncio.StreamReader, replies: list[dict[str, Any]]) -> None:
        self.reader, self.replies = reader, iter(replies)
        self.sent: list[dict[str, Any]] = []

    def write(self, line: bytes) -> None:
        message = json.loads(line)
        assert message["dest"] == "n0"
        self.sent.append(message["body"])
        body = {"in_reply_to": message["body"]["msg_id"], **next(self.replies)}
        self.reader.feed_data(json.dumps({"body": body}).encode() + b"\n")


def asked(method: str, *arguments: Any, replies: list[dict[str, Any]], messages: str = "") -> Any:
    """The result of a call, and the requests that were sent."""

    async def main() -> Any:
        place = {"address": "10.0.0.1", "port": 1, "data": Path("/d"), "folder": Path("/f")}
        node = Node("n1", number=1, runs=lambda _: None, **place)
        client = MaelstromSetClient(node, messages) if messages else MaelstromClient(node)
        client._reader = asyncio.StreamReader()
        client._writer = writer = Writer(client._reader, replies)  # type: ignore[assignment]
        return await getattr(client, method)(*arguments), writer.sent

    return asyncio.run(main())


@pytest.mark.parametrize(
    ("call", "messages", "request_body", "reply", "result"),
    [
        (("read", "k"), "", {"type": "read", "key": "k"}, {"value": 5}, 5),
        (("write", "k", 5), "", {"type": "write", "key": "k", "value": 5}, {}, None),
        (("cas", "k", 5, 6), "", {"type": "cas", "key": "k", "from": 5, "to": 6}, {}, None),
        (("read", "r0"), "", {"type": "read", "key": 0}, {"value": 5}, 5),
        (("write", "e17", 17), "", {"type": "write", "key": 17, "value": 17}, {}, None),
        (("cas", "r2", 5, 6), "", {"type": "cas", "key": 2, "from": 5, "to": 6}, {}, None),
        (("new_id",), "", {"type": "generate"}, {"id": "n1-7"}, "n1-7"),
        (("echo", "x"), "", {"type": "echo", "echo": "x"}, {"echo": "x"}, "x"),
        (("add", 3), "g-set", {"type": "add", "element": 3}, {}, None),
        (("add", 3), "broadcast", {"type": "broadcast", "message": 3}, {}, None),
        (("elements",), "g-set", {"type": "read"}, {"value": [3]}, [3]),
        (("elements",), "broadcast", {"type": "read"}, {"messages": [3]}, [3]),
    ],
)
def test_methods_are_messages(
    call: tuple[Any, ...], messages: str, request_body: Any, reply: Any, result: Any
) -> None:
    """As Maelstrom's workloads define them."""
    found, [sent] = asked(*call, messages=messages, replies=[{"type": "any_ok", **reply}])

    assert found == result
    assert sent == {"msg_id": 1, **request_body}


@pytest.mark.parametrize(
    ("code", "error"), [(0, RuntimeError), (13, RuntimeError), (1000, RuntimeError), (22, Fail)]
)
def test_only_definite_errors_are_failures(code: int, error: type[Exception]) -> None:
    """After any other error the request may still take effect, also after one of the user's own."""
    with pytest.raises(error, match=f"error {code}: why") as raised:
        asked("cas", "k", 1, 2, replies=[{"type": "error", "code": code, "text": "why"}])

    assert type(raised.value) is error


def test_a_key_that_does_not_exist_is_read_as_none() -> None:
    """For a comparison the same error is a failure."""
    missing = [{"type": "error", "code": 20}]

    assert asked("read", "k", replies=missing)[0] is None
    with pytest.raises(Fail):
        asked("cas", "k", 1, 2, replies=missing)


def test_a_comparison_with_nothing_is_not_sent() -> None:
    """A node whose field `from` is a number could not parse it."""
    with pytest.raises(Fail, match="no value to compare with"):
        asked("cas", "r0", None, 2, replies=[])


def test_a_late_reply_to_an_earlier_request_is_ignored() -> None:
    """The number of the request decides."""

    async def main() -> Any:
        client = MaelstromClient.__new__(MaelstromClient)
        client._accepted = set()
        client._reader, client._last_id, client._name = asyncio.StreamReader(), 4, "c4"
        client._node = Node(
            "n1", number=1, address="", port=1, data=Path(), folder=Path(), runs=lambda _: None
        )
        late = {"body": {"type": "read_ok", "in_reply_to": 4, "value": "old"}}
        client._reader.feed_data(json.dumps(late).encode() + b"\n")
        client._writer = Writer(client._reader, [{"type": "read_ok", "value": "new"}])  # type: ignore[assignment]
        return await client.read("k")

    assert asyncio.run(main()) == "new"
