"""The first finding of a checker is about the first wrong answer of the history."""

import random

import pytest
from checker_traces import history, only
from msgspec.structs import replace

from reprise.harness.check.durable_registers import DurableRegisters
from reprise.harness.check.run_checker import Linearizability, LinearizableObject
from reprise.harness.checkers.objects.counter_sums import CounterSums
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.history.operation import Operation


def in_turn(*calls):
    return history(*(f"0 {end} {call}" for call in calls for end in ("invoke", "ok")))


def wrong_at(verdict):
    found = verdict.evidence[0]
    return found["operations"][found["contradicts"]]["returned"]


def drawn_history(rng, values):
    """Three clients use two registers, which sometimes hold an old value."""
    events, pending, clients = [], {}, [0, 1, 2]
    written = {"a": [None], "b": [None]}
    for at in range(40):
        process = rng.choice(clients)
        if process in pending:
            kind = "info" if rng.random() < 0.15 else "ok"
            event = replace(pending.pop(process), type=kind)
            if kind == "info":
                clients[process % 3] += 3
        else:
            key, f, new = rng.choice("ab"), rng.choice(["read", "write", "cas"]), at % values
            old = rng.choice(written[key]) if rng.random() < 0.5 else written[key][-1]
            written[key] += [] if f == "read" else [new]
            value = [key, {"read": old, "write": new, "cas": [old, new]}[f]]
            event = pending[process] = Operation(process=process, type="invoke", f=f, value=value)
        events.append(replace(event, index=at, time_ns=at))
    return events


@pytest.mark.slow
@pytest.mark.parametrize("values", [4, 1000], ids=["repeated", "unique"])
def test_a_history_of_registers_is_right_until_the_answer_that_is_blamed(values):
    """It is invalid with that answer, and not without it."""
    checker, rng = Linearizability(), random.Random(values)
    histories = [drawn_history(rng, values) for _ in range(50)]
    invalid = [history for history in histories if checker.check(only(history)).valid is False]

    assert len(invalid) > 10
    for events in invalid:
        at = wrong_at(checker.check(only(events)))
        assert checker.check(only(events[:at])).valid is not False
        assert checker.check(only(events[: at + 1])).valid is False


@pytest.mark.parametrize("checker", [Linearizability(), DurableRegisters()])
def test_the_limit_on_findings_keeps_the_key_that_was_wrong_first(checker, monkeypatch):
    """That key was the last to be written."""
    monkeypatch.setattr("reprise.harness.check.linearizable.EVIDENCE_MAX", 1)
    events = in_turn("write [1,5]", "write [2,6]", "read [2,null]", "read [1,null]")

    assert [found["key"] for found in checker.check(only(events)).evidence] == [2]


def test_a_queue_is_blamed_for_its_first_wrong_dequeue():
    """An element overtakes another, and later one is delivered twice."""
    events = in_turn("enqueue 1", "enqueue 2", "dequeue 2", "dequeue 1", "dequeue 1")

    assert wrong_at(LinearizableObject("queue").check(only(events))) == 5


def test_a_set_is_blamed_for_the_element_that_it_lost_first():
    """That element was the last to be added."""
    events = in_turn("add 1", "add 2", "read [1,2]", "read [1]", "read []")

    assert SetFull().check(only(events)).evidence[0]["element"] == 2


def test_a_counter_is_blamed_for_its_first_step_back():
    """A later read goes further back."""
    reads = [f"0 {end} read {value}" for value in (3, 2, 0) for end in ("invoke", "ok")]
    verdict = CounterSums().check(only(history("1 invoke add 1", "2 invoke add 2", *reads)))

    assert verdict.evidence[0]["what"] == "the counter went back from 3 to 2"
