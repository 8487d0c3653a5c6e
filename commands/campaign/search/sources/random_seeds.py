"""The source of seeds whose faults are drawn, and what a pass asks of all seeds together. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import COUNTED, SEED, RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import SEEDS_FOR_ALL_KINDS
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.commands.campaign.seeds.kinds_of_run import CRASH, FULL_SPEED, QUIET
from reprise.harness.scenario import workloads_in
from reprise.nemesis.episodes.recording_stages import RECORDING_RUN
from reprise.workloads.exact import EXACT

_SEED_S: Final = 18.0
"""What an early seed of a cluster takes in real time, with its start and its end."""
_OF_ONE_WORKLOAD: Final = (CRASH, FULL_SPEED, QUIET, RECORDING_RUN)


class RandomSeeds(Source):
    """Draws the seeds of `series`, after the `earlier` attempts of an interrupted search."""

    def __init__(self, series: SeedSeries, earlier: Iterable[RunRecord]) -> None:
        self._series = series
        self._begun = -series.listed
        self._had_all_workloads = False
        mode = series.mode
        self._owed = {*mode.workloads} if mode.needs_all_guarantees else set()
        """The workloads for which the valid seeds of others do not make up."""
        self._passed: set[str] = set()
        self._passed_earlier: set[str] = set()
        for seed in (record for record in earlier if record.state == COUNTED):
            self._begun += seed.kind == SEED
            self._had_all_workloads = True
            if seed.valid is True:
                self._passed_earlier.add(series.workload_of(seed.seed - series.scenario.seed))

    def claim(self, left_s: float) -> Claim | None:
        if self._series.is_over:
            return None
        is_early = self._begun < SEEDS_FOR_ALL_KINDS and self._series.checklist.rank != "first"
        return Claim(Work.FIRST_SEEDS if is_early else Work.LATER_SEEDS, _SEED_S)

    def next_attempt(self, left_s: float) -> Answer:
        before = self._series.number
        answer = self._series.next_seed({}, left_s)
        self._begun += self._series.number - before
        return answer

    def learn(self, result: AttemptResult) -> None:
        scenario = result.attempt.scenario
        if result.record.valid is True:
            self._passed.add(scenario.workload)
        if result.record.is_masked:
            self._owed.add(scenario.workload)
        self._had_all_workloads |= scenario.kind not in _OF_ONE_WORKLOAD

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        scenario, mode, searching = self._series.scenario, self._series.mode, self._series.searching
        return replace(
            goals,
            untested_workloads=self._untested_workloads(),
            kinds_of_fault=searching.kinds_of_fault(scenario, profiles=mode.profiles),
            facts=searching.needed_facts(scenario, tally.seeds),
            guarantees=searching.needed_guarantees(scenario) if mode.needs_all_guarantees else {},
            all_operations=EXACT not in scenario.options,
        )

    def _untested_workloads(self) -> list[str]:
        """Return the workloads that still need a valid seed before the search may pass."""
        owed = {name for workload in self._owed for name in workloads_in(workload)}
        needed = owed.difference(*map(workloads_in, self._passed_earlier))
        needed |= self._series.workload_turns.suspects
        if not self._had_all_workloads:
            needed.update(workloads_in(self._series.workload_of(0)))
        return sorted(needed.difference(*map(workloads_in, self._passed)))
