"""Searches with real, short runs, in one process unless stated otherwise."""

from __future__ import annotations

import re
import signal
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Any

import msgspec
import pytest

from reprise.commands.campaign.judge.fact_sums import sum_facts
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.reference import simulation
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.cutting_off import cutting_off
from reprise.commands.campaign.run.replay import replay
from reprise.commands.campaign.search import budget
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.determinism_check import NotDeterministic
from reprise.commands.campaign.search.job import run_seeds
from reprise.commands.campaign.search.many_seeds import SearchResult, SearchState, search
from reprise.commands.campaign.search.mode import PLAIN, SearchMode
from reprise.commands.campaign.search.reruns import confirm
from reprise.commands.campaign.search.runner import AttemptOrder, AttemptRunner
from reprise.commands.cli.options import known
from reprise.harness.records.coverage_files import read_coverage
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store, open_run
from reprise.workloads.catalogue import ON_REFERENCE

SHORT = Scenario(workload="set", nodes=3, time_limit_s=0.6, seed=40)
WIDE = SearchMode(wide=True, chosen=frozenset({"nodes"}), self_check=0.0)
BROKEN = msgspec.structs.replace(SHORT, workload="queue", bug="K-13")
"""An element comes out twice: nearly every seed shows it."""


def searched(scenario: Scenario, mode: SearchMode, **fields: Any) -> SearchResult:
    """A search of 40 runs that keeps nothing."""
    given = {
        "seeds": 40,
        "budget_s": None,
        "jobs": 1,
        "stop_at_first": False,
        "keep": lambda _attempt: "kept",
    }
    return search(scenario, mode=mode, progress=lambda _done, _failed: None, **{**given, **fields})


def recorded(scenario: Scenario, mode: SearchMode, **fields: Any) -> tuple[list[RunRecord], Any]:
    """The records of all runs of such a search, and its result."""
    records: list[RunRecord] = []
    memory = SearchState((), 0.0, lambda record, _spent_s: records.append(record))
    return records, searched(scenario, mode, memory=memory, **fields)


def without_cost(records: list[RunRecord]) -> list[RunRecord]:
    """What they came to, but for how long it took."""
    return [msgspec.structs.replace(record, cpu_s=0.0) for record in records]


@pytest.mark.slow
def test_how_many_processes_carry_it_out_changes_nothing() -> None:
    """A wide search of one process and one of three try the same, in the same order."""
    (of_one, one), (of_three, three) = (recorded(SHORT, WIDE, jobs=jobs) for jobs in (1, 3))

    assert without_cost(of_one) == without_cost(of_three)
    assert one.cells == three.cells


@pytest.mark.slow
def test_a_plain_search_runs_the_seeds_of_the_scenario() -> None:
    """Nothing is drawn that the scenario says, and nothing is learnt."""
    records, _ = recorded(SHORT, PLAIN, seeds=3)

    assert [record.seed for record in records] == [40, 41, 42]
    for record in records:
        again = simulate(msgspec.structs.replace(SHORT, seed=record.seed))
        assert again.results.fingerprint == record.fingerprint


@pytest.mark.slow
def test_one_run_of_each_cause_is_kept_and_can_be_replayed(tmp_path: Path) -> None:
    """Of a search that goes on, also of runs that followed others."""
    summary = run_seeds(
        BROKEN,
        Store(tmp_path),
        "now",
        seeds=40,
        jobs=1,
        progress=lambda _done, _failed: None,
        stop_at_first=False,
        mode=WIDE,
    )

    causes = summary.causes
    counts = [group["runs"] for group in causes]  # a run counts for each of its causes
    assert summary.valid is False
    assert max(counts) <= len(summary.seeds_not_valid) <= sum(counts)
    assert len({group["cause"] for group in causes}) == len(causes) < len(summary.seeds_not_valid)
    folders = [open_run(Path(group["run"])) for group in causes]
    kept = {run.path for run in Store(tmp_path).runs()}
    assert kept == {folder.path for folder in folders}
    assert all(replay(folder, known(), simulate)["identical"] for folder in folders)
    coverage = read_coverage(open_run(Path(summary.run)))
    assert coverage is not None
    assert sum(coverage.opened) == len(coverage.cells) == sum(summary.cells.values())


