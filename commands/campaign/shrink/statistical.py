"""Shrink a failing run of a system by repeats, within a budget of time.

Other programs are not deterministic, so one failure proves little: a smaller scenario is taken only
if it fails several times in a row (`fails_reliably`), and the result must fail in nine of ten runs,
or in every one of at least five if the budget is short. If it does not, the scenario before it is
tried, and so on. The result is a run in the folder ``shrunk``.
"""

from __future__ import annotations

import math
import shlex
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from functools import partial
from typing import Any

import msgspec

from cluster.command_name import CALLED
from commands.campaign.run.cutting_off import OutOfTime
from commands.campaign.shrink.descent import descend
from commands.campaign.shrink.first_guesses import clue_of, cut_scenario
from commands.campaign.shrink.needed_faults import note_needed_faults
from commands.campaign.shrink.regression_test import write_test
from commands.campaign.shrink.smaller_scenarios import smaller_scenarios
from commands.campaign.shrink.wording import needed_lines
from commands.campaign.systems.repeats import Failure, Repeater, Repetition
from harness.errors import UserMistake
from harness.history.operation import NEMESIS
from harness.records.shrunk import FailureRate, shrunk_run
from harness.scenario import Known, Scenario, load_scenario
from harness.store import RunFolder
from reports.fault_counts import fault_count

IN_A_ROW = 3
"""Failures without a miss that a smaller scenario needs; two more for a miss. A scenario that fails
in half of its runs passes this once in six times, one that fails in 95 % nine times in ten.
"""

PROOF, PROOF_MIN = 10, 5
"""Runs of the result, and how many are enough if the budget is short."""

START_S = 3.0
"""How much longer than its load a run takes, until one was measured."""

_OF_A_RUN = ("faults", "operations")

Progress = Callable[[int, str], None]


def is_proved(failed: int, runs: int) -> bool:
    """Return whether `failed` of `runs` are enough: one of ten may pass, and none of fewer."""
    return runs >= PROOF_MIN and runs - failed <= runs // PROOF


def fails_reliably(fails: Callable[[], bool]) -> bool:
    """Return whether runs fail reliably; `fails` makes one and returns whether it failed alike."""
    failed = missed = 0
    while failed < IN_A_ROW + 2 * missed:
        if fails():
            failed += 1
        elif missed or not failed:
            return False
        else:
            missed += 1
    return True


