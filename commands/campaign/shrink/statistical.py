"""Shrink a failing run of a system by repeats, within a budget of time.

Other programs are not deterministic, so each smaller scenario runs several times; `trials` decides
which. The runs mostly wait, so they are made side by side. The result is a run in ``shrunk``.
"""

from __future__ import annotations

import math
import shlex
import shutil
import time
from collections.abc import Callable, Generator, Mapping
from contextlib import closing, suppress
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.project.extensions import add_project, project_folders
from reprise.commands.campaign.run.cutting_off import OutOfTime, cutting_off
from reprise.commands.campaign.run.evidence import ERROR_FILE
from reprise.commands.campaign.run.executor import STOP_S, CallEnd, executor_for
from reprise.commands.campaign.run.interrupts import (
    deferring_interrupts,
    interruptible,
    is_interrupted,
)
from reprise.commands.campaign.run.storing import command_of
from reprise.commands.campaign.shrink.first_guesses import blamed_scenarios, clue_of, cut_scenario
from reprise.commands.campaign.shrink.needed_faults import note_needed_faults
from reprise.commands.campaign.shrink.recorded_schedule import client_invocations, load_count
from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.commands.campaign.shrink.seed_count import measure_rate, other_seeds, seeds_summary
from reprise.commands.campaign.shrink.smaller_scenarios import size_of, smaller_scenarios
from reprise.commands.campaign.shrink.trials import PROOF_MIN, ShrinkTrials, Tally, is_proved
from reprise.commands.campaign.shrink.wording import load_lines, needed_lines, seed_lines
from reprise.commands.campaign.systems.repeats import IN_PROGRESS, Failure, Repeater
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.shrunk import FailureRate, shrunk_run
from reprise.harness.scenario import Known, Scenario, load_scenario
from reprise.harness.store import RunFolder
from reprise.reports.fault_counts import fault_count
from reprise.reports.wording import counted

_OF_A_RUN = ("faults", "operations")

ShrinkProgress = Callable[[int, str], None]


class _Ran(NamedTuple):
    """Whether a run has failed `alike`, None if it was cut off; its faults; where it is stored."""

    alike: bool | None
    faults: int = 0
    stored: Path | None = None


class _Order(msgspec.Struct, frozen=True, kw_only=True):
    """One run below the new folder `base`, until `end_s` (`time.time`) at the latest."""

    scenario: Scenario
    cause: Cause
    reach: SshAccess | None
    project: list[str]
    base: Path
    end_s: float
    stores_failure: bool

    def run(self) -> _Ran:
        """Make the run, in any process. Only that knows all files which the run has used."""
        add_project(self.project)
        self.base.mkdir(parents=True)
        run, scenario, cause = RunFolder(self.base), self.scenario, self.cause
        failure = Failure(
            run=run, scenario=scenario, cause=cause, message="", program="", reach=self.reach
        )
        with closing(Repeater(failure)) as repeater:
            with cutting_off(self.end_s, is_first=False, when_stopped=True), interruptible():
                repetition = repeater.run(scenario)
            results = repetition.finished.results
            if results.is_cut_off:
                return _Ran(None)
            is_stored = self.stores_failure and repetition.alike
            stored = repetition.keep(self.base / "stored").path if is_stored else None
            return _Ran(repetition.alike, fault_count(results), stored)


