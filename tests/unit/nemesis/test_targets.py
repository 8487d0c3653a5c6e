"""Which node a fault hits that aims at the leader of another system."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from reprise.nemesis.targets import LEADER_WAIT_NS, targets_of


class Cluster:
    """Three nodes of another system; the leader is known after some time."""

    nodes = ("n1", "n2", "n3")
    capabilities = frozenset[str]()
    first_start_ns = 0
    serves = succeeded_since = not_ready = is_given_up = grace_ns = staticmethod(bool)

    def __init__(self, known_ns: int) -> None:
        self.known_ns, self.time_ns = known_ns, 0

    def running(self, _node: str) -> bool:
        return True

    def now_ns(self) -> int:
        return self.time_ns

    async def sleep(self, time_ns: int) -> None:
        self.time_ns += time_ns

    async def inspect(self, node: str, _group: int = 0) -> dict[str, Any] | None:
        role = "leader" if node == "n2" else "follower"
        return {"role": role, "term": 0} if self.time_ns >= self.known_ns else None


def hit(known_ns: int) -> list[str]:
    """The nodes that a fault at the leader hits."""
    return asyncio.run(targets_of(Cluster(known_ns), {"targets": ["leader"]}))  # type: ignore[arg-type]


def test_a_fault_waits_for_a_leader() -> None:
    """After a fault there may be none for a moment."""
    assert hit(0) == hit(LEADER_WAIT_NS // 2) == ["n2"]


def test_without_a_leader_no_other_node_is_hit() -> None:
    """The run ends as unknown then."""
    with pytest.raises(LookupError, match="no node said that it leads"):
        hit(2 * LEADER_WAIT_NS)
