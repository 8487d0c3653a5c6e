"""The rules that make the verdict of a search from its runs, one by one."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from cluster.trace import Stopped
from cluster.worlds.errors import SETUP_TIMED_OUT
from commands.campaign.search import reruns
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.fact_sums import summed_facts
from commands.campaign.search.reruns import can_confirm, second_try
from commands.campaign.search.run_record import (
    COUNTED,
    CUT_OFF,
    ERROR,
    LATE,
    NOT_STARTED,
    REPLACED,
    TRIAL,
    UNCHECKED,
    RunRecord,
    result_of,
    without_results,
)
from commands.campaign.search.verdict import Demands, judge_search
from harness.checkers.acceptance import MASKED
from harness.checkers.run.cut_off import WAITED
from harness.checkers.run.episode_facts import ENTRIES_DONE
from harness.checkers.run.shared_data import DISTURBED
from harness.records.cluster_states import StateCounts
from harness.records.explanation import CrashStack
from harness.run_result import RunResult
from harness.scenario import Drawn, Scenario

SCENARIO = Scenario(workload="set", time_limit_s=1.0, drawn=Drawn(kind="episodes"))
OUTCOMES = {
    "valid": {"valid": True, "evidence": []},
    "invalid": {"valid": False, "evidence": [{"what": "lost", "workload": "set"}]},
    "too little": {"valid": "unknown", "evidence": [{"what": "no read"}]},
    "obstructed": {"valid": "unknown", "evidence": [{"what": "refused", "blocks_pass": True}]},
}


def seed(valid=True, facts=None, **more):  # noqa: FBT002 - as in a record
    return RunRecord(0, valid, "", facts or {}, 0.0, **more)


def result(outcome, attempt, *, shared=False, is_cut_off=False):
    checkers = {
        "set": OUTCOMES[outcome],
        **({"budget": OUTCOMES["too little"]} if is_cut_off else {}),
    }
    facts = {DISTURBED: ["set"] if shared else []}
    fields = {**OUTCOMES[outcome], "checkers": checkers, "facts": facts, "fingerprint": "ab"}
    return result_of(attempt, RunResult.of(fields))


@pytest.mark.parametrize(
    ("others", "valid"),
    [
        ([seed("unknown")], True),
        ([seed("unknown")] * 2, "unknown"),
        ([seed("unknown", state=REPLACED), seed("unknown", state=CUT_OFF)], True),
        ([seed("unknown", blocks_pass=True)], "unknown"),
        ([seed("unknown", waited_s=60.0), seed(first_start_s=0.1)], "unknown"),
        ([seed("unknown", state=NOT_STARTED)], "unknown"),
        ([seed("unknown", state=ERROR)], "unknown"),
        ([seed(False, state=TRIAL)], True),
        ([seed("unknown", blocks_pass=True), seed(False, state=LATE)], False),
    ],
)
def test_one_seed_in_a_hundred_may_prove_nothing_and_no_other_run_is_outvoted(others, valid):
    """There are 99 valid seeds beside them."""
    assert judge_search([seed()] * 99 + others, Demands(), 1.0).valid == valid


@pytest.mark.parametrize(
    ("demands", "enough"),
    [
        (Demands(guarantees={"replays": "replays are no-ops"}), {"replays": 1}),
        (Demands(facts={"replays": 2}), {"replays": {"a": 1, "b": 1}}),
        (Demands(kinds_of_fault=["kill", "pause"]), {"kills": 1}),
        (Demands(kinds_of_fault=["kill"]), {"crash_points_hit": {"a": 1}}),
    ],
)
def test_a_pass_needs_what_was_demanded_of_some_seed(demands, enough):
    """Valid seeds are not enough."""
    assert judge_search([seed()], demands, 1.0).valid == "unknown"
    assert judge_search([seed(), seed(facts=enough)], demands, 1.0).valid is True


@pytest.mark.parametrize(("seeds", "budget"), [(1, "13m"), (100, "2m")])
def test_a_thin_pass_advises_at_least_twice_the_time(seeds, budget):
    """It names the faults that have not struck."""
    demands = Demands(kinds_of_fault=["kill", "pause"])

    verdict = judge_search([seed(facts={"kills": 1})] * seeds, demands, 60.0)

    assert verdict.thin == {"missing": ["pause"], "budget": budget}


def test_facts_of_any_form_are_summed_as_far_as_they_count():
    """A user's fact may change its form from run to run."""
    first, second = {"a": 1, "b": {"x": 1}, "c": None}, {"a": {"x": 2}, "b": {"x": 2}, "c": "text"}

    assert summed_facts([seed(facts=first), seed(facts=second)]) == {"a": 3, "b": {"x": 3}}


