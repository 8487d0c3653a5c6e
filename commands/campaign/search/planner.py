"""`Planner`: decides which run (*attempt*) a search makes next, and learns from each result. It
chooses among ordinary seeds, seeds with planned faults from the checklist, recordings and their
crash states, trials of joint workloads, and disk controls. Pure.

Run number n has the scenario's seed plus n. A *wide* search also draws the settings that nobody
chose (`commands.campaign.reference.swarm_config`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from math import inf
from typing import Any

import msgspec
from msgspec.structs import replace

from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.judge.goals import Goal, Goals, a_night_later
from reprise.commands.campaign.judge.run_record import (
    COUNTED,
    CRASH_STATE,
    RECORDING,
    TRIAL,
    RunRecord,
)
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.checklist import AGES, Checklist, ChecklistProgress, Costs
from reprise.commands.campaign.search.disk_controls import DiskControls
from reprise.commands.campaign.search.joint_workloads import WorkloadTurns
from reprise.commands.campaign.search.state_turns import OnlyStates, StateTurns
from reprise.commands.campaign.seeds.kinds_of_run import CRASH, FULL_SPEED, QUIET
from reprise.commands.campaign.seeds.recording_plan import CHOSEN_FAULTS, RecordingPlan
from reprise.commands.campaign.seeds.seed_plan import SeedPosition, plan_trial
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.subjects.searching import Searching
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.episode_facts import PLANNED_BEGUN
from reprise.harness.records.coverage import Cell
from reprise.harness.scenario import Scenario, workloads_in
from reprise.nemesis.episodes.planned_faults import SeenSites
from reprise.nemesis.episodes.recording_stages import RECORDING_RUN
from reprise.workloads.exact import EXACT

SELF_CHECK_SHARE = 0.01
"""Fraction of the runs that are carried out twice."""
_LONG_BUDGET_S = 300.0
"""In the second half of such a search, random episodes no longer keep the list waiting."""


class SearchMode(msgspec.Struct, frozen=True, kw_only=True):
    """How a search chooses and checks its runs.

    `chosen` are the fields of the scenario that the user set; a `wide` search draws the others.
    With `profiles` each seed draws one of `commands.campaign.reference.profiles`, unless the
    scenario names its faults. `self_check` is the fraction of runs that are carried out twice.
    Seeds take turns at the `workloads`, if there are any, in place of the scenario's. For `is_long`
    see `SeedPosition`.
    """

    wide: bool = False
    profiles: bool = False
    chosen: AbstractSet[str] = frozenset()
    self_check: float = SELF_CHECK_SHARE
    workloads: tuple[str, ...] = ()
    is_long: bool = False
    lists_early: bool = False
    """Whether the budget has time for a cluster's first episodes after its first planned faults
    too.
    """
    cores: int = 1
    """How many runs can compute at the same time."""
    needs_all_guarantees: bool = False
    """Whether a pass needs every workload and each guarantee to be exercised, as in a night."""
    only_states: OnlyStates | None = None


PLAIN = SearchMode()
"""Run the scenario as it is, seed after seed."""

MIXED = SearchMode(profiles=True)
"""Let each seed draw a profile of faults."""


def fresh_attempt(
    scenario: Scenario, number: int, mode: SearchMode, left_s: float = inf
) -> Attempt:
    """Return run `number` of a search of `scenario`."""
    searching = subject_of(scenario.system).searching
    return _attempt_at(searching, scenario, SeedPosition(number, left_s, mode.is_long), mode)


def _attempt_at(
    searching: Searching, scenario: Scenario, position: SeedPosition, mode: SearchMode
) -> Attempt:
    number = position.number
    plan = replace(scenario, seed=scenario.seed + number)
    if mode.wide or mode.profiles:
        plan = searching.plan_seed(plan, mode.chosen, position, wide=mode.wide)
    return Attempt(number, plan, may_be_longer=mode.profiles and "time_limit_s" not in mode.chosen)


def _with_drawn(attempt: Attempt, **changes: Any) -> Attempt:
    drawn = replace(attempt.scenario.drawn, **changes)
    return replace(attempt, scenario=replace(attempt.scenario, drawn=drawn))


class Planner:
    """Plans up to `seeds` attempts, after the `earlier` attempts of a search that was interrupted.

    It goes on from the goals that other searches have `listed`. Its list of faults then begins at
    once: even a little of it adds up from night to night.
    """

    def __init__(
        self,
        scenario: Scenario,
        seeds: int | None,
        mode: SearchMode,
        earlier: Sequence[RunRecord],
        subject: Subject | None = None,
        *,
        listed: ChecklistProgress | None = None,
        budget_s: float | None = None,
    ) -> None:
        self.scenario, self.mode, self.seeds = scenario, mode, seeds
        self.searching = (subject or subject_of(scenario.system)).searching
        attempts, earlier = earlier, [record for record in earlier if record.state == COUNTED]
        ages = (listed or {}).get(AGES)
        self._budget_s = None if seeds else budget_s
        # Seeds that were cut off leave gaps, and are not run again.
        self._number = max([len(earlier), *(record.seed - scenario.seed + 1 for record in earlier)])
        self.runs_by_cell = Counter(cell for record in earlier for cell in record.opened)
        """How many seeds have reached each cell. Of earlier attempts only the first is known."""
        self.passed: dict[str, dict[str, CheckerResult]] = {}
        """Workload -> the checkers' verdicts on its newest run that passed."""
        self._turns = WorkloadTurns(mode.workloads, scenario.system)
        self._workloads: dict[int, str] = {}
        self._trials: list[str] = []
        self._had_all_workloads = bool(earlier)
        self._lasting_exits: dict[str, None] = {}
        self._owed = {*mode.workloads} if mode.needs_all_guarantees else set()
        """The workloads for which the valid seeds of others do not make up."""
        self._passed_earlier = {
            self._turns.workload(record.seed - scenario.seed) or scenario.workload
            for record in earlier
            if record.valid is True
        }
        self._controls = DiskControls(scenario, attempts)
        for record in earlier:
            workload = self._turns.workload(record.seed - scenario.seed) or scenario.workload
            self._controls.learn(workload, record)
        self.states = StateTurns(self._recording_plan(), self._budget_s, mode.only_states, ages)
        self.states.survey.recall(attempts)
        self._recording_turns: dict[int, int] = {}
        """The number of each recorded seed -> its turn among these."""
        first, every = self.searching.listed_seeds(scenario)
        self.checklist = Checklist(
            self._list_with if mode.profiles else lambda _: {},
            first=min(1, first) if mode.lists_early or listed is not None else first,
            every=every,
            is_repeatable=scenario.simulated,
            cores=mode.cores,
            earlier=listed,
        )
        self._listed: dict[int, Attempt] = {}
        """The seeds that took planned faults from the checklist, by their number."""
        for record in attempts:
            self.checklist.learn_events(record)
        for record in sorted(earlier, key=lambda record: record.seed):
            self._recall_planned_faults(record)

    def _recording_plan(self) -> RecordingPlan | None:
        mode = self.mode
        workloads = mode.workloads or [self.scenario.workload]
        names = {name for workload in workloads for name in workloads_in(workload)}
        plan = self.searching.recording_plan(self.scenario, names)
        if not plan or plan.obstacle or mode.only_states or (mode.profiles and mode.is_long):
            return plan
        return replace(plan, obstacle="they need ten seeds" if mode.profiles else CHOSEN_FAULTS)

    def _list_with(self, seen: SeenSites) -> Costs:
        has_states = self.states.replace_planned_faults
        return self.searching.everyday_faults(self.scenario, seen, has_states=has_states)

    def _recall_planned_faults(self, record: RunRecord) -> None:
        """Plan an earlier seed again, to know which planned faults it had."""
        number = record.seed - self.scenario.seed
        if PLANNED_BEGUN not in record.facts or record.kind == RECORDING:
            return
        if (alone := self._attempt(number, {}).scenario).kind == CRASH:
            self.checklist.reserve(number, alone.drawn.entries)
            self.checklist.learn(number, record)
        elif due := self._due(number):
            self._hand_out(self._attempt(number, due))
            self.checklist.learn(number, record)

    def _due(self, number: int) -> Costs | None:
        return self.checklist.due(number, Stream("entries", self.scenario.seed + number))

    def _hand_out(self, attempt: Attempt) -> Attempt:
        tried = self.checklist.hand_out(attempt.number, attempt.scenario.drawn.entries)
        self._listed[attempt.number] = _with_drawn(
            attempt, messages_tried=tried, is_repeat=self.checklist.is_repeating
        )
        return self._listed[attempt.number]

    def _attempt(self, number: int, due: Costs, left_s: float = inf) -> Attempt:
        workload = self._turns.workload(number) or self.scenario.workload
        position = self._position(number)._replace(left_s=left_s, due=due)
        given = replace(self.scenario, workload=workload)
        return _attempt_at(self.searching, given, position, self.mode)

    def _position(self, number: int) -> SeedPosition:
        listed = sum(other < number for other in (*self._listed, *self._recording_turns))
        return SeedPosition(
            number,
            is_long=self.mode.is_long,
            listed=listed,
            transfer_turn=self.checklist.transfer_turn,
            # A simulated seed is planned again when it fails, and must be the same then.
            events=frozenset() if self.scenario.simulated else self.checklist.kinds_of_event,
        )

    def _next_recording(self, left_s: float) -> Attempt | None:
        """The first seed of a search is a short one, which shows soon whether the nodes work."""
        number = self._number
        may_record, seed = number or self.mode.only_states, self.scenario.seed + number
        planned = self.states.next_recording(number, seed, left_s) if may_record else None
        if planned is None:
            return None
        self._recording_turns[number], attempt = planned
        self._number += 1
        return attempt

    def next_disk_control(self) -> Attempt | None:
        """Return one that the seeds so far need. It waits to see which workloads may be joined."""
        is_trying = self._turns.untried in self._trials
        return None if is_trying else self._controls.next_attempt(self._turns.tried)

    def next_attempt(self, left_s: float = inf) -> Attempt | None:
        """Return the next attempt, whose load may last `left_s`. None means that there is none
        for now: the result of a trial or of planned faults may allow more.
        """
        if self.seeds is not None and self._number >= self.seeds:
            return None
        if (recording := self._next_recording(left_s)) or self.mode.only_states:
            return recording
        workload = self._turns.workload(self._number)
        given = replace(self.scenario, workload=workload or self.scenario.workload)
        if (budget_s := self._budget_s or 0.0) >= _LONG_BUDGET_S and left_s < budget_s / 2:
            self.checklist.hurry()
        if (due := self._due(self._number)) is None:
            return None
        fresh = self._attempt(self._number, due, left_s)
        if fresh.scenario.time_limit_s > left_s and not fresh.is_first:
            return None
        if fresh.scenario.workload == self._turns.untried:
            if workload in self._trials:
                return None
            self._trials.append(workload)
            return Attempt(-len(self._trials), plan_trial(given))
        if workload:
            self._workloads[self._number] = workload
        self._number += 1
        if self._lasting_exits:
            fresh = _with_drawn(fresh, lasting_exits=tuple(self._lasting_exits))
        if fresh.scenario.kind == CRASH and fresh.scenario.drawn.entries:
            self.checklist.reserve(fresh.number, fresh.scenario.drawn.entries)
        elif due and fresh.scenario.drawn.entries:
            fresh = self._hand_out(fresh)
        return fresh

    def attempt_of(self, record: RunRecord) -> Attempt:
        """Return the attempt of a fresh simulated seed, which an earlier process may have run."""
        number = record.seed - self.scenario.seed
        workload = self._workloads.get(number, self.scenario.workload)
        given = replace(self.scenario, workload=workload)
        position = self._position(number)
        attempt = self._listed.get(number) or _attempt_at(
            self.searching, given, position, self.mode
        )
        return attempt.longer() if record.longer else attempt

    def learn_from_trial(self, trial: AttemptResult) -> Sequence[str]:
        """Return the workloads that run alone from now on."""
        self.checklist.learn_events(replace(trial.record, state=TRIAL))
        return self._turns.learn(trial.record.valid, trial.checkers, self._number)

    def learn_from_seed(self, result: AttemptResult) -> tuple[Cell, ...]:
        """Return the cells that no earlier seed has covered."""
        scenario, has_passed = result.attempt.scenario, result.record.valid is True
        is_reserved = scenario.kind == CRASH and bool(scenario.drawn.entries)
        if (number := result.attempt.number) in self._listed or is_reserved:
            self.checklist.learn(number, result.record)
        else:
            self.checklist.learn_events(result.record)
        if number in self._recording_turns:
            self.checklist.learn_from_recording(self._recording_turns[number], result.record)
        self._controls.learn(scenario.workload, result.record)
        if has_passed:
            self.passed[scenario.workload] = result.checkers
        else:
            found = [
                Finding.of(fields)
                for checker in result.checkers.values()
                for fields in checker.evidence
            ]
            # Where an exit is a finding itself, the run has not waited in the first place.
            lasting = [
                finding.message
                for finding in found
                if finding.stays_down and not finding.is_consequence
            ]
            self._lasting_exits |= dict.fromkeys(lasting)
        if result.record.is_masked:
            self._owed.add(scenario.workload)
        if scenario.kind not in (
            CRASH,
            FULL_SPEED,
            QUIET,
            RECORDING_RUN,
        ):  # these run only one workload
            self._had_all_workloads = True
        opened = tuple(
            cell for cell in dict.fromkeys(result.cells) if cell not in self.runs_by_cell
        )
        self.runs_by_cell.update(result.cells)
        return opened

    def goals(self, attempts: Sequence[RunRecord]) -> Goals:
        """Return what the verdict on these attempts asks for."""
        scenario, mode, searching, states = self.scenario, self.mode, self.searching, self.states
        if mode.only_states:
            counts = states.counts(attempts)
            message = "; ".join(counts.gaps) or "no kind of crash state was tried; allow more time"
            missing = [] if counts.kinds_tried else [Goal("any", CRASH_STATE, if_missing=message)]
            wanted = [*states.goals, *missing, *self._controls.goals]
            return Goals(wanted=wanted, spent_s=states.spent_s)
        planned_faults = [
            Goal(name, cost_s=cost_s) for name, cost_s in self.checklist.wanted().items()
        ]
        return Goals(
            wanted=[*planned_faults, *states.goals, *self._controls.goals],
            earlier=self.checklist.earlier_ages,
            spent_s=states.spent_s,
            untested_workloads=self._untested_workloads(),
            kinds_of_fault=searching.kinds_of_fault(scenario, profiles=mode.profiles),
            facts=searching.needed_facts(
                scenario, sum(attempt.state == COUNTED for attempt in attempts)
            ),
            guarantees=searching.needed_guarantees(scenario) if mode.needs_all_guarantees else {},
            all_operations=EXACT not in scenario.options,
        )

    def for_next_night(self, attempts: Sequence[RunRecord]) -> ChecklistProgress:
        """Return where the next search goes on after these attempts."""
        goals, covered = (
            self.states.goals,
            {name for attempt in attempts for name in attempt.covered},
        )
        tried = {*self.checklist.tried_now(), *(goal.name for goal in goals if goal.is_in(covered))}
        seen = {*self.checklist.wanted(), *self.states.survey.newest}
        ages = a_night_later(self.checklist.earlier_ages, tried, seen)
        due = {*self.checklist.failed, *self.states.unfinished}
        ages = {name: nights for name, nights in ages.items() if name not in due}
        return {**self.checklist.for_next_search(), **({AGES: ages} if ages else {})}

    def _untested_workloads(self) -> list[str]:
        """Return the workloads that still need a valid seed before the search may pass."""
        owed = {name for workload in self._owed for name in workloads_in(workload)}
        needed = owed.difference(*map(workloads_in, self._passed_earlier)) | self._turns.suspects
        if not self._had_all_workloads:
            needed.update(workloads_in(self._workloads.get(0, self.scenario.workload)))
        return sorted(needed.difference(*map(workloads_in, self.passed)))
