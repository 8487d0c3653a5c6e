"""What a guard tests on the base when a bug shows that the nights know."""

from math import inf
from pathlib import Path
from types import SimpleNamespace

import pytest
from remembered_nights import Nights

from reprise.commands.campaign.guard import bug_checks
from reprise.commands.campaign.guard.against_base import Judgement
from reprise.harness.records.night_evidence import Observation, Sample


@pytest.fixture
def nights():
    """One bug with the symptoms `lost`, which leads it, and `stale`."""
    nights = Nights()
    nights("c1", "one:lost one:stale")
    return nights


def guarded(monkeypatch, nights, run, on_base):
    """Let a change show the symptoms of `run`. Return the state of each bug, and for each symptom
    that was tested on the base, the state in which the nights were said to have it.
    """
    past, asked = nights.memory, {}
    nights("change", run)
    monkeypatch.setattr(bug_checks, "read_memory", lambda *_: nights.memory)

    def judge(cause, before):
        asked[cause.example.cause.anomaly] = before and before.state
        return Judgement(on_base[cause.example.cause.anomaly])

    night = SimpleNamespace(path=Path(nights.memory.nights[-1]), store=Path("store"))
    base = SimpleNamespace(judge=judge, end_s=inf, on_the_base=set())
    checks = bug_checks.BugChecks(SimpleNamespace(name="plan"), night, past, base)
    checks.judge_seen(is_plan_changed=False)
    return [check.state for check in checks.checks()], asked


def test_the_known_symptoms_of_an_open_bug_go_with_its_lead(monkeypatch, nights):
    """A test of each on the base would take longer than a guard has."""
    result = guarded(monkeypatch, nights, "one:lost one:stale", {"lost": "on the base"})

    assert result == (["on the base"], {"lost": "new"})


def test_each_symptom_of_a_fixed_bug_is_tested_on_the_base(monkeypatch, nights):
    """That the base has one of them again does not excuse the other."""
    assert nights("c2", clean=["one:lost"]) == ["fixed one:lost one:stale"]
    on_base = {"lost": "on the base", "stale": "new"}

    result = guarded(monkeypatch, nights, "one:lost one:stale", on_base)

    assert result == (["back"], {"lost": "fixed", "stale": "fixed"})


def test_no_second_bug_is_claimed_once_there_is_no_time_for_its_hunks(monkeypatch):
    """The first may have the symptom that another bug once had."""
    nights = Nights()
    nights("c1", "one:lost", "one:stale")
    nights("c2", clean=["one:lost", "one:stale"])
    monkeypatch.setattr(bug_checks, "_AFTER_A_FAILURE_S", 0.0)

    states, _ = guarded(monkeypatch, nights, "one:lost one:stale", {"lost": "new", "stale": "new"})

    assert sorted(states) == ["back", "not tested"]


def test_a_bug_that_is_back_on_the_base_speaks_for_its_other_symptoms(monkeypatch, nights):
    """The night that has seen its return has met only its lead."""
    nights("c2", clean=["one:lost"])
    assert nights("c3", "one:lost") == ["back one:lost one:stale"]

    result = guarded(monkeypatch, nights, "one:stale", {"stale": "on the base"})

    assert result == (["on the base"], {"stale": "back"})


@pytest.mark.parametrize("symptom", ["one:lost", "one:stale"])
@pytest.mark.parametrize("clean", [99, 0], ids=["passes", "proves nothing"])
@pytest.mark.parametrize("state", ["back", "unknown"], ids=["to the end", "interrupted"])
def test_a_fixed_bug_counts_although_only_a_later_run_shows_it(
    monkeypatch, nights, symptom, clean, state
):
    """Its old reproducer has run first, and has not shown it."""
    nights("c2", clean=["one:lost"])
    past = nights.memory
    reproduced = {cause.signature: Sample(runs=99, clean=clean) for cause in past.causes}
    observations = [Observation(entry="one", reproduced=reproduced)]
    monkeypatch.setattr(bug_checks, "observations_of", lambda _: observations)
    monkeypatch.setattr(bug_checks, "read_memory", lambda *_: nights.memory)
    base = SimpleNamespace(
        judge=lambda *_: Judgement("new"), judge_hidden=lambda *_: Judgement("not tested")
    )
    base.end_s = inf
    plan = SimpleNamespace(name="plan", steps=[SimpleNamespace(name="one")])
    night = SimpleNamespace(path=Path("03"), store=Path("store"))
    checks = bug_checks.BugChecks(plan, night, past, base)
    checks.judge_fixed()
    assert [check.state for check in checks.checks()] == ["still fixed" if clean else "not tested"]

    nights("change", symptom)
    if state == "back":
        checks.judge_seen(is_plan_changed=False)
    else:
        checks.leave_unjudged()

    # Beside a lead that stays away, a further symptom is a bug of its own.
    *others, last = [check.state for check in checks.checks()]
    assert (last, len(others)) == (state, symptom != "one:lost")
