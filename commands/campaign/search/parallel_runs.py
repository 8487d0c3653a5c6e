"""Carry out the runs of a search on all cores and yield their results in the order of their
numbers.

`decide` chooses each attempt and sees the results of earlier ones. These are simulated runs;
`commands.campaign.search.real_time_runs` has the others.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from concurrent.futures.process import BrokenProcessPool
from contextlib import suppress
from ctypes import c_bool
from functools import partial
from math import inf
from multiprocessing.sharedctypes import RawValue
from pathlib import Path
from typing import Protocol

import msgspec

from commands.campaign.run.cutting_off import cutting_off
from commands.campaign.run.outcome import Finished
from commands.campaign.run.stages import CHECKERS, START, Stage, StageTimes, listening
from commands.campaign.run.storing import store_finished
from commands.campaign.run.unfinished import store_unfinished
from commands.campaign.run.worker_process import Workers, end_pool, is_stopped, worker_pool
from commands.campaign.search.attempt import Attempt, finish
from commands.campaign.search.budget import NO_BUDGET, Budget
from commands.campaign.search.determinism_check import check_determinism
from commands.campaign.search.run_brief import (
    AttemptResult,
    RunBrief,
    not_started,
    result_of,
    unchecked,
    with_second_try,
)
from commands.campaign.search.steering import LAG, PLAN_STREAMS
from commands.campaign.subjects.catalogue import subject_of
from harness.errors import RunFailed, SystemFailed
from harness.records.coverage import cells_of
from harness.store import RunFolder, Store

_QUICK_S = 1.0
"""A run that takes less time is simulated again when it is to be stored."""
_LATE_S = 0.5
"""How long a worker that gives up needs to say so."""
_SLOW_S = 10.0
"""How long the results of a system's later seeds wait for that of an earlier one."""
_AGAIN_FACTOR = 1.5
"""A second run of a seed is expected to take at most so many times as long as the first."""

_Started = tuple[Attempt, "Future[AttemptResult] | None"]


class WorkerDied(RunFailed):
    """A worker process died; the message names the seed that it ran."""


def has_time_again(took_s: float, until: float) -> bool:
    """Return whether a second run of a seed that took so long would end before `until`."""
    return time.time() + _AGAIN_FACTOR * took_s < until


def stored_unfinished(result: AttemptResult, store: Store, start_time: str) -> str:
    """Store a run that was cut off and has no results, in the folder that it has left or in a new
    one. Return that folder.
    """
    attempt, folder = result.attempt, RunFolder(Path(result.brief.run))
    if not result.brief.run:
        name = subject_of(attempt.scenario.system).run_name(attempt.scenario)
        folder = RunFolder(store.new_folder(name, start_time))
    return store_unfinished(attempt.scenario, folder, result.spent, is_first=attempt.is_first).run


class OutOfTime(Exception):
    """The time of a search is up; an attempt that raises this has not begun."""


class Decide(Protocol):
    """Returns the next attempt, whose load may last `left_s`. With None the search waits for the
    attempts that are under way and asks again, or is over if there are none.
    """

    def __call__(self, left_s: float = inf, /) -> Attempt | None: ...


class SeedRunner(Protocol):
    """Runs the seeds of a search, in simulation or in real time."""

    is_exact: bool
    """Whether a seed gives the same run again, and so can be stored afterwards."""
    late: list[AttemptResult]
    """Once `results` is closed: the results of all runs that have begun and were not yielded."""

    def results(
        self,
        decide: Decide,
        jobs: int,
        budget: Budget,
        workers: Workers | None,
    ) -> Generator[AttemptResult, None, None]:
        """Yield the results of attempts until the budget is used up."""

    def keep_aside(self, result: AttemptResult) -> str:
        """Store a run that is set aside or was cut off, unless it is stored, and return its folder;
        ``""`` if it cannot be kept.
        """

    def drop(self, result: AttemptResult) -> None:
        """Remove what is stored of a run that is set aside and is no example."""

    def settle(self, recorded: Sequence[RunBrief]) -> None:
        """Remove the valid runs that nobody will ask for; the last of `recorded` is new."""


