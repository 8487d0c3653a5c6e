"""The contract of every world: the behaviour that `cluster.worlds.world.World` documents.

Each statement is a coroutine over a running world; worlds differ only in how they run it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from world_lab import MS, NODES, SECOND, checks, events, get, kinds, leader, put, state_of, until

from reprise.cluster.reference.node.crash_points import UnknownCrashPoint
from reprise.cluster.requests import CrashOrder, Request
from reprise.cluster.trace import Applied, Armed, HitPoint, Started, Stopped

Check = Callable[..., None]


@pytest.fixture(scope="module", params=kinds("local", "docker", "ssh"))
def check(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Check]:
    """Runs a statement on a world whose nodes all serve."""
    yield from checks(request.param, tmp_path_factory)


def test_an_acknowledged_write_can_be_read_at_every_node(check: Check) -> None:
    """What one node acknowledged, every node answers."""

    async def statement(world: Any) -> None:
        value = await put(world)
        assert [await get(world, node) for node in NODES] == [value] * 3

    check(statement)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_killing_all_nodes_loses_no_acknowledged_write(check: Check) -> None:
    """A kill ends the process with -9, a start brings the same disk back."""

    async def statement(world: Any) -> None:
        value = await put(world)
        for node in NODES:
            await world.kill(node)
        assert [await world.wait_exit(node, SECOND) for node in NODES] == [-9, -9, -9]
        assert not any(world.running(node) for node in NODES)
        for node in NODES:
            await world.start(node)
        assert await get(world, "n2") == value

    check(statement)


@pytest.mark.long("reference", gate=["ssh", "sim", "local"])
def test_a_power_loss_of_all_nodes_loses_no_acknowledged_write(check: Check) -> None:
    """Everything that was acknowledged was fsynced by a majority before."""

    async def statement(world: Any) -> None:
        value = await put(world)
        for node in NODES:
            await world.power_loss(node)
        for node in NODES:
            await world.start(node)
        assert await get(world, "n3") == value

    check(statement)


@pytest.mark.long("reference", gate=["ssh", "sim", "local"])
def test_acting_on_a_node_in_the_wrong_state_does_nothing(check: Check) -> None:
    """Killing a dead node, starting a running one, resuming one that is not paused:
    all harmless.
    """

    async def statement(world: Any) -> None:
        await world.start("n1")
        await world.resume("n1")
        await world.kill("n2")
        await world.kill("n2")
        await world.pause("n2")
        assert world.running("n1")
        assert not world.running("n2")
        await world.start("n2")
        assert world.running("n2")

    check(statement)


@pytest.mark.long("reference", gate=["ssh", "sim", "local"])
def test_two_orders_to_start_start_one_process(check: Check) -> None:
    """A start while another one is under way changes nothing."""

    async def statement(world: Any) -> None:
        began_ns = world.now_ns()
        await world.kill("n1")
        world.spawn(world.start("n1"))
        await world.start("n1")
        while not world.running("n1"):
            await world.sleep(10 * MS)
        await world.sleep(100 * MS)

        assert world.running("n1")
        stops = await events(world, Stopped, began_ns, node="n1")
        assert [event.cause for event in stops] == ["kill"]

    check(statement)


def test_a_request_to_a_node_that_is_down_is_refused_for_certain(check: Check) -> None:
    """A request that never left had no effect, and the reply says so."""

    async def statement(world: Any) -> None:
        await world.kill("n1")
        reply = await world.connect("n1").call(Request("status", {}), SECOND)
        assert (reply.status, reply.definite) == ("refused", True)

    check(statement)


def test_a_paused_node_answers_nothing_until_it_is_resumed(check: Check) -> None:
    """A call to a paused node ends unknown after its timeout; afterwards the node goes on."""

    async def statement(world: Any) -> None:
        await world.pause("n1")
        reply = await world.connect("n1").call(Request("status", {}), 200 * MS)
        assert (reply.status, reply.definite) == ("unknown", False)
        await world.resume("n1")
        assert (await world.connect("n1").call(Request("status", {}), 5 * SECOND)).status == "ok"

    check(statement)


def test_a_cut_leader_is_replaced_and_heals(check: Check) -> None:
    """Cutting every link of the leader makes the others elect one; healing brings it back as a
    follower.
    """

    async def statement(world: Any) -> None:
        old = await leader(world)
        others = [node for node in NODES if node != old]
        await world.cut([link for node in others for link in ((old, node), (node, old))])
        await leader(world, others)
        value = await put(world)
        assert (
            await world.connect(old).call(Request("get", {"key": "k"}), 200 * MS)
        ).status != "ok"
        await world.heal()
        assert await get(world, old) == value

    check(statement)


def test_an_armed_crash_point_strikes_once_and_is_traced(check: Check) -> None:
    """The process ends at the point; the trace says which, and the next process passes it."""

    async def statement(world: Any) -> None:
        name, began_ns = await leader(world), world.now_ns()
        await world.arm(name, CrashOrder(point="eng.before_apply", opcode=0, action="kill"))
        value = await put(world)
        assert await world.wait_exit(name, 30 * SECOND) == -9
        await world.start(name)
        assert await get(world, name) == value
        [hit] = await events(world, HitPoint, began_ns)
        [armed] = await events(world, Armed, began_ns)
        assert (armed.node, hit.node, hit.point, hit.action) == (
            name,
            name,
            "eng.before_apply",
            "kill",
        )

    check(statement)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_an_order_given_to_a_node_that_is_down_holds_for_its_next_start(check: Check) -> None:
    """Arming a stopped node strikes after its next start, and only then."""

    async def statement(world: Any) -> None:
        name = await leader(world)
        follower = next(node for node in NODES if node != name)
        await world.kill(follower)
        await world.arm(follower, CrashOrder(point="wal.before_append", action="power"))
        await world.start(follower)
        value = await put(world)
        assert await world.wait_exit(follower, 30 * SECOND) == -9
        await world.start(follower)
        assert await get(world, follower) == value

    check(statement)


def test_an_unknown_crash_point_is_refused(check: Check) -> None:
    """The error names the points that exist."""

    async def statement(world: Any) -> None:
        with pytest.raises(UnknownCrashPoint, match=r"reg\.after_set"):
            await world.arm("n1", CrashOrder(point="reg.after_sit"))

    check(statement)


def test_a_stall_holds_a_node_and_lets_it_go_on(check: Check) -> None:
    """A stalled node lives, does nothing for that time, and then continues."""

    async def statement(world: Any) -> None:
        name = await leader(world)
        order = CrashOrder(point="eng.before_apply", opcode=0, action="stall", stall_ns=300 * MS)
        await world.arm(name, order)
        began_ns = world.now_ns()
        value = await put(world)
        assert await get(world, name) == value
        assert world.now_ns() - began_ns >= 300 * MS
        assert world.running(name)

    check(statement)


def test_a_stopped_disk_can_be_read_without_recovery(check: Check) -> None:
    """The dump of a dead node's disk shows its log and its applied index, and reading changes
    nothing.
    """

    async def statement(world: Any) -> None:
        value = await put(world)
        assert await get(world, "n1") == value
        for node in NODES:
            await world.kill(node)
        first = await world.disk_dump("n1")
        assert first == await world.disk_dump("n1")
        group = first["groups"]["0"]
        assert group["log"]["entries"]
        assert group["unfinished"] == []

    check(statement)


@pytest.mark.long("reference", gate=["sim", "local"])
def test_the_trace_has_every_start_and_end_of_a_node(check: Check) -> None:
    """Incarnations are counted, and an entry whose applied index is durable is applied once."""

    async def statement(world: Any) -> None:
        began_ns = world.now_ns()
        await put(world)
        await get(world, "n1")
        await world.kill("n1")
        await world.start("n1")
        await get(world, "n1")
        [stopped] = await events(world, Stopped, began_ns, node="n1")
        [started] = await events(world, Started, stopped.at_ns, node="n1")
        assert (stopped.cause, started.incarnation) == ("kill", stopped.incarnation + 1)
        assert (await events(world, Started, 0, node="n1"))[0].incarnation == 1
        applied = await events(world, Applied, began_ns, node="n1", opcode=0)
        assert {(event.incarnation, event.replay) for event in applied} == {
            (stopped.incarnation, False)
        }

    check(statement)


def test_a_mailbox_hands_out_in_order_and_times_out(check: Check) -> None:
    """Items come in the order they were put; without one, `get` returns None at the given time."""

    async def statement(world: Any) -> None:
        box = world.mailbox()

        async def write() -> None:
            await world.sleep(10 * MS)
            box.put(1)
            box.put(2)

        world.spawn(write())
        assert await box.get(None) == 1
        assert await box.get(world.now_ns() + 30 * SECOND) == 2
        until_ns = world.now_ns() + 20 * MS
        assert await box.get(until_ns) is None
        assert world.now_ns() >= until_ns

    check(statement)


def test_a_snapshot_is_taken_when_it_is_asked_for(check: Check) -> None:
    """The inspection port starts a local snapshot, and the log in memory begins behind it."""

    async def statement(world: Any) -> None:
        for _ in range(5):
            await put(world)
        name = await leader(world)
        before = (await state_of(world, name))["snapshot_index"]
        reply = await world.connect(name).call(Request("inspect.snapshot", {}), 60 * SECOND)
        assert reply.value == {"started": True}

        async def with_snapshot() -> Any:
            state = await world.inspect(name)
            return state if state and state["snapshot_index"] > before else None

        state = await until(world, with_snapshot)
        assert state["first_index"] == state["snapshot_index"] + 1

    check(statement)


def test_an_exception_of_a_spawned_coroutine_ends_the_run(check: Check) -> None:
    """What a spawned coroutine raises is not lost: it comes out of the run."""

    async def statement(world: Any) -> None:
        async def fail() -> None:
            raise ZeroDivisionError

        world.spawn(fail())
        await world.sleep(60 * SECOND)

    with pytest.raises(ZeroDivisionError):
        check(statement)
