"""Carry out the runs of a search on all cores and yield their results in the order of their
numbers.

`decide` chooses each attempt and sees the results of earlier ones. Runs in real time have a
`SeedRunner` instead (`commands.campaign.search.real_time_runs`).
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import Future
from concurrent.futures.process import BrokenProcessPool
from ctypes import c_bool
from functools import partial
from math import inf
from multiprocessing.sharedctypes import RawValue
from typing import Any, Protocol

import msgspec

from commands.campaign.search.attempt import Attempt, How, finish
from commands.campaign.search.determinism_check import check_determinism
from commands.campaign.search.steering import LAG, PLAN_STREAMS
from commands.campaign.search.worker_process import Workers, is_stopped, worker_pool
from harness.checkers.checker import Valid
from harness.errors import RunFailed
from harness.records.cause_groups import cause_of
from harness.records.coverage import Cell, cells_of


class WorkerDied(RunFailed):
    """A worker process died; the message names the seed that it ran."""


class RunBrief(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a search remembers of a run.

    `cause` is empty if the run was valid, `run` (its folder) if it was not stored.
    """

    seed: int
    valid: Valid
    fingerprint: str
    facts: dict[str, Any]
    cpu_s: float
    how: How = "fresh"
    cause: str = ""
    opened: tuple[Cell, ...] = ()
    """Cells that no earlier run reached."""
    run: str = ""
    checked: bool = False
    """Whether the run was carried out twice."""
    longer: bool = False
    """Whether it replaced a shorter one, see `Attempt.longer`."""


class AttemptResult(msgspec.Struct, frozen=True):
    """The result of an attempt, with the cells that it reached and the draws of its plan."""

    attempt: Attempt
    brief: RunBrief
    cells: list[Cell]
    plan: dict[str, list[int]]
    failure: str = ""
    """Why the run has no verdict, if its nodes did not start; then it does not count."""
    checkers: dict[str, Any] = {}


class OutOfTime(Exception):
    """An attempt was not over when the time of its search was up."""


class SeedRunner(Protocol):
    """Runs the seeds of a search that cannot be simulated, and stores them."""

    def results(
        self, decide: Callable[[], Attempt | None], jobs: int, end_s: float, workers: Workers | None
    ) -> Generator[AttemptResult, None, None]:
        """Yield the results of attempts until `end_s` (`time.time`), in any order."""

    def settle(self, result: AttemptResult, recorded: Sequence[RunBrief]) -> None:
        """Act on `result`, the last of `recorded` if it counts."""


def _simulate(attempt: Attempt, *, checked: bool, until: float) -> AttemptResult:
    """Simulate `attempt` and store nothing: running it again gives exactly the same run. If it is
    `checked`, check that. Raises OutOfTime at `until`.
    """

    def interrupt() -> None:
        if time.time() >= until or is_stopped():
            raise OutOfTime

    began_s = time.process_time()
    finished = finish(attempt, interrupt)
    if longer := finished.results.valid == "unknown" and attempt.may_be_longer:
        attempt = attempt.longer()
        finished = finish(attempt, interrupt)
    results = finished.results
    if checked:
        check_determinism(attempt, finished)
    plan = {name: drawn for name, drawn in finished.draws.items() if name in PLAN_STREAMS}
    cells = cells_of(finished.trace)
    brief = RunBrief(
        seed=attempt.scenario.seed,
        valid=results.valid,
        fingerprint=results.fingerprint,
        facts=results.facts,
        cpu_s=time.process_time() - began_s + finished.cpu_s * (2 if checked else 1),
        how=attempt.how,
        cause=cause_of(results),
        checked=checked,
        longer=longer,
    )
    return AttemptResult(attempt, brief, cells, plan, checkers=results.checkers)


def run_attempts(
    decide: Callable[[], Attempt | None],
    jobs: int,
    is_checked: Callable[[int], bool],
    *,
    until: Callable[[Attempt], float] = lambda _attempt: inf,
    steered: bool = False,
    workers: Workers | None = None,
) -> Generator[AttemptResult, None, None]:
    """Yield the results of attempts in order; `decide` returns the next attempt, None if there are
    no more.

    They run on `jobs` processes of this machine, or on `workers`, which stop with the last. The
    caller must have recorded a result when it asks for the next one. Attempts of a `steered` search
    depend on these records, so their number in progress is always the same. `until(attempt)` is the
    time (`time.time`) at which to end it. Raises OutOfTime then, after yielding a later attempt
    that has failed meanwhile; also WorkerDied and NotDeterministic.
    """
    stop = RawValue(c_bool) if jobs > 1 and not workers else None
    pool = workers or (worker_pool(jobs, stop) if jobs > 1 else None)
    started: deque[tuple[Attempt, Future[AttemptResult] | None]] = deque()

    def call(attempt: Attempt) -> Callable[[], AttemptResult]:
        return partial(_simulate, attempt, checked=is_checked(attempt.number), until=until(attempt))

    try:
        while True:
            # One process decides as far ahead as several would, so that the attempts are the same.
            ahead = LAG if steered else max(LAG, 2 * (workers.jobs if workers else jobs))
            while len(started) < ahead and (attempt := decide()) is not None:
                started.append((attempt, pool.submit(call(attempt)) if pool else None))
            if not started:
                return
            attempt, future = started.popleft()
            try:
                reached = future.result() if future else call(attempt)()
            except OutOfTime:
                ended = [f.result() for _, f in started if f and f.done() and not f.exception()]
                yield from [one for one in ended if one.brief.valid is False and not steered][:1]
                raise
            except BrokenProcessPool as error:
                raise WorkerDied(
                    f"a worker process died while it ran seed {attempt.scenario.seed} or one of "
                    "the next"
                ) from error
            yield reached
    finally:
        if stop is not None:
            stop.value = True
        if pool is not None:
            pool.shutdown(wait=True, cancel_futures=True)
