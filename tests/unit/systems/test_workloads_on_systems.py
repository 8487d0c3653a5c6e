"""Workloads on systems with one client: which run, how operations become calls, and who judges."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from reprise.cluster.requests import Reply, ok, refused, unknown
from reprise.cluster.systems.etcd import EtcdClient
from reprise.cluster.systems.postgresql import PostgreSQLClient
from reprise.cluster.systems.redis import RedisClient
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Fault, Logged
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.plan import plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.validation import check_system
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import Scenario
from reprise.harness.user_files import load_module
from reprise.workloads.on_systems import ON_SYSTEMS, SystemClient, variant_for
from reprise.workloads.system_client import READERS

KEY_VALUE = ("read", "write")


def stored_element(key: str) -> Reply:
    """The reply to the read of a key of a set."""
    return ok(int(key.removeprefix("e")))


class Connection:
    """Answers each call of a method with what `replies` has for it; keeps the calls."""

    node = "n1"

    def __init__(self, **replies: Reply | Callable[..., Reply]) -> None:
        self.replies = replies
        self.calls: list[tuple[Any, ...]] = []

    async def invoke(self, method: str, arguments: Any, _timeout_ns: int) -> Reply:
        self.calls.append((method, *arguments))
        reply = self.replies[method]
        return reply(*arguments) if callable(reply) else reply

    def close(self) -> None:
        pass


class World:
    """Has one connection."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection

    def connect(self, _node: str) -> Connection:
        return self.connection

    def trace(self) -> list[Any]:
        return []

    async def sleep(self, _duration_ns: int) -> None:
        pass


def carried(
    workload: str, methods: tuple[str, ...], connection: Connection, *operations: Operation
) -> list[Operation]:
    """The completions of `operations` of one client."""

    async def main() -> list[Operation]:
        prototype = SystemClient(variant_for(workload, methods).carry, 1)
        client = await prototype.open(World(connection), "n1", 0)  # type: ignore[arg-type]
        return [await client.invoke(operation) for operation in operations]

    return asyncio.run(main())


def planned(workload: str, system: System, methods: Any, **fields: Any) -> Any:
    """The plan of a run with two nodes."""
    scenario = Scenario(workload=workload, system="db", world="local", nodes=2, **fields)
    return plan_system(resolve(scenario, system), Tape(0), methods)


def test_every_workload_here_runs_on_a_shipped_system() -> None:
    """The client of Redis has the methods of most; jobs and repeats are for the examples."""
    others = {"bank": PostgreSQLClient, "lock": EtcdClient, "watch": EtcdClient}
    example = Path(__file__).parents[3] / "examples/applications/outbox/system.py"
    others["jobs"] = load_module(example).Client
    others["repeat"] = load_module(example.parents[2] / "raft_store/system.py").Client
    assert [variant_for(name, dir(others.get(name, RedisClient))) for name in ON_SYSTEMS]


def test_missing_methods_are_named() -> None:
    """So are the workloads that the client can run."""
    with pytest.raises(UserMistake, match=r"'append' needs .*: txn; .* supports: register, set"):
        variant_for("append", KEY_VALUE)


def test_registers_become_reads_and_writes() -> None:
    """A read completes with its value; an unknown write stays unknown, an unknown read
    has failed.
    """
    line = Connection(read=ok(5), write=unknown("Timeout", "late"), cas=ok(False))
    read = Operation(f="read", value=["r0", None])
    write = Operation(f="write", value=["r0", 6])
    cas = Operation(f="cas", value=["r0", [5, 6]])

    done = carried("register", ("read", "write", "cas"), line, read, write, cas)

    assert [(operation.type, operation.value) for operation in done] == [
        ("ok", ["r0", 5]),
        ("info", ["r0", 6]),
        ("fail", ["r0", [5, 6]]),
    ]
    assert line.calls == [("read", "r0"), ("write", "r0", 6), ("cas", "r0", 5, 6)]


