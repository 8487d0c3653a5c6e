"""One bug is one cause, two bugs are two, and wrong data comes first."""

import io

import pytest
from cheating_store import Data, Store, run_store
from memory_system import InMemory
from msgspec.structs import replace

from reprise.cluster.systems.system import System
from reprise.cluster.trace import Logged, Stopped
from reprise.cluster.worlds.system.log_search import find_matches, first_of_each_error
from reprise.cluster.worlds.system.node import started
from reprise.commands.campaign.systems.services import excusing_exits
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, capped, finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.cause_groups import signatures_in
from reprise.harness.records.failure_cause import Cause, causes_of, fails_for, other_causes
from reprise.harness.runner.timeouts import RecoveryLimits
from reprise.harness.verdict import judge, results
from reprise.workloads.on_systems import node_checkers

END_NS = 100
TORN = "cannot start: torn record at byte {}"


class Finds:
    """A checker with one finding."""

    def __init__(self, promise, **fields):
        self.name, self.traits, self.fields = promise, Traits(promise=promise), fields

    def check(self, run):
        found = finding(self.name, "rule", "it broke", time_ns=END_NS, **self.fields)
        return Verdict(valid=False, evidence=[found])


def cause_texts(found):
    return [signature.stored for signature in signatures_in(found)]


def lives(*endings, node="n1", exit_code=1):
    """A start and an end for each of `endings`: a fault, or the message of an exit."""
    for number, ending in enumerate(endings, 1):
        yield replace(started(node, number), at_ns=10 * number)
        cause = ending if ending in ("kill", "power", "stop") else "error"
        at = {"at_ns": 10 * number + 5, "node": node, "incarnation": number}
        yield Stopped(**at, cause=cause, exit_code=exit_code, message=ending)


def logged(text):
    matches = find_matches(io.BytesIO(text.encode()), len(text), System.log_errors)
    return [
        Logged(at_ns=15, node="n1", incarnation=1, line=line, error=error)
        for line, error, _ in first_of_each_error(matches, 20)
    ]


def judged(trace, *more, behind=(), may_exit=False):
    wait = Operation(process=NEMESIS, type="info", f="catch-up", time_ns=END_NS)
    history = [wait, replace(wait, value={"behind": dict.fromkeys(behind, "it is down")})]
    run = Run(nodes=("n1", "db"), history=history, trace=[*trace], options={}, final_state={})
    checkers = [*node_checkers(RecoveryLimits(1, 1)), *more]
    if may_exit:
        checkers = excusing_exits(checkers, InMemory(), 1)
    return results(judge(checkers, run, stimuli={}, harness_facts={}))


def checkers_of(found):
    return [cause.checker for cause in causes_of(found)]


@pytest.mark.parametrize(("fault", "node"), [("kill", "n1"), ("power", "db")])
@pytest.mark.parametrize("last", [(), ("stop",)])
def test_a_refusal_to_start_is_one_cause_with_all_that_follows(fault, node, last):
    """It is the same after any fault and on any node, also if the run ends during a start."""
    trace = lives(fault, TORN.format(72), TORN.format(f"144 {node}"), *last, node=node)

    found = judged(trace, Finds("progress"), behind=["n1", "db"])

    assert causes_of(found) == [Cause("errors", "L1", message=TORN.format("N"))]
    assert {finding["checker"] for finding in found.evidence} == {"errors", "rejoin", "progress"}


def test_a_program_that_may_exit_has_its_refusal_in_the_signature_too():
    """A panic that it has survived before does not explain that."""
    trace = [*lives("kill", TORN.format(1)), *logged("panic: nil map")]

    found = judged(trace, Finds("progress"), behind=["n1"], may_exit=True)

    assert [cause.message for cause in causes_of(found)] == ["panic: nil map", TORN.format("N")]


def test_a_start_that_hangs_after_one_exit_is_a_cause_of_its_own():
    """The exit does not keep the node down."""
    assert checkers_of(judged(lives("boom", "stop"), behind=["n1"])) == ["errors", "rejoin"]


def test_an_exit_that_is_over_does_not_explain_why_nothing_serves():
    """The node is back."""
    assert checkers_of(judged(lives("boom", "stop"), Finds("progress"))) == ["errors", "progress"]


