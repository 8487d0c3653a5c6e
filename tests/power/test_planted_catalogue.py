"""The whole catalogue of seeded bugs, at power: each is found within its own budget of seeds, by a
checker that must catch it.

Goal: a bug that is not found any more is a regression of the harness. Method: the search of
``reprise bugs score``, bug by bug; and the same scenarios with nothing planted, which must not be
invalid. The long tier makes these searches. The gate replays the short runs that
``benchmarks/short_bug_runs.py`` has stored. Each run that shows a bug also shows whether its
report blames what the bug has done.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

import msgspec
import pytest
from page_truth import struck_run, untruths

from reprise.cluster.reference.bugs.catalogue import CATALOGUE, PENDING
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.search.reference.bug_score import (
    _search,
    scenario_of,
    score,
    search_bug,
)
from reprise.commands.cli.options import known
from reprise.harness.checkers.reference.raft.invariants import RaftInvariants
from reprise.harness.scenario import Scenario, check_names, check_values
from reprise.reports.page import render

SCORED = {bug_id: bug for bug_id, bug in CATALOGUE.items() if bug.scenario is not None}

LONG = ("R-C4",)
"""Bugs that need so many seeds that a search takes long. Crash schedules find them sooner."""
FOUND = [bug_id for bug_id in SCORED if bug_id not in LONG]
SHORT_RUNS = tomllib.loads(Path(__file__).with_name("short_bug_runs.toml").read_text())
"""Bug -> the fields of its scenario with which one short run shows it."""

LATE_SEEDS = {
    "B-S7": 2,
    "B-S7b": 2,
    "B-S8": 6,
    "HZ-20": 3,
    "R-A1": 13,
    "R-D8": 2,
    "R-P7": 4,
    "R-E1": 4,
    "R-E2": 2,
    "R-E7": 4,
    "R-B1": 6,
    "R-D10": 7,
    "R-D12": 7,
    "R-B7": 10,
    "R-C1": 4,
    "P50": 13,
    "HZ-4": 11,
    "HZ-6": 6,
    "HZ-14": 2,
    "HZ-26": 2,
    "HZ-24": 2,
    "P60": 2,
    "P45": 8,
}
"""Bug -> the seed that ``reprise bugs score --json`` names, where the seeds before it take long.

It is tried first. If it no longer shows the bug, the whole search is made, which only costs time.
"""


def test_the_catalogue_is_as_large_as_it_says():
    """At least 55 bugs have a scenario, no id is both planted and pending, and every text
    is there.
    """
    assert len(SCORED) >= 55
    assert not {bug.id for bug in PENDING} & set(CATALOGUE)
    for bug in CATALOGUE.values():
        assert all((bug.title, bug.source, bug.shows)), bug.id
    assert all(bug.title and bug.source and bug.waits_for for bug in PENDING)


@pytest.mark.parametrize("bug_id", SCORED)
def test_every_scenario_can_be_run(bug_id):
    """Names, values, options and faults of each way are right, and the checkers that must catch the
    bug judge that run.
    """
    bug = SCORED[bug_id]
    scenario = scenario_of(bug, bug.scenario, 0)
    check_values(scenario)
    check_names(scenario, known())
    plan = make_plan(scenario, Tape(0))
    judges = {RaftInvariants.name, *(checker.name for checker in plan.test.checkers)}
    assert judges & set(bug.caught_by), bug_id


def search_with_late_seed_first(bug_id):
    bug = SCORED[bug_id]
    if bug_id in LATE_SEEDS:
        seed = LATE_SEEDS[bug_id]
        assert seed < bug.scenario.seeds, "the seed is beyond the budget of the bug"
        tried = _search(bug, 1, None, lambda _: scenario_of(bug, bug.scenario, seed))
        if tried.found:
            return tried
    return search_bug(bug_id, None)


def check_found(bug_id):
    found = search_with_late_seed_first(bug_id)
    assert found.found, f"{bug_id} was not found in {found.seeds} seeds"
    assert found.what
    assert check_run(scenario_of(SCORED[bug_id], SCORED[bug_id].scenario, found.seed))


def check_run(scenario):
    """Return whether the run shows its bug. Then its page is true, and it passes without it."""
    data, struck = struck_run(scenario)
    checkers = data.results.checkers
    caught_by = [checkers[name] for name in SCORED[scenario.bug].caught_by if name in checkers]
    failed = [checker for checker in caught_by if checker.valid is False]
    if data.results.valid is not False or not failed:
        return False
    assert failed[0].evidence[0]["what"]
    assert untruths(render(data), data, struck) == []
    clean = simulate(msgspec.structs.replace(scenario, bug="")).results
    assert clean.valid is not False, clean.evidence[:1]
    return True


@pytest.mark.slow
@pytest.mark.parametrize("bug_id", SHORT_RUNS)
def test_a_short_run_shows_a_seeded_bug_on_a_true_page_and_passes_without_it(bug_id):
    """If a change of the simulation has spoilt the stored run, the search must find the bug."""
    bug = SCORED[bug_id]
    scenario = msgspec.structs.replace(scenario_of(bug, bug.scenario, 0), **SHORT_RUNS[bug_id])

    if not check_run(scenario):
        check_found(bug_id)


@pytest.mark.slow
@pytest.mark.long("bugs")
@pytest.mark.parametrize("bug_id", FOUND)
def test_a_seeded_bug_is_found_by_a_seed_that_passes_without_it(bug_id):
    """Within its budget, by the right checker, with a finding in words."""
    check_found(bug_id)


@pytest.mark.slow
@pytest.mark.long("bugs")
@pytest.mark.parametrize("bug_id", LONG)
def test_a_seeded_bug_that_needs_many_seeds_is_found(bug_id):
    """Within its budget, by a seed that passes without it."""
    check_found(bug_id)


@pytest.mark.slow
def test_a_bug_that_is_not_found_counts_in_the_score():
    """It is part of the total, and not of those found."""
    bugs = [CATALOGUE[bug_id] for bug_id in LONG]

    result = score(bugs, budget_s=0.001, jobs=1, progress=lambda _bug: None)

    assert (result.total, result.found) == (1, 0)


@pytest.mark.slow
def test_a_bug_that_ruins_the_log_of_a_node_is_a_finding_and_no_error_of_the_search():
    """A late append cuts an entry that is in a snapshot already."""
    options = {"snapshot_threshold": 1, "log_entries_kept": 0, "duplication_percent": 100}
    size = {
        "nodes": 3,
        "rate": 100.0,
        "time_limit_s": 2.0,
        "options": {**options, "delay_max_ms": 60},
    }

    results = simulate(Scenario(workload="set", nemesis=["none"], bug="R-P4", **size)).results

    assert any("NotInLog" in found["what"] for found in results.checkers["errors"].evidence)