def test_a_failed_read_is_a_definite_failure() -> None:
    """A read changes nothing, whatever became of it."""
    [done] = carried(
        "register",
        KEY_VALUE,
        Connection(read=unknown("Reset", "gone")),
        Operation(f="read", value=["r0", None]),
    )

    assert done.type == "fail"


def test_a_set_needs_no_more_than_keys() -> None:
    """Each element is a key; the first one is read at once, and a read asks for all of them."""
    line = Connection(read=ok(3), write=ok())
    added, read = carried("set", KEY_VALUE, line, Operation(f="add", value=3), Operation(f="read"))

    assert (added.type, read.value) == ("ok", [3])
    assert line.calls == [("write", "e3", 3), ("read", "e3"), ("read", "e3")]


@pytest.mark.parametrize(("code", "shown"), [("failed", 35), ("no client", 0)])
def test_every_refused_element_that_was_sent_is_read(code: str, shown: int) -> None:
    """Any of them may have taken effect. A node that is down refuses thousands that cannot."""
    line = Connection(read=stored_element, write=refused(code, "connection refused"))
    adds = [Operation(f="add", value=number) for number in range(35)]

    *_, read = carried("set", KEY_VALUE, line, *adds, Operation(f="read"))

    assert read.value == [*range(shown)]


def test_a_dequeue_returns_the_element_that_it_took() -> None:
    """One with an unknown outcome may have taken an element."""
    line = Connection(enqueue=ok(), dequeue=ok(4))
    enqueue, dequeue = Operation(f="enqueue", value=4), Operation(f="dequeue")

    done = carried("queue", ("enqueue", "dequeue"), line, enqueue, dequeue)
    line.replies["dequeue"] = unknown("Timeout", "late")
    done += carried("queue", ("enqueue", "dequeue"), line, dequeue)

    assert [(operation.type, operation.value) for operation in done] == [
        ("ok", 4),
        ("ok", 4),
        ("info", None),
    ]


@pytest.mark.parametrize(
    ("promise", "judge", "fact"),
    [
        ("linearizable", "linearizable", "operations_judged"),
        ("at-least-once", "total-queue", "queue_delivered"),
    ],
)
def test_a_queue_is_judged_by_what_it_promises(promise: str, judge: str, fact: str) -> None:
    """A queue that delivers again after a lost connection is not linearizable, and need not be.

    What must have happened for a pass is a fact that this checker returns.
    """
    methods, options = ("enqueue", "dequeue"), {"promise": promise}
    plan = planned("queue", load_system("redis")(), methods, options=options)

    names = {checker.name for checker in plan.test.checkers}
    assert {"linearizable", "total-queue"} & names == {judge}
    assert {*plan.test.stimuli} == {fact}


class SlowWorld(WallTimeline):
    """Every read of a key takes a millisecond; one of `lost` fails. Keeps the number of
    connections.
    """

    def __init__(self, *lost: str) -> None:
        super().__init__()
        self.lost = lost
        self.connections = 0

    def trace(self) -> list[Any]:
        return []

    def connect(self, node: str) -> SlowWorld:
        self.connections += 1
        self.node = node
        return self

    async def invoke(self, method: str, arguments: Any, _timeout_ns: int) -> Reply:
        await asyncio.sleep(0.001)
        [key, *_] = arguments
        return unknown("Reset", "gone") if key in self.lost else stored_element(key)

    def close(self) -> None:
        pass


@pytest.mark.parametrize(("lost", "ended"), [((), "ok"), (("e399",), "fail")])
def test_many_keys_are_read_over_several_connections(lost: tuple[str, ...], ended: str) -> None:
    """One after the other, a slow system would need as long as for all writes; a failed read fails
    them all.
    """
    world = SlowWorld(*lost)
    done: list[Operation] = []

    async def main() -> None:
        client = await SystemClient(variant_for("set", KEY_VALUE).carry, 1).open(world, "n1", 0)
        client._caller.tried.sent.update(dict.fromkeys(range(400)))
        done.append(await client.invoke(Operation(f="read")))

    world.run(main())

    assert (done[0].type, world.connections) == (ended, 1 + READERS)
    assert done[0].value == (list(range(400)) if ended == "ok" else None)


