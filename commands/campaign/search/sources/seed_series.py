"""`SeedSeries`: the seeds of one search, whichever source they come from. It gives each its number
and its workload, and turns it into a run (*attempt*). Pure.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from heapq import heappop, heappush
from math import inf
from typing import Any, Final

from msgspec.structs import replace

from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.judge.run_record import RECORDING, RunRecord
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.joint_workloads import WorkloadTurns
from reprise.commands.campaign.search.mode import SearchMode, attempt_at
from reprise.commands.campaign.search.sources.checklist import Checklist, Costs
from reprise.commands.campaign.search.sources.source import WAIT, Answer
from reprise.commands.campaign.seeds.kinds_of_run import CRASH
from reprise.commands.campaign.seeds.seed_plan import SeedPosition, plan_trial
from reprise.commands.campaign.subjects.searching import Searching
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.episode_facts import PLANNED_BEGUN
from reprise.harness.scenario import Scenario

_OVERTAKEN_MAX: Final = 1024
"""No seed with planned faults is recorded after more later ones than this."""


class SeedSeries:
    """Has up to `limit` seeds of `scenario`. `checklist` knows what they have seen so far."""

    def __init__(
        self,
        scenario: Scenario,
        limit: int | None,
        mode: SearchMode,
        searching: Searching,
        checklist: Checklist,
    ) -> None:
        self.scenario, self.mode, self.searching = scenario, mode, searching
        self._limit, self.checklist = limit, checklist
        self.number = 0
        """That of the next seed."""
        self.workload_turns = WorkloadTurns(mode.workloads, scenario.system)
        self._workloads: dict[int, str] = {}
        """Those of the first seed, and of the seeds that do not count yet."""
        self._trials: list[str] = []
        self._listed = array("q")
        """The numbers of the seeds that took planned faults from the checklist, in order."""
        self._recalled: dict[int, Attempt] = {}
        """Those of them whose runs an earlier process has stored."""
        self._recorded: list[int] = []
        self._lasting_exits: dict[str, None] = {}

    @property
    def is_over(self) -> bool:
        """Whether the search has had all its seeds."""
        return self._limit is not None and self.number >= self._limit

    @property
    def is_in_trial(self) -> bool:
        """Whether a trial is still to show which workloads may be joined."""
        return self.workload_turns.untried in self._trials

    @property
    def listed(self) -> int:
        """How many seeds have taken planned faults from the checklist."""
        return len(self._listed)

    @property
    def draw(self) -> Stream:
        """Orders the planned faults of the next seed, if they are repeats."""
        return self._draw_of(self.number)

    def workload_of(self, number: int) -> str:
        """Return the workloads in turn at the seed `number`. Its kind may leave out some."""
        planned = self._workloads.get(number) or self.workload_turns.workload(number)
        return planned or self.scenario.workload

    def settings_of(self, seed: Scenario) -> dict[str, Any]:
        """Return the settings of the system and the size of values that were drawn for `seed`."""
        return {name: seed.options[name] for name in self._drawn_settings if name in seed.options}

    @cached_property
    def _drawn_settings(self) -> Collection[str]:
        return self.searching.drawn_settings(self.scenario)

    def next_seed(self, due: Costs, left_s: float) -> Answer:
        """Return the next seed, with some of the planned faults that are `due`, or the trial that
        its workloads need first. None means that it would not fit into `left_s`, or that
        its trial is under way.
        """
        if self.is_in_trial and self.scenario.simulated:
            return WAIT
        fresh = self._attempt(self.number, due, left_s)
        workload = self.workload_of(self.number)
        if fresh.scenario.time_limit_s > left_s and not fresh.is_first:
            return None
        if fresh.scenario.workload == self.workload_turns.untried:
            if workload in self._trials:
                return None
            self._trials.append(workload)
            trial = plan_trial(replace(self.scenario, workload=workload))
            return Attempt(-len(self._trials), trial)
        if self.mode.workloads:
            self._workloads[self.number] = workload
        self.number += 1
        if self._lasting_exits:
            fresh = _with_drawn(fresh, lasting_exits=tuple(self._lasting_exits))
        return self._noted(fresh)

    def number_for_a_recording(self) -> int:
        """Return the next number. The seeds after it go on as if it had not been."""
        self._recorded.append(self.number)
        self.number += 1
        return self.number - 1

    def recall(self, earlier: Iterable[RunRecord]) -> None:
        """Go on after the seeds of an interrupted search. They are planned again, to know which
        planned faults they had. Seeds that were cut off leave gaps, and are not run again.
        """
        for count, record in enumerate(_by_seed(earlier), 1):
            number = record.seed - self.scenario.seed
            self.number = max(self.number, count, number + 1)
            if PLANNED_BEGUN not in record.facts or record.kind == RECORDING:
                continue
            attempt = self._attempt(number, {})
            if attempt.scenario.kind != CRASH:
                attempt = self._attempt(number, self.checklist.due(self._draw_of(number)) or {})
            attempt = self._noted(attempt)
            if self.scenario.simulated and record.run and record.valid is True:
                self._recalled[number] = attempt
            self.checklist.learn(number, record)

    def attempt_of(self, record: RunRecord) -> Attempt:
        """Return the attempt of a fresh simulated seed that an earlier process has run."""
        number = record.seed - self.scenario.seed
        attempt = self._recalled.get(number) or self._attempt(number, {})
        return attempt.longer() if record.longer else attempt

    def learn(self, result: AttemptResult) -> None:
        """Note after which exits a node has stayed down, so that later seeds do not wait for it."""
        if result.attempt.number:
            self._workloads.pop(result.attempt.number, None)
        if result.record.valid is True:
            return
        for checker in result.checkers.values():
            for finding in map(Finding.of, checker.evidence):
                # Where an exit is a finding itself, the run has not waited in the first place.
                if finding.stays_down and not finding.is_consequence:
                    self._lasting_exits[finding.message] = None

    def _draw_of(self, number: int) -> Stream:
        return Stream("entries", self.scenario.seed + number)

    def _attempt(self, number: int, due: Costs, left_s: float = inf) -> Attempt:
        checklist = self.checklist
        position = SeedPosition(
            number,
            left_s,
            is_long=self.mode.is_long,
            due=due,
            listed=bisect_left(self._listed, number) + bisect_left(self._recorded, number),
            transfer_turn=checklist.transfer_turn,
            # A simulated seed is planned again when it fails, and must be the same then.
            events=frozenset() if self.scenario.simulated else checklist.kinds_of_event,
        )
        given = replace(self.scenario, workload=self.workload_of(number))
        return attempt_at(self.searching, given, position, self.mode)

    def _noted(self, attempt: Attempt) -> Attempt:
        """Tell the checklist which planned faults a seed has got."""
        number, planned_faults = attempt.number, attempt.scenario.drawn.entries
        if not (planned_faults and self.mode.profiles):
            return attempt
        if attempt.scenario.kind == CRASH:
            self.checklist.reserve(number, planned_faults)
            return attempt
        tried = self.checklist.hand_out(number, planned_faults)
        is_repeat = self.checklist.is_repeating
        self._listed.append(number)
        return _with_drawn(attempt, messages_tried=tried, is_repeat=is_repeat)


def _by_seed(records: Iterable[RunRecord]) -> Iterator[RunRecord]:
    """Sort records that are nearly in order, without holding them all."""
    waiting: list[tuple[int, int, RunRecord]] = []
    for position, record in enumerate(records):
        heappush(waiting, (record.seed, position, record))
        if len(waiting) > _OVERTAKEN_MAX:
            yield heappop(waiting)[-1]
    yield from (record for *_, record in sorted(waiting))


def _with_drawn(attempt: Attempt, **changes: Any) -> Attempt:
    drawn = replace(attempt.scenario.drawn, **changes)
    return replace(attempt, scenario=replace(attempt.scenario, drawn=drawn))