class _Shrinking:
    """The state of one job. `found` are the scenarios that fail reliably, the smallest last; the
    first is that of the failed run.
    """

    def __init__(
        self,
        run: Callable[[Scenario], Repetition],
        found: list[Scenario],
        budget_s: float,
        progress: Progress,
        clock: Callable[[], float],
    ) -> None:
        self._run = run
        self.found = found
        self._clock = clock
        self._began_s = clock()
        self._budget_s = budget_s
        self._progress = progress
        self._more_s: list[float] = []
        """How much longer than its load each run took."""
        self.tried = self.failed = 0
        self.fewest_faults = math.inf
        """Of any run that has failed alike."""
        self._refused: list[Scenario] = []
        self.left_out: list[Scenario] = []
        """Smaller versions of the newest scenario for which there was no time."""

    @property
    def used_s(self) -> float:
        """Return how long the job has taken."""
        return self._clock() - self._began_s

    def run_s(self, scenario: Scenario) -> float:
        """Return how long a run of `scenario` is expected to take."""
        more_s = sum(self._more_s) / len(self._more_s) if self._more_s else START_S
        return scenario.time_limit_s + max(0.0, more_s)

    def budget_needed_s(self) -> float:
        """Return a budget that is enough to try what was left out, and to prove a result."""
        runs_s = [self.run_s(scenario) for scenario in self.left_out]
        return self.used_s + sum(runs_s) + (IN_A_ROW + PROOF) * max(runs_s)

    def shrink(self, folder: RunFolder, guess: Scenario) -> tuple[Scenario, int, int] | None:
        """Return the smallest scenario that `is_proved`, its failures and runs; one of the failed
        runs is kept in `folder`. If there is none, and no earlier result in `folder`, return the
        last one that failed at all. `guess` is tried first.
        """
        earlier = folder.results.exists()
        if not earlier and guess != self.found[0]:
            self._first([guess])
        result = None
        runs_min = PROOF_MIN  # there is time for one proof
        while True:
            scenario = descend(self.found[-1], smaller_scenarios, self._first)
            runs = min(PROOF, int((self._budget_s - self.used_s) / self.run_s(scenario)))
            runs = max(runs, runs_min)
            if not self._is_result(scenario) or runs < PROOF_MIN:
                return result
            failed, runs = self._prove(scenario, runs, folder, certain=earlier)
            proved = is_proved(failed, runs)
            if proved or (failed and not earlier):
                result = scenario, failed, runs
            if proved:
                return result
            self._refused.append(self.found.pop())
            runs_min = 0

    def _first(self, candidates: Iterable[Scenario]) -> Scenario | None:
        """Take the first candidate that fails reliably, of those for which there is time."""
        self.left_out = []
        for candidate in candidates:
            if candidate in self._refused:
                continue
            try:
                self._reserve(IN_A_ROW, candidate)
                if fails_reliably(partial(self._fails, candidate)):
                    self.found.append(candidate)
                    return candidate
            except OutOfTime:
                self.left_out.append(candidate)
            else:
                self._refused.append(candidate)
        return None

    def _reserve(self, runs: int, candidate: Scenario) -> None:
        """Raise OutOfTime unless there is time for `runs` of `candidate`, and for the proof of
        the result.
        """
        result = self.found[-1] if self._is_result(self.found[-1]) else candidate
        needed_s = runs * self.run_s(candidate) + PROOF_MIN * self.run_s(result)
        if self.used_s + needed_s > self._budget_s:
            raise OutOfTime

    def _fails(self, scenario: Scenario) -> bool:
        self._reserve(1, scenario)
        alike = self._timed(scenario).alike
        self.tried += 1
        self.failed += alike
        self._progress(self.tried, words_of(self.found[-1]))
        return alike

    def _timed(self, scenario: Scenario) -> Repetition:
        began_s = self._clock()
        repetition = self._run(scenario)
        self._more_s.append(self._clock() - began_s - scenario.time_limit_s)
        if repetition.alike:
            self.fewest_faults = min(self.fewest_faults, fault_count(repetition.finished.results))
        return repetition

    def _is_result(self, scenario: Scenario) -> bool:
        """Return whether `scenario` is smaller than that of the failed run."""
        return _size(scenario) != _size(self.found[0])

    def _prove(
        self, scenario: Scenario, runs_max: int, folder: RunFolder, *, certain: bool
    ) -> tuple[int, int]:
        """Return the failures and runs of `scenario`; it stops when two have passed. Keep a failed
        run in `folder`: the first, or if `certain`, the one that proves the scenario.
        """
        kept = runs_max - runs_max // PROOF if certain else 1
        runs = failed = 0
        while runs < runs_max and runs - failed < 2:
            repetition = self._timed(scenario)
            runs += 1
            failed += repetition.alike
            if repetition.alike and failed == kept:
                repetition.keep(folder.path)
            self._progress(self.tried, f"proving: {failed} of {runs} failed")
        return failed, runs