@pytest.mark.parametrize("outcome", OUTCOMES)
@pytest.mark.parametrize("shared", [False, True])
def test_a_trial_counts_against_the_program_unless_shared_data_excuses_it(outcome, shared):
    """Shared data excuses no seed."""
    is_bad = outcome in ("invalid", "obstructed")
    counts = is_bad and not shared

    trial, other = (result(outcome, Attempt(n, SCENARIO), shared=shared).record for n in (-1, 0))

    assert (trial.state, trial.is_finding) == (COUNTED if counts else TRIAL, counts)
    assert ("share keys" in trial.what) is (shared and outcome != "valid")
    assert (other.state, other.is_finding, other.what) == (COUNTED, is_bad, "")


@pytest.mark.parametrize("outcome", ["invalid", "obstructed", "too little"])
def test_a_run_that_was_cut_off_counts_if_it_has_found_something(outcome):
    """It cannot be run again in the same way."""
    cut = result(outcome, Attempt(0, SCENARIO), is_cut_off=True)

    assert cut.record.state == (CUT_OFF if outcome == "too little" else COUNTED)
    assert not can_confirm(cut, 100.0)
    assert without_results(cut.attempt, UNCHECKED, "").record.cause == "budget: unknown"


def test_a_seed_runs_again_once_and_only_if_there_is_time():
    """In real time its second try is longer if that fits too, and if its length was drawn."""
    attempt = Attempt(0, replace(SCENARIO, world="local"), may_be_longer=True)
    first = replace(result("too little", attempt), took_s=5.0)
    fixed = replace(first, attempt=replace(attempt, may_be_longer=False))

    tries = [second_try(first, 100.0), second_try(first, 5.0), second_try(fixed, 100.0)]

    assert [one.scenario.time_limit_s > 1 for one in tries] == [True, False, False]
    assert [second_try(replace(first, attempt=one), 100.0) for one in tries] == [None] * 3
    assert second_try(first, 4.0) is None
    assert [can_confirm(first, left_s) for left_s in (4.0, 5.0)] == [False, True]


@pytest.mark.parametrize(("state", "valid"), [(COUNTED, "unknown"), (REPLACED, True)])
def test_runs_that_an_accepted_cause_has_stopped_weigh_only_if_they_count(state, valid):
    """The valid run has had no fault, so it cannot make up for one that has."""
    stopped = seed("unknown", {"kills": 1}, state=state, is_masked=True)

    assert judge_search([seed(), stopped], Demands(), 1.0).valid == valid


def test_one_valid_run_with_faults_makes_up_for_those_that_an_accepted_cause_has_stopped():
    """Runs without faults change nothing, on either side."""
    stopped = [seed("unknown", facts, is_masked=True) for facts in ({}, {"kills": 1})]
    runs = [*stopped, seed()]

    assert judge_search(runs, Demands(), 1.0).valid == "unknown"
    assert judge_search([*runs, seed(facts={"kills": 1})], Demands(), 1.0).valid is True


@pytest.mark.parametrize(("reasons", "waited_s"), [(["budget"], 60.0), (["budget", MASKED], 0.0)])
def test_a_wait_counts_unless_an_accepted_cause_explains_it(reasons, waited_s):
    """A long wait marks a run as stuck."""
    checkers = dict.fromkeys(reasons, OUTCOMES["too little"])
    fields = {**OUTCOMES["too little"], "checkers": checkers, "facts": {WAITED: 60.0}}

    assert result_of(Attempt(0, SCENARIO), RunResult.of(fields)).record.waited_s == waited_s


@pytest.mark.parametrize(
    ("demands", "left"),
    [
        (Demands(everyday={"short": 1.0, "long": 3.0}), {"untried": ["long"]}),
        (Demands(states=StateCounts(recordings=1, kinds=4, kinds_tried=1)), {"crash_states": True}),
    ],
)
def test_a_thin_pass_says_what_is_left_and_how_long_all_would_take(demands, left):
    """A quarter of the work has taken a minute. The advice has one minute to spare."""
    verdict = judge_search([seed(facts={ENTRIES_DONE: {"short": 1}})], demands, 60.0)

    assert verdict.thin == {"missing": [], "budget": "5m", **left}


@pytest.mark.parametrize(("state", "is_tried_again"), [(NOT_STARTED, True), (ERROR, False)])
def test_a_late_setup_gets_a_second_try_but_an_error_does_not(state, is_tried_again):
    """The error may quote the same words."""
    first = without_results(Attempt(0, SCENARIO), state, SETUP_TIMED_OUT)

    assert (second_try(first, 100.0) is not None) is is_tried_again


def test_the_confirmation_of_a_failure_returns_the_stacks_at_its_crashes(monkeypatch):
    """Each gets the time that its crash has in the trace."""
    crash = Stopped(at_ns=20, node="n1", incarnation=1, cause="kill", exit_code=-9, message="at a")
    stack = CrashStack(node="n1", time_ns=19)
    again = SimpleNamespace(results=RunResult(fingerprint="ab"), trace=[crash], stacks=[stack])
    subject = SimpleNamespace(searching=SimpleNamespace(simulate_failure=lambda *_: again))
    monkeypatch.setattr(reruns, "subject_of", lambda _: subject)

    stacks = reruns.confirm(result("invalid", Attempt(0, SCENARIO)), float("inf"))

    assert stacks == (replace(stack, time_ns=20),)
