"""Whole runs on three nodes in memory, each with one planted bug that only a reader or an optional
method shows.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

import msgspec
import pytest

from reprise.cluster.requests import Reply, ok, refused, unknown
from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.tape import Tape
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.generator import limit
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner.client import IdleNemesis
from reprise.harness.runner.interpreter import run
from reprise.harness.runner.test import Test, arrange
from reprise.harness.runner.timeouts import ClientTimeouts
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.on_systems import RunClients, on_system, variant_for

pytestmark = pytest.mark.slow

MS = 1_000_000
METHODS = frozenset({"read", "write", "delete", "newest_revision", "local_state"})


class Nodes(WallTimeline):
    """Each node has a copy of the keys; n3 has the bug `bug`."""

    nodes = ("n1", "n2", "n3")

    def __init__(self, bug: str = "", *, damaged: bool = False) -> None:
        super().__init__()
        self.bug = bug
        self.copies: dict[str, dict[str, int]] = {node: {} for node in self.nodes}
        self.revision = 1
        self.calls: Counter[tuple[str, str]] = Counter()
        self.under_load = self.calls
        flip = Fault(node="n3", incarnation=0, action="disk-flip", target="n3")
        self.events: list[Event] = [flip] if damaged else []

    def trace(self) -> list[Event]:
        return self.events

    def connect(self, node: str) -> Line:
        return Line(self, node)


class Line:
    """A connection to one node."""

    def __init__(self, world: Nodes, node: str) -> None:
        self.world, self.node = world, node

    async def invoke(self, method: str, arguments: Any, timeout_ns: int) -> Reply:
        world, bug = self.world, self.world.bug if self.node == "n3" else ""
        world.calls[self.node, method] += 1
        if bug == "down":
            return refused("no client", "connection refused")
        if world.bug == "only n1 serves" and self.node != "n1" and method != "local_state":
            return refused("failed", "not the leader")
        if bug == "blocks" and method == "write":
            await asyncio.sleep(timeout_ns / 1e9)
            return unknown("TimeoutError", "late")
        if method == "read":
            return ok(world.copies[self.node].get(arguments[0]))
        if method == "local_state":
            return ok(dict(world.copies[self.node]))
        for node, copy in world.copies.items():
            if method == "write":
                copy[arguments[0]] = arguments[1]
            elif method == "delete" and (node, world.bug) != ("n3", "keeps deleted"):
                copy.pop(arguments[0], None)
        world.revision += method != "newest_revision"
        return ok(world.revision - (bug == "revision behind"))

    def close(self) -> None:
        pass


def judged(world: Nodes, *, hopeless: bool = False) -> dict[str, Verdict]:
    """The verdicts about a short run of `register` with one client at each node."""
    timeouts, journal = ClientTimeouts(400 * MS), HistoryJournal()
    workload, _ = on_system(
        WORKLOADS["register"].make({"keys": 1, "read_percent": 1, "cas_percent": 0}),
        variant_for("register", METHODS),
        promise="linearizable",
        timeout_ns=timeouts,
        first_start_ns=0,
        nodes=3,
        clients=RunClients(methods=METHODS, threads=3, agree_ns=50 * MS),
    )

    counted = {"generator": limit(300, workload.generator), "readers": limit(12, workload.readers)}
    workload = msgspec.structs.replace(workload, **counted)

    class EndOfLoad(IdleNemesis):
        async def invoke(self, world: Any, operation: Any) -> Any:
            timeouts.end_load(hopeless=hopeless)
            world.under_load, world.calls = world.calls, Counter()
            return operation.completed("info")

    test = Test(
        name="planted",
        workload="register",
        nodes=world.nodes,
        concurrency=6,
        client=workload.client,
        nemesis=EndOfLoad(),
        generator=arrange(workload, rate_hz=2000, time_limit_ns=60_000 * MS, healing={"f": "heal"}),
        time_limit_ns=60_000 * MS,
    )
    world.run(run(test, world, journal, Tape(0).stream("generator")))  # type: ignore[arg-type]
    done = Run(
        nodes=world.nodes,
        history=journal.operations,
        trace=world.events,
        options={},
        final_state={},
    )
    return {checker.name: checker.check(done) for checker in workload.checkers}


def failing(verdicts: dict[str, Verdict]) -> dict[str, str]:
    """The first finding of each checker that does not pass."""
    return {name: verdict.evidence[0]["what"] for name, verdict in verdicts.items() if not verdict}


def test_correct_nodes_pass() -> None:
    """Revisions and all three nodes were looked at."""
    world = Nodes()
    verdicts = judged(world)
    assert not failing(verdicts)
    assert verdicts["revisions"].facts["revisions_seen"] > 0
    assert verdicts["nodes"].facts["nodes_compared"] == 3
    assert "r0" in world.copies["n1"]


def test_final_reads_do_not_wait_for_followers_that_refuse_clients() -> None:
    """Each asks its own node once, and then the one that serves."""
    world = Nodes("only n1 serves")

    assert not failing(judged(world))
    assert world.under_load["n2", "read"] > 0
    assert (world.calls["n2", "read"], world.calls["n3", "read"]) == (1, 1)


def test_nothing_is_tried_again_when_most_nodes_have_not_come_back() -> None:
    """The run has failed by then, and a search needs the time."""
    world = Nodes("down")

    verdicts = judged(world, hopeless=True)

    assert (world.calls["n3", "read"], world.calls["n1", "local_state"]) == (1, 0)
    assert verdicts["nodes"].valid == "unknown"


def test_a_node_that_misses_deletes_is_named() -> None:
    """No read of the workload shows it."""
    found = failing(judged(Nodes("keeps deleted")))
    assert "but its delete was acknowledged" in found.pop("last values")
    [(checker, what)] = found.items()
    assert checker == "nodes"
    assert what.startswith("n3 differs from n1, n2 in the end")
    assert what.endswith("on n3 and missing on n1; the next are 'spare1', 'spare2', 'spare3'")


def test_a_node_whose_revision_is_behind_is_named() -> None:
    """All values are right."""
    verdicts = judged(Nodes("revision behind"))
    assert [*failing(verdicts)] == ["revisions"]
    assert verdicts["revisions"].evidence[0]["circumstances"].endswith(" at n3")


def test_a_node_whose_writes_block_is_still_read() -> None:
    """Its only client of the load waits for a write."""
    world = Nodes("blocks")
    assert not failing(judged(world))
    assert world.under_load["n3", "read"] > 0


@pytest.mark.parametrize("bug", ["down", "keeps deleted"])
def test_a_node_with_damaged_files_may_stay_down_or_differ(bug: str) -> None:
    """Its final reads go to another node after one attempt."""
    world = Nodes(bug, damaged=True)
    verdicts = judged(world)
    assert not failing(verdicts)
    assert verdicts["nodes"].facts["nodes_compared"] == 2
    assert bug != "down" or world.calls["n3", "read"] == 1