def test_refused_requests_fail() -> None:
    """The error tells what the client said."""
    [done] = carried(
        "set",
        ("add", "elements"),
        Connection(add=refused("failed", "full")),
        Operation(f="add", value=1),
    )

    assert (done.type, done.error) == ("fail", "failed: full")


def test_checkers_that_need_a_trace_are_left_out() -> None:
    """Those that judge the history stay, and the plan names the others."""
    plan = planned("register", load_system("redis")(), dir(RedisClient))

    names = [checker.name for checker in plan.test.checkers]
    assert {"linearizable", "availability", "stats", "errors", "log"} <= {*names}
    assert plan.aside == ("durability", "agreement", "restart loop", "liveness")
    assert not {*plan.aside} & {*names}


def test_the_promise_of_a_system_is_what_is_checked() -> None:
    """PostgreSQL promises snapshot isolation for repeatable read."""
    system = load_system("postgresql")(isolation="repeatable read")

    assert planned("append", system, ("txn",)).promise == "snapshot-isolation"


def test_an_impossible_fault_is_refused_with_those_that_are_possible() -> None:
    """Other programs have no crash points, and one node has no partitions."""
    scenario = Scenario(workload="set", system="redis", nodes=1, nemesis=["partition"])

    with pytest.raises(UserMistake, match=r"two nodes or more; redis with 1 node can have: .*kill"):
        check_faults(scenario)


def test_an_option_belongs_to_the_system_or_the_workload() -> None:
    """Options of the reference cluster are refused for others."""
    kind = load_system("redis")
    options = {"appendfsync": "no", "read_percent": 5}

    assert system_with_options(kind, Scenario(workload="set", options=options)).options == {
        "appendfsync": "no",
        "rewrite_at": "64mb",
        "aof_load_truncated": "yes",
    }
    with pytest.raises(UserMistake, match="option durability is for the reference cluster"):
        system_with_options(kind, Scenario(workload="set", options={"durability": "data"}))


@pytest.mark.parametrize(("broken", "valid"), [("n1", False), ("n2", True)])
def test_a_logged_error_is_a_finding_unless_the_disk_was_broken(broken: str, valid: bool) -> None:
    """A program may panic when its disk fails."""
    trace = [
        Fault(node=broken, incarnation=0, action="disk-eio", target=broken),
        Logged(node="n2", incarnation=1, line="panic: lost my log"),
    ]
    run = Run(nodes=("n1", "n2"), history=[], trace=trace, options={}, final_state={})

    verdict = LoggedErrors().check(run)

    assert verdict.valid is valid
    assert [found["what"] for found in verdict.evidence] == ["n2 logged: panic: lost my log"] * (
        not valid
    )


def test_the_worlds_of_a_system_are_checked_before_the_start() -> None:
    """A system runs in every world, and only containers have an image."""
    redis = Scenario(
        workload="set", system="redis", nodes=1, world="docker", options={"image": "redis:7"}
    )
    check_system(redis)
    with pytest.raises(UserMistake, match="option image needs --world docker"):
        check_system(msgspec.structs.replace(redis, world="local"))
    check_system(msgspec.structs.replace(redis, world="sim", options={}))


@pytest.mark.parametrize(
    "fault",
    [
        {"f": "kill", "targets": ["leader"], "when": {"kind": "at", "time_s": 1.0}},
        {"f": "kill", "targets": ["n1"], "when": {"kind": "event", "event": "leader-changed"}},
    ],
)
def test_a_fault_needs_a_system_that_tells_who_leads(fault: dict[str, Any]) -> None:
    """It would hit some node, and a pass would mean nothing."""
    etcd = msgspec.convert(
        {"workload": "set", "system": "etcd", "nodes": 3, "world": "local", "faults": [fault]},
        Scenario,
    )

    check_system(etcd)
    with pytest.raises(UserMistake, match=r"rabbitmq does not tell who leads: .* leader\(nodes\)"):
        check_system(msgspec.structs.replace(etcd, system="rabbitmq"))
