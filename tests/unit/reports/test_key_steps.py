"""The timeline of a failure is short, and ends with what was wrong."""

from __future__ import annotations

from synthetic_runs import synthetic_run

from reprise.cluster.trace import Halted, RoleChanged
from reprise.harness.run_result import RunResult
from reprise.reports.key_steps import STEPS_MAX, key_steps
from reprise.reports.page import ReportData
from reprise.reports.totals import shown_kinds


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


def test_routine_in_the_instant_of_a_finding_is_not_its_last_step() -> None:
    """In simulation a node does many things at one time."""
    place = {"at_ns": 5_000, "node": "n1", "incarnation": 1, "group": 0}
    trace = [
        Halted(**place, index=1, opcode=3, error_class="Broken", message=""),
        RoleChanged(**place, role="follower", term=1, last_index=0, last_term=0),
    ]
    found = {"what": "halted", "node": "n1", "time_ns": 5_000}

    assert (
        key_steps(found, ReportData(results=RunResult.from_json({}), trace=trace)).steps[-1].sign
        == "halted"
    )
