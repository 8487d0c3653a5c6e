"""Who is blamed for a dead connection, and what that does to a finding and its signature."""

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.look import ConnectionView
from reprise.cluster.worlds.system.node import started
from reprise.cluster.worlds.system.open_connections import rows_in, view_of
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.records.explanation import StackFrame
from reprise.harness.records.stuck_nodes import SeenNode, SeenThread, telling, waits_of, with_waits

S = 1_000_000_000
LIVE = ConnectionView(peer="db-1", port=6379, quiet_since_ns=2 * S)
IDLE = replace(LIVE, is_dead=True)
ASKED = replace(IDLE, is_unanswered=True)
INCOMING = replace(IDLE, is_incoming=True)
POWER = Stopped(at_ns=3 * S, node="db-1", incarnation=1, cause="power", exit_code=-9)
ASK = StackFrame(function="ask", file="/app/worker.py", line=9, is_own=True)
ACCEPTS = SeenThread(may_accept=True)
OVERDUE = {"invariant": "done", "time_ns": 30 * S, "advice": "wait", "unsynced": ["aof"]}


def waiting(*awaited, **more):
    return SeenThread(awaited=awaited, frames=(ASK,), **more)


def node(*threads, others=()):
    connections = (*(connection for thread in threads for connection in thread.awaited), *others)
    return SeenNode(node="n1", time_ns=30 * S, threads=threads, connections=connections)


def told(found, trace=(POWER,)):
    verdict = Verdict(valid=False, evidence=[{"checker": "jobs", "what": "late", **found}])
    return with_waits(verdict, Traits(), seen=[node(waiting(ASKED))], trace=trace).evidence[0]


@pytest.mark.parametrize(
    ("seen", "is_stuck"),
    [
        pytest.param(node(waiting(ASKED), others=[LIVE]), True, id="no answer"),
        pytest.param(node(waiting(IDLE), others=[IDLE]), True, id="its only subscription"),
        pytest.param(node(waiting(INCOMING)), True, id="the only thread of a server"),
        pytest.param(node(waiting(LIVE)), False, id="alive"),
        pytest.param(node(waiting(), others=[ASKED]), False, id="nobody waits"),
        pytest.param(node(waiting(IDLE), others=[LIVE]), False, id="connected again"),
        pytest.param(node(waiting(IDLE, may_accept=True)), False, id="a pool in an event loop"),
        pytest.param(node(waiting(INCOMING), ACCEPTS), False, id="a thread for each client"),
        pytest.param(node(waiting(replace(ASKED, quiet_since_ns=30 * S))), False, id="just closed"),
    ],
)
def test_only_a_wait_that_holds_up_its_node_is_blamed(seen, is_stuck):
    """Healthy programs have dead connections too."""
    assert any(wait.is_stuck for wait in waits_of(seen, [POWER])) == is_stuck


def test_a_power_loss_is_named_only_if_it_ended_the_process_at_the_other_side():
    """A kill came first here."""
    kill = replace(POWER, at_ns=5 * S // 2, cause="kill")

    assert waits_of(node(waiting(ASKED)), [POWER])[0].power_lost_ns == 3 * S
    assert waits_of(node(waiting(ASKED)), [kill, POWER])[0].power_lost_ns is None


def test_threads_that_wait_alike_are_counted_after_the_stuck_one():
    """A pool must not push it out of sight."""
    waits = waits_of(node(*[SeenThread()] * 20, waiting(ASKED)), [POWER])

    assert [(wait.is_stuck, wait.threads) for wait in waits] == [(True, 1), (False, 20)]


def test_a_stack_without_code_of_the_user_ends_at_the_library_that_was_started():
    """Neither its parser of arguments nor its launcher tells where it waits."""
    names = ["kombu", "celery", "celery", "click", "celery"]
    frames = [StackFrame(function="f", file=f"/site-packages/{name}/a.py") for name in names]

    assert telling([*frames, replace(ASK, function="<module>")]) == frames[:2]
    assert telling([*frames[:4], replace(frames[4], function="<module>")]) == frames[:2]
    assert telling([frames[0], ASK, *frames]) == [frames[0], ASK]


@pytest.mark.parametrize(
    ("invariant", "is_advised"), [("cluster-recovers", True), ("keys-take-writes", False)]
)
def test_only_a_recovery_can_get_the_advice_to_wait_longer(invariant, is_advised):
    """Its page shows that only after progress. A stuck key has no log that could tell."""
    found = {"checker": "any", "what": "late", "invariant": invariant, "time_ns": 30 * S}
    verdict = Verdict(valid=False, evidence=[found])

    [found] = with_waits(verdict, Traits(promise="progress"), seen=[], trace=[]).evidence

    assert bool(Finding.of(found).advice) == is_advised


def test_a_finding_gets_the_place_and_loses_the_files_of_the_dependency():
    """Wrong data is no hang, and a new process tells nothing about an earlier one."""
    restart = replace(started("n1", 2), at_ns=20 * S)

    assert told(OVERDUE)["signed_message"] == "stuck in ask"
    assert "unsynced" not in told(OVERDUE)
    assert "waits" not in told({**OVERDUE, "advice": ""})
    assert "waits" not in told({**OVERDUE, "time_ns": 10 * S}, [POWER, restart])


@pytest.mark.parametrize(
    ("entries", "is_accepted"),
    [
        ([], False),
        (["jobs: done (assert x, in ask)"], True),
        (["jobs: done (assert x); after: a power loss"], True),
        (["jobs: done (assert x, in send)"], False),
    ],
)
def test_an_entry_need_not_name_the_place(entries, is_accepted):
    """So a look changes no verdict. The entry that is offered names no faults."""
    found = Finding.of(told({**OVERDUE, "signed_message": "assert x"}))
    run = Run(nodes=("n1", "db-1"), history=[], trace=[POWER], options={}, final_state={})
    verdicts = {"jobs": Verdict(valid=False, evidence=[found])}

    [sighting] = Acceptance(entries).mark(verdicts, {"jobs": Traits()}, run)

    assert sighting.is_accepted == is_accepted
    assert is_accepted or sighting.entry == "jobs: done (assert x, in ask)"


def test_a_connection_is_dead_if_the_peer_lists_no_other_end():
    """The text is that of ``ss``; a socket of IPv6 has the address in brackets."""
    worker = (
        "ESTAB 0 0 10.77.0.1:40000 10.77.0.2:6379 ino:11 sk:1 <->\n"
        "\t cubic rto:204 bytes_sent:9 bytes_received:5 lastsnd:7000 lastrcv:8000\n"
        "ESTAB 0 0 10.77.0.1:40002 10.77.0.2:6379 ino:12 sk:2 <->\n\t cubic\n"
    )
    server = (
        "LISTEN 0 511 *:6379 *:* ino:20 sk:3 <->\n\t cubic\n"
        "ESTAB 0 0 [::ffff:10.77.0.2]:6379 [::ffff:10.77.0.1]:40002 ino:21 sk:4 <->\n\t cubic\n"
    )
    rows = {"n1": rows_in(worker, 9 * S), "db-1": rows_in(server, 9 * S)}

    view = view_of("n1", [1], rows, {"n1": "10.77.0.1", "db-1": "10.77.0.2"})

    assert view.connections == {11: ASKED, 12: replace(LIVE, quiet_since_ns=9 * S)}
