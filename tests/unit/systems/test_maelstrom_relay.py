"""What a node of Maelstrom's protocol gets from its relay: Maelstrom's names, and long messages
whole.
"""

from __future__ import annotations

import json
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from reprise.cluster.systems.maelstrom import Maelstrom, relay
from reprise.cluster.systems.programs import maelstrom_relay
from reprise.cluster.systems.system import Node


def relay_of(name: str) -> tuple[Any, list[bytes], list[bytes]]:
    """A relay, the lines that it gives to its program, and the datagrams that it sends."""
    lines: list[bytes] = []
    sent: list[bytes] = []
    made: Any = maelstrom_relay.Relay(name, 1, {"n0": "a", "n1": "b"}, [])
    made.program = SimpleNamespace(stdin=SimpleNamespace(write=lines.append))
    made.peers = SimpleNamespace(sendto=lambda data, _: sent.append(data))
    return made, lines, sent


def test_nodes_are_counted_from_zero(tmp_path: Path) -> None:
    """A node may take n0 for its leader."""
    place = {"port": 1, "data": tmp_path, "folder": tmp_path, "runs": lambda _: None}
    nodes = tuple(
        Node(f"n{number}", number=number, address=f"10.0.0.{number}", **place) for number in (1, 2)
    )
    nodes[1].nodes = nodes

    assert relay(nodes[1], {})[2:5] == ["n1", "1", "n0=10.0.0.1,n1=10.0.0.2"]


def test_nodes_have_time_for_two_rounds_of_gossip() -> None:
    """Maelstrom's demos gossip every five seconds."""
    assert Maelstrom.settle_s >= 2 * 5


def test_a_long_message_arrives_when_all_its_parts_have() -> None:
    """In any order, and between other messages."""
    sender, _, sent = relay_of("n0")
    receiver, lines, _ = relay_of("n1")
    long, short = (
        json.dumps({"dest": "n1", "body": Random(0).randbytes(size).hex()}).encode()
        for size in (150_000, 1)
    )
    sender.route("n1", long)
    sender.route("n1", short)
    first, *others = sent

    for data in reversed(others):
        receiver.datagram_received(data, None)
    assert lines == [short]
    receiver.datagram_received(first, None)

    assert lines == [short, long]
    assert max(map(len, sent)) == maelstrom_relay.DATAGRAM_MAX
    assert not receiver.unfinished


def test_a_missing_service_is_named_as_a_limit() -> None:
    """The verdict quotes the last line of a node that ends."""
    with pytest.raises(SystemExit, match=r"lacks Maelstrom's service seq-kv, see docs/shipped-"):
        relay_of("n0")[0].route("seq-kv", b"")
