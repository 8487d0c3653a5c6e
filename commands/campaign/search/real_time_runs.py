"""The seeds of a search whose runs take place in real time, and cannot be repeated exactly.

Each run is stored while it runs. Seeds that did not pass stay, and so does the newest that passed
of each workload. A seed that is unknown runs once more: a busy machine may have been the cause.
Runs mostly wait, so several take place side by side (`commands.campaign.search.seed_hosts`).
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from commands.campaign.run.cutting_off import cutting_off
from commands.campaign.run.worker_process import Workers
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.budget import Budget
from commands.campaign.search.parallel_runs import Decide, stored_unfinished
from commands.campaign.search.run_brief import (
    UNCHECKED,
    AttemptResult,
    RunBrief,
    not_started,
    result_of,
    with_second_try,
)
from commands.campaign.search.seed_hosts import SeedHosts, seed_hosts
from harness.checkers.run.episode_facts import LAST_EPISODE
from harness.errors import RunFailed
from harness.generator import SECOND_NS
from harness.run_result import Summary
from harness.scenario import NO_NEMESIS, Scenario
from harness.store import RunFolder, Store

BESIDES_LOAD_S: Final = 6.0
"""How much longer than its load a run takes, until that was measured."""
WINDING_DOWN: Final = 2.0
"""A run with episodes gets so many times `besides_load_s` to end: the episode that is under way
still undoes its faults, and a run that is cut off cannot pass.
"""
STOP_S: Final = 8.0
"""How long a search that stops at a failure or at Ctrl-C waits for the runs that it cuts off."""


def besides_load_s(ran: Scenario, facts: Mapping[str, Any], took_s: float) -> float:
    """Return how much time a run like one that `took_s` needs besides its load.

    The load lasts until the time limit, or until the last episode begins if that is later. A run
    that must end sooner has fewer episodes, but still a last one.
    """
    return took_s - max(ran.time_limit_s, float(facts.get(LAST_EPISODE, 0)) / SECOND_NS)


def left_for_load_s(left_s: float, measured_s: Sequence[float]) -> float:
    """Return how long a load may last if its run must be over in `left_s`, and earlier runs have
    needed `measured_s` besides their loads.
    """
    # Some runs wait long for a node, and the others must not be shortened for that.
    usual_s = sorted(measured_s)[len(measured_s) // 4] if measured_s else BESIDES_LOAD_S
    # A short load has no time to give away.
    return round(max(left_s - WINDING_DOWN * usual_s, min(left_s - usual_s, usual_s)), 1)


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
        self.late: list[AttemptResult] = []
        self._began_s: dict[int, float] = {}
        self._besides_s: list[float] = []
        self._first_tries: dict[int, AttemptResult] = {}
        """By the number of their attempt: unknown runs whose seed is running again."""

    def results(
        self,
        decide: Decide,
        jobs: int,
        budget: Budget,
        workers: Workers | None,
    ) -> Generator[AttemptResult, None, None]:
        """Yield the results of attempts as they end. They run `jobs` at a time (0: as many as this
        machine has room for), or on `workers`.

        An attempt begins only if the budget has time for it, and is cut off soon after its end. The
        first of a search always begins, and has until `Budget.first_end_s` unless another is over.
        """
        hosts = seed_hosts(self._run, self._store, jobs, workers, budget)
        ended = deque[AttemptResult]()
        has_verdict = False
        wait_s = min(budget.cleanup_s, STOP_S)
        try:
            while True:
                now_s = time.time()
                left_s = left_for_load_s(budget.end_s - now_s, self._besides_s)
                while hosts.has_room() and (attempt := decide(left_s)):
                    self._start(hosts, attempt, budget)
                if not hosts.running:
                    return
                first_end_s = 0.0 if has_verdict else budget.end_of(min(self._began_s))
                if now_s > max(budget.cut_s, first_end_s):
                    wait_s = budget.cleanup_s
                    return
                for result in hosts.ended():
                    has_verdict = has_verdict or not result.brief.aside
                    ended += self._after(result, hosts, budget)
                while ended:
                    yield ended.popleft()
        finally:
            self.late += ended
            for result in hosts.close(wait_s):
                self.late += self._with_first_try(result)
            self.late += self._first_tries.values()

    def _start(self, hosts: SeedHosts, attempt: Attempt, budget: Budget) -> None:
        self._began_s[attempt.number] = time.time()
        cut_s = max(budget.cut_s, budget.end_of(attempt.number))
        hosts.start(carry_out, attempt, cut_s)

    def _after(
        self, result: AttemptResult, hosts: SeedHosts, budget: Budget
    ) -> list[AttemptResult]:
        """Return the results to report now that `result` is there; none if its seed runs again."""
        attempt, now_s = result.attempt, time.time()
        took_s = now_s - self._began_s[attempt.number]
        if not result.brief.aside and attempt.scenario.nemesis != [NO_NEMESIS]:
            self._besides_s.append(besides_load_s(attempt.scenario, result.brief.facts, took_s))
        is_first_try = attempt.number not in self._first_tries
        again = attempt.longer() if attempt.may_be_longer else attempt
        end_s = now_s + took_s + again.scenario.time_limit_s - attempt.scenario.time_limit_s
        if is_first_try and result.wants_second_try() and now_s + took_s <= budget.end_s:
            self._first_tries[attempt.number] = result
            self._start(hosts, again if end_s <= budget.end_s else attempt, budget)
            return []
        return self._with_first_try(result)

    def _with_first_try(self, result: AttemptResult) -> list[AttemptResult]:
        first = self._first_tries.pop(result.attempt.number, None)
        return [result] if first is None else with_second_try(first, result)

    def keep_aside(self, result: AttemptResult) -> str:
        """See `SeedRunner`. The message of a run that did not start says where its logs are."""
        if result.brief.aside == UNCHECKED:
            return stored_unfinished(result, self._store, self._start_time)
        return result.brief.run

    def drop(self, result: AttemptResult) -> None:
        """See `SeedRunner`."""
        if result.brief.run:
            self._store.remove(RunFolder(Path(result.brief.run)))

    def settle(self, recorded: Sequence[RunBrief]) -> None:
        """See `SeedRunner`."""
        for run in {*newest_passed(recorded[:-1])} - {*newest_passed(recorded)}:
            self._store.remove(RunFolder(run))


def newest_passed(briefs: Sequence[RunBrief]) -> list[Path]:
    """Return the folder of the newest run that passed, for each workload."""
    runs = [Path(brief.run) for brief in briefs if brief.valid is True]
    return [*{run.parent: run for run in runs}.values()]


def carry_out(run: Callable[[Scenario], Summary], attempt: Attempt, until: float) -> AttemptResult:
    """Run `attempt`; it is cut off at `until`."""
    try:
        with cutting_off(until, is_first=attempt.is_first):
            found = run(attempt.scenario)
    except RunFailed as failure:
        return not_started(attempt, failure)
    return result_of(attempt, found).with_brief(run=found.run)
