"""The events around a finding are those that explain it."""

from __future__ import annotations

from typing import Any

from reprise.cluster.trace import (
    Appended,
    Applied,
    Event,
    Fault,
    Halted,
    ReadAnswered,
    RoleChanged,
    Started,
    Stopped,
    VersionStarted,
    VoteDecided,
    WorkLost,
)
from reprise.harness.history.operation import Operation
from reprise.reports.findings import FindingContext, cards
from reprise.reports.story import story

MS = 1_000_000


def at(kind: Any, ms: int, node: str = "n1", incarnation: int = 1, **fields: Any) -> Any:
    return kind(at_ns=ms * MS, node=node, incarnation=incarnation, **fields)


def started(ms: int, node: str, incarnation: int, last_index: int = 0) -> Started:
    return at(
        Started,
        ms,
        node,
        incarnation,
        have=0,
        snapshot_index=0,
        restored=False,
        last_index=last_index,
        commit=0,
        row_horizon=0,
        torn_bytes=0,
    )


def role(ms: int, node: str, name: str, term: int) -> RoleChanged:
    return at(RoleChanged, ms, node, role=name, term=term, last_index=0, last_term=0)


def vote(ms: int, node: str, candidate: str, term: int) -> VoteDecided:
    return at(
        VoteDecided,
        ms,
        node,
        candidate=candidate,
        term=term,
        pre=False,
        granted=True,
        reason="",
        voted_for="",
        last_index=9,
        last_term=1,
        candidate_index=3,
        candidate_term=1,
    )


def fault(ms: int, action: str, target: str = "") -> Fault:
    return at(Fault, ms, "", 0, action=action, target=target)


def reported(found: dict[str, Any], trace: list[Event]) -> list[Event]:
    return story(found, found["time_ns"], trace)


def test_an_upgrade_before_the_finding_belongs_to_it():
    """Of all nodes, unless the finding names one; the version at the start of the run does not."""
    first = [at(VersionStarted, 0, node, version="1") for node in ("n1", "n2")]
    upgrades = [at(VersionStarted, ms, f"n{ms}", version="2") for ms in (1, 2)]

    assert reported({"time_ns": 5 * MS}, [*first, *upgrades]) == upgrades
    assert reported({"node": "n2", "time_ns": 5 * MS}, [*first, *upgrades]) == upgrades[1:]


def test_a_healed_partition_is_left_out():
    """Only faults that were in force at the finding had to do with it."""
    old, healed, new = (
        fault(1, "cut", "n1>n2 n2>n1"),
        fault(2, "heal"),
        fault(5, "cut", "n1>n3 n3>n1"),
    )
    later = fault(9, "heal")
    assert reported({"node": "n1", "time_ns": 7 * MS}, [old, healed, new, later]) == [new]


def test_a_fault_of_the_leader_belongs_to_an_answer_of_another_node():
    """Another system's node may ask its leader. One that has just ended may have made it answer
    late.
    """
    led = role(1, "n1", "leader", 0)
    paused, resumed = fault(2, "pause", "n1"), fault(6, "resume", "n1")

    assert reported({"node": "n3", "time_ns": 7 * MS}, [led, paused, resumed]) == [paused, resumed]
    assert reported({"node": "n3", "time_ns": 5000 * MS}, [led, paused]) == [paused]


def test_the_last_restart_is_always_reported():
    """However long ago it was, with the way in which the process had ended."""
    end = at(Stopped, 10, cause="power", exit_code=-9)
    again = started(20, "n1", 2)
    trace = [started(0, "n1", 1), end, again, role(30, "n1", "follower", 3)]
    assert reported({"node": "n1", "time_ns": 90_000 * MS}, trace)[-3:] == trace[1:]


