"""Test the *candidates* of shrinking, which are smaller versions of a failing scenario of the
reference cluster. Return the first that *fails alike*, that is for the same cause. They are
simulated on several cores and within a budget, and no scenario is run twice.

The first in order wins, whichever process finishes first, so the result does not depend on timing.
Other processes are started only when runs take long enough to benefit.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from functools import partial
from itertools import islice

import msgspec

from reprise.commands.campaign.reference.shrink.known_answers import KnownResults
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.run.cutting_off import OutOfTime, give_up_at
from reprise.commands.campaign.run.executor import Inline, executor_for
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.harness.checkers.checker import Valid
from reprise.harness.errors import RunStuck, UserMistake
from reprise.harness.records.failure_cause import Cause, fails_for
from reprise.harness.scenario import Scenario

POOL_PAYS_S = 0.02
"""A shorter run costs less than handing it to another process."""

POOL_AFTER_S = 10.0
"""Seconds spent on runs before other processes are started: starting them takes seconds, and most
jobs finish earlier.
"""

_BATCH = 4
"""Candidates that each process gets at a time."""


def fails_alike(scenario: Scenario, cause: Cause) -> bool:
    """Run `scenario` and return whether it is invalid for `cause`; False if it cannot be run to its
    end.
    """
    try:
        finished = simulate(scenario, interrupt=give_up_at)
    except (UserMistake, RunStuck):
        return False
    return fails_for(cause, finished.results, finished.history)


def verdict_without_bug(scenario: Scenario) -> Valid:
    """Return the verdict of `scenario` without its seeded bug and with the repaired rules; False if
    it cannot be run to its end.
    """
    try:
        return simulate(msgspec.structs.replace(scenario, bug="", compat="")).results.valid
    except (UserMistake, RunStuck):
        return False


def needs_bug(scenario: Scenario) -> bool:
    """Return whether `scenario` has a seeded bug, or the original rules, and is not invalid
    without.
    """
    return bool(scenario.bug or scenario.compat) and verdict_without_bug(scenario) is not False


class Candidates:
    """Runs candidates and remembers their results.

    `over` says whether the budget is used up; `progress(tried)` is called after each run. With
    `bugs_own` a candidate counts only if it passes without the seeded bug; otherwise it fails for
    another reason.
    """

    def __init__(
        self,
        cause: Cause,
        answers: KnownResults,
        *,
        jobs: int,
        bugs_own: bool,
        over: Callable[[], bool],
        progress: Callable[[int], None],
    ) -> None:
        self._cause = cause
        self._answers = answers
        self._jobs = jobs
        self._bugs_own = bugs_own
        self._over = over
        self._progress = progress
        self._processes = executor_for(jobs, preload=[__name__])
        self._run_s = self._spent_s = 0.0
        self.tried = 0
        """Number of runs made by this job; results known from an earlier one do not count."""

    def first(self, candidates: Iterable[RecordedSchedule]) -> RecordedSchedule | None:
        """Return the first candidate that fails alike, or None. Raises OutOfTime, and RunFailed if
        a worker died.
        """
        source = iter(candidates)
        while batch := [*islice(source, _BATCH * self._jobs if self._pool_pays() else 1)]:
            scenarios = [scenario_of(schedule) for schedule in batch]
            new = [scenario for scenario in scenarios if self._answers.of(scenario) is None]
            with closing(self._results(new)) as results:
                for schedule, scenario in zip(batch, scenarios, strict=True):
                    if scenario in new:
                        alike, took_s = next(results)
                        self._note(scenario, alike=alike, took_s=took_s)
                    if self._answers.of(scenario):
                        return schedule
        return None

    def close(self) -> None:
        """Stop the workers."""
        self._processes.close()

    def _pool_pays(self) -> bool:
        return self._jobs > 1 and self._run_s >= POOL_PAYS_S and self._spent_s >= POOL_AFTER_S

    def _results(self, scenarios: list[Scenario]) -> Generator[tuple[bool, float]]:
        run = partial(_timed, cause=self._cause, bugs_own=self._bugs_own)
        executor = Inline() if len(scenarios) == 1 else self._processes
        return executor.map(run, scenarios)

    def _note(self, scenario: Scenario, *, alike: bool, took_s: float) -> None:
        self._answers.note(scenario, alike=alike)
        self._run_s = took_s
        self._spent_s += took_s
        self.tried += 1
        self._progress(self.tried)
        if self._over():
            raise OutOfTime


def _timed(scenario: Scenario, cause: Cause, *, bugs_own: bool) -> tuple[bool, float]:
    began_s = time.monotonic()
    alike = fails_alike(scenario, cause) and (not bugs_own or needs_bug(scenario))
    return alike, time.monotonic() - began_s
