"""Each kind of attempt with each outcome: the verdict, and whether it is evidence of a fix."""

import pytest
from msgspec.structs import replace

from reprise.commands.campaign.bisect.commit_runs import CommitRequest, count_seed, try_seed
from reprise.commands.campaign.judge.goals import Fix, Goal, Goals, a_night_later
from reprise.commands.campaign.judge.run_record import ERROR, REPLACED, RunRecord, record_of
from reprise.commands.campaign.judge.second_tries import after_second_try, needs_second_try
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import is_suspect, judge
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import result_of
from reprise.harness.checkers.acceptance import MASKED
from reprise.harness.checkers.run.cut_off import BUDGET, WAITED
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.bisection import Runs
from reprise.harness.records.cluster_states import STAGES_PASSED
from reprise.harness.records.fix_evidence import MAY_BE_HIDDEN, has_decided
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario

BUG, OTHER = Cause("set", "lost"), Cause("errors", "exit")
SCENARIO = Scenario(workload="set")
UNKNOWN = "unknown"
CRASH = {"node": "n1", "at_ns": 0, "stage": "load", "kind": "", "loss": "kill", "operations": {}}


def sighting(cause, *, is_accepted):
    signature = {"checker": cause.checker, "anomaly": cause.anomaly}
    return {"cause": cause.stored, "entry": "", "is_accepted": is_accepted, "signature": signature}


def results(outcome, *, promise="data", waited_s=0.0, **more):
    idle = {"valid": UNKNOWN, "evidence": [{"checker": "set", "what": "no read"}]}
    found = {"checker": "set", "invariant": "lost", "what": "1 is lost"}
    failed = {"valid": False, "evidence": [found], "traits": {"promise": promise}}
    checker, name, seen = {
        "passed": ({"valid": True}, "set", []),
        "failed": (failed, "set", [sighting(BUG, is_accepted=False)]),
        "masked": (idle, MASKED, [sighting(OTHER, is_accepted=True)]),
        "unknown": (idle, "stimuli", []),
        "cut off": (idle, BUDGET, []),
    }[outcome]
    facts = {"faults_struck": {"kill": 1}, STAGES_PASSED: {"load": 1}, WAITED: waited_s}
    fields = {**checker, "checkers": {name: checker}, "sightings": seen, "facts": facts}
    return RunResult.from_json({**fields, "first_start_ns": 2_000_000_000, **more})


def attempt(kind, outcome, **more):
    stored_kind = "seed" if kind == "aimed run" else kind
    if outcome == "error":
        return RunRecord(0, UNKNOWN, "", {}, 0.0, state=ERROR, kind=stored_kind, what="KeyError")
    if kind == "trial":
        return result_of(Attempt(-1, SCENARIO), results(outcome, **more)).record
    return record_of(results(outcome, **more), kind=stored_kind)


OUTCOMES = ("passed", "failed", "masked", "unknown", "error", "cut off")
# fmt: off
VERDICTS = {
    # Beside one seed that has passed.
    "seed":        (True, False,   True,    UNKNOWN, UNKNOWN, True),
    "trial":       (True, False,   True,    True,    UNKNOWN, True),
    "recording":   (True, False,   True,    UNKNOWN, UNKNOWN, True),
    "control":     (True, UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN, True),
    "crash state": (True, False,   UNKNOWN, UNKNOWN, UNKNOWN, True),
    "aimed run":   (True, False,   True,    UNKNOWN, UNKNOWN, True),
}
# fmt: on
EVIDENCE = {("seed", "passed"), ("recording", "passed"), ("aimed run", "passed")}
"""A trial has no faults, and a fix may prevent a state rather than survive it."""


@pytest.mark.parametrize("outcome", OUTCOMES)
@pytest.mark.parametrize("kind", VERDICTS)
def test_each_kind_of_attempt_with_each_outcome(kind, outcome):
    """Only a whole run that has passed speaks for a fix."""
    record = attempt(kind, outcome)
    failed = results("failed", crash_state=CRASH if kind == "aimed run" else {})

    verdict = judge(Goals(), [attempt("seed", "passed"), record])
    lack = judge(Goals(fix=Fix(BUG, failed, has_exact_faults=True)), [record]).lack

    assert record.outcome == outcome
    assert verdict.valid == VERDICTS[kind][OUTCOMES.index(outcome)]
    assert (lack is None) == ((kind, outcome) in EVIDENCE)


