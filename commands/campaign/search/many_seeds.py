"""Search many seeds of one scenario, and return the runs with their verdict.

This module joins the parts: `planner` says what to run, `runner` runs it on an executor, `recorder`
keeps what is needed, `loop` drives these three, and `commands.campaign.judge` has the verdict.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from typing import Any

import msgspec

from reprise.commands.campaign.judge.run_record import COUNTED, CRASH_STATE, DISK_CONTROL, RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import judge_tally
from reprise.commands.campaign.run.executor import RemoteWorkers, executor_for
from reprise.commands.campaign.run.interrupts import deferring_interrupts
from reprise.commands.campaign.run.real_worlds import Say, ignore
from reprise.commands.campaign.search.accounts import accepted_in, causes_in
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.budget import budget_from
from reprise.commands.campaign.search.loop import SearchLoop
from reprise.commands.campaign.search.mode import PLAIN, SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.recorder import SearchRecorder
from reprise.commands.campaign.search.runner import AttemptRunner
from reprise.commands.campaign.search.sources.checklist import ChecklistProgress
from reprise.commands.campaign.search.sources.source import Source
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.testbed import OF_REAL_RUNS
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.records.cause_groups import CauseGroup
from reprise.harness.records.cluster_states import StateCounts
from reprise.harness.records.coverage import Cell
from reprise.harness.scenario import Scenario


class SearchState(msgspec.Struct, frozen=True):
    """The state of a search that can be killed at any time and continue in another process:
    finished runs and the time used.

    `remember(record, spent_s)` is called after each further run; `spent_s` counts the seconds of
    all processes so far. Its goals go on from `listed`, and `keep_list` gets where the
    next search should.
    """

    records: Iterable[RunRecord]
    """They are gone through several times, and need not be in memory."""
    spent_s: float
    remember: Callable[[RunRecord, float], None]
    listed: ChecklistProgress | None = None
    keep_list: Callable[[ChecklistProgress], None] = ignore


NOTHING_YET = SearchState((), 0.0, ignore)
"""The memory of a new search."""


class SearchResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a search. `valid`, `first`, `reasons` and `thin` are its `SearchVerdict`."""

    valid: Valid
    first: RunRecord | None
    reasons: Sequence[str] = ()
    thin: dict[str, Any] = {}
    is_too_short: bool = False
    everyday: dict[str, dict[str, str]] = {}
    crash_states: StateCounts | None = None
    tally: Tally
    causes: list[CauseGroup]
    accepted: list[CauseGroup] = []
    cells: dict[Cell, int]
    """Cell -> number of runs that covered it."""
    passed: dict[str, dict[str, CheckerResult]] = {}
    """See `Planner.passed`."""
    valid_example: tuple[RunRecord, Attempt] | None = None
    confirmed: bool = False
    """Whether `first` is a failure that was run again, and was the same."""
    losses_that_matter: str = ""
    wall_s: float
    disk_control_s: float = 0.0
    """The part of `wall_s` that disk controls have had."""
    interrupted: bool
    not_started: RunRecord | None = None
    """The run that has ended the search because its nodes did not start."""
    error: BaseException | None = None
    """What has ended the search after it had found something."""


def search(
    scenario: Scenario,
    *,
    seeds: int | None,
    budget_s: float | None,
    jobs: int,
    stop_at_first: bool,
    progress: Callable[[int, int], None],
    keep: Callable[[Attempt], str],
    mode: SearchMode = PLAIN,
    memory: SearchState = NOTHING_YET,
    workers: RemoteWorkers | None = None,
    runner: AttemptRunner | None = None,
    say: Say = ignore,
    only: Source | None = None,
) -> SearchResult:
    """Run until `seeds` runs are made, `budget_s` seconds have passed, or a run is invalid.

    `progress(done, not_valid)` is called after each seed. `keep(attempt)` stores a run that is
    needed and that the `runner` has not stored, and returns its folder. With a `memory` an earlier
    search continues. `workers` replace the `jobs` processes of this machine, and `only` one
    source the usual ones.

    Ctrl-C ends the search; the result covers the runs made so far, if there are any. Raises
    NotDeterministic, WorkerDied and the errors of an invalid plan, unless it has a finding.
    """
    began_s = time.monotonic() - memory.spent_s
    budget = budget_from(time.time(), budget_s, memory.spent_s)

    def on_record(record: RunRecord) -> None:
        memory.remember(record, time.monotonic() - began_s)
        if record.state == COUNTED:
            progress(recorder.seeds, recorder.tally.not_valid)

    runner, earlier = runner or AttemptRunner(), memory.records
    planner = Planner(
        scenario,
        seeds,
        mode,
        earlier,
        runner.subject,
        listed=memory.listed,
        budget_s=budget_s,
        only=only,
    )
    recorder = SearchRecorder(planner, runner, earlier, keep=keep, on_record=on_record, say=say)
    executor = executor_for(
        jobs,
        workers,
        preload=[__name__, type(subject_of(scenario.system)).__module__]
        if scenario.simulated
        else [__name__, *OF_REAL_RUNS],
        reuse=scenario.simulated,
        has_deadline=(budget_s is not None or planner.states.is_on) and runner.store is not None,
    )
    loop = SearchLoop(
        planner, runner, recorder, executor, budget=budget, stop_at_first=stop_at_first
    )
    with deferring_interrupts(), closing(executor):
        loop.run()
        tally = recorder.tally
        counted = [record for record in tally.records if record.state in (COUNTED, CRASH_STATE)]
        if loop.error and not any(record.is_finding for record in counted):
            for alike in tally.others:
                runner.remove(alike.first.run)  # no summary will name it
            raise loop.error
        if loop.interrupted and not recorder.seeds:
            raise KeyboardInterrupt
        memory.keep_list(planner.for_next_night(tally.records))
        return _result(planner, recorder, loop, time.monotonic() - began_s)


def _result(
    planner: Planner, recorder: SearchRecorder, loop: SearchLoop, wall_s: float
) -> SearchResult:
    tally, failure = recorder.tally, recorder.first_failure
    states = planner.states.counts(tally.states_and_seeds)
    verdict = judge_tally(planner.goals(tally), tally, wall_s)
    return SearchResult(
        valid=verdict.valid,
        first=verdict.first,
        reasons=verdict.reasons,
        thin=verdict.thin,
        is_too_short=verdict.is_too_short,
        everyday=planner.checklist.table(),
        crash_states=states if states != StateCounts() else None,
        tally=tally,
        causes=causes_in(tally),
        accepted=accepted_in(tally),
        cells=dict(planner.runs_by_cell),
        passed=planner.passed,
        valid_example=recorder.example_and_attempt,
        confirmed=failure is not None and loop.confirmations.get(failure.attempt.number, False),
        losses_that_matter=loop.losses_that_matter,
        wall_s=wall_s,
        disk_control_s=planner.spent_s.get(DISK_CONTROL, 0.0),
        interrupted=loop.interrupted,
        not_started=loop.not_started,
        error=loop.error,
    )