@pytest.mark.slow
def test_a_search_goes_on_where_it_was_ended() -> None:
    """Numbers go on, cells that were reached are not opened again, and causes that were kept are
    not kept again.
    """
    reported: list[RunRecord] = []
    kept: list[int] = []

    def keep(attempt: Attempt) -> str:
        kept.append(attempt.number)
        return "kept"

    def half(seeds: int) -> SearchResult:
        memory = SearchState(tuple(reported), 0.0, lambda record, _spent_s: reported.append(record))
        return searched(BROKEN, WIDE, seeds=seeds, memory=memory, keep=keep)

    half(15)
    written = msgspec.json.decode(msgspec.json.encode(reported), type=list[RunRecord])
    assert written == reported

    found = half(30)

    assert [record.seed for record in reported] == list(range(40, 70))
    assert found.tally.seeds == 30
    opened = [cell for record in reported for cell in record.opened]
    assert len(opened) == len(set(opened)) == len(found.cells)
    assert [40 + number for number in kept] == sorted({group.seed for group in found.causes})


@pytest.mark.slow
def test_a_search_stops_at_a_failure_and_not_at_a_seed_that_proved_nothing() -> None:
    """The next seed may show something; a search in which no seed did is unknown."""
    stopped, _ = recorded(BROKEN, WIDE, stop_at_first=True)
    assert [record.valid for record in stopped].index(False) == len(stopped) - 1

    idle = msgspec.structs.replace(SHORT, stimuli={"kills": 10_000})
    for mode in (PLAIN, WIDE):
        unknown = searched(idle, mode, seeds=4, stop_at_first=True)
        assert (unknown.tally.seeds, unknown.valid) == (4, "unknown")
        assert all(group.cause.endswith("stimuli: unknown") for group in unknown.causes)


def verdict_of(verdicts: list[Any], **goals: Any) -> Any:
    records = [RunRecord(0, valid, "", {"reads": 1}, 0.0) for valid in verdicts]
    return judge(Goals(**goals), records, 1.0).valid


@pytest.mark.parametrize(
    ("goals", "valid"),
    [
        ({"facts": {"reads": 2}, "guarantees": {"reads": "reading"}}, True),
        ({"facts": {"reads": 3}}, "unknown"),
        ({"guarantees": {"writes": "writing"}}, "unknown"),
        ({"kinds_of_fault": ["kill"]}, "unknown"),
        ({"untested_workloads": ["set"]}, "unknown"),
    ],
)
def test_valid_seeds_pass_only_if_they_meet_the_demands_together(goals, valid) -> None:
    """A failure needs none of them, and no seeds at all are no pass."""
    assert verdict_of([True, True], **goals) == valid
    assert (verdict_of([False], **goals), verdict_of([])) == (False, "unknown")


def test_facts_of_any_shape_can_be_summed() -> None:
    """A user's checker may return another kind of value in each run."""
    total: dict[str, Any] = {}
    for value in (None, {"a": 1, "b": None}, "text", 2, [1], {"a": {"b": 3}}, 0.5, True):
        sum_facts(total, {"mine": value})

    assert total == {"mine": 7}


def test_one_seed_in_a_hundred_may_prove_nothing() -> None:
    """More make the search unknown, and one invalid seed makes it invalid."""
    assert verdict_of([True] * 99 + ["unknown"]) is True
    assert verdict_of([True] * 98 + ["unknown"] * 2) == "unknown"
    assert verdict_of([True, "unknown", False]) is False


LONG = msgspec.structs.replace(SHORT, nodes=5, time_limit_s=3000.0, rate=100.0)
"""It would take minutes."""


@pytest.mark.slow
def test_the_budget_ends_a_run_that_lasts_too_long() -> None:
    """The search returns with the runs that were over."""
    first, _ = recorded(SHORT, PLAIN, seeds=1)
    memory = SearchState(first, 0.0, lambda _brief, _spent_s: None)

    found = searched(LONG, PLAIN, seeds=None, budget_s=0.1, memory=memory)

    assert (found.tally.seeds, found.tally.telling_seeds) == (1, first)