def shrink_system(
    failure: Failure,
    known: Known,
    *,
    budget_s: float,
    progress: Progress,
    clock: Callable[[], float] = time.monotonic,
) -> dict[str, Any]:
    """Shrink `failure` for about `budget_s` seconds, write the result to ``shrunk`` and return the
    summary.

    An earlier result is shrunk further. `progress(tried, words)` is called after every run. Raises
    UserMistake if there is no result.
    """
    folder = shrunk_run(failure.run, failure.cause)
    found = [failure.scenario]
    if folder.results.exists():
        found.append(failure.copy.in_place(load_scenario(folder.read_scenario(), known), folder))
    clue = clue_of(failure.cause, failure.run.read_results(), failure.run.read_history().operations)
    with closing(Repeater(failure)) as repeats:
        shrinking = _Shrinking(repeats.run, found, budget_s, progress, clock)
        result = shrinking.shrink(folder, cut_scenario(failure.scenario, clue))
    if result is None:
        raise UserMistake(
            _why_nothing(shrinking, folder if folder.results.exists() else failure.run)
        )
    scenario, failed, runs = result
    proved = is_proved(failed, runs)
    (rate := FailureRate(failed, runs)).write(folder)
    test = write_test(folder, scenario, failure.cause, rate)
    faults = fault_count(folder.read_results())
    is_complete = proved and not shrinking.left_out
    # A smaller scenario that has failed only now and then shows that its faults are enough.
    is_shown = is_complete and faults <= shrinking.fewest_faults
    needed = note_needed_faults(folder, scenario, failure.cause, is_complete=is_shown)
    return {
        "run": str(failure.run.path),
        "cause": msgspec.to_builtins(failure.cause),
        "what": failure.words,
        "before": _size(failure.scenario) | _counted(failure.run),
        "after": _size(scenario) | _counted(folder),
        "faults": faults,
        "complete": is_complete,
        "needed_faults": needed,
        "tried": shrinking.tried,
        "wall_s": round(shrinking.used_s, 1),
        "failed": failed,
        "runs": runs,
        "proved": proved,
        "scenario": str(folder.scenario),
        "test": str(test),
        "report": str(folder.report),
    }


def _why_nothing(shrinking: _Shrinking, run: RunFolder) -> str:
    """Return why there is nothing smaller than `run`, and what to do."""
    tried = (
        f"{run.path}: nothing smaller fails reliably: "
        f"{shrinking.failed} of {shrinking.tried} runs of smaller "
        f"scenarios failed, in {shrinking.used_s:.0f} s"
    )
    if shrinking.left_out and not shrinking.tried:
        tried = f"{run.path}: nothing was tried"
    if not shrinking.left_out:
        return (
            f"{tried}; the finding stands, and this run remains its smallest example; "
            "reprise replay shows how often it fails"
        )
    minutes = math.ceil(shrinking.budget_needed_s() / 60)
    run_s = shrinking.run_s(shrinking.found[0])
    return (
        f"{tried}; one run takes {run_s:.0f} s, so the rest of the budget is too short for "
        f"{len(shrinking.left_out)} more scenarios; use --budget {minutes}m"
    )


def _size(scenario: Scenario) -> dict[str, float]:
    steps = sum(len(fault.value.get("steps", ())) for fault in scenario.faults)
    return {
        "faults": len(scenario.faults),
        **({"steps": steps} if steps else {}),
        "seconds": scenario.time_limit_s,
        "clients": scenario.concurrency,
        "operations": round(scenario.rate * scenario.time_limit_s),
    }


def _counted(run: RunFolder) -> dict[str, float]:
    """Return the faults and operations that a run has had, as its report counts them."""
    history = run.read_history().operations
    operations = sum(one.type == "invoke" and one.process != NEMESIS for one in history)
    return {"faults": fault_count(run.read_results()), "operations": operations}


def words_of(scenario: Scenario) -> str:
    """Return the size of a scenario as text. Only a run tells its faults and operations."""
    sizes = _size(scenario).items()
    return ", ".join(f"{name} {value:g}" for name, value in sizes if name not in _OF_A_RUN)


def describe_shrunk(summary: Mapping[str, Any]) -> str:
    """Return the summary of `shrink_system` as text."""
    before = summary["before"]
    sizes = ", ".join(
        f"{name} {value:g} (of {before[name]:g})" for name, value in summary["after"].items()
    )
    if summary["complete"]:
        end = "nothing more can be left out"
    elif summary["proved"]:
        end = "budget used up; run the command again to continue"
    else:
        end = "nothing smaller than the run fails reliably"
    return "\n".join(
        [
            summary["what"],
            f"  {sizes}; {end}",
            *needed_lines(summary),
            f"  {summary['failed']} of {summary['runs']} runs failed",
            f"  scenario:  {summary['scenario']}",
            f"  test:      {summary['test']}",
            f"  report:    {summary['report']}",
            f"  run once:  {CALLED} run --scenario {shlex.quote(summary['scenario'])}",
        ]
    )