class _Shrinking:
    """Makes the runs that `trials` asks for, and has a failed one of each scenario."""

    def __init__(
        self,
        failure: Failure,
        trials: ShrinkTrials,
        progress: ShrinkProgress,
        clock: Callable[[], float],
    ) -> None:
        self._failure, self._trials, self._progress = failure, trials, progress
        self._folder = failure.run.path / IN_PROGRESS
        self._clock, self._began_s = clock, clock()
        self._stored: dict[Tally, Path] = {}
        self._begun = 0
        self.is_interrupted = False
        self.fewest_faults = math.inf
        """Of any run that has failed alike."""

    @property
    def used_s(self) -> float:
        """How long the job has taken."""
        return self._clock() - self._began_s

    @property
    def tried(self) -> int:
        """How many runs have a verdict."""
        return sum(tally.runs for tally in self._trials.tallies)

    def run(self, budget_s: float, jobs: int) -> None:
        """Make runs, `jobs` at a time, until none is of use, time is up or the user interrupts."""
        shutil.rmtree(self._folder, ignore_errors=True)
        trials, end_s = self._trials, time.time() + budget_s
        with closing(executor_for(jobs, preload=[__name__])) as executor:
            try:
                while self._may_go_on(budget_s):
                    while executor.can_start_call() and (
                        tally := trials.begin(budget_s - self.used_s)
                    ):
                        is_new = tally not in self._stored
                        order = self._order(tally.scenario, end_s, stores_failure=is_new)
                        executor.start((tally, self._clock()), order.run)
                    if not executor.running:
                        break
                    self._note(executor.wait())
                    if not trials.is_waiting():
                        self._note(executor.stop(STOP_S))
            finally:
                last = executor.stop(STOP_S)
            self._note(last)
        self.is_interrupted |= is_interrupted()

    def measure(self, scenario: Scenario, budget_s: float, jobs: int) -> FailureRate:
        """Return how often `scenario` fails with other seeds, in what is left of the budget."""
        with closing(self._failures_of_other_seeds(scenario, budget_s, jobs)) as failures:
            measurement = measure_rate(scenario, failures, partial(self._progress, self.tried))
        self.is_interrupted |= measurement.is_interrupted or is_interrupted()
        return measurement.others

    def keep(self, tally: Tally, folder: RunFolder) -> None:
        """Move a failed run of `tally` to `folder`, in place of an earlier one."""
        if folder.path.exists():
            shutil.rmtree(folder.path)
        self._stored[tally].rename(folder.path)
        command = command_of(tally.scenario, folder, self._failure.reach, replayable=True)
        results = folder.read_results().replace(command=command, started=folder.start_time)
        folder.write_results(results)

    def close(self) -> None:
        """Remove all other runs, but not one whose logs an error names."""
        named = {path.parent.parent for path in self._folder.glob(f"*/*/{ERROR_FILE}")}
        for path in {*self._folder.glob("*")} - named if named else [self._folder]:
            shutil.rmtree(path, ignore_errors=True)

    def _may_go_on(self, budget_s: float) -> bool:
        return not (self.is_interrupted or is_interrupted()) and self.used_s < budget_s

    def _failures_of_other_seeds(
        self, scenario: Scenario, budget_s: float, jobs: int
    ) -> Generator[bool]:
        end_s = time.time() + budget_s - self.used_s
        last_start_s = budget_s - self._trials.run_s(Tally(scenario))
        seeds = takewhile(lambda _: self._may_go_on(last_start_s), other_seeds(scenario))
        waiting = (msgspec.structs.replace(scenario, seed=seed) for seed in seeds)
        # A system that no longer starts ends the measurement, but must not cost the result.
        with (
            closing(executor_for(jobs, preload=[__name__])) as executor,
            suppress(OutOfTime, RunFailed),
        ):
            try:
                while self._may_go_on(budget_s):
                    while executor.can_start_call() and (seeded := next(waiting, None)):
                        executor.start(None, self._order(seeded, end_s, stores_failure=False).run)
                    if not executor.running:
                        break
                    runs: list[_Ran] = [outcome.result() for outcome in executor.wait()]
                    yield from (ran.alike for ran in runs if ran.alike is not None)
            finally:
                executor.stop(STOP_S)

    def _order(self, scenario: Scenario, end_s: float, *, stores_failure: bool) -> _Order:
        self._begun += 1
        return _Order(
            scenario=scenario,
            cause=self._failure.cause,
            reach=self._failure.reach,
            project=project_folders(),
            base=self._folder / str(self._begun),
            end_s=end_s,
            stores_failure=stores_failure,
        )

    def _note(self, outcomes: list[CallEnd]) -> None:
        for outcome in outcomes:
            tally, began_s = outcome.task
            self.is_interrupted |= isinstance(outcome.error, KeyboardInterrupt)
            is_stopped = isinstance(outcome.error, OutOfTime | KeyboardInterrupt)
            ran: _Ran = _Ran(None) if is_stopped else outcome.result()
            self._trials.end(tally, ran.alike, self._clock() - began_s)
            if ran.alike:
                self.fewest_faults = min(self.fewest_faults, ran.faults)
            if ran.stored and self._stored.setdefault(tally, ran.stored) != ran.stored:
                shutil.rmtree(ran.stored)
            self._progress(self.tried, _progress_text(self._trials))


def shrink_system(
    failure: Failure,
    known: Known,
    *,
    budget_s: float,
    progress: ShrinkProgress,
    jobs: int = 1,
    clock: Callable[[], float] = time.monotonic,
) -> dict[str, Any]:
    """Shrink `failure` for at most `budget_s` seconds, write the result to ``shrunk`` and return
    the summary. With 0 `jobs`, the load of the machine decides how many runs are made at a time.

    An earlier result is shrunk further, and only a proved one replaces it. `progress(tried, words)`
    is called after every run. Raises UserMistake if there is no result.
    """
    folder = shrunk_run(failure.run, failure.cause)
    earlier = None
    if folder.results.exists():
        earlier = failure.copy.in_place(load_scenario(folder.read_scenario(), known), folder)
    history = failure.run.read_history().operations
    clue = clue_of(failure.cause, failure.run.read_results(), history)
    scenario, is_recorded = failure.scenario, failure.scenario.drawn.states is not None
    if is_recorded:
        guesses = [*smaller_scenarios(scenario)]
    else:
        guesses = [*blamed_scenarios(scenario, history, clue), cut_scenario(scenario, clue)]
    trials = ShrinkTrials(scenario, guesses, earlier)
    jobs = 1 if failure.scenario.world == "ssh" else jobs  # one set of hosts
    with deferring_interrupts(), closing(_Shrinking(failure, trials, progress, clock)) as shrinking:
        shrinking.run(budget_s, jobs)
        result = trials.result()
        if result and (not earlier or is_proved(result.failed, result.runs)):
            shrinking.keep(result, folder)
            # A seed decides next to nothing in a new recording, so those runs give the rate.
            others = FailureRate(result.failed, result.runs)
            if not is_recorded:
                others = shrinking.measure(result.scenario, budget_s, jobs)
            test = write_test(folder, result.scenario, failure.cause, others)
            summary = _written(failure, folder, result, trials, shrinking)
            return {**summary, "test": str(test), **seeds_summary(result.scenario, others)}
    if shrinking.is_interrupted:
        raise KeyboardInterrupt
    raise UserMistake(_why_nothing(trials, shrinking, folder if earlier else failure.run))


