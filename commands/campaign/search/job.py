"""Search many seeds of any scenario, store the runs and return a summary.

The summary is what ``--json`` prints: the totals over all seeds, with the folder of the most
interesting run.
"""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from math import ceil, inf
from pathlib import Path
from typing import Any

import msgspec

from reprise.commands.campaign.judge.run_record import COUNTED, CUT_OFF
from reprise.commands.campaign.run.cutting_off import cutting_off
from reprise.commands.campaign.run.interrupts import deferring_interrupts, interruptible
from reprise.commands.campaign.run.real_worlds import Say, ignore
from reprise.commands.campaign.run.storing import with_cpu_parts
from reprise.commands.campaign.search.accounts import accounts_of, violations_of
from reprise.commands.campaign.search.dask_pool import LOCAL, dask_pool
from reprise.commands.campaign.search.many_seeds import (
    NOTHING_YET,
    SearchResult,
    SearchState,
    search,
)
from reprise.commands.campaign.search.mode import PLAIN, SearchMode
from reprise.commands.campaign.search.runner import AttemptRunner
from reprise.commands.campaign.search.spare_runs import with_windows
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.searching import Searching
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.errors import HarnessError, RunFailed
from reprise.harness.records.coverage_files import (
    OPENED_COUNTS_MAX,
    Coverage,
    coverage_file,
    page_file,
)
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.store import RunFolder, Store, open_run
from reprise.harness.user_files import describe_error
from reprise.harness.verdict import STIMULI
from reprise.reports.accounts import runs_phrase

_LONG_SEARCH_SEEDS = 10
"""A search of fewer seeds has none to spare for a very short one."""

_WATCH_SHARE = 0.25
"""The most of its budget that a search spends on `Subject.watch_files`."""

_SHOWN = (
    "valid",
    "workload",
    "world",
    "seed",
    "fingerprint",
    "evidence",
    "checkers",
    "command",
    "started",
    "commit",
    "release",
    "bug",
    "compat",
    "system",
    "system_options",
    "program",
    "nodes",
    "services",
    "node_groups",
    "not_honoured",
    "idle_stores",
    "how_to_separate",
    "promise",
    "promise_source",
    "disk_rule",
    "zeros",
    "refused",
    "ignored",
    "may_not_repeat",
    "slowdown",
)
"""What the summary of a simulated search takes from the results of the run that it shows."""

_OF_ALL_SEEDS = (
    "valid",
    "seeds",
    "seeds_unknown",
    "seeds_not_valid",
    "seeds_not_listed",
    "causes",
    "violations",
    "accepted",
    "runs",
    "set_aside",
    "thin",
    "traceback_runs",
    "everyday",
    "crash_states",
    "wall_s",
    "happened",
    "never",
    "never_yet",
    "gaps",
    "confirmed",
    "losses_that_matter",
    "error",
)
"""Parts of a search's summary that the results of its most interesting run keep as ``search``."""


class DidNotStart(RunFailed):
    """The nodes of a seed did not start, which has ended its search. `summary` accounts for all
    runs; it shows one only if a seed had a verdict.
    """

    summary = Summary()


def run_seeds(
    scenario: Scenario,
    store: Store,
    start_time: str,
    *,
    seeds: int | None,
    jobs: int,
    progress: Callable[[int, int], None],
    budget_s: float | None = None,
    stop_at_first: bool = True,
    mode: SearchMode = PLAIN,
    memory: SearchState = NOTHING_YET,
    scheduler: str = "",
    say: Say = ignore,
    subject: Subject | None = None,
) -> Summary:
    """Search many seeds, after `prepare`, store the interesting runs, and return the totals, also
    of an interrupted search.

    Seeds run in `jobs` processes (0: as many as this machine carries), or on the workers of a
    `scheduler`; runs are stored here. The summary shows the first run with the verdict of the
    search. A valid search shows the fresh run that replayed most, or the last if runs cannot be
    repeated. Raises DidNotStart, unless a seed was invalid before.
    """
    cores = jobs or os.cpu_count() or 1
    is_long = seeds is None or seeds >= _LONG_SEARCH_SEEDS
    mode = msgspec.structs.replace(mode, is_long=is_long)
    subject, began_s = subject or subject_of(scenario.system), time.monotonic()
    run = partial(run_seed, subject=subject, with_control=False)
    runner = AttemptRunner(store, start_time, run, subject)
    if scheduler in ("", LOCAL):  # other workers have worlds of their own
        with cutting_off(time.time() + _WATCH_SHARE * (budget_s or inf), is_first=False):
            subject.watch_files(scenario)
    with deferring_interrupts(), ExitStack() as stack:
        with interruptible():
            workers = stack.enter_context(dask_pool(scheduler, cores, say, scenario))
        mode = msgspec.structs.replace(mode, cores=max(cores, workers.jobs if workers else 0))
        spent_s = memory.spent_s + time.monotonic() - began_s
        found = search(
            scenario,
            seeds=seeds,
            budget_s=budget_s,
            jobs=cores if scenario.simulated else jobs,
            stop_at_first=stop_at_first,
            progress=progress,
            keep=runner.store_again,
            mode=mode,
            memory=msgspec.structs.replace(memory, spent_s=spent_s),
            workers=workers,
            runner=runner,
            say=say,
        )
        found = _with_a_run_for_each_window(found, runner)
        if found.tally.seeds:
            folder = _run_to_show(found, runner)
            summary = _summary(subject.searching, scenario, found, mode, folder)
            _store_totals(summary, found, folder)
            store.point_latest_at(folder.path)
        else:
            summary = Summary(valid=found.valid, seeds=0).replace(**accounts_of(found.tally))
        for record in found.tally.records:
            if record.run and record.state == CUT_OFF:  # nothing was wrong with its disks
                RunFolder(Path(record.run)).settle_disks(keep=scenario.keep_disks)
    if found.not_started and found.valid is not False:
        ending = f"the search ended at seed {found.not_started.seed}; {runs_phrase(summary.runs)}"
        error = DidNotStart(f"{found.not_started.what}\n  {ending}")
        error.summary = summary
        raise error
    return summary