def test_an_election_names_every_voter():
    """A voter that restarted between two votes of one term is told with its restart."""
    trace = [
        role(1, "n2", "candidate", 5),
        vote(2, "n3", "n2", 5),
        at(Stopped, 3, "n3", cause="kill", exit_code=-9),
        started(4, "n3", 2),
        role(5, "n1", "candidate", 5),
        vote(6, "n3", "n1", 5),
        role(7, "n1", "leader", 5),
        vote(8, "n2", "n3", 6),
    ]
    assert reported({"node": "n1", "time_ns": 7 * MS}, trace) == trace[:-1]


def test_a_node_that_restarted_without_the_entry_is_reported():
    """An entry that was acknowledged and is gone after a restart explains its loss."""
    wrote = at(Appended, 1, "n2", entries=((4, 1, b""),), durable=False)
    without = started(3, "n2", 2, last_index=3)
    trace = [wrote, without, role(5, "n1", "leader", 2)]
    assert reported({"node": "n1", "index": 4, "time_ns": 6 * MS}, trace) == trace


def test_the_contradicting_read_says_how_the_node_stood():
    """Role, term, applied index and read index of the node are on the card."""
    answer = at(
        ReadAnswered, 8, "n2", request=1, keys=("x",), index=46, applied=47, role="leader", term=3
    )
    read = {
        "f": "read",
        "type": "ok",
        "value": 1,
        "node": "n2",
        "process": 4,
        "invoked_ns": 7 * MS,
        "completed_ns": 9 * MS,
    }
    found = {
        "checker": "linearizable",
        "what": "no order",
        "summary": "n2 answered with 1",
        "node": "n2",
        "time_ns": 9 * MS,
        "contradicts": 0,
        "operations": [read],
    }
    [card] = cards([found], FindingContext(history=[], trace=[answer]))
    assert card.more == [
        ("answered as", "leader of term 3"),
        ("applied index", "47"),
        ("read index", "46"),
    ]
    assert (card.what, card.lines[-1].offset) == ("n2 answered with 1", "±0 ns")


def test_a_cycle_of_transactions_is_drawn():
    """A run's page has the picture that the page of a check has."""
    steps = [
        {"from": "T1", "to": "T2", "type": "wr", "key": "x"},
        {"from": "T2", "to": "T1", "type": "rw", "key": "y"},
    ]
    operations = [{"name": name, "value": [["r", "x", 1]]} for name in ("T1", "T2")]
    [card] = cards(
        [{"what": "G-single", "steps": steps, "operations": operations}],
        FindingContext(history=[Operation(f="txn")], trace=[]),
    )
    assert card.pictures[0].startswith("<svg")
    assert "A cycle of 2 transactions" in card.pictures[0]


def test_rows_that_differ_are_shown():
    """A finding about two states shows key, both values and who wrote them."""
    row = {"key": "set", "expected": [1, 2], "actual": [1], "expected_entry": 9, "actual_entry": 8}
    [card] = cards([{"what": "differs", "rows": [row]}], FindingContext(history=[], trace=[]))
    assert [(row.key, row.expected, row.actual, row.actual_entry) for row in card.rows] == [
        ("set", "[1,2]", "[1]", 8)
    ]


def test_a_halt_is_an_event_of_its_entry():
    """The node that halted at the entry is told."""
    halt = at(Halted, 3, "n2", index=4, opcode=3, error_class="X", message="")
    assert reported({"node": "n1", "index": 4, "time_ns": 3 * MS}, [halt]) == [halt]


def test_a_lost_element_is_shown_without_what_ran_beside_it():
    """The add of another element at the same time is no operation of the finding."""
    history = [
        Operation(index=0, time_ns=1 * MS, process=1, f="add", value=1),
        Operation(index=1, time_ns=2 * MS, process=2, f="add", value=2),
        Operation(index=2, time_ns=3 * MS, process=1, type="ok", f="add", value=1),
        Operation(index=3, time_ns=4 * MS, process=2, type="ok", f="add", value=2),
        Operation(index=4, time_ns=5 * MS, process=3, f="add", value=3),
        Operation(index=5, time_ns=6 * MS, process=3, type="ok", f="add", value=3),
    ]
    found = {"checker": "set", "what": "lost", "element": 1, "operations": [2], "time_ns": 9 * MS}
    [card] = cards([found], FindingContext(history=history, trace=[]))
    assert [line.text for line in card.lines] == ["invoke add 1", "ok add 1"]


