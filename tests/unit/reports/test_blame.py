"""A headline blames a fault only with evidence, and each armed crash has a stack or a reason."""

import pytest

from reprise.cluster.trace import Stopped
from reprise.commands.campaign.run.outcome import Finished, store_run
from reprise.commands.campaign.shrink.needed_faults import listed_faults, note_needed_faults
from reprise.commands.cli.output import finding_lines
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.armed_crashes import stacks_of_crashes
from reprise.harness.records.explanation import CrashStack, StackFrame, read_explanation
from reprise.harness.records.failure_cause import main_cause
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.harness.store import RunFolder
from reprise.reports.findings import FindingContext, cards
from reprise.reports.verdicts import headline

EARLIER = 'before this, relay-1 crashed just after the send of "COMMIT" to db-1'
READS = "add at n1, then read at n2"


def kill(at_ns: int, node: str = "n1", message: str = "") -> Stopped:
    return Stopped(
        at_ns=at_ns, node=node, incarnation=1, cause="kill", exit_code=-9, message=message
    )


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        (EARLIER, ""),
        (f"{READS}; {EARLIER}", f"; {READS}"),
        (f"{READS}, with a kill of n1, n2 and a partition in between; {EARLIER}", f"; {READS}"),
    ],
)
def test_faults_that_merely_came_earlier_are_in_no_headline(stored, shown):
    """Findings of every release have them in the field ``circumstances``."""
    found = {"checker": "set", "what": "7 is lost", "circumstances": stored}
    results = RunResult.from_json(
        {"valid": False, "checkers": {"set": {"valid": False, "evidence": [found]}}}
    )

    shown_cards = cards([found], FindingContext(history=[], trace=[]))

    assert headline(results, shown_cards, 1, []) == f"7 is lost{shown}."
    assert finding_lines(results) == [f"  ! set: 7 is lost{shown}"]


def test_only_faults_that_shrinking_could_leave_out_are_needed():
    """Neither a random fault is, nor a restart at the end of the run."""
    exact = Scenario(workload="set", faults=[ExactFault(f="kill", when=At(time_s=0))])
    history = [Operation(index=0, time_ns=5, process=NEMESIS, type="info", f="kill")]
    trace = [kill(2, "worker-1"), kill(9, "db-1")]

    assert listed_faults(exact, history, trace) == ["the kill of worker-1"]
    assert listed_faults(Scenario(workload="set"), history, trace) == []


def test_a_crash_never_gets_the_stack_of_another():
    """Here only the second of three armed calls was seen."""
    trace = [kill(10, message="at a"), kill(15), kill(20, message="at b"), kill(30, message="at c")]
    taken = [CrashStack(node="n1", time_ns=19, frames=(StackFrame(function="b"),))]

    stacks = stacks_of_crashes(RunResult(world="sim"), trace, taken)

    found = [(stack.time_ns, bool(stack.frames), bool(stack.why_missing)) for stack in stacks]
    assert found == [(10, False, True), (20, True, False), (30, False, True)]


@pytest.mark.parametrize(("world", "advice"), [("local", "--world sim"), ("sim", "replay the run")])
def test_a_run_without_stacks_says_how_to_get_them(world, advice):
    """It ran in real time, or the budget ended before its confirmation."""
    [stack] = stacks_of_crashes(RunResult(world=world), [kill(10, message="at a")], None)

    assert advice in stack.why_missing


@pytest.mark.parametrize("is_complete", [True, False])
def test_shrinking_that_ran_out_of_time_blames_no_fault(tmp_path, is_complete):
    """It has not tried to do without each fault that is left."""
    exact = Scenario(workload="set", faults=[ExactFault(f="kill", when=At(time_s=0))])
    history = [Operation(index=0, time_ns=5, process=NEMESIS, type="info", f="kill")]
    results = RunResult.from_json(
        {"valid": False, "checkers": {"set": {"valid": False, "evidence": [{"what": "x"}]}}}
    )
    finished = Finished(scenario=exact, results=results, history=history, trace=[kill(2)], draws={})
    store_run(finished, RunFolder(tmp_path))

    note_needed_faults(RunFolder(tmp_path), exact, main_cause(results), is_complete=is_complete)

    assert read_explanation(tmp_path).needed_faults == (("the kill of n1",) if is_complete else ())
