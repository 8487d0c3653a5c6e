"""Search many seeds of any scenario, store the runs and return a summary.

The summary is what ``--json`` prints: the totals over all seeds, with the folder of the most
interesting run.
"""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from commands.campaign.run.places import Say, ignore
from commands.campaign.run.storing import with_cpu_parts
from commands.campaign.search.accounts import accounts_of
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.dask_pool import dask_pool
from commands.campaign.search.determinism_check import NotDeterministic
from commands.campaign.search.many_seeds import (
    NOTHING_YET,
    PLAIN,
    Search,
    SearchMode,
    SearchState,
    fact_total,
    fresh_attempt,
    search,
    sum_facts,
)
from commands.campaign.search.real_time_runs import RealTimeRuns
from commands.campaign.search.run_brief import CUT_OFF, AttemptResult, RunBrief
from commands.campaign.search.simulated_runs import SimulatedRuns, most_replayed
from commands.campaign.search.thin import with_faults_judged, with_workloads_judged
from commands.campaign.subjects.catalogue import subject_of
from commands.campaign.subjects.single_run import run_seed
from harness.errors import RunFailed
from harness.records.coverage_files import Coverage, coverage_file, page_file
from harness.run_result import Summary
from harness.scenario import Scenario, workloads_in
from harness.store import RunFolder, Store, open_run
from reports.accounts import runs_phrase

_LONG_SEARCH_SEEDS = 10
"""A search of fewer seeds has none to spare for a very short one."""

_SHOWN = (
    "valid",
    "workload",
    "world",
    "seeds",
    "seeds_unknown",
    "seeds_not_valid",
    "causes",
    "runs",
    "set_aside",
    "cut_off",
    "thin",
    "seed",
    "fingerprint",
    "wall_s",
    "interrupted",
    "checkers",
    "command",
    "run",
    "report",
    "system",
    "system_options",
    "program",
    "nodes",
    "services",
    "node_groups",
    "not_honoured",
    "promise",
    "promise_source",
    "disk_rule",
    "zeros",
    "refused",
    "ignored",
    "may_not_repeat",
)
"""Parts of `_summary` that the summary of a simulated search has."""

_OF_ALL_SEEDS = (
    "valid",
    "seeds",
    "seeds_unknown",
    "seeds_not_valid",
    "causes",
    "runs",
    "set_aside",
    "thin",
    "facts",
    "seeds_with",
    "wall_s",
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
) -> Summary:
    """Search many seeds, after `prepare`, store the interesting runs, and return the totals, also
    of an interrupted search.

    Seeds run in `jobs` processes (0: as many as this machine carries), or on the workers of a
    `scheduler`; runs are stored here. The summary shows the first run with the verdict of the
    search. A valid search shows the fresh run that replayed most, or the last if runs cannot be
    repeated. Raises DidNotStart, unless a seed was invalid before.
    """
    cores = jobs or os.cpu_count() or 1
    mode = msgspec.structs.replace(mode, is_long=seeds is None or seeds >= _LONG_SEARCH_SEEDS)
    simulated = SimulatedRuns(
        self_check=mode.self_check,
        steered=mode.steered,
        stop_at_first=stop_at_first,
        store=store,
        start_time=start_time,
        slow_seeds=not subject_of(scenario.system).quick_seeds,
        seeds=seeds,
    )
    real = RealTimeRuns(partial(run_seed, start_time=start_time), store, start_time)
    began_s = time.monotonic()
    with closing(simulated):
        with dask_pool(scheduler, cores, say) as workers:
            spent_s = memory.spent_s + time.monotonic() - began_s
            found = search(
                scenario,
                seeds=seeds,
                budget_s=budget_s,
                jobs=cores if scenario.simulated else jobs,
                stop_at_first=stop_at_first,
                progress=progress,
                keep=simulated.keep,
                mode=mode,
                memory=msgspec.structs.replace(memory, spent_s=spent_s),
                workers=workers,
                runner=simulated if scenario.simulated else real,
                say=say,
            )
        if not found.briefs:
            summary = Summary(valid="unknown", seeds=0).replace(**accounts_of([], found.aside))
        elif scenario.simulated:
            summary = _of_simulation(scenario, found, mode, simulated)
        else:
            summary = _of_real_time(scenario, found, mode)
    _tidy(store, summary, found, keeps_disks=scenario.keep_disks)
    if found.lost is not None and found.valid is not False:
        raise _did_not_start(found.lost, summary, simulated)
    if summary.valid == "unknown":
        summary = _with_passed_seeds(scenario, summary, found, mode)
    return _passed_summary(scenario, summary, found, mode) if found.valid is True else summary