class _Worker(msgspec.Struct, frozen=True, kw_only=True):
    """How a process simulates an attempt: it is cut off at `until`, and then has `grace_s` to be
    judged. One that is `checked` is simulated twice if there is time. A slow run is stored in a new
    folder in `holding`, if that is given.

    With `confirms` such a run is made again here if it fails, and with fewer losses: this process
    has a simulator ready, and the nodes prepared.
    """

    until: float
    grace_s: float
    checked: bool
    holding: str
    confirms: bool

    def simulate(self, attempt: Attempt) -> AttemptResult:
        """Return the result of `attempt`. Raises OutOfTime if it is too late to begin."""
        _give_up_at(inf if attempt.is_first else self.until)
        first = self._try(attempt, is_longer=False)
        if not (attempt.may_be_longer and first.wants_second_try()) or time.time() >= self.until:
            return first
        both = with_second_try(first, self._try(attempt.longer(), is_longer=True))
        counted, other = sorted(both, key=lambda one: bool(one.brief.aside))
        return msgspec.structs.replace(counted, other_try=other)

    def _try(self, attempt: Attempt, *, is_longer: bool) -> AttemptResult:
        times, began_s = StageTimes(), time.process_time()
        if not subject_of(attempt.scenario.system).quick_seeds:  # its first report may come late
            times.add(Stage(START, "starting the simulator", time.time()))
        try:
            with listening(times.add), cutting_off(self.until, is_first=attempt.is_first):
                finished, held, took_s = self._finish(attempt, is_longer=is_longer)
        except (RunFailed, SystemFailed) as failure:
            return not_started(attempt, failure)
        except OutOfTime:
            return unchecked(attempt, times.words(time.time()))
        result = result_of(attempt, finished.results)
        plan = {name: drawn for name, drawn in finished.draws.items() if name in PLAN_STREAMS}
        result = msgspec.structs.replace(
            result, cells=cells_of(finished.trace), plan=plan, held=held, took_s=took_s
        )
        is_whole = not finished.results.is_cut_off
        again = self._again(result, finished) if is_whole else None
        runs = [finished, again] if again else [finished]
        parts = {name: sum(run.cpu_parts[name] for run in runs) for name in finished.cpu_parts}
        result = result.with_brief(
            cpu_s=time.process_time() - began_s + sum(parts.values()),
            cpu_parts=parts,
            checked=self.checked and again is not None,
            longer=is_longer,
        )
        if again is None or again.results.fingerprint != finished.results.fingerprint:
            return result
        return msgspec.structs.replace(result, confirmed=True, losses=self._losses(result))

    def _finish(self, attempt: Attempt, *, is_longer: bool) -> tuple[Finished, str, float]:
        """Return the run of `attempt`, the folder that holds it or ``""``, and its seconds."""
        subject, began_s = subject_of(attempt.scenario.system), time.monotonic()
        folder = RunFolder(Path(self.holding, f"{attempt.number}{'-longer' * is_longer}"))
        interrupt = partial(_give_up_at, self.until + self.grace_s)
        if self.holding and not subject.quick_seeds:
            folder.path.mkdir(parents=True)
            finished = subject.searching.simulate_into(
                attempt.scenario, attempt.recorded, folder, interrupt
            )
        else:
            finished = finish(attempt, interrupt)
        took_s = time.monotonic() - began_s
        is_quick = subject.quick_seeds and took_s < _QUICK_S and not finished.results.is_cut_off
        if is_quick or not self.holding:
            return finished, "", took_s
        folder.path.mkdir(parents=True, exist_ok=True)
        return finished, store_finished(finished, folder).run, took_s

    def _again(self, result: AttemptResult, finished: Finished) -> Finished | None:
        """Simulate the run a second time if that is wanted and there is time."""
        interrupt = partial(_give_up_at, self.until)
        with suppress(OutOfTime):
            if self.checked:
                return check_determinism(result.attempt, finished, interrupt)
            if self._is_held_failure(result) and has_time_again(result.took_s, self.until):
                return finish(result.attempt, interrupt)
        return None

    def _losses(self, result: AttemptResult) -> str | None:
        if not self._is_held_failure(result):
            return None
        scenario, folder = result.attempt.scenario, RunFolder(Path(result.held))
        searching = subject_of(scenario.system).searching
        return searching.losses_that_matter(scenario, folder, self.until)

    def _is_held_failure(self, result: AttemptResult) -> bool:
        return self.confirms and bool(result.held) and result.brief.is_failure


def _give_up_at(end_s: float) -> None:
    if time.time() >= end_s or is_stopped():
        raise OutOfTime