def _written(
    failure: Failure, folder: RunFolder, result: Tally, trials: ShrinkTrials, shrinking: _Shrinking
) -> dict[str, Any]:
    """Add the rate and the needed faults to the run in `folder`; return the summary."""
    scenario, proved = result.scenario, is_proved(result.failed, result.runs)
    FailureRate(result.failed, result.runs).write(folder)
    faults = fault_count(folder.read_results())
    is_complete = proved and result is trials.smallest and not trials.undecided()
    # A smaller scenario that has failed only now and then shows that its faults are enough.
    is_shown = is_complete and faults <= shrinking.fewest_faults
    needed = note_needed_faults(folder, scenario, failure.cause, is_complete=is_shown)
    return {
        "run": str(failure.run.path),
        "cause": msgspec.to_builtins(failure.cause),
        "what": failure.message,
        "before": size_of(failure.scenario) | _counted(failure.run),
        "after": size_of(scenario) | _counted(folder),
        "load_operations": load_count(folder.read_history().operations),
        "faults": faults,
        "complete": is_complete,
        "interrupted": shrinking.is_interrupted,
        "all_tried": trials.is_exhausted(),
        "needed_faults": needed,
        "tried": shrinking.tried,
        "wall_s": round(shrinking.used_s, 1),
        "failed": result.failed,
        "runs": result.runs,
        "proved": proved,
        "scenario": str(folder.scenario),
        "report": str(folder.report),
    }


def _why_nothing(trials: ShrinkTrials, shrinking: _Shrinking, run: RunFolder) -> str:
    """Return why there is nothing smaller than `run`, and what to do."""
    failed = sum(tally.failed for tally in trials.tallies)
    tried = (
        f"{failed} of {shrinking.tried} runs of smaller scenarios failed, "
        f"in {shrinking.used_s:.0f} s"
    )
    if trials.is_exhausted():
        return (
            f"{run.path}: nothing smaller fails reliably: {tried}; the finding stands, and this "
            "run remains its smallest example; reprise replay shows how often it fails"
        )
    needed_s = shrinking.used_s + trials.needed_s()
    if shrinking.tried:
        tried += f"; one run takes {trials.run_s(trials.smallest):.0f} s"
    else:
        tried = f"no run came to its end in {shrinking.used_s:.0f} s"
        needed_s = max(needed_s, PROOF_MIN * shrinking.used_s)
    if untried := len(trials.undecided()):
        tried += f"; {counted(untried, 'scenario')} still to try"
    return f"{run.path}: the budget is too short: {tried}; use --budget {math.ceil(needed_s / 60)}m"


def _counted(run: RunFolder) -> dict[str, float]:
    """Return the faults and operations that a run has had, as its report counts them."""
    operations = len(client_invocations(run.read_history().operations))
    return {"faults": fault_count(run.read_results()), "operations": operations}


def _progress_text(trials: ShrinkTrials) -> str:
    """Return the size of the result so far. Only a run tells its faults and operations."""
    if (result := trials.result()) is None:
        return "nothing smaller has failed yet"
    sizes = size_of(result.scenario).items()
    text = ", ".join(f"{name} {value:g}" for name, value in sizes if name not in _OF_A_RUN)
    return f"{text}: {result.failed} of {result.runs} failed"


def describe_shrunk(summary: Mapping[str, Any]) -> str:
    """Return the summary of `shrink_system` as text."""
    before = summary["before"]
    sizes = ", ".join(
        f"{name} {value:g} (of {before[name]:g})" for name, value in summary["after"].items()
    )
    if summary["complete"]:
        end = "nothing more can be left out"
    elif summary["interrupted"]:
        end = "interrupted; run the command again to continue"
    elif summary["proved"]:
        end = "budget used up; run the command again to continue"
    elif summary["all_tried"]:
        end = "nothing smaller than the run fails reliably"
    else:
        end = "budget used up before a proof; run the command again with a longer --budget"
    return "\n".join(
        [
            summary["what"],
            f"  {sizes}",
            f"  {end}",
            *load_lines(summary["after"]["operations"], summary["load_operations"]),
            *needed_lines(summary),
            f"  {summary['failed']} of {summary['runs']} runs failed",
            *seed_lines(summary),
            f"  scenario:  {summary['scenario']}",
            f"  test:      {summary['test']}",
            f"  report:    {summary['report']}",
            f"  run once:  {CALLED} run --scenario {shlex.quote(summary['scenario'])}",
        ]
    )