@pytest.mark.slow
def test_a_search_without_one_run_in_time_says_so(monkeypatch, tmp_path) -> None:
    """Nothing was tested, so it is unknown, and its run says what took the time."""
    monkeypatch.setattr(budget, "FIRST_RUN_S", 0.5)

    summary = run_seeds(
        LONG, Store(tmp_path), "now", seeds=None, budget_s=0.1, jobs=1, progress=lambda *_: None
    )

    assert (summary.valid, summary.seeds, summary.seeds_unknown) == ("unknown", 1, 1)
    assert "the time was up before the first run had a result" in summary.evidence[0]["what"]
    assert re.search(r"give it --budget \d+m", summary.evidence[0]["what"])
    assert open_run(Path(summary.run)).read_results().valid == "unknown"


@pytest.mark.parametrize(("chosen", "valid"), [((), True), (("time_limit_s",), "unknown")])
def test_a_drawn_run_that_proved_nothing_is_replaced_by_a_longer_one(tmp_path, chosen, valid):
    """Two nodes that lose a fifth of their messages acknowledge nothing in three seconds."""
    scenario = Scenario(workload="set", seed=1798000056, time_limit_s=3.0)
    mode = SearchMode(profiles=True, chosen=frozenset(chosen), self_check=0.0)

    summary = run_seeds(
        scenario, Store(tmp_path), "now", seeds=1, jobs=1, progress=lambda *_: None, mode=mode
    )

    assert (summary.valid, open_run(Path(summary.run)).read_results().valid) == (valid, valid)


def test_an_interrupt_that_python_drops_still_ends_the_search():
    """As it does with an exception in a finalizer."""

    def progress(*_):
        with suppress(KeyboardInterrupt):
            signal.raise_signal(signal.SIGINT)

    given = {"budget_s": None, "jobs": 1, "stop_at_first": False, "keep": lambda _: "kept"}
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        found = search(SHORT, seeds=5, progress=progress, **given)
    finally:
        signal.signal(signal.SIGINT, before)

    assert (found.interrupted, found.tally.seeds) == (True, 1)


def cut_off_after(looks: int, scenario: Scenario, monkeypatch) -> RunResult:
    """Simulate `scenario`, whose time is up when it has looked at the clock so often."""
    answers = iter([False] * looks)
    monkeypatch.setattr(simulation, "is_cut", lambda: next(answers, True))
    with cutting_off(0.0, is_first=False):
        return simulate(scenario).results


@pytest.mark.long("seeds", gate=["register"])
@pytest.mark.slow
@pytest.mark.parametrize("workload", ON_REFERENCE)
def test_a_correct_cluster_that_is_cut_off_has_no_violation(workload: str, monkeypatch) -> None:
    """Its last reads are missing, and operations are under way."""
    scenario = Scenario(workload=workload, time_limit_s=600.0, seed=3)

    results = cut_off_after(1, scenario, monkeypatch)

    assert (results.valid, results.is_cut_off) == ("unknown", True)


@pytest.mark.slow
def test_a_violation_before_the_cut_is_found(monkeypatch) -> None:
    """The run would have gone on for ten minutes."""
    results = cut_off_after(1, msgspec.structs.replace(BROKEN, time_limit_s=600.0), monkeypatch)

    assert (results.valid, results.is_cut_off) == (False, True)


@pytest.mark.slow
def test_a_worker_stores_a_new_failure_which_is_then_confirmed(tmp_path) -> None:
    """It does not wait for its search, which may be killed, nor for the check of determinism."""
    runner = AttemptRunner(Store(tmp_path), "now")
    attempts = (Attempt(0, msgspec.structs.replace(BROKEN, seed=seed)) for seed in range(40))
    results = (runner.run(AttemptOrder(attempt, is_checked=True)) for attempt in attempts)

    failure = next(result for result in results if result.record.is_failure)

    assert open_run(Path(failure.record.run)).read_results().valid is False
    assert not failure.record.checked
    confirm(failure, inf)
    with pytest.raises(NotDeterministic, match="its second run differs"):
        confirm(failure.with_record(fingerprint="another"), inf)
