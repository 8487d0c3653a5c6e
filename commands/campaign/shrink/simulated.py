"""Shrink a failing run of a simulated system. One run decides about a candidate, because it repeats
exactly.

The faults are written down with their times (`recorded_faults`), and then left out
(`smaller_scenarios`). Each change moves all later system calls, so a candidate is tried with
several seeds when nothing fails with the first. At last the operations are written down too, and
left out one by one. An interrupted job continues at the next call.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice
from typing import Any

import msgspec

from commands.campaign.run.outcome import Finished
from commands.campaign.run.plan import EXACT
from commands.campaign.shrink.descent import CannotShrink, OutOfTime, descend, how_it_ends
from commands.campaign.shrink.recorded_schedule import load_of
from commands.campaign.shrink.result_folder import ShrunkFolder, summary_of
from commands.campaign.shrink.smaller_scenarios import (
    smaller_scenarios,
    tighter_scenarios,
    with_fewer_nodes,
)
from commands.campaign.systems.catalogue import load_system
from commands.campaign.systems.further_seeds import further_seeds
from commands.campaign.systems.repeats import Failure
from commands.campaign.systems.simulation import simulate_system
from harness.errors import RunFailed, RunStuck, UserMistake
from harness.history.operation import NEMESIS
from harness.records.failure_cause import fails_for
from harness.records.shrunk import FailureRate, Shrunk
from harness.scenario import Scenario, dump_scenario

FIRST_SEEDS = 8
"""With so many seeds the written faults are tried; if none fails, the run keeps its
random faults.
"""
SEEDS = (1, 3)
"""Seeds for each candidate, round by round."""
REPLAYS = 2
RATE_SEEDS = 10
"""Further seeds with which the result is run, to measure how often it fails."""
RATE_SHARE = 0.15
"""Fraction of the budget that is kept for them."""
LOAD_MIN_S = 0.5
LISTED_MAX = 200
"""With more operations it would take too long to try each."""
SIDE_BY_SIDE_S = 2.0
"""Runs that take longer are made several at a time."""


class _Trials:
    """Runs candidates, each at most once."""

    def __init__(
        self, failure: Failure, jobs: int, end_s: float, tried: Callable[[], None]
    ) -> None:
        self.known: set[str] = set()
        self.end_s = end_s
        self._cause, self._jobs, self._tried = failure.cause, jobs, tried
        self._pool = ThreadPoolExecutor(jobs)
        self._run_s = 0.0

    def first(self, candidates: Iterable[Scenario]) -> Finished | None:
        """Return the run of the first candidate that fails alike. Raises OutOfTime."""
        new = (one for one in candidates if dump_scenario(one) not in self.known)
        while batch := [*islice(new, self._jobs if self._run_s > SIDE_BY_SIDE_S else 1)]:
            began_s = time.monotonic()
            runs = [*self._pool.map(self._run, batch)] if len(batch) > 1 else [self._run(batch[0])]
            self._run_s = time.monotonic() - began_s
            self.known.update(map(dump_scenario, batch))
            self._tried()
            if failing := next(filter(None, runs), None):
                return failing
        return None

    def close(self) -> None:
        """End the runs that are being made."""
        self.end_s = 0
        self._pool.shutdown()

    def _run(self, scenario: Scenario) -> Finished | None:
        self._interrupt()
        try:
            finished = simulate_system(scenario, interrupt=self._interrupt)
        except (RunFailed, RunStuck, UserMistake):
            return None
        return finished if fails_for(self._cause, finished.results, finished.history) else None

    def _interrupt(self) -> None:
        if time.monotonic() >= self.end_s:
            raise OutOfTime


def shrink_simulated(
    failure: Failure,
    starts: list[Scenario],
    *,
    budget_s: float,
    jobs: int,
    progress: Callable[[int, str], None],
) -> dict[str, Any]:
    """Shrink `failure` for about `budget_s` seconds, write the result to ``shrunk`` and return the
    summary.

    `starts` are the scenario of the run, and that of an earlier result if there is one. Raises
    CannotShrink.
    """
    began_s, best = time.monotonic(), list[Finished]()
    before = _size(failure.scenario, failure.run.read_history().operations)

    def tried() -> None:
        size = _size(best[-1].scenario, best[-1].history) if best else before
        progress(len(trials.known), "{1} operations, {0} faults".format(*size))

    trials = _Trials(failure, jobs, began_s + (1 - RATE_SHARE) * budget_s, tried)
    try:
        firsts = [*starts[1:], *_with_seeds([failure.scenario], FIRST_SEEDS), starts[0]]
        ended = how_it_ends(partial(_reduce, firsts, trials, best.append), best)
    finally:
        trials.close()
    folder = ShrunkFolder(failure.run)
    shutil.rmtree(folder.run.path / "nodes", ignore_errors=True)
    runs = [simulate_system(best[-1].scenario, folder=folder.run)]
    runs += [simulate_system(best[-1].scenario) for _ in range(REPLAYS - 1) if ended == "complete"]
    end_s = 0 if ended == "interrupted" else began_s + budget_s
    result = runs[0].scenario
    seeds = range(result.seed + 1, result.seed + 1 + RATE_SEEDS)
    further = further_seeds(result, failure.cause, seeds=seeds, jobs=jobs, end_s=end_s)
    alike = [outcome == "alike" for _, outcome in further]
    rate = FailureRate(sum(alike), len(alike))
    shrunk = Shrunk(
        run=str(failure.run.path),
        cause=failure.cause,
        before=before,
        after=_size(runs[0].scenario, runs[0].history),
        complete=ended == "complete",
        tried=len(trials.known),
        wall_s=round(time.monotonic() - began_s, 1),
        replays=len(runs),
        identical=sum(run.results.fingerprint == best[-1].results.fingerprint for run in runs),
        sibling=None,
    )
    folder.write(runs[0], shrunk, None, rate)
    measured = msgspec.structs.asdict(rate)
    return {**summary_of(shrunk, folder), **measured, "interrupted": ended == "interrupted"}


def _reduce(firsts: list[Scenario], trials: _Trials, found: Callable[[Finished], None]) -> None:
    """Reduce the first of `firsts` that fails alike; `found` gets every run that does. Raises
    CannotShrink if there is none.
    """
    failing = trials.first(firsts)
    if failing is None:
        raise CannotShrink("the run does not fail alike any more; reprise replay says what differs")
    found(failing)
    if EXACT not in failing.scenario.options:
        for seeds in SEEDS:
            failing = descend(failing, partial(_candidates, seeds), trials.first, found)
        steps = msgspec.to_builtins(load_of(failing.history, failing.threads))
        listed = _with_seeds([_with_steps(failing.scenario, steps)], FIRST_SEEDS)
        if len(steps) > LISTED_MAX or (failing := trials.first(listed)) is None:
            return
    _leave_out_operations(failing, trials, found)


def _leave_out_operations(
    failing: Finished, trials: _Trials, found: Callable[[Finished], None]
) -> None:
    """Leave out halves, quarters ... single ones of the listed operations, the oldest first."""
    size = len(failing.scenario.options[EXACT])
    while size:
        start = 0
        while start < len(steps := failing.scenario.options[EXACT]):
            fewer = _with_steps(failing.scenario, [*steps[:start], *steps[start + size :]])
            if (smaller := trials.first([fewer])) is None:
                start += size
            else:
                found(failing := smaller)
        size = (size + 1) // 2 if size > 1 else 0


def _with_steps(scenario: Scenario, steps: list[Any]) -> Scenario:
    return msgspec.structs.replace(scenario, options={**scenario.options, EXACT: steps})


def _candidates(seeds: int, failing: Finished) -> Iterator[Scenario]:
    return _with_seeds(_smaller(failing.scenario), seeds)


def _smaller(scenario: Scenario) -> Iterator[Scenario]:
    """Yield smaller versions; one without exact faults can also end earlier."""
    if not scenario.faults and scenario.time_limit_s / 2 >= LOAD_MIN_S:
        for share in (0.5, 0.75):
            yield msgspec.structs.replace(
                scenario, time_limit_s=round(share * scenario.time_limit_s, 3)
            )
    kind = load_system(scenario.system)
    yield from with_fewer_nodes(scenario, [*kind.sizes, kind.nodes])
    yield from smaller_scenarios(scenario)
    yield from tighter_scenarios(scenario)


def _with_seeds(scenarios: Iterable[Scenario], seeds: int) -> Iterator[Scenario]:
    for scenario in scenarios:
        for more in range(seeds):
            yield msgspec.structs.replace(scenario, seed=scenario.seed + more)


def _size(scenario: Scenario, history: Iterable[Any]) -> tuple[int, int, int]:
    """Return the numbers of faults, operations and nodes."""
    operations = sum(one.type == "invoke" and one.process != NEMESIS for one in history)
    return len(scenario.faults), operations, scenario.nodes
