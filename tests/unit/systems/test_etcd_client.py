"""etcd's watches, keys and leaders, and the names of its settings in each release."""

import asyncio
import json
from base64 import b64encode
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from reprise.cluster.systems.etcd import Etcd, EtcdClient

NODE = SimpleNamespace(address="", port=0, version="new")


def pair(key, revision=1):
    return {"key": b64encode(key).decode(), "value": "MQ==", "mod_revision": revision}


def message(*pairs, **more):
    return (
        json.dumps({"result": {"events": [{"kv": pair} for pair in pairs], **more}}).encode()
        + b"\n"
    )


def watching(monkeypatch, *parts):
    """Return a client whose watch gets these parts and then ends, and the writer of that watch."""
    reader, writer = AsyncMock(), Mock()
    reader.readuntil.return_value = b"HTTP/1.0 200 OK\r\n\r\n"
    reader.read.side_effect = [*parts, b""]
    monkeypatch.setattr(asyncio, "open_connection", AsyncMock(return_value=(reader, writer)))
    return EtcdClient(NODE), writer


def test_a_watch_asks_for_fragments_and_returns_only_whole_revisions(monkeypatch):
    """A revision may be split between two fragments."""
    first = message(pair(b"wa", 1), pair(b"wb", 2), fragment=True)
    client, writer = watching(monkeypatch, first, message(pair(b"wc", 2)))

    assert asyncio.run(client.watch("w", 0)) == [[1, "wa", 1]]
    assert asyncio.run(client.watch("w", 1)) == [[2, "wb", 1], [2, "wc", 1]]
    assert b'"fragment": true' in writer.write.call_args.args[0]


def test_a_watch_that_ends_quotes_its_unfinished_line(monkeypatch):
    """The gateway sends its error without a newline."""
    client, _ = watching(monkeypatch, b'{"error":{"message":"larger than max"}}')

    with pytest.raises(ConnectionError, match="larger than max"):
        asyncio.run(client.watch("w", 0))


def test_binary_keys_are_read_and_stay_apart(monkeypatch):
    """A key of etcd need not be UTF-8."""
    pairs = [pair(key) for key in (b"w\xff", b"w\xfe", rb"w\xff")]
    client, _ = watching(monkeypatch, message(*pairs))
    client.ask = AsyncMock(return_value={"kvs": pairs, "header": {"revision": 1}})

    watched = {key for _, key, _ in asyncio.run(client.watch("w", 0))}

    assert len(watched) == 3
    assert {*asyncio.run(client.local_state())} == {*watched, "revision"}


def test_a_leader_hands_over_to_a_voter():
    """A crash in a change of members may leave a learner, which etcd does not let lead."""
    members = [{"ID": "1", "isLearner": True}, {"ID": "2"}, {"ID": "3"}]
    client = EtcdClient(NODE)
    client.ask = AsyncMock(return_value={"members": members, "header": {"member_id": "2"}})

    asyncio.run(client.hand_over())

    assert client.ask.call_args.args[1] == {"targetID": "3"}


@pytest.mark.parametrize(
    ("release", "prefix"),
    [
        ("3.4.7", "ETCD_EXPERIMENTAL"),
        ("3.6.5", "ETCD_EXPERIMENTAL"),
        ("3.7.0", "ETCD"),
        ("3.10.1", "ETCD"),
    ],
)
def test_each_release_gets_one_name_of_each_setting(release, prefix):
    """3.7 lacks the old names, and 3.6 refuses to get both."""
    system = Etcd(snapshot_count=50, compaction_batch=1)
    system.versions = {"new": ["echo", f"etcd Version: {release}"]}

    assert system.environment(NODE) == {
        "ETCD_SNAPSHOT_COUNT": "50",
        f"{prefix}_SNAPSHOT_CATCHUP_ENTRIES": "50",
        f"{prefix}_COMPACTION_BATCH_LIMIT": "1",
    }
