"""The rules that make the verdict of a search from its runs, one by one."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.errors import SETUP_TIMED_OUT
from reprise.commands.campaign.judge.fault_kinds import FaultDemand
from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    CRASH_STATE,
    CUT_OFF,
    ERROR,
    FAULT_ROUND,
    LATE,
    NOT_STARTED,
    RECORDING,
    REPLACED,
    TRIAL,
    UNCHECKED,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.search import reruns
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import result_of, without_results
from reprise.commands.campaign.search.reruns import can_confirm, second_try
from reprise.harness.checkers.acceptance import MASKED
from reprise.harness.checkers.run.cut_off import WAITED
from reprise.harness.checkers.run.episode_facts import PLANNED_DONE, PLANNED_IN_PART, UPGRADED
from reprise.harness.checkers.run.shared_data import DISTURBED
from reprise.harness.records.explanation import CrashStack
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Drawn, Scenario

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
    return result_of(attempt, RunResult.from_json(fields))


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
    assert judge(Goals(), [seed()] * 99 + others, 1.0).valid == valid


@pytest.mark.parametrize(
    ("goals", "enough"),
    [
        (Goals(guarantees={"replays": "replays are no-ops"}), {"replays": 1}),
        (Goals(facts={"replays": 2}), {"replays": {"a": 1, "b": 1}}),
        (Goals(kinds_of_fault=["kill", "pause"]), {"faults_struck": {"kill": 1}}),
        (Goals(kinds_of_fault=["kill"]), {"crash_points_hit": {"a": 1}}),
    ],
)
def test_a_pass_needs_what_was_demanded_of_some_seed(goals, enough):
    """Valid seeds are not enough."""
    assert judge(goals, [seed()], 1.0).valid == "unknown"
    assert judge(goals, [seed(), seed(facts=enough)], 1.0).valid is True


def test_a_pass_needs_each_kind_of_fault_that_the_system_asks_for():
    """A fault round may bring what the seeds lack, but only if it has passed."""
    goals = Goals(needed_faults=FaultDemand(("kill", "pause", "upgrade")))
    killed = seed(facts={"faults_struck": {"kill": 1}, "episodes": {UPGRADED: 1}})
    paused = {"facts": {"faults_struck": {"pause": 1}}, "state": FAULT_ROUND}

    short = judge(goals, [killed, seed("unknown", **paused)], 10.0)

    assert (short.valid, short.is_too_short) == ("unknown", True)
    assert short.reasons == [
        "no run with these faults has passed: pause; search longer (--budget 3m)"
    ]
    assert judge(goals, [killed, seed(**paused)], 10.0).valid is True


def test_a_fault_that_never_has_an_effect_is_missed_unless_it_is_only_a_default():
    """More time is no remedy, so the reason says what is."""
    seeds = [seed(facts={"faults_struck": {"kill": 1}, "faults_without_effect": {"cut": 2}})]
    stated, default = (FaultDemand(("kill", "partition"), is_default) for is_default in (0, 1))

    verdict = judge(Goals(needed_faults=stated), seeds, 1.0)

    assert (verdict.valid, verdict.is_too_short) == ("unknown", False)
    assert "leave them out of its `faults`" in verdict.reasons[0]
    assert judge(Goals(needed_faults=default), seeds, 1.0).valid is True


def test_a_disk_that_was_only_slow_has_not_failed():
    """Its nemesis has fired all the same."""
    facts = {"faults_struck": {"disk-slow": 1}, "named_faults": {"disk": 1}}

    verdict = judge(Goals(needed_faults=FaultDemand(("disk",))), [seed(facts=facts)], 1.0)

    assert verdict.valid == "unknown"


def test_a_planned_fault_with_a_missed_round_is_not_covered():
    """Another try of it in the same run may have had all rounds."""
    facts = {PLANNED_DONE: {"a": 1, "b": 2, "c": 1}, PLANNED_IN_PART: {"a": 1, "b": 1}}

    assert seed(facts=facts).covered == ("b", "c")


NEVER_CALLED = {"shop_kinds_unanswered": {"buy": {"`buy` was never called; search longer": 1}}}
REFUSED = {"shop_kinds_unanswered": {"buy": {"`buy` never got an answer; try --budget": 1}}}


@pytest.mark.parametrize(
    ("goals", "seeds", "is_too_short"),
    [
        (Goals(untested_workloads=["set"]), [seed()], True),
        (Goals(guarantees={"replays": "replays are no-ops"}), [seed()], True),
        (Goals(), [seed(facts=NEVER_CALLED)], True),
        (Goals(), [seed(facts=REFUSED)], False),
        (Goals(untested_workloads=["set"]), [seed(facts=REFUSED)], False),
        (Goals(untested_workloads=["set"], wanted=[Goal("a", if_missing="why")]), [seed()], False),
        (Goals(untested_workloads=["set"]), [seed(), seed("unknown")], False),
        (Goals(), [], False),
    ],
)
def test_a_search_is_too_short_only_if_time_is_all_that_it_lacks(goals, seeds, is_too_short):
    """A guard passes such a search, so a doubt must not hide behind the advice to search longer."""
    verdict = judge(goals, seeds, 1.0)

    assert (verdict.valid, verdict.is_too_short) == ("unknown", is_too_short)


@pytest.mark.parametrize(("seeds", "budget"), [(1, "13m"), (100, "2m")])
def test_a_thin_pass_advises_at_least_twice_the_time(seeds, budget):
    """It names the faults that have not struck."""
    goals = Goals(kinds_of_fault=["kill", "pause"])

    verdict = judge(goals, [seed(facts={"faults_struck": {"kill": 1}})] * seeds, 60.0)

    assert verdict.thin == {"missing": ["pause"], "budget": budget}


def test_facts_of_any_form_are_summed_as_far_as_they_count():
    """A user's fact may change its form from run to run."""
    first, second = {"a": 1, "b": {"x": 1}, "c": None}, {"a": {"x": 2}, "b": {"x": 2}, "c": "text"}

    assert Tally([seed(facts=first), seed(facts=second)]).facts == {"a": 3, "b": {"x": 3}}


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

    assert [attempt.scenario.time_limit_s > 1 for attempt in tries] == [True, False, False]
    assert [second_try(replace(first, attempt=attempt), 100.0) for attempt in tries] == [None] * 3
    assert second_try(first, 4.0) is None
    assert [can_confirm(first, left_s) for left_s in (4.0, 5.0)] == [False, True]