@pytest.mark.parametrize("outcome", [outcome for outcome in OUTCOMES if outcome != "error"])
def test_a_bisection_counts_a_run_as_clean_only_if_the_judge_does(outcome):
    """Each run is counted once."""
    runs, found = Runs(), results(outcome)
    finished = Finished(scenario=SCENARIO, results=found, history=[], trace=[], draws={})

    seed = try_seed(lambda _: finished, BUG, results("failed"), SCENARIO)
    count_seed(runs, seed, CommitRequest(run="", cause=BUG, root=""), results("failed"))

    assert (runs.total, runs.clean, runs.hits) == (1, outcome == "passed", outcome == "failed")


@pytest.mark.parametrize(
    ("own", "is_read_back", "is_clean"),
    [
        ({"valid": True}, True, True),
        ({"valid": True}, False, False),
        ({"valid": UNKNOWN, "evidence": [{"what": "time limit"}]}, True, False),
        (None, True, False),
    ],
)
def test_a_run_with_only_the_other_cause_is_clean_if_the_checker_has_decided(
    own, is_read_back, is_clean
):
    """Its verdict is invalid in any case."""
    exited = {"valid": False, "evidence": [{"checker": "errors", "invariant": "exit"}]}
    both = results("failed")
    both = results("failed", checkers={**both.checkers, "errors": exited})
    checkers = {"errors": exited, **({"set": own} if own else {})}
    runs, found = Runs(), results("failed", checkers=checkers, is_read_back=is_read_back)
    finished = Finished(scenario=SCENARIO, results=found, history=[], trace=[], draws={})

    seed = try_seed(lambda _: finished, BUG, both, SCENARIO)
    count_seed(runs, seed, CommitRequest(run="", cause=BUG, root=""), both)

    assert (runs.total, runs.clean, runs.with_other_causes) == (1, is_clean, is_clean)


IDLE = {"valid": UNKNOWN, "evidence": [{"checker": "queue", "what": "nothing was enqueued"}]}
STUCK = {"valid": UNKNOWN, "evidence": [{"checker": "queue", "what": "no final read"}]}


@pytest.mark.parametrize(
    ("checkers", "more", "is_clean"),
    [
        ({"queue": IDLE}, {}, True),
        ({"queue": STUCK}, {}, False),
        ({"queue": IDLE, "set": STUCK}, {}, False),
        ({"queue": IDLE}, {"is_read_back": False}, False),
        ({"queue": IDLE}, {"facts": {}}, False),
    ],
)
def test_a_repeat_is_clean_although_a_checker_is_as_idle_as_in_the_failure(
    checkers, more, is_clean
):
    """A shrunk run may have no operation left, and its bug could otherwise never be fixed."""
    failed = results("failed", checkers={**results("failed").checkers, "queue": IDLE})
    repeat = results("unknown", checkers={"set": {"valid": True}, **checkers}, **more)

    verdict = judge(Goals(fix=Fix(BUG, failed, has_exact_faults=True)), [record_of(repeat)])

    assert (verdict.valid, verdict.lack is None) == (UNKNOWN, is_clean)


def test_a_failed_assert_that_hides_the_sought_one_decides_nothing():
    """The later assert of that rule was never reached."""
    found = {"checker": "set", "invariant": BUG.anomaly, "message": "first", "hides": "later ones"}
    invalid = results("failed", checkers={"set": {"valid": False, "evidence": [found]}})

    assert not has_decided(BUG, results("failed"), invalid)


@pytest.mark.parametrize(("then", "lack"), [([], MAY_BE_HIDDEN), ([OTHER], None)])
def test_a_pass_with_an_accepted_cause_is_evidence_only_if_that_did_not_hide_the_bug(then, lack):
    """A node that cannot start shows no wrong data."""
    seen = [sighting(cause, is_accepted=True) for cause in (BUG, *then)]
    passed = attempt("seed", "passed", sightings=[sighting(OTHER, is_accepted=True)])

    fix = Fix(BUG, results("failed", sightings=seen), has_exact_faults=True)

    assert judge(Goals(fix=fix), [passed]).lack == lack


