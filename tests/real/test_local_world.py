"""A cluster of real processes: crash points, halts and cuts. What all worlds share is in
tests/contract.
"""

from __future__ import annotations

import os
import signal
import time
from contextlib import closing

import pytest
from local_lab import MS, NODES, SECOND, Lab, in_lab

from reprise.cluster.reference.node.crash_points import UnknownCrashPoint
from reprise.cluster.reference.node.process_config import LinkCuts, read_process_config
from reprise.cluster.requests import CrashOrder, Request
from reprise.cluster.trace import Applied, Armed, FalseClaim, HitPoint, Stopped
from reprise.cluster.worlds.errors import UNKNOWN_EXIT, WorldFailed
from reprise.cluster.worlds.reference.local.world import LocalOptions
from reprise.cluster.worlds.reference.processes.host import AwaitedProcess

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_three_nodes_elect_and_serve(tmp_path):
    """A fresh cluster elects a leader, applies a put, and every node reads it."""

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        assert (await lab.put(leader, "a", [1, 2])).status == "ok"
        for node in NODES:
            reply = await lab.call(node, "get", key="a")
            assert reply.value["value"] == [1, 2], node
        follower = next(node for node in NODES if node != leader)
        refusal = await lab.put(follower, "a", 3)
        assert (refusal.status, refusal.code, refusal.leader) == ("refused", "NotLeader", leader)

    lab = Lab(tmp_path / "run")
    in_lab(lab, scenario)
    events = lab.trace()

    assert [event for event in events if isinstance(event, FalseClaim)] == []
    assert [event.at_ns for event in events] == sorted(event.at_ns for event in events)
    assert dict.fromkeys(NODES, "stop") == {
        event.node: event.cause for event in events if isinstance(event, Stopped)
    }


def test_all_clocks_of_a_slowed_run_keep_the_same_pace(tmp_path, monkeypatch):
    """Those of the harness, of a client's timeout, of the trace, and a node's wall clock."""
    monkeypatch.setattr(Lab, "options", LocalOptions(slowdown=5))

    async def scenario(lab: Lab) -> None:
        await lab.leader()
        began_ns, real_ns = lab.now_ns(), time.monotonic_ns()
        before = await lab.call("n1", "status")
        await lab.pause("n1")
        await lab.sleep(50 * MS)
        await lab.mailbox().get(lab.now_ns() + 50 * MS)
        with closing(lab.connect("n1")) as connection:
            await connection.call(Request("status", {}, 0), 50 * MS)
        await lab.resume("n1")
        after = await lab.call("n1", "status")

        wall_ns = after.value["wall_ns"] - before.value["wall_ns"]
        assert time.monotonic_ns() - real_ns >= 5 * 150 * MS
        assert 140 * MS <= wall_ns <= lab.now_ns() - began_ns

    lab = Lab(tmp_path / "run", ("n1",))
    in_lab(lab, scenario)

    assert lab.trace()[-1].at_ns <= lab.now_ns()


