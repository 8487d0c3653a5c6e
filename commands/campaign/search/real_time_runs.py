"""The seeds of a search whose runs take place in real time, and cannot be repeated exactly.

Each run is stored while it runs. Those that did not pass stay, and so does the newest that passed
of each workload. A seed that is unknown runs once more: a busy machine may have been the cause.
Runs mostly wait, so several take place side by side (`commands.campaign.search.seed_hosts`).
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import Budget
from commands.campaign.search.parallel_runs import (
    AttemptResult,
    RunBrief,
    stored_unfinished,
    unfinished_result,
)
from commands.campaign.search.seed_hosts import seed_hosts
from commands.campaign.search.worker_process import Workers
from commands.campaign.systems.repeats import LOST_MAX
from harness.checkers.run.episode_facts import LAST_EPISODE
from harness.errors import RunFailed
from harness.generator import SECOND_NS
from harness.records.cause_groups import cause_of
from harness.run_result import Summary
from harness.scenario import NO_NEMESIS, PROFILE, Scenario
from harness.store import RunFolder, Store
from nemesis.episodes.schedule import END, EPISODES

BESIDES_LOAD_S: Final = 6.0
"""How much longer than its load a run takes, until that was measured."""
WINDING_DOWN: Final = 2.0
"""A run with episodes gets so many times `besides_load_s` to end: the episode that is under way
still undoes its faults, and a run that is cut off loses all that it has seen.
"""
LOAD_MIN_S: Final = 2.0
EPISODE_MAX_S: Final = 60.0
"""With more time than this after its load, the episodes of a run get no end."""


def fitted(scenario: Scenario, left_s: float, besides_s: float = 0.0) -> Scenario | None:
    """Return `scenario` with a load of at most `left_s`; None if it cannot be that short. Only a
    kind of run that a search drew is shortened. Its episodes, which may outlast the time limit, end
    then too, or sooner if a run needs `besides_s` besides its load: see `WINDING_DOWN`.
    """
    has_episodes = PROFILE in scenario.options and EPISODES in scenario.nemesis
    if has_episodes and LOAD_MIN_S <= left_s < EPISODE_MAX_S + scenario.time_limit_s:
        # A short load has no time to give away.
        left_s = max(left_s - (WINDING_DOWN - 1) * besides_s, min(left_s, besides_s), LOAD_MIN_S)
        options = {END: round(left_s, 1), **scenario.options}
        scenario = msgspec.structs.replace(scenario, options=options)
    if scenario.time_limit_s <= left_s:
        return scenario
    if PROFILE not in scenario.options or left_s < LOAD_MIN_S:
        return None
    return msgspec.structs.replace(scenario, time_limit_s=round(left_s, 1))


def besides_load_s(ran: Scenario, facts: Mapping[str, Any], took_s: float) -> float:
    """Return how much time a run like one that `took_s` needs besides its load.

    The load lasts until the time limit, or until the last episode begins if that is later. A run
    that must end sooner has fewer episodes, but still a last one.
    """
    return took_s - max(ran.time_limit_s, float(facts.get(LAST_EPISODE, 0)) / SECOND_NS)


def _lower_quartile(measured_s: Sequence[float]) -> float:
    """Return the usual time besides the load, or `BESIDES_LOAD_S` if none was measured. Some runs
    wait long for a node, and the others must not be shortened for that.
    """
    return sorted(measured_s)[len(measured_s) // 4] if measured_s else BESIDES_LOAD_S


class RealTimeRuns:
    """A `commands.campaign.search.parallel_runs.SeedRunner`; `run` runs a scenario and stores it in
    a store.
    """

    is_exact = False

    def __init__(
        self, run: Callable[[Scenario, Store], Summary], store: Store, start_time: str = ""
    ) -> None:
        self._run = run
        self._store, self._start_time = store, start_time
        self._lost = self.cut_off = 0
        """How many runs did not start, and how many were not over when the budget was."""

    def results(
        self,
        decide: Callable[[], Attempt | None],
        jobs: int,
        budget: Budget,
        workers: Workers | None,
    ) -> Generator[AttemptResult, None, None]:
        """Yield the results of attempts as they end. They run `jobs` at a time (0: as many as this
        machine has room for), or on `workers`.

        An attempt begins only if the budget has time for it, and is cut off soon after its end. The
        first of a search always begins, and has until `Budget.first_end_s` unless another is over.
        """
        end_s = budget.end_s
        besides_s: list[float] = []
        began: dict[int, float] = {}
        attempt = decide()
        first_run: Attempt | None = None
        """The first attempt of the search while it runs, and no other has a result."""
        with closing(seed_hosts(self._run, self._store, jobs, workers, budget)) as hosts:
            while attempt is not None or hosts.running:
                if attempt is not None and hosts.has_room():
                    usual_s = _lower_quartile(besides_s)
                    left_s = end_s - time.time() - usual_s
                    if not attempt.number:
                        left_s = max(left_s, LOAD_MIN_S)
                    first = None if attempt.number else attempt.scenario
                    if scenario := fitted(attempt.scenario, left_s, usual_s) or first:
                        began[attempt.number] = time.time()
                        timed = msgspec.structs.replace(attempt, scenario=scenario)
                        first_run = first_run if attempt.number else timed
                        hosts.start(carry_out, timed, end_s)
                    attempt = None if scenario is None else decide()
                for result in hosts.ended():
                    ran = result.attempt.scenario
                    took_s = time.time() - began[result.attempt.number]
                    if not result.failure and ran.nemesis != [NO_NEMESIS]:
                        besides_s.append(besides_load_s(ran, result.brief.facts, took_s))
                    first_run = first_run if result.failure and result.attempt.number else None
                    yield result
                if time.time() > max(budget.cut_s, budget.first_end_s if first_run else 0.0):
                    self.cut_off = hosts.running - (first_run is not None)
                    if first_run is not None:
                        late = unfinished_result(first_run, *hosts.cut_off_first())
                        yield stored_unfinished(late, self._store, self._start_time)
                    return

    def settle(self, result: AttemptResult, recorded: Sequence[RunBrief]) -> None:
        """See `SeedRunner`. Raises RunFailed if the first run did not start, or `LOST_MAX`
        did not.
        """
        if result.failure:
            self._lost += 1
            if not result.attempt.number or self._lost >= max(LOST_MAX, len(recorded) // 10):
                raise RunFailed(result.failure)
        elif result.brief.valid is True:
            for run in {*newest_passed(recorded[:-1])} - {*newest_passed(recorded)}:
                self._store.remove(RunFolder(run))


def newest_passed(briefs: Sequence[RunBrief]) -> list[Path]:
    """Return the folder of the newest run that passed, for each workload."""
    runs = [Path(brief.run) for brief in briefs if brief.valid is True]
    return [*{run.parent: run for run in runs}.values()]


def carry_out(run: Callable[[Scenario], Summary], attempt: Attempt, until: float) -> AttemptResult:
    """Run `attempt`. A second run, if there is time for it until `until`, replaces one that is
    unknown.
    """
    scenario, began_s = attempt.scenario, time.time()
    try:
        found = run(scenario)
    except RunFailed as failure:
        lost = RunBrief(scenario.seed, "unknown", "", {}, 0.0)
        return AttemptResult(attempt, lost, [], {}, failure=str(failure))
    now_s = time.time()
    if found.valid == "unknown" and now_s + (now_s - began_s) <= until:
        with suppress(RunFailed):
            first, found = found, run(scenario)
            shutil.rmtree(first.run, ignore_errors=True)
    brief = RunBrief(
        scenario.seed, found.valid, "", found.facts, 0.0, cause=cause_of(found), run=found.run
    )
    return AttemptResult(attempt, brief, [], {}, checkers=found.checkers)
