"""The timeline of a failure is short, and ends with what was wrong."""

from __future__ import annotations

from synthetic_runs import synthetic_run

from reports.key_steps import STEPS_MAX, key_steps
from reports.totals import shown_kinds


def test_the_crash_stays_when_steps_are_left_out() -> None:
    """Each node has a state at each step."""
    data = synthetic_run(False)
    key = key_steps(shown_kinds(data.results)[0].first, data)

    assert len(key.steps) <= STEPS_MAX
    assert "hit" in [step.sign for step in key.steps]
    assert key.steps[-1].here
    assert key.states["n3"][-1] == "halted"


def test_a_finding_that_no_event_shows_is_the_last_step_itself() -> None:
    """Otherwise a harmless event would be marked as the failure."""
    key = key_steps({"what": "the cluster took no write"}, synthetic_run(False))

    assert (key.steps[-1].who, key.steps[-1].text) == ("checker", "the cluster took no write")