def run_attempts(
    decide: Callable[[], Attempt | None],
    jobs: int,
    is_checked: Callable[[int], bool],
    *,
    budget: Budget = NO_BUDGET,
    steered: bool = False,
    workers: Workers | None = None,
    holding: str = "",
    confirms: bool = False,
    late: list[AttemptResult] | None = None,
) -> Generator[AttemptResult, None, None]:
    """Yield the results of attempts in order, but for slow seeds of a system; `decide` returns the
    next attempt, see `Decide`.

    They run on `jobs` processes of this machine, or on `workers`, which stop with the last. The
    caller must have recorded a result when it asks for the next one. Attempts of a `steered` search
    depend on these records, so their number in progress is always the same. At the end of the
    `budget` those under way are cut off. `late` gets the results that are not yielded.
    Raises WorkerDied and NotDeterministic. For `holding` and `confirms` see `_Worker`.
    """
    # Only a run in another process can be ended while its checkers work.
    has_pool = not workers and (jobs > 1 or (budget.end_s < inf and bool(holding)))
    stop = RawValue(c_bool) if has_pool else None
    own = worker_pool(jobs, stop) if has_pool else None
    pool = workers or own
    started: deque[_Started] = deque()
    oldest_s, is_over = time.time(), False
    worker = partial(
        _Worker, grace_s=budget.cleanup_s - _LATE_S, holding=holding, confirms=confirms
    )

    def call(attempt: Attempt) -> Callable[[], AttemptResult]:
        until, checked = budget.end_of(attempt.number), is_checked(attempt.number)
        return partial(worker(until=until, checked=checked).simulate, attempt)

    try:
        while True:
            # One process decides as far ahead as several would, so that the attempts are the same.
            ahead = LAG if steered else max(LAG, 2 * (workers.jobs if workers else jobs))
            while not is_over and len(started) < ahead and (attempt := decide()) is not None:
                is_over = not attempt.is_first and time.time() >= budget.end_s
                if not is_over:
                    started.append((attempt, pool.submit(call(attempt)) if pool else None))
            if not started:
                return
            oldest, until = started[0], budget.end_of(started[0][0].number)
            later = None if steered else _overtaking(started, oldest_s, until)
            attempt, future = later or oldest
            reached = None
            with suppress(OutOfTime):
                if future and not wait([future], _seconds_until(until + budget.cleanup_s)).done:
                    return  # its worker is in a step that does not watch the time
                if future is None:  # a future that never ends counts it if it is interrupted
                    started[0] = oldest = attempt, Future()
                reached = _result(attempt, future) if future else call(attempt)()
            started.remove(later or oldest)
            oldest_s = oldest_s if later else time.time()
            if reached is not None:
                yield reached
    finally:
        if stop is not None and own is not None:
            stop.value = True
            end_pool(own, [future for _, future in started if future])
        elif workers is not None:
            workers.shutdown(wait=True, cancel_futures=True)
        if late is not None:
            late += _left_over(started, workers.jobs if workers else jobs)


def _overtaking(started: Sequence[_Started], since_s: float, until: float) -> _Started | None:
    """Return an attempt that has ended while the oldest, awaited `since_s`, is slow and has not."""
    attempt, oldest = started[0]
    if oldest is None or subject_of(attempt.scenario.system).quick_seeds:
        return None
    wait([oldest], max(0, min(since_s + _SLOW_S, until) - time.time()))
    futures = [future for _, future in started if future]
    ended = wait(futures, _seconds_until(until), FIRST_COMPLETED)
    if oldest in ended.done:
        return None
    return next((one for one in started if one[1] in ended.done and not one[1].exception()), None)


def _seconds_until(end_s: float) -> float | None:
    return None if end_s == inf else max(0, end_s - time.time())


def _result(attempt: Attempt, future: Future[AttemptResult]) -> AttemptResult:
    try:
        return future.result()
    except BrokenProcessPool as error:
        raise WorkerDied(
            f"a worker process died while it ran seed {attempt.scenario.seed} or one of the next"
        ) from error


def _left_over(started: Sequence[_Started], jobs: int) -> list[AttemptResult]:
    """Return the results of the attempts that had begun when their workers were stopped. Of those
    without an answer, the workers had taken the first `jobs`. The first of a search always counts.
    """
    results, silent = [], []
    for attempt, future in started:
        if future is None or future.cancelled():
            continue
        if future.done() and not future.exception():
            results.append(future.result())
        elif attempt.is_first or not (future.done() and isinstance(future.exception(), OutOfTime)):
            silent.append(
                unchecked(attempt, f"a step that cannot be interrupted, such as {CHECKERS}")
            )
    return [*results, *silent[:jobs]]
