"""The checker of the workload ``repeat``, on histories that are written out."""

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Restored, Started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.objects.repeated_requests import RepeatedRequests
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.restores import across_restores
from reprise.harness.history.operation import NEMESIS, Operation

FIRST, SECOND = 71, 72
"""The requests of one session."""
HEALED = (CATCH_UP, None, None)
TESTED = [("add", 91, 9), ("repeat", 91, 9)]


def run_of(*calls, trace=()):
    """A call has a name, an argument, and its answer or ``fail`` or ``info``. Each takes 10 ns."""
    events, process = [], 0
    for number, (f, argument, answer) in enumerate(calls):
        begun = Operation(time_ns=10 * number, process=process, f=f, value=argument)
        if f == CATCH_UP:
            events += [replace(begun, process=NEMESIS, type="info")] * 2
        elif answer in ("fail", "info"):
            events += [begun, replace(begun, type=answer, error="expired")]
            process += answer == "info"
        else:
            value = answer if f == "read" else {"element": argument, "answer": answer}
            events += [begun, replace(begun, time_ns=10 * number + 1, type="ok", value=value)]
    history = [replace(event, index=index) for index, event in enumerate(events)]
    return Run(nodes=("n1",), history=history, trace=trace, options={}, final_state={})


@pytest.mark.parametrize(
    ("calls", "held", "rules"),
    [
        ([("add", FIRST, 1), ("repeat", FIRST, 1)], [FIRST], []),
        ([("add", FIRST, "info"), ("repeat", FIRST, 2)], [FIRST, FIRST], ["twice"]),
        ([("add", FIRST, 1), ("repeat", FIRST, 2)], [FIRST], ["other-answer"]),
        ([("add", FIRST, "info"), ("repeat", FIRST, 1)], [], ["lost"]),
        ([("add", FIRST, 1), ("repeat", FIRST, "fail")], [], ["lost"]),
        ([("add", FIRST, "fail"), ("repeat", FIRST, "fail")], [FIRST], ["invented"]),
        ([("add", FIRST, "info"), ("repeat", FIRST, "fail")], [FIRST], []),
        ([("add", FIRST, "info"), ("repeat", FIRST, "fail")], [], []),
        ([("add", FIRST, 1), ("read", None, [])], [FIRST], []),
        ([("add", FIRST, 1), ("add", SECOND, 2), ("repeat", FIRST, 2)], [FIRST, SECOND], []),
        ([("add", FIRST, "info"), ("add", SECOND, 1), ("repeat", FIRST, 1)], [SECOND], []),
        ([("add", FIRST, 1), ("add", SECOND, "info"), ("repeat", FIRST, 2)], [FIRST], []),
        (
            [("add", FIRST, 1), ("add", SECOND, "fail"), ("repeat", FIRST, 2)],
            [FIRST],
            ["other-answer"],
        ),
        (
            [("add", FIRST, 1), ("add", SECOND, 2), ("repeat", FIRST, 3)],
            [FIRST, SECOND, FIRST],
            ["twice"],
        ),
    ],
)
def test_each_request_has_one_effect_and_one_answer(calls, held, rules):
    """A refusal says nothing about other copies, nor does the answer to an outdated request."""
    verdict = RepeatedRequests().check(run_of(*TESTED, *calls, HEALED, ("read", None, [91, *held])))

    assert [found["invariant"] for found in verdict.evidence] == rules
    assert verdict.valid is (not rules)


def test_a_last_repeat_does_not_hide_a_loss():
    """A store that has lost a request with its id takes the repeat for a new one."""
    ending = [HEALED, ("read", None, []), ("repeat", FIRST, None), ("read", None, [FIRST])]

    [found] = RepeatedRequests().check(run_of(("add", FIRST, None), *ending)).evidence

    assert found["what"] == "request 1 of session 7, which adds 71, was acknowledged, but is lost"


@pytest.mark.parametrize(
    "calls",
    [
        [("add", FIRST, 1), HEALED, ("read", None, [FIRST])],
        [("add", FIRST, 1), ("repeat", FIRST, "fail"), HEALED, ("read", None, [FIRST])],
        [("add", FIRST, "info"), ("repeat", FIRST, 1), HEALED, ("read", None, [FIRST])],
        [("add", FIRST, 1), HEALED, ("read", None, [FIRST]), ("repeat", FIRST, 1)],
    ],
    ids=["none", "refused", "perhaps the first to arrive", "not read back"],
)
def test_a_run_without_a_tested_repeat_is_unknown(calls):
    """None of these repeats could have shown a second effect for certain."""
    verdict = RepeatedRequests().check(run_of(*calls))

    assert (verdict.valid, verdict.facts["repeats_tested"]) == ("unknown", 0)


def test_repeats_are_counted_by_what_they_prove():
    """A read can show that a request of unknown outcome has taken effect."""
    calls = [*TESTED, ("add", FIRST, "info"), ("read", None, [91, FIRST]), ("add", 81, "info")]
    calls += [("repeat", FIRST, 1), ("repeat", 81, 2), HEALED, ("read", None, [91, FIRST, 81])]
    disk = {"have": 0, "snapshot_index": 0, "restored": False, "last_index": 0, "commit": 0}
    restart = Started(at_ns=45, node="n1", incarnation=2, row_horizon=0, torn_bytes=0, **disk)

    facts = RepeatedRequests().check(run_of(*calls, trace=[restart])).facts

    assert facts == {"repeats_tested": 2, "repeats_after_restarts": 1, "repeats_of_unknown": 1}


@pytest.mark.parametrize(("applied_ns", "valid"), [(15, True), (25, False)])
def test_a_restore_takes_back_an_id_only_with_its_request(applied_ns, valid):
    """A request that came after the backup is new to the restored store."""
    calls = [*TESTED, ("add", FIRST, 1), ("read", None, [91, FIRST]), ("repeat", FIRST, 2)]
    times = {"applied_ns": applied_ns, "began_ns": 33, "at_ns": 36}
    trace = [Restored(node="n1", incarnation=1, saved_at="n1", **times)]
    run = run_of(*calls, HEALED, ("read", None, [91, FIRST]), trace=trace)

    assert across_restores(RepeatedRequests()).check(run).valid is valid