def _with_a_run_for_each_window(found: SearchResult, runner: AttemptRunner) -> SearchResult:
    """Return `found` with the windows of its causes, and remove the spare runs that none needs."""
    # A night that was killed after this step goes on with the records of removed runs.
    states = [
        msgspec.structs.replace(record, spare_run="")
        if record.spare_run and not Path(record.spare_run).exists()
        else record
        for record in found.tally.states_and_seeds
    ]
    causes = with_windows(found.causes, states)
    needed = {window.run for group in causes for window in group.windows}
    for record in states:
        if record.spare_run not in needed:
            runner.remove(record.spare_run)
    return msgspec.structs.replace(found, causes=causes)


def _run_to_show(found: SearchResult, runner: AttemptRunner) -> RunFolder:
    run = found.first.run if found.first else ""
    if found.valid_example:
        example, attempt = found.valid_example
        if not attempt.scenario.simulated:
            run = run or example.run
        elif run:
            named = [*(group.run for group in found.accepted), *found.tally.traceback_runs.values()]
            if example.run not in named:
                runner.remove(example.run)
        else:
            # The line above may have removed it, if a night has continued this search.
            is_stored = example.run and RunFolder(Path(example.run)).results.exists()
            run = example.run if is_stored else runner.store_again(attempt)
    # A crash state whose worker has died has no run.
    stored = (seed.run for seed in found.tally.telling_seeds if seed.run)
    return open_run(Path(run or next(stored)))


def _summary(
    searching: Searching,
    scenario: Scenario,
    found: SearchResult,
    mode: SearchMode,
    folder: RunFolder,
) -> Summary:
    """Return the results of the run in `folder`, with the verdict and the runs of the search."""
    summary, tally = Summary.of_run(folder.read_results()), found.tally
    if scenario.simulated:
        summary = _of_all_seeds(summary, found, folder)
    summary = summary.replace(
        run=str(folder.path),
        report=str(folder.report),
        valid=found.valid,
        seeds=tally.seeds,
        seeds_unknown=tally.not_valid - tally.ended[COUNTED, "failed"],
        seeds_not_valid=tally.first_not_valid,
        seeds_not_listed=tally.not_valid - len(tally.first_not_valid),
        causes=msgspec.to_builtins(found.causes),
        accepted=msgspec.to_builtins(found.accepted),
        wall_s=round(found.wall_s, 3),
        interrupted=found.interrupted,
        thin=found.thin,
        **accounts_of(tally),
    )
    if found.valid is False or found.accepted:
        summary = summary.replace(violations=violations_of(tally.records))
    if tally.traceback_runs:
        summary = summary.replace(traceback_runs=tally.traceback_runs)
    if found.is_too_short:
        summary = summary.replace(is_too_short=True)
    if found.disk_control_s:
        summary = summary.replace(disk_control_s=round(found.disk_control_s, 3))
    if found.everyday:
        summary = summary.replace(everyday=found.everyday)
    if found.crash_states:
        summary = summary.replace(crash_states=msgspec.to_builtins(found.crash_states))
    if found.reasons:
        evidence = [{"checker": STIMULI, "what": reason} for reason in found.reasons]
        summary = summary.replace(evidence=evidence)
    if isinstance(found.error, HarnessError):
        summary = summary.replace(error=str(found.error))
    elif found.error:
        summary = summary.replace(error=describe_error(found.error))
    if found.valid == "unknown":
        summary = _with_passed_seeds(searching, scenario, summary, found, mode)
    return (
        summary if found.first else _with_all_workloads(searching, scenario, summary, found, mode)
    )