@pytest.mark.parametrize(("passed", "valid"), [(0, UNKNOWN), (98, UNKNOWN), (99, True)])
def test_one_crash_state_in_a_hundred_may_prove_nothing(passed, valid):
    """No number of seeds makes up for more, and no number of states for a seed."""
    states = [attempt("crash state", "passed")] * passed
    seeds = [attempt("seed", "passed")]

    assert judge(Goals(), [*seeds * 200, *states, attempt("crash state", UNKNOWN)]).valid == valid
    assert judge(Goals(), [*seeds, *states * 3, attempt("seed", UNKNOWN)]).valid == UNKNOWN


def test_states_that_end_in_errors_say_so_and_get_no_advice_to_wait_longer():
    """The first one has kept its run."""
    errors = [attempt("crash state", "error")] * 21
    errors[0] = replace(errors[0], run="kept")

    verdict = judge(Goals(wanted=[Goal("a crash")]), [attempt("seed", "passed"), *errors], 60.0)

    assert (verdict.valid, verdict.first.run, verdict.thin) == (UNKNOWN, "kept", {})
    assert verdict.reasons == ["a crash state ended in an error: KeyError"]


@pytest.mark.parametrize(
    ("kind", "outcome", "is_tried_again"),
    [
        *((kind, UNKNOWN, True) for kind in ("seed", "recording", "control", "crash state")),
        ("crash state", "error", True),
        ("control", "failed", True),
        *(("crash state", outcome, False) for outcome in ("passed", "failed", "masked", "cut off")),
    ],
)
def test_an_attempt_that_proved_nothing_is_tried_once_more(kind, outcome, is_tried_again):
    """A pass takes its place, but never that of a failure."""
    first = attempt(kind, outcome)

    assert needs_second_try(first) == is_tried_again
    if is_tried_again:
        replaced = after_second_try(first, attempt(kind, "passed"))
        assert (replaced.state == REPLACED) == (outcome != "failed")
        is_open_again = outcome != "failed" and kind in ("control", "crash state")
        assert (after_second_try(first, attempt(kind, "cut off")) != first) == is_open_again


@pytest.mark.parametrize(
    ("promise", "second", "valid"),
    [("data", "passed", False), ("data", "failed", UNKNOWN), ("recovery", "failed", True)],
)
def test_a_control_that_fails_is_a_race_if_it_passes_the_second_time(promise, second, valid):
    """If it always fails, the recording may lack something, but wrong data is no pass."""
    first, again = (attempt("control", outcome, promise=promise) for outcome in ("failed", second))

    attempts = [attempt("seed", "passed"), after_second_try(first, again), again]

    assert judge(Goals(), attempts).valid == valid


@pytest.mark.parametrize("kind", ["seed", "crash state"])
@pytest.mark.parametrize(
    ("usual_s", "waited_s", "expected"),
    [
        ([1, 2, 2], 9, False),
        ([1, 2, 2], 11, True),
        ([1, 2, 8], 23, False),
        ([1, 2, 8], 25, True),
        ([], 19, False),
        ([], 21, True),
    ],
)
def test_a_wait_is_suspect_if_it_is_far_longer_than_those_of_passes(
    kind, usual_s, waited_s, expected
):
    """Until there are some, the first start of two seconds is all that is known."""
    passes = [attempt(kind, "passed", waited_s=seconds) for seconds in usual_s]

    assert is_suspect(attempt(kind, "cut off", waited_s=waited_s), Tally(passes)) == expected


def test_a_goal_is_forgotten_a_month_after_it_was_last_seen():
    """Until then each night makes it older."""
    earlier = {"young": 1, "tried": 5, "gone": 30, "still there": 30}

    ages = a_night_later(earlier, tried=["tried", "new"], seen=["still there"])

    assert ages == {"young": 2, "tried": 1, "still there": 31, "new": 1}