@pytest.mark.parametrize(("state", "valid"), [(COUNTED, "unknown"), (REPLACED, True)])
def test_runs_that_an_accepted_cause_has_stopped_weigh_only_if_they_count(state, valid):
    """The valid run has had no fault, so it cannot make up for one that has."""
    stopped = seed("unknown", {"faults_struck": {"kill": 1}}, state=state, is_masked=True)

    assert judge(Goals(), [seed(), stopped], 1.0).valid == valid


def test_one_valid_run_with_faults_makes_up_for_those_that_an_accepted_cause_has_stopped():
    """Runs without faults change nothing, on either side."""
    stopped = [
        seed("unknown", facts, is_masked=True) for facts in ({}, {"faults_struck": {"kill": 1}})
    ]
    runs = [*stopped, seed()]

    assert judge(Goals(), runs, 1.0).valid == "unknown"
    assert judge(Goals(), [*runs, seed(facts={"faults_struck": {"kill": 1}})], 1.0).valid is True


@pytest.mark.parametrize(("reasons", "waited_s"), [(["budget"], 60.0), (["budget", MASKED], 0.0)])
def test_a_wait_counts_unless_an_accepted_cause_explains_it(reasons, waited_s):
    """A long wait marks a run as stuck."""
    checkers = dict.fromkeys(reasons, OUTCOMES["too little"])
    fields = {**OUTCOMES["too little"], "checkers": checkers, "facts": {WAITED: 60.0}}

    assert result_of(Attempt(0, SCENARIO), RunResult.from_json(fields)).record.waited_s == waited_s


ENTRIES = [Goal("short"), Goal("long", cost_s=3)]
STATES = [Goal("life", RECORDING), *(Goal(f"crash {n}", CRASH_STATE) for n in range(4))]


@pytest.mark.parametrize(
    ("wanted", "spent_s", "thin"),
    [
        (ENTRIES, {}, {"budget": "10m", "untried": ["long"]}),
        (STATES, {RECORDING: 24, CRASH_STATE: 36}, {"budget": "7m", "crash_states": True}),
        (
            [*ENTRIES, *STATES],
            {RECORDING: 6, CRASH_STATE: 6},
            {"budget": "10m", "untried": ["long"], "crash_states": True},
        ),
    ],
)
def test_a_thin_pass_says_what_is_left_and_how_long_all_would_take(wanted, spent_s, thin):
    """A quarter of the work has taken two minutes. States get only half of a budget."""
    attempts = [seed(facts={PLANNED_DONE: {"short": 1}}, goals=("life", "crash 0"))]

    verdict = judge(Goals(wanted=wanted, spent_s=spent_s), attempts, 120.0)

    assert verdict.thin == {"missing": [], **thin}


def test_goals_of_earlier_nights_make_no_search_thin_but_count_for_its_advice():
    """One budget should do for all of them."""
    wanted, attempts = [*ENTRIES, Goal("new")], [seed(facts={PLANNED_DONE: {"short": 1}})]

    thin = judge(Goals(wanted=wanted, earlier={"long": 2}), attempts, 96.0).thin

    assert (thin["untried"], thin["budget"]) == (["new"], "10m")
    assert not judge(Goals(wanted=ENTRIES, earlier={"long": 2}), attempts, 96.0).thin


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
