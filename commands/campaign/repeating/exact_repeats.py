"""``reprise replay`` and ``reprise shrink`` for a user's system that ran in the simulator, where a
seed repeats a run exactly.

A replay simulates the stored run again and compares the two. If the program was edited since,
further seeds show whether the failure is gone.
"""

from __future__ import annotations

import math
import os
import shutil
import time
from contextlib import closing
from typing import Any, Final

import msgspec

from reprise.commands.campaign.project.libraries import LIBRARY, PROGRAM, SYSTEM_FILE
from reprise.commands.campaign.project.moves import moves_since
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob
from reprise.commands.campaign.run.evidence import keeping_evidence
from reprise.commands.campaign.run.outcome import Finished, store_stacks
from reprise.commands.campaign.run.replay import chosen_cause, replay
from reprise.commands.campaign.run.storing import store_finished
from reprise.commands.campaign.shrink.further_seeds import Outcomes, further_seeds, outcome_of
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder
from reprise.commands.campaign.shrink.simulated import shrink_simulated
from reprise.commands.campaign.shrink.steadiness import (
    is_steady,
    is_whole_run_steadier,
    rates_in_equal_time,
)
from reprise.commands.campaign.systems.controlled_run import with_disk_control
from reprise.commands.campaign.systems.repeats import (
    CHANGED_BUDGET_S,
    IN_PROGRESS,
    PASSED,
    REPLAYED,
    fix_line,
    folder_for_repeats,
    log_and_report_lines,
    rate_phrase,
    rate_summary,
    recorded_failure,
)
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.simulation import first_difference, simulate_system
from reprise.harness.checkers.run.disk_control import DiskControl
from reprise.harness.errors import UserMistake
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import measured_rate, steadiest_run
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario, load_scenario
from reprise.harness.store import RunFolder
from reprise.reports.crash_lines import main_crash_lines

RUNS_AFTER_A_CHANGE: Final = 30
"""A bug that shows in one run of seven passes so many once in a hundred times."""
_NOT_TAKING_PART: Final = ("apsw", "sqlite")
"""Versions that results name, but which only the reference cluster depends on."""


class _Replay:
    """Simulates a stored run again, into a folder."""

    def __init__(self, job: RepeatJob) -> None:
        self.job = job
        self.scenario = stored_scenario(job, job.run)
        self.before = job.run.read_results()
        self.base = folder_for_repeats(job.run, job.copy)
        self.folder = RunFolder(self.base / REPLAYED)
        self.last: Finished
        """The run that is stored in `folder`."""

    def compared(self) -> dict[str, Any]:
        """Replay the run, and return how it compares; see `replay`."""
        return replay(self.job.run, self.job.known, self._simulate, self.job.copy, self.job.cause)

    def store(self, scenario: Scenario, **more: Any) -> Finished:
        """Simulate `scenario` into `folder`. What is there stays unless the run gets a verdict."""
        in_progress = RunFolder(self.base / IN_PROGRESS)
        shutil.rmtree(in_progress.path, ignore_errors=True)
        in_progress.path.mkdir()
        try:
            with keeping_evidence(in_progress):
                self.last = simulate_system(
                    scenario, folder=in_progress, with_stacks=self.before.valid is False, **more
                )
            if DiskControl.name in self.before.checkers:  # its verdict is that of the control
                self.last = with_disk_control(self.last, in_progress, _simulate_into)
            shutil.rmtree(self.folder.path, ignore_errors=True)
            in_progress.path.rename(self.folder.path)
        finally:
            if not in_progress.is_evidence:
                shutil.rmtree(in_progress.path, ignore_errors=True)
        store_finished(self.last, self.folder)
        return self.last

    def add_stacks_to_run(self) -> bool:
        """Give the stored run the stacks of an identical replay; return whether it has got any.

        An edit may move lines and yet leave the run as it was.
        """
        if not self.last.stacks or self.job.copy.changed or self.base != self.job.run.path:
            return False
        before = read_explanation(self.base).stacks
        if sum(bool(stack.frames) for stack in self.last.stacks) < sum(
            bool(stack.frames) for stack in before
        ):
            return False  # this machine lacks a tool
        store_stacks(self.last, self.job.run)
        return True

    def _simulate(self, _stored: Scenario, **more: Any) -> Finished:
        finished = self.store(self.scenario, moves=moves_since(self.job.run, self.job.copy), **more)
        old, new = self.before.environment, finished.results.environment
        # A program that is not executed this time is a consequence of a difference, not its reason.
        environment = old | {name: new[name] for name in new if name not in _NOT_TAKING_PART}
        results = finished.results.replace(environment=environment)
        return msgspec.structs.replace(finished, results=results)


def _simulate_into(scenario: Scenario, folder: RunFolder) -> Finished:
    return simulate_system(scenario, folder=folder)


