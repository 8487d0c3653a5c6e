"""Shrink a failing run of a simulated system. One run decides about a candidate, because it repeats
exactly.

The fault that the finding points at is tried alone first. Faults and operations are then written
down with their times, cut to what the finding names (`first_guesses`) and reduced (`minimiser`). As
long as no such list fails, the load stays random (`smaller_scenarios`). An interrupted job
continues at the next call.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from functools import partial
from itertools import islice
from typing import Any, TypeVar

import msgspec

from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.run.cutting_off import give_up_at
from reprise.commands.campaign.run.executor import Threads
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.shrink.closest_passing_run import find_closest_passing_run
from reprise.commands.campaign.shrink.descent import CannotShrink, how_it_ends
from reprise.commands.campaign.shrink.episode_passes import single_crash_points
from reprise.commands.campaign.shrink.first_guesses import (
    blamed_scenarios,
    clue_of,
    cut_scenario,
    fewer_keys,
    guesses_of_system,
)
from reprise.commands.campaign.shrink.further_seeds import further_seeds
from reprise.commands.campaign.shrink.minimiser import repeat_passes
from reprise.commands.campaign.shrink.needed_faults import note_needed_faults
from reprise.commands.campaign.shrink.passes import (
    EPISODE_STEPS,
    FAULTS,
    STEPS,
    Pass,
    Sweep,
    fault_words,
    fewer_kinds,
    fewer_nodes,
    plainer_faults,
    shorter_values,
)
from reprise.commands.campaign.shrink.recorded_schedule import (
    RecordedSchedule,
    load_count,
    scenario_of,
)
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder, summary_of
from reprise.commands.campaign.shrink.seed_count import measure_rate, other_seeds, seeds_summary
from reprise.commands.campaign.shrink.smaller_scenarios import smaller_scenarios
from reprise.commands.campaign.shrink.wording import size_phrase
from reprise.commands.campaign.systems.recorded_faults import written_down
from reprise.commands.campaign.systems.repeats import Failure
from reprise.commands.campaign.systems.simulation import simulate_system
from reprise.harness.errors import RunFailed, RunStuck, UserMistake
from reprise.harness.history.operation import NEMESIS
from reprise.harness.records.failure_cause import fails_for
from reprise.harness.records.shrunk import FailureRate, Shrunk
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.reports.fault_counts import fault_count

SEEDS = (1, 3)
"""Seeds for each candidate, round by round."""
REPLAYS = 2
RATE_SEEDS_MIN = 9
"""The fewest other seeds with which the result is run, to measure how often it fails."""
RATE_SHARE = 0.15
"""Fraction of the budget that is kept for them."""
AT_ONCE_MAX = 4
"""Candidates that run side by side. Later ones are larger, and slow the first ones down."""

Candidate = TypeVar("Candidate", bound=Scenario | RecordedSchedule)


class _Candidates:
    """Runs candidates, each at most once. `best` has the last run that was taken."""

    def __init__(
        self, failure: Failure, jobs: int, budget_s: float, progress: Callable[[int, str], None]
    ) -> None:
        self.known: set[str] = set()
        self.best: list[Finished] = []
        history = failure.run.read_history().operations
        self.size = _size(failure.scenario, failure.run.read_results(), history)
        self.end_s = time.time() + budget_s
        self._least_kept_s = self._kept_s = RATE_SHARE * budget_s
        """The time that is kept for the runs of the result."""
        self._cause, self._jobs, self._progress = failure.cause, jobs, progress
        self._executor = Threads(jobs)

    def first(self, candidates: Iterable[Candidate]) -> Candidate | None:
        """Return the first candidate that fails alike. Raises OutOfTime."""
        new = filter(self._is_new, candidates)
        while batch := [*islice(new, min(self._jobs, AT_ONCE_MAX))]:
            self._progress(len(self.known) - len(batch), size_phrase(self.size))
            began_s = time.monotonic()
            with closing(self._executor.map(self._run, batch)) as runs:
                for candidate, run in zip(batch, runs, strict=True):
                    if run is not None:
                        self.best[:] = [run]
                        self.size = _size(run.scenario, run.results, run.history)
                        # The result is run once more, to store it.
                        self._kept_s = max(self._least_kept_s, time.monotonic() - began_s)
                        return candidate
        return None

    def close(self) -> None:
        """End the runs that are being made."""
        self._executor.close()

    def _interrupt(self) -> None:
        give_up_at(self.end_s - (self._kept_s if self.best else 0))

    def _is_new(self, candidate: Candidate) -> bool:
        before = len(self.known)
        self.known.add(dump_scenario(_scenario(candidate)))
        return len(self.known) > before

    def _run(self, candidate: Candidate) -> Finished | None:
        self._interrupt()
        try:
            finished = simulate_system(_scenario(candidate), interrupt=self._interrupt)
        except (RunFailed, RunStuck, UserMistake):
            return None
        return finished if fails_for(self._cause, finished.results, finished.history) else None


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
    began_s = time.monotonic()
    candidates = _Candidates(failure, jobs, budget_s, progress)
    best, before = candidates.best, candidates.size
    with closing(candidates):
        ended = how_it_ends(partial(_reduce, failure, starts, candidates), best)
    folder = ShrunkFolder(failure.run, failure.cause)
    shutil.rmtree(folder.run.path / "nodes", ignore_errors=True)
    runs = [simulate_system(best[-1].scenario, folder=folder.run, with_stacks=True)]
    runs += [simulate_system(best[-1].scenario) for _ in range(REPLAYS - 1) if ended == "complete"]
    end_s = 0 if ended == "interrupted" else began_s + budget_s
    result = runs[0].scenario
    compared = find_closest_passing_run(
        runs[0],
        _without_each_fault(result) if ended == "complete" else (),
        partial(simulate_system, interrupt=partial(give_up_at, candidates.end_s)),
        over=lambda: True,  # the runs are slow, and other seeds need the time
    )
    further = further_seeds(
        result, failure.cause, seeds=other_seeds(result), jobs=jobs, end_s=end_s
    )
    with closing(further):
        failures = (outcome == "alike" for _, outcome in further)
        show = partial(progress, len(candidates.known))
        others, is_interrupted = measure_rate(result, failures, show, RATE_SEEDS_MIN)
    shrunk = Shrunk(
        run=str(failure.run.path),
        cause=failure.cause,
        before=before,
        after=_size(runs[0].scenario, runs[0].results, runs[0].history),
        complete=ended == "complete",
        tried=len(candidates.known),
        wall_s=round(time.monotonic() - began_s, 1),
        replays=len(runs),
        identical=sum(run.results.fingerprint == best[-1].results.fingerprint for run in runs),
        sibling=compared.closest,
        siblings_tried=compared.tried,
    )
    folder.write(runs[0], shrunk, compared.run, others)
    rate = FailureRate(others.failed + 1, others.runs + 1)  # replay counts its own seed too
    rate.write(folder.run)
    measured = msgspec.structs.asdict(rate)
    needed = note_needed_faults(folder.run, result, failure.cause, is_complete=shrunk.complete)
    return {
        **summary_of(shrunk, folder),
        **measured,
        **seeds_summary(result, others),
        "load_operations": load_count(runs[0].history),
        "needed_faults": needed,
        "interrupted": is_interrupted or ended == "interrupted",
    }


def _reduce(failure: Failure, starts: list[Scenario], candidates: _Candidates) -> None:
    """Try ever smaller versions of `failure`. Raises CannotShrink if not even its run fails."""
    kind = load_system(failure.scenario.system)
    sizes = [*kind.sizes, kind.nodes]
    history = failure.run.read_history().operations
    first_clue = clue_of(failure.cause, failure.run.read_results(), history)

    def guesses() -> Iterator[RecordedSchedule]:
        if not candidates.best:
            return guesses_of_system(failure.scenario, history, first_clue)
        [run] = candidates.best
        scenario = written_down(run.scenario, run.results.plan, run.history, run.trace)
        clue = clue_of(failure.cause, run.results, run.history)
        return guesses_of_system(scenario, run.history, clue)

    def better_guesses(old: RecordedSchedule) -> Iterator[RecordedSchedule]:
        for new in guesses():
            if new.size < old.size and _outline(new) not in outlines:
                outlines.add(_outline(new))
                yield new

    candidates.first(starts[1:] or blamed_scenarios(failure.scenario, history, first_clue))
    candidates.known.clear()  # the last guess is the earlier result itself
    while (schedule := candidates.first(guessed := [*guesses()])) is None:
        if not candidates.best:
            cut = cut_scenario(failure.scenario, first_clue)
            if not candidates.first([*_with_seeds([cut, failure.scenario]), starts[0]]):
                raise CannotShrink(
                    "the run does not fail alike any more; reprise replay says what differs"
                )
        elif not candidates.first(_with_seeds([*smaller_scenarios(candidates.best[0].scenario)])):
            return
    outlines = {*map(_outline, guessed[: guessed.index(schedule)])}
    passes: list[Pass | Sweep] = [FAULTS, single_crash_points, EPISODE_STEPS]
    passes += [better_guesses, fewer_kinds, STEPS, fewer_keys]
    passes += [partial(fewer_nodes, sizes=sizes), shorter_values, plainer_faults]
    for seeds in SEEDS:
        schedule = repeat_passes(schedule, passes, candidates.first, seeds)


def _without_each_fault(scenario: Scenario) -> Iterator[tuple[str, Scenario]]:
    for position, fault in enumerate(scenario.faults):
        rest = (*scenario.faults[:position], *scenario.faults[position + 1 :])
        yield fault_words(fault), msgspec.structs.replace(scenario, faults=rest)


def _outline(guess: RecordedSchedule) -> str:
    """Return a guess without its times, which differ a little from run to run."""
    return repr((len(guess.faults), [(step.client, step.f, step.value) for step in guess.steps]))


def _with_seeds(scenarios: list[Scenario]) -> Iterator[Scenario]:
    for more in range(SEEDS[-1]):
        for scenario in scenarios:
            yield msgspec.structs.replace(scenario, seed=scenario.seed + more)


def _scenario(candidate: Scenario | RecordedSchedule) -> Scenario:
    return candidate if isinstance(candidate, Scenario) else scenario_of(candidate)


def _size(scenario: Scenario, results: RunResult, history: Iterable[Any]) -> tuple[int, int, int]:
    """Return the numbers of faults, operations and nodes."""
    operations = sum(
        operation.type == "invoke" and operation.process != NEMESIS for operation in history
    )
    return fault_count(results), operations, scenario.nodes
