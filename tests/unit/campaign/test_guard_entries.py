"""What an entry of the plan proves to the guard, by the verdicts of its runs."""

import pytest

from reprise.commands.campaign.guard.job import entry_check
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import EntryOutcome, RunLine

STEP = PlanEntry(
    name="one",
    kind="search",
    budget_s=1.0,
    expect="valid",
    keep_going=True,
    fresh=True,
    scenarios=(),
)


def search(valid, *, is_too_short=False):
    return RunLine(
        world="sim",
        workload="set",
        seed=1,
        seeds=3,
        valid=valid,
        wall_s=1.0,
        words="search longer (--budget 2m)",
        report="r",
        command="c",
        runs={"valid": 3},
        is_too_short=is_too_short,
    )


SHORT, DOUBTFUL = search("unknown", is_too_short=True), search("unknown")


@pytest.mark.parametrize(
    ("end", "searches", "state"),
    [
        ("done", [search(True), SHORT], "passed"),
        ("done", [DOUBTFUL], "unknown"),
        ("done", [SHORT, DOUBTFUL], "unknown"),
        ("done", [], "unknown"),
        ("late", [SHORT], "unknown"),
    ],
)
def test_an_unknown_entry_passes_only_if_each_of_its_searches_lacks_nothing_but_time(
    end, searches, state
):
    """The words of its advice decide nothing."""
    outcome = EntryOutcome(state=end, wall_s=1.0, runs=tuple(searches))

    assert entry_check(STEP, outcome, has_causes=False).state == state