def replay_exactly(job: RepeatJob, times: int | None) -> Conclusion:
    """Replay the run up to so many `times`, until it differs.

    If that has a reason, such as an edit of the program, further seeds show whether its failure is
    gone; then `times` is the number of all runs.
    """
    from reprise.reports.loading import write_report  # noqa: PLC0415 - workers need no pages

    end_s = math.inf if times else time.monotonic() + CHANGED_BUDGET_S
    replaying = _Replay(job)
    with job.progress("replaying", times or 1) as bar:
        for done in range(1, (times or 1) + 1):
            again = replaying.compared()
            again["runs"] = done
            bar.at(done)
            if not again["identical"]:
                break
    shutil.rmtree(replaying.base / PASSED, ignore_errors=True)
    cause, outcomes = chosen_cause(job.run, job.cause), None
    if again["identical"]:
        again["words"] += ", and the logs of the nodes" + (f"; {done} times" if done > 1 else "")
    elif again["same_code"]:
        again["words"] += f"; {first_difference(resolve(replaying.scenario))}"
    elif cause and (
        _program_has_changed(job, again) or "verdict" in again["differs"] or again["other_causes"]
    ):
        outcomes = _try_further_seeds(replaying, cause, times, end_s)
        again |= rate_summary(job.run, cause, outcomes["alike"], outcomes.total())
        again["words"] += f"\n{rate_phrase(again)}{_other_outcomes(outcomes)}"
        if _program_has_changed(job, again):
            is_whole = not (job.copy.left_out or job.copy.missing)
            all_passed = is_whole and outcomes["valid"] == outcomes.total() > 1
            again["words"] += f"\n{fix_line(again, all_passed=all_passed)}"
    folder = replaying.folder
    again |= {"run": str(folder.path), "report": str(folder.report)}
    conclusion = Conclusion.of_replay(again, replaying.last.results)
    if outcomes is not None:
        end = "confirmed" if outcomes["alike"] else "unconfirmed"
        conclusion = msgspec.structs.replace(conclusion, end=end)
    explains_the_run = again["identical"] and replaying.add_stacks_to_run()

    def write_pages() -> None:
        write_report(folder)
        if explains_the_run:
            write_report(job.run)

    crash_site_lines = [*main_crash_lines(folder), *log_and_report_lines(folder)]
    return msgspec.structs.replace(
        conclusion, location_lines=crash_site_lines, write_pages=write_pages
    )


def _program_has_changed(job: RepeatJob, again: dict[str, Any]) -> bool:
    parts = (PROGRAM, LIBRARY, SYSTEM_FILE)
    return bool(job.copy.changed) or any(
        variable.startswith(parts) for variable in again["other_environment"]
    )


def _try_further_seeds(
    replaying: _Replay, cause: Cause, times: int | None, end_s: float
) -> Outcomes:
    """Return the outcomes of the replay and of further seeds. Without `times` the first that fails
    alike ends them; it is stored in place of a replay that did not.
    """
    outcomes = Outcomes([outcome_of(replaying.last, cause)])
    if outcomes["alike"] and times is None:
        return outcomes
    runs, failing = times or RUNS_AFTER_A_CHANGE, None
    scenario, jobs = likeliest_to_fail(replaying.job, cause), os.cpu_count() or 1
    # Random episodes aim at the lines of logs, so a print can move them. Written down they stay,
    # which makes the run's own seed worth another try.
    first = scenario.seed + 1 if scenario == replaying.scenario else scenario.seed
    numbers = range(first, first + runs - 1)
    facts = results_of_reproducer(replaying.job.run, cause).facts
    seeds = further_seeds(scenario, cause, seeds=numbers, jobs=jobs, end_s=end_s, facts=facts)
    with replaying.job.progress("trying further seeds", runs) as bar, closing(seeds):
        for seeded, outcome in seeds:
            if outcome == "alike" and not outcomes["alike"]:
                failing = seeded
            outcomes[outcome] += 1
            bar.at(outcomes.total(), f"{outcomes['alike']} failed")
            if failing is not None and times is None:
                break
    if failing is not None:
        replaying.folder.path.rename(replaying.base / PASSED)
        replaying.store(failing)
    return outcomes


def likeliest_to_fail(job: RepeatJob, cause: Cause) -> Scenario:
    """Return the scenario of the `steadiest_run`, with its faults written down."""
    steadiest = steadiest_run(job.run, cause)
    if steadiest.path != job.run.path:
        return stored_scenario(job, steadiest)
    try:
        return recorded_failure(job.run, job.known, copy=job.copy).scenario
    except UserMistake:  # the faults of a user's own nemesis cannot be written down
        return stored_scenario(job, job.run)


def results_of_reproducer(run: RunFolder, cause: Cause) -> RunResult:
    """Return the results of the failure whose scenario `likeliest_to_fail` returns."""
    return steadiest_run(run, cause).read_results()


def _other_outcomes(outcomes: Outcomes) -> str:
    phrases = [
        *([f"{outcomes['otherwise']} failed in another way"] if outcomes["otherwise"] else []),
        *([f"{outcomes['unknown']} proved nothing"] if outcomes["unknown"] else []),
    ]
    if outcomes["fewer faults"]:
        phrases.append(f"{outcomes['fewer faults']} missed a fault or crash point of the failure")
    return f"\n  of these runs, {' and '.join(phrases)}" if phrases else ""


def shrink_exactly(job: RepeatJob, budget_s: float, jobs: int) -> Conclusion:
    """Shrink the failing run; see `commands.campaign.shrink.simulated`."""
    failure = recorded_failure(job.run, job.known, copy=job.copy, signature=job.cause)
    shrunk = ShrunkFolder(job.run, failure.cause)
    starts = [stored_scenario(job, run) for run in (job.run, shrunk.run) if run.results.exists()]
    with job.progress("shrinking", 0) as bar:
        summary = shrink_simulated(failure, starts, budget_s=budget_s, jobs=jobs, progress=bar.at)
    rate = measured_rate(shrunk.run)
    if job.compare_s and not summary["interrupted"] and not (rate and is_steady(rate)):
        scenarios = (failure.scenario, stored_scenario(job, shrunk.run))
        rates = rates_in_equal_time(*scenarios, failure.cause, budget_s=job.compare_s, jobs=jobs)
        if is_whole_run_steadier(*rates, is_complete=summary["complete"]):
            rates[0].write_for_unshrunk(shrunk.run)
    return Conclusion.of_shrinking(summary, shrunk)


def stored_scenario(job: RepeatJob, run: RunFolder) -> Scenario:
    """Return the scenario of `run`, with the copy of the program that the job runs."""
    return job.copy.in_place(load_scenario(run.read_scenario(), job.known), run)