def _tidy(store: Store, summary: Summary, found: Search, *, keeps_disks: bool) -> None:
    """Let the run that is shown be the latest, and free the disks of a healthy one that was cut
    off.
    """
    if summary.run:
        store.point_latest_at(Path(summary.run))
    for brief in found.aside:
        if brief.run and brief.aside == CUT_OFF:
            RunFolder(Path(brief.run)).settle_disks(keep=keeps_disks)


def _did_not_start(lost: AttemptResult, summary: Summary, runner: SimulatedRuns) -> DidNotStart:
    """Return the error for the run that is `lost`. Raises SystemFailed if that is its reason."""
    reason = lost.brief.what
    if lost.attempt.scenario.simulated:
        try:
            runner.start_again(lost)
        except RunFailed as failure:
            reason = str(failure)
    ending = f"the search ended at seed {lost.brief.seed}; {runs_phrase(summary.runs)}"
    error = DidNotStart(f"{reason}\n  {ending}")
    error.summary = summary
    return error


def _of_simulation(
    scenario: Scenario, found: Search, mode: SearchMode, runner: SimulatedRuns
) -> Summary:
    _require_same_again(scenario, found, mode)
    if found.first is not None:
        run = found.first.run
    else:
        run = runner.keep(_attempt_of(most_replayed(found.briefs), scenario, found, mode))
    folder = open_run(Path(run))
    summary = _summed_summary(scenario, found, _summary(scenario, found, mode, folder))
    first = found.first
    if first is not None and first.valid is False and not (found.interrupted or first.is_trial):
        failed = _attempt_of(first, scenario, found, mode).scenario
        if losses := runner.losses_that_matter(failed, folder):
            summary = summary.replace(losses_that_matter=losses)
            _store_totals(summary, "losses_that_matter")
    return summary


def _of_real_time(scenario: Scenario, found: Search, mode: SearchMode) -> Summary:
    passed = [one for one in found.briefs if one.valid is True]
    return _summary(scenario, found, mode, open_run(Path((found.first or passed[-1]).run)))


def _with_passed_seeds(
    scenario: Scenario, summary: Summary, found: Search, mode: SearchMode
) -> Summary:
    """Return the `summary` of an unknown search with what its valid seeds showed, if any."""
    passed = [one for one in found.briefs if one.valid is True]
    facts: dict[str, Any] = {}
    for brief in passed:
        sum_facts(facts, brief.facts)
    searching = subject_of(scenario.system).searching
    seen = searching.went_through(scenario, facts, _passed_workloads(found), profiles=mode.profiles)
    totals = Summary(valid=True, seeds=len(passed), facts=facts).replace(**seen)
    return summary.replace(passed=totals.replace(checkers=_checkers(found))) if passed else summary


def _passed_workloads(found: Search) -> set[str]:
    return {name for one in found.passed for name in workloads_in(one)}


def _checkers(found: Search) -> dict[str, Any]:
    """Return the checkers of all workloads that have passed."""
    runs = found.passed.values()
    return {name: one for run in runs for name, one in run.items() if "same_as" not in one}


def _require_same_again(scenario: Scenario, found: Search, mode: SearchMode) -> None:
    """Raise NotDeterministic if the stored run of the first failure, its second, differs from its
    first.
    """
    first = found.first
    if first is not None and first.run and first.fingerprint:
        again = open_run(Path(first.run)).read_results().fingerprint
        if again != first.fingerprint:
            failed = _attempt_of(first, scenario, found, mode).scenario
            call = subject_of(scenario.system).searching.first_different_call(failed)
            problem = (
                f"seed {first.seed} was not valid ({first.cause}), but its second run differs: "
                f"{first.run}"
            )
            raise NotDeterministic(f"{problem}; {call}" if call else problem)