def _of_all_seeds(shown: Summary, found: SearchResult, folder: RunFolder) -> Summary:
    """Return the facts and the coverage of all seeds in place of the details of one run."""
    summary = _part_of(shown, _SHOWN).replace(
        cells=dict(Counter(str(cell[0]) for cell in found.cells)),
        checked_twice=found.tally.checked_twice + found.confirmed,
        facts=found.tally.facts,
        seeds_with=dict(found.tally.seeds_with),
        cpu_s=round(found.tally.cpu_s, 3),
        coverage=str(page_file(folder)),
    )
    if found.valid is False:
        summary = summary.replace(confirmed=found.confirmed)
    if found.losses_that_matter:
        summary = summary.replace(losses_that_matter=found.losses_that_matter)
    return with_cpu_parts(summary, [found.tally.cpu_parts])


def _with_passed_seeds(
    searching: Searching,
    scenario: Scenario,
    summary: Summary,
    found: SearchResult,
    mode: SearchMode,
) -> Summary:
    """Return the `summary` of an unknown search with what its valid seeds showed, if any."""
    passed, facts = found.tally.ended[COUNTED, "passed"], found.tally.passed_facts
    seen = _went_through(searching, scenario, facts, found, mode)
    totals = Summary(valid=True, seeds=passed, facts=facts, accepted=summary.accepted)
    totals = totals.replace(everyday=found.everyday, crash_states=summary.crash_states, **seen)
    return summary.replace(passed=totals.replace(checkers=_checkers(found))) if passed else summary


def _with_all_workloads(
    searching: Searching,
    scenario: Scenario,
    summary: Summary,
    found: SearchResult,
    mode: SearchMode,
) -> Summary:
    """Return `summary` with what all seeds proved and went through."""
    if len(passed := _passed_workloads(found)) > 1:
        workloads = ", ".join(sorted(passed))
        summary = summary.replace(workload=workloads, checkers=_checkers(found), promise="")
        if summary.idle_stores:  # they may have had their turn in other seeds
            checked = {name.rpartition("/")[0] for name in summary.checkers}
            summary = summary.replace(idle_stores=sorted({*summary.idle_stores} - checked))
    if seen := _went_through(searching, scenario, found.tally.facts, found, mode):
        summary = summary.replace(
            facts=found.tally.facts, seeds_with=dict(found.tally.seeds_with), **seen
        )
        given = summary.system_options.keys() & scenario.options  # the others are one seed's draws
        summary = summary.replace(
            system_options={name: summary.system_options[name] for name in sorted(given)}
        )
    return summary


def _went_through(
    searching: Searching,
    scenario: Scenario,
    facts: dict[str, Any],
    found: SearchResult,
    mode: SearchMode,
) -> dict[str, Any]:
    """Return `Searching.went_through`. Only a list that is not done can stand in for a gap."""
    seen = searching.went_through(scenario, facts, _passed_workloads(found), profiles=mode.profiles)
    if mode.only_states:  # it is not meant to have other faults
        return {**seen, "never": [], "never_yet": [], "gaps": []}
    return seen if not seen or found.thin.get("untried") else {**seen, "gaps": seen["never"]}


def _passed_workloads(found: SearchResult) -> set[str]:
    return {name for record in found.passed for name in workloads_in(record)}


def _checkers(found: SearchResult) -> dict[str, CheckerResult]:
    """Return the checkers of all workloads that have passed."""
    runs = found.passed.values()
    return {name: checker for run in runs for name, checker in run.items()}


def _store_totals(summary: Summary, found: SearchResult, folder: RunFolder) -> None:
    """Add the verdict and the totals of a search to the run that it shows."""
    totals = _part_of(summary, _OF_ALL_SEEDS).replace(
        facts=found.tally.facts, seeds_with=dict(found.tally.seeds_with)
    )
    folder.write_results(folder.read_results().replace(search=totals))
    if summary.coverage:
        write_coverage(folder, found)


def _part_of(summary: Summary, fields: Sequence[str]) -> Summary:
    """Return the summary that has only these `fields`."""
    return Summary(**{name: getattr(summary, name) for name in fields})


def write_coverage(folder: RunFolder, found: SearchResult) -> None:
    """Store the coverage of the search `found`."""
    seeds = found.tally.seeds
    span = ceil(seeds / OPENED_COUNTS_MAX)
    opened = [0] * ceil(seeds / span)
    for position, cells in found.tally.opened.items():
        opened[position // span] += cells
    coverage = Coverage(
        runs=seeds,
        cells=sorted(found.cells.items(), key=lambda cell: tuple(map(str, cell[0]))),
        opened=opened,
        span=span,
        causes=found.causes,
    )
    coverage_file(folder).write_bytes(msgspec.json.encode(coverage))