def test_a_node_that_is_down_does_not_explain_the_trouble_of_another():
    """The system serves without it."""
    assert checkers_of(judged(lives("boom"), behind=["n1", "db"])) == ["errors", "rejoin"]
    assert checkers_of(judged(lives("boom"), Finds("progress", node="db")))[1:] == ["progress"]


def test_wrong_data_comes_first_and_is_never_a_consequence():
    """The headline has the main cause, although the exit came earlier."""
    found = judged(lives("boom"), Finds("data", node="n1"), behind=["n1"])

    assert checkers_of(found) == ["data", "errors"]
    assert found.evidence[0]["checker"] == "data"


def test_a_panic_that_ends_its_node_is_one_cause_and_an_earlier_one_is_another():
    """The log has both, and what the fatal one has set off."""
    log = logged("panic: nil map\npanic: bad page 7\npanic: lock is poisoned")

    found = judged([*lives("panic: bad page 7", "stop"), *log])

    assert cause_texts(found) == ["errors: L1 (panic: bad page N)", "log: L1 (panic: nil map)"]


def test_a_flood_of_one_panic_hides_no_other():
    """Rust has the message in the next line."""
    panic = "thread 'w' panicked at src/db.rs:1:2:\n{}\n"
    log = "".join(panic.format(f"slot {n} is empty") for n in range(500)) + panic.format("overflow")

    first, second = causes_of(judged(logged(log)))

    assert "slot N is empty" in first.message
    assert "overflow" in second.message


@pytest.mark.parametrize("exit_code", [-11, 139])
def test_a_silent_crash_is_known_by_its_signal(exit_code):
    """What the program had last logged is chance."""
    found = judged(lives("accepted a client", "wrote a checkpoint", exit_code=exit_code))

    assert cause_texts(found) == ["errors: L1 (ended by SIGSEGV)"]


def test_the_limit_of_findings_drops_no_cause():
    """The rare one is the last."""
    evidence = [
        finding("set", "rule", "", message=message) for message in ["lost"] * 300 + ["duplicated"]
    ]

    assert capped(evidence) == [*evidence[: EVIDENCE_MAX - 1], evidence[-1]]


class LosesOne(Data):
    """Drops one element."""

    def elements(self):
        return super().elements()[1:]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "habit", "data", "message"),
    [
        ("set", "honest", LosesOne, "lost"),
        ("set", "twice", Data, "duplicated"),
        ("set", "invents", Data, "unexpected"),
        ("counter", "twice", Data, "too high"),
        ("counter", "idle", Data, "too low"),
    ],
)
def test_the_anomaly_is_precise(workload, habit, data, message):
    """Lost is not duplicated."""
    found = results(run_store(Store(habit, data), workload)[0])

    assert [cause.message for cause in causes_of(found)] == [message]


def test_a_run_fails_alike_only_with_the_same_message():
    """The cause of an earlier release has none, and takes any."""
    found = judged([], Finds("data", message="lost"))
    same, other, old = (Cause("data", "rule", message=message) for message in ("lost", "stale", ""))

    assert [fails_for(cause, found, []) for cause in (same, other, old)] == [True, False, True]
    assert [other_causes(cause, found) for cause in (same, other)] == [[], ["data: rule (lost)"]]
    assert not fails_for(Cause("data", "other rule"), found, [])
    assert not fails_for(Cause("other checker", "rule"), found, [])


def test_a_crash_point_is_kept_by_shrinking_but_is_no_part_of_the_signature():
    """One bug shows after many crashes."""
    found, elsewhere = judged([], Finds("data", crash_point="a")), Cause("data", "rule", "b")

    assert (cause_texts(found), other_causes(elsewhere, found)) == (["data: rule"], [])
    assert not fails_for(elsewhere, found, [])


def test_a_node_that_hangs_explains_why_nothing_serves():
    """Nothing explains the node, so it is a cause beside the wrong data."""
    found = judged(lives("stop"), Finds("data"), Finds("progress"), behind=["n1"])

    assert checkers_of(found) == ["data", "rejoin"]