def _passed_summary(
    scenario: Scenario, summary: Summary, found: Search, mode: SearchMode
) -> Summary:
    """Return `summary` with what all seeds proved and went through."""
    if len(passed := _passed_workloads(found)) > 1:
        workloads = ", ".join(sorted(passed))
        summary = summary.replace(workload=workloads, checkers=_checkers(found), promise="")
    searching = subject_of(scenario.system).searching
    if seen := searching.went_through(scenario, found.facts, passed, profiles=mode.profiles):
        summary = summary.replace(facts=found.facts, seeds_with=found.seeds_with, **seen)
        given = summary.system_options.keys() & scenario.options  # the others are one seed's draws
        summary = summary.replace(
            system_options={name: summary.system_options[name] for name in sorted(given)}
        )
        _store_totals(summary, *seen)
    return summary


def _store_totals(summary: Summary, *more: str) -> None:
    """Add the totals of a search to the results of the run that it shows."""
    folder = open_run(Path(summary.run))
    totals = {name: summary[name] for name in (*_OF_ALL_SEEDS, *more)}
    folder.write_results(folder.read_results().replace(search=totals))


def _attempt_of(brief: RunBrief, scenario: Scenario, found: Search, mode: SearchMode) -> Attempt:
    number = brief.seed - scenario.seed
    workload = found.workloads.get(number, scenario.workload)
    attempt = fresh_attempt(msgspec.structs.replace(scenario, workload=workload), number, mode)
    return attempt.longer() if brief.longer else attempt


def _summary(scenario: Scenario, found: Search, mode: SearchMode, folder: RunFolder) -> Summary:
    """Return the results of the run in `folder`, with the verdict and the runs of the search."""
    summary = Summary.of(folder.read_results()).replace(
        run=str(folder.path),
        report=str(folder.report),
        valid=found.valid,
        seeds=len(found.briefs),
        seeds_unknown=sum(brief.valid == "unknown" for brief in found.briefs),
        seeds_not_valid=[brief.seed for brief in found.briefs if brief.valid is not True],
        causes=msgspec.to_builtins(found.causes),
        wall_s=round(found.wall_s, 3),
        interrupted=found.interrupted,
        thin={},
        **accounts_of(found.briefs, found.aside),
    )
    drawn = subject_of(scenario.system).searching.kinds_of_fault(scenario, profiles=mode.profiles)
    return with_faults_judged(with_workloads_judged(summary, found.owed), drawn, found.facts)


def _summed_summary(scenario: Scenario, found: Search, shown: Summary) -> Summary:
    """Return the `_summary` that is `shown` with the facts and the coverage of all seeds in place
    of the details of one run, and store both beside that run. A fact that is too rare over all
    seeds makes a valid search unknown.
    """
    seeds, folder = len(found.briefs), RunFolder(Path(shown.run))
    missing = [
        {
            "checker": "stimuli",
            "what": f"too little happened for a pass: over all seeds ({seeds}), {fact} must be at "
            f"least {least}",
        }
        for fact, least in subject_of(scenario.system)
        .searching.needed_facts(scenario, seeds)
        .items()
        if fact_total(found.facts.get(fact, 0)) < least
    ]
    summary = Summary.of({name: shown[name] for name in _SHOWN if name in shown}).replace(
        valid="unknown" if missing and shown.valid is True else shown.valid,
        cells=dict(Counter(str(cell[0]) for cell in found.cells)),
        ways=dict(Counter(brief.how for brief in found.briefs)),
        checked_twice=sum(brief.checked for brief in found.briefs),
        facts=found.facts,
        seeds_with=found.seeds_with,
        cpu_s=round(found.cpu_s, 3),
        evidence=[*shown.evidence, *missing],
        coverage=str(page_file(folder)),
    )
    write_coverage(folder, found)
    _store_totals(summary)
    return with_cpu_parts(summary, [brief.cpu_parts for brief in found.briefs])


def write_coverage(folder: RunFolder, found: Search) -> None:
    """Store the coverage of the search `found`."""
    coverage = Coverage(
        runs=len(found.briefs),
        cells=sorted(found.cells.items(), key=lambda cell: tuple(map(str, cell[0]))),
        opened=[len(brief.opened) for brief in found.briefs],
        ways=[brief.how for brief in found.briefs],
        causes=found.causes,
    )
    coverage_file(folder).write_bytes(msgspec.json.encode(coverage))
