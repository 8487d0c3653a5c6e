"""Plan the *fault rounds* of a search. A pass needs every kind of fault that the system asks for,
and a few seeds may not come to all of them. A round is a short run with just the missing kinds.

A short search has it as soon as a seed has passed. A longer one leaves half of its budget to the
seeds first, and one without a budget all its seeds, since they usually leave nothing to do. Pure.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.judge.fault_kinds import KindsTried
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import COUNTED, FAULT_ROUND, AttemptKind, RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.commands.campaign.systems.joint_scenarios import with_workloads
from reprise.harness.scenario import Drawn, Scenario, workloads_in

ROUNDS_MAX: Final = 3
"""One fault may take all the time of a round, or have no effect by chance."""
_FOR_EACH_KIND_S: Final = 1.5
"""The first round has this time for each kind, and once more for its start."""
_SHORT_S: Final = 60.0
"""With no more time than this, a search does not count on its seeds."""
_INTERVAL_S: Final = 0.5
_RATE_MIN_HZ, _RATE_MAX_HZ = 20.0, 100.0


class FaultRounds(Source):
    """Plans the rounds for the seeds of `series`, after the `earlier` attempts of the same search.
    That has so many `seeds` and this budget, of which it has `spent_s` so far.
    """

    def __init__(
        self,
        series: SeedSeries,
        earlier: Iterable[RunRecord],
        seeds: int | None,
        budget_s: float | None,
        spent_s: Mapping[AttemptKind, float],
    ) -> None:
        self._series, self._spent_s = series, spent_s
        self._seeds_left = seeds or inf
        self._due_after_s = inf if budget_s is None else min(budget_s / 2, budget_s - _SHORT_S)
        self._demand = series.searching.fault_demand(series.scenario)
        self._tried = KindsTried()
        self._passed: Scenario | None = None
        """The newest seed that has passed. Its workloads and settings are known to work."""
        self._has_failed = self._is_under_way = False
        self._rounds = 0
        for record in earlier:
            if record.state in (COUNTED, FAULT_ROUND):
                workload = series.workload_of(record.seed - series.scenario.seed)
                self._note(replace(series.scenario, workload=workload), record)

    def end_seeds(self) -> None:
        """Note that no further seed begins."""
        self._seeds_left = 0

    def claim(self, left_s: float) -> Claim | None:
        is_late = self._seeds_left <= 0 or sum(self._spent_s.values()) >= self._due_after_s
        is_time = is_late and self._passed is not None and not self._is_under_way
        is_of_use = self._rounds < ROUNDS_MAX and not self._has_failed
        if is_time and is_of_use and self._tried.missing(self._demand):
            return Claim(Work.FAULT_ROUND, 0.0, is_needed=True)
        return None

    def next_attempt(self, left_s: float) -> Answer:
        assert self._passed is not None
        kinds = self._tried.missing(self._demand)
        self._rounds, self._is_under_way = self._rounds + 1, True
        return Attempt(-1, self._round_of(kinds, self._passed))

    def _round_of(self, kinds: list[str], passed: Scenario) -> Scenario:
        given, mode = self._series.scenario, self._series.mode
        given = with_workloads(given, workloads_in(passed.workload))
        settings = self._series.settings_of(passed)
        is_rate_drawn = mode.profiles and "rate" not in mode.chosen
        return replace(
            given,
            nemesis=kinds,
            options={"interval_s": _INTERVAL_S, **settings, **given.options},
            concurrency=passed.concurrency,
            rate=min(max(passed.rate, _RATE_MIN_HZ), _RATE_MAX_HZ) if is_rate_drawn else given.rate,
            time_limit_s=self._rounds * _FOR_EACH_KIND_S * (len(kinds) + 1),
            drawn=Drawn(kind=FAULT_ROUND, lasting_exits=passed.drawn.lasting_exits),
        )

    def learn(self, result: AttemptResult) -> None:
        """It also gets its own rounds."""
        self._note(result.attempt.scenario, result.record)

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        return replace(goals, needed_faults=self._demand)

    def _note(self, scenario: Scenario, record: RunRecord) -> None:
        self._tried.add(record)
        self._has_failed |= record.is_finding
        if record.kind == FAULT_ROUND:
            self._is_under_way = False
        else:
            self._seeds_left -= 1
            if record.outcome == "passed":
                self._passed = scenario
