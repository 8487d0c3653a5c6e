"""A night gives further runs to the causes that may have been fixed."""

import time
from types import SimpleNamespace

import pytest

from reprise.commands.campaign.nightly import proving_fixes
from reprise.commands.campaign.nightly.reproducers import is_hidden
from reprise.harness.records.night_blame import Blame, Origin
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.scenario import Scenario


@pytest.mark.parametrize(
    ("changes", "commit", "bisect_s", "is_tried"),
    [
        ({}, "guilty", 100.0, True),
        ({}, "guilty", 0.0, False),
        ({}, None, 100.0, False),
        ({"good_commit": "earlier"}, None, 100.0, True),
        ({"has_changed": False}, "guilty", 100.0, False),
        ({"is_lead": False}, "guilty", 100.0, False),
        ({"state": "fixed"}, "guilty", 100.0, False),
        ({"problem": "10 runs proved nothing"}, "guilty", 100.0, False),
    ],
)
def test_an_open_cause_with_a_commit_gets_half_of_the_time_once_the_program_has_changed(
    monkeypatch, changes, commit, bisect_s, is_tried
):
    """A cause that was seen tonight has not changed."""
    usual = {"state": "open", "has_changed": True, "problem": "", "is_lead": True}
    usual |= {"good_commit": ""}
    origin, times_s = Origin(blame=commit and Blame(commit=commit)), []
    cause = SimpleNamespace(**usual | changes, origin=origin)
    monkeypatch.setattr(proving_fixes, "causes_of_step", lambda *_: [cause])
    monkeypatch.setattr(
        proving_fixes, "run_reproducers", lambda *_, time_s, **__: times_s.append(time_s)
    )
    entry = {"kind": "run", "budget_s": 1, "expect": "valid", "keep_going": True, "fresh": True}
    step = PlanEntry(name="e", scenarios=(Scenario(workload="set"),), **entry)
    plan = NightPlan(name="n", text="", steps=(step,), bisect_s=bisect_s)
    night, bar = SimpleNamespace(store=None, step=str), SimpleNamespace(say=str)

    proving_fixes.prove_fixes(plan, night, bar, time.monotonic())

    assert [0 < time_s <= 50 for time_s in times_s] == [True] * is_tried


@pytest.mark.parametrize(
    ("failed_otherwise", "clean", "expected"),
    [(5, 0, False), (6, 0, True), (47, 1, True), (30, 10, False)],
)
def test_one_clean_run_among_many_that_other_bugs_end_is_no_reason_to_go_on(
    failed_otherwise, clean, expected
):
    """Without the hunks of these bugs, a few runs prove the fix."""
    assert is_hidden(failed_otherwise, clean) is expected
