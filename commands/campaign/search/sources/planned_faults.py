"""The source of seeds that work through the list of planned faults. `Checklist` knows which of them
are open. Pure.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import WAIT, Answer, Source

_SEED_S: Final = 40.0
"""What a seed with planned faults takes in real time, with its start and its end."""
_FIRST_SEEDS: Final = 2
"""So many seeds hold the head of the list."""


class PlannedFaults(Source):
    """Gives planned faults to the seeds of `series`."""

    def __init__(self, series: SeedSeries) -> None:
        self._series, self._checklist = series, series.checklist
        self._rank, self._begun = series.checklist.rank, series.listed

    def claim(self, left_s: float) -> Claim | None:
        if self._series.is_over or self._checklist.is_empty:
            return None
        work = self._work()
        return Claim(work, _SEED_S) if work else None

    def _work(self) -> Work | None:
        checklist = self._checklist
        if checklist.new_at_events():
            return Work.FAULTS_AT_EVENTS
        if not (checklist.has_open_faults or checklist.awaited):
            return Work.LATER_SEEDS if self._rank == "first" else Work.REPEATS
        if not (checklist.has_open_faults or self._waits_for_results):
            return None
        if self._rank == "first":
            return Work.FAULTS_OF_AN_APPLICATION
        is_early = self._rank == "early" or checklist.has_seen_events or checklist.is_of_a_night
        return Work.FIRST_FAULTS if is_early and self._begun < _FIRST_SEEDS else Work.NEW_FAULTS

    @property
    def _waits_for_results(self) -> bool:
        """Whether the seeds under way must show first which faults are still open."""
        return self._series.scenario.simulated or self._checklist.needs_all_cores

    def next_attempt(self, left_s: float) -> Answer:
        at_events = self._checklist.new_at_events()
        due = self._checklist.due(self._series.draw)
        if due is None:
            return WAIT
        before = self._series.number
        answer = self._series.next_seed(due, left_s)
        self._begun += 0 if at_events else self._series.number - before
        return answer

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        own = [Goal(name, cost_s=cost_s) for name, cost_s in self._checklist.wanted().items()]
        return replace(goals, wanted=[*goals.wanted, *own], earlier=self._checklist.earlier_ages)
