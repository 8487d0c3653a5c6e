"""The step at which a seeded bug first goes wrong, and the code that is named for it."""

import tomllib
from pathlib import Path

import pytest
from msgspec.structs import replace

from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.commands.campaign.reference.code_locations import with_code_locations
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.reference.wrong_step import first_wrong_step
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.harness.records.failure_cause import causes_of, findings_of

pytestmark = pytest.mark.slow

SHORT_RUNS = tomllib.loads(Path(__file__).with_name("short_bug_runs.toml").read_text())


def failure_of(name):
    bug, short = CATALOGUE[name], SHORT_RUNS[name]
    return simulate(replace(scenario_of(bug, bug.scenario, short["seed"]), **short))


@pytest.mark.parametrize(
    ("bug", "event", "function"),
    [
        ("R-P2", "VoteDecided", "_on_vote_request"),
        ("R-D9", "RoleChanged", "_become_leader"),
        ("R-P5", "Committed", "_commit_by_count"),
        ("B-S1", "Applied", "apply_registration"),  # it raises the error
        ("B-S1b", "Applied", "decide"),  # another finding has an earlier victim
        ("R-A7", "FalseClaim", "append"),
        ("R-P3", "Stopped", "_take_commit"),
        ("K-1", "ReadAnswered", "answer"),  # only the history shows it
    ],
)
def test_the_first_wrong_step_is_placed_where_it_was_taken(bug, event, function):
    """That is not where the replica emits the event, which may be much later."""
    run = with_code_locations(failure_of(bug))
    findings = [
        finding for cause in causes_of(run.results) for finding in findings_of(cause, run.results)
    ]
    of_nodes = [place for place, stack in enumerate(run.places.of_events) if stack]

    step = first_wrong_step(findings, run.history, run.trace, of_nodes)

    assert type(run.trace[step.event_index]).__name__ == event
    stack = run.places.stacks[run.places.of_events[step.event_index]]
    assert function in [frame.function for frame in stack[:2]]


def test_a_second_run_that_differs_gives_no_places():
    """They would be those of other events."""
    run = failure_of("R-P5")

    assert with_code_locations(replace(run, scenario=replace(run.scenario, bug=""))).places is None