def test_replicas_that_differ_say_what_they_applied_together():
    """Where the effect of an entry depends on its batch, the batches are the cause."""
    more = {"term": 1, "opcode": 0, "digest": 0, "replay": False, "decision": "kv"}
    trace = [
        at(Applied, 1, "n1", index=3, **more),
        at(Applied, 2, "n2", index=2, **more),
        at(Applied, 2, "n2", index=3, **more),
    ]
    found = {"checker": "agreement", "what": "differs", "node": "n1", "index": 3, "time_ns": 1 * MS}
    [card] = cards([found], FindingContext(history=[], trace=trace))
    assert [line.text.partition(", ")[2] for line in card.lines] == [
        "",
        "in one batch with 1 other",
    ]


def test_the_power_loss_that_took_an_element_is_reported():
    """A lost element is explained by the crashes before the first read without it, not by later
    ones.
    """

    def stopped(ms: int, incarnation: int, cause: str) -> Stopped:
        return at(Stopped, ms, incarnation=incarnation, cause=cause, exit_code=-9)

    calls = [
        (0, "add", 4, 4),
        (1, "add", 5, 5),
        (1, "read", [4, 5], 6),
        (2, "read", [5], 20),
        (3, "read", [5], 60),
    ]
    history = [
        Operation(
            process=process, type=kind, f=f, value=value, time_ns=(ms - begin) * MS, node="n1"
        )
        for process, f, value, ms in calls
        for kind, begin in (("invoke", 1), ("ok", 0))
    ]
    trace = [
        started(0, "n1", 1),
        stopped(2, 1, "kill"),
        started(3, "n1", 2),
        stopped(8, 2, "power"),
        at(WorkLost, 8, incarnation=2, files=(("log", 0, 3217),), names=("log",)),
        started(9, "n1", 3),
        stopped(10, 3, "kill"),
        started(11, "n1", 4),
        stopped(30, 4, "kill"),
        started(31, "n1", 5),
    ]
    found = {
        "checker": "set",
        "invariant": "I22",
        "what": "lost",
        "element": 4,
        "operations": [1, 5, 9],
        "time_ns": 60 * MS,
    }

    (card,) = cards([found], FindingContext(history=history, trace=trace))

    reported = [(line.at_us // 1000, line.text) for line in card.lines if line.who == "n1"]
    assert (8, "power lost") in reported
    assert (8, "lost all or part of what it had not fsynced: bytes 0 to 3,217 of log") in reported
    assert card.sentences == ["At the power loss, changes of log were not fsynced."]
    assert not card.crashes, "nothing has shown that the loss needs the power loss"
    assert (10, "process killed") in reported
    assert max(reported) == (11, "started (start 4), after 1 ms down")
    assert (card.at_us, card.lines[-1].at_us) == (20_000, 20_000)


def test_crashes_after_an_item_was_enqueued_are_reported():
    """An item that no client ever got names no read, so that every later crash may have
    taken it.
    """
    history = [
        Operation(process=0, type=kind, f="enqueue", value=1, time_ns=ms * MS)
        for kind, ms in (("invoke", 1), ("ok", 2), ("invoke", 50))
    ]
    trace = [started(0, "n1", 1), at(Stopped, 8, cause="power", exit_code=-9), started(9, "n1", 2)]
    found = {
        "checker": "queue",
        "invariant": "lost",
        "what": "lost",
        "element": 1,
        "operations": [1],
    }

    (card,) = cards([found], FindingContext(history=history, trace=trace))

    assert [line.text for line in card.lines if line.who == "n1"] == [
        "power lost",
        "started (start 2), after 1 ms down",
    ]