@pytest.mark.long("reference")
@pytest.mark.parametrize("action", ["kill", "power"])
def test_an_armed_crash_point_ends_the_node_there(tmp_path, action):
    """The point strikes where it is named: the row is durable, the outcome is unknown, the replay
    is a no-op.
    """

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        await lab.arm(leader, CrashOrder(point="reg.after_set", action=action))
        reply = await lab.register(leader, 7)
        assert reply.status == "unknown"
        assert await lab.wait_exit(leader, 30 * SECOND) == -signal.SIGKILL
        await lab.start(leader)
        await lab.get("anything")
        state = await lab.inspect(leader)
        while state is not None and state["applied"] < state["last_index"]:  # it replays later
            await lab.sleep(SECOND // 50)
            state = await lab.inspect(leader)
        assert state is not None
        assert len(state["rows"]) >= 1

    lab = Lab(tmp_path / "run")
    in_lab(lab, scenario)
    events = lab.trace()
    hit = next(event for event in events if isinstance(event, HitPoint))
    armed = next(event for event in events if isinstance(event, Armed))
    stopped = next(event for event in events if isinstance(event, Stopped))
    again = [
        e for e in events if isinstance(e, Applied) and e.node == hit.node and e.index == hit.index
    ]

    assert ("reg.after_set", action, "leader") == (hit.point, hit.action, hit.role)
    assert armed.at_ns <= hit.at_ns <= stopped.at_ns
    assert (hit.node, action, -signal.SIGKILL) == (stopped.node, stopped.cause, stopped.exit_code)
    assert [event.decision for event in again] == ["noop"]


@pytest.mark.parametrize(("action", "survives"), [("kill", True), ("power", False)])
def test_a_power_loss_takes_what_was_not_fsynced_and_a_kill_does_not(tmp_path, action, survives):
    """At a point between write and fsync of the log, the new entry survives a kill and not a power
    loss.
    """

    async def scenario(lab: Lab) -> None:
        assert (await lab.put(await lab.leader(), "a", 1)).status == "ok"
        before = (await lab.inspect("n1"))["last_index"]
        await lab.arm("n1", CrashOrder(point="wal.after_write_before_fsync", action=action))
        assert (await lab.put("n1", "a", 2)).status == "unknown"
        assert await lab.wait_exit("n1", 30 * SECOND) == -signal.SIGKILL
        log = (await lab.disk_dump("n1"))["groups"]["0"]["log"]
        assert (log["entries"][-1][0] > before) == survives, log

    lab = Lab(
        tmp_path / "run", nodes=("n1",), election_timeout_ns=50 * MS, heartbeat_interval_ns=10 * MS
    )

    in_lab(lab, scenario)


@pytest.mark.long("reference")
def test_a_reply_before_a_crash_point_reaches_the_client(tmp_path):
    """The reply is sent before the node exits."""

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        await lab.arm(leader, CrashOrder(point="eng.after_resolve", action="power"))
        assert (await lab.put(leader, "a", 1)).status == "ok"
        assert await lab.wait_exit(leader, 30 * SECOND) == -signal.SIGKILL

    in_lab(Lab(tmp_path / "run"), scenario)


@pytest.mark.long("reference")
def test_a_crash_point_armed_on_a_dead_node_strikes_at_its_next_start(tmp_path):
    """Orders for a node that is down hold from its next start on, recovery included, and only for
    that process.
    """

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        assert (await lab.put(leader, "a", 1)).status == "ok"
        node = next(node for node in NODES if node != leader)
        await lab.kill(node)
        assert (await lab.put(leader, "a", 2)).status == "ok"
        await lab.arm(node, CrashOrder(point="eng.before_apply"))
        await lab.start(node)
        assert await lab.wait_exit(node, 30 * SECOND) == -signal.SIGKILL
        await lab.start(node)
        await lab.catch_up(node)
        assert lab.running(node)
        with pytest.raises(UnknownCrashPoint):
            await lab.arm(node, CrashOrder(point="eng.nowhere"))
        await lab.arm(node, CrashOrder(point="eng.before_apply"))
        await lab.disarm(node)
        assert (await lab.put(leader, "a", 3)).status == "ok"
        await lab.catch_up(node)
        assert lab.running(node)

    in_lab(Lab(tmp_path / "run"), scenario)


def test_a_rollback_halts_twice_with_the_same_message(tmp_path):
    """A committed rollback ends every node with 78 and one JSON line, and again at the
    next start.
    """

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        assert (await lab.register(leader, 7)).status == "ok"
        refusal = await lab.register(leader, 3)
        assert (refusal.status, refusal.code) == ("refused", "FailedPrecondition")
        assert (await lab.register(leader, 3, raw=True)).status == "unknown"
        for node in NODES:
            assert await lab.wait_exit(node, 30 * SECOND) == 78, node
        await lab.start(leader)
        assert await lab.wait_exit(leader, 30 * SECOND) == 78

    lab = Lab(tmp_path / "run")
    in_lab(lab, scenario)
    halts = [event for event in lab.trace() if isinstance(event, Stopped) and event.cause == "halt"]

    assert len(NODES) + 1 == len(halts)
    assert len({event.message for event in halts}) == 1
    assert '"error_class":"LocalEpochRollback"' in halts[0].message.replace(" ", "")


@pytest.mark.long("reference")
def test_a_cut_holds_for_a_node_that_starts_in_it(tmp_path):
    """A node restarted while it is cut off learns nothing until the cut is healed."""

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        node = next(node for node in NODES if node != leader)
        others = [other for other in NODES if other != node]
        await lab.kill(node)
        await lab.cut([(other, node) for other in others] + [(node, other) for other in others])
        await lab.start(node)
        config = read_process_config(str(tmp_path / "run" / "nodes" / node / "config.json"))
        assert config.cuts == LinkCuts(to=tuple(others), sender=tuple(others))
        assert (await lab.put(leader, "a", 1)).status == "ok"
        await lab.sleep(150 * MS)
        state = await lab.inspect(node)
        assert state is not None
        assert (state["leader"], state["applied"] < (await lab.inspect(leader))["applied"]) == (
            "",
            True,
        )
        await lab.heal()
        while (await lab.inspect(node))["leader"] == "":
            await lab.sleep(10 * MS)

    in_lab(Lab(tmp_path / "run"), scenario)


@pytest.mark.long("reference")
def test_a_paused_node_answers_after_it_was_resumed(tmp_path):
    """A paused node exists and is silent; faults can be given to it meanwhile; resumed, it serves
    again.
    """

    async def scenario(lab: Lab) -> None:
        leader = await lab.leader()
        node = next(node for node in NODES if node != leader)
        await lab.pause(node)
        assert lab.running(node)
        assert await lab.inspect(node) is None
        await lab.cut([(leader, node)])
        await lab.heal()
        assert (await lab.put(leader, "a", 1)).status == "ok"
        await lab.resume(node)
        while (await lab.inspect(node))["applied"] < (await lab.inspect(leader))["applied"]:
            await lab.sleep(10 * MS)

    in_lab(Lab(tmp_path / "run"), scenario)


@pytest.mark.long("reference")
def test_down_ends_paused_nodes_and_is_safe_twice(tmp_path):
    """`down` leaves no process, whatever state it was in, and may be called again."""
    pids = []

    async def scenario(lab: Lab) -> None:
        pids.extend(node.process.pid for node in lab._nodes.values())
        await lab.pause("n2")
        await lab.down()

    in_lab(Lab(tmp_path / "run"), scenario)

    assert len(NODES) == len(pids)
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)


@pytest.mark.long("reference")
def test_a_host_that_withholds_an_exit_code_fails_the_run(tmp_path, monkeypatch):
    """The node may have crashed just before the kill."""
    report = AwaitedProcess._report_end
    monkeypatch.setattr(
        AwaitedProcess, "_report_end", lambda self, _code, at_ns: report(self, UNKNOWN_EXIT, at_ns)
    )

    with pytest.raises(WorldFailed, match="did not say in time how n1 has ended"):
        in_lab(Lab(tmp_path / "run"), lambda lab: lab.kill("n1"))
