"""The source of recordings and their crash states.

A *recording* is a run of a cluster whose file operations are recorded. A *crash state* is the set
of disks that a crash at one of its moments could leave, on which the nodes must recover.
`CrashStates` says whether another recording or a state is due, and `Survey` which state. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain, count
from math import inf
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Ages, Goal, Goals, turn_by_age
from reprise.commands.campaign.judge.run_record import (
    CRASH_STATE,
    RECORDING,
    AttemptKind,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.judge.verdict import STATES_SHARE
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.commands.campaign.seeds.recording_plan import CHOSEN_FAULTS, RecordingPlan
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.harness.checkers.run.episode_facts import INSTALLED
from reprise.harness.planned_fault_names import FileSite, fault_and_site, target_and_fault
from reprise.harness.records.cluster_states import StateCounts
from reprise.harness.scenario import workloads_in
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, NEW_LEADER, STAGE

BUDGET_MIN_S, NIGHT_MIN_S = 70.0, 60.0
"""With less, a recording would leave time for few of its states. Those of nights add up."""
_EXPLORATION_S: Final = 270.0
"""Without a budget, no partial loss or continued run begins later, so that five minutes will do."""
_STATE_S: Final = 3.0
"""What a state takes beside others."""
_RECORDING_S: Final = 20.0
"""How long a recording takes, until one was measured. It begins only if twice as much is left."""
_CRASHES_OF_A_RECORDING: Final = 450
"""So much are the goals of a recording expected to cost, until one was made."""
_MOSTLY: Final = 2 / 3
"""A recording is finished once earlier nights have tried this share of its goals."""


def _goal_of(turn: int) -> str:
    return f"recording {turn + 1}"


def _plan_for(series: SeedSeries) -> RecordingPlan | None:
    mode, scenario = series.mode, series.scenario
    workloads = mode.workloads or [scenario.workload]
    names = {name for workload in workloads for name in workloads_in(workload)}
    plan = series.searching.recording_plan(scenario, names)
    if not plan or plan.obstacle or mode.only_states or (mode.profiles and mode.is_long):
        return plan
    return replace(plan, obstacle="they need ten seeds" if mode.profiles else CHOSEN_FAULTS)


class CrashStates(Source):
    """The crash states of one search, whose recordings are seeds of `series`.

    `spent_s` follows the time of each kind of attempt. A night has the ages of `earlier` ones.
    """

    def __init__(
        self,
        series: SeedSeries,
        spent_s: Mapping[AttemptKind, float],
        budget_s: float | None,
        earlier: Ages | None = None,
    ) -> None:
        self._series, self._spent_s = series, spent_s
        plan, only = _plan_for(series), series.mode.only_states
        obstacle = plan.obstacle if plan else ""
        self._earlier = earlier or {}
        turns = range(plan.first_recordings if plan and not obstacle else 0)
        self._turns = sorted(turns, key=lambda turn: turn_by_age(_goal_of(turn), self._earlier))
        """The values of the draws that need a recording each, see `RecordingPlan.scenario`."""
        least_s = BUDGET_MIN_S if earlier is None else NIGHT_MIN_S
        if plan and not only and (budget_s or inf) < least_s:
            obstacle = obstacle or f"they need --budget {least_s:.0f}s or more"
        self._gaps = [f"no crash states: {obstacle}"] if obstacle else []
        self._plan, self._budget_s, self._only = None if obstacle else plan, budget_s, only
        has_power = only.power if only else plan is not None and "power" in plan.scope.verbs
        self.survey = Survey(power=has_power, earlier=None if obstacle else earlier)
        self._used: list[int] = []
        """The turn of each recording."""
        self._turn_of_seed: dict[int, int] = {}
        self._recordings_taken = self._begun = 0
        self._crashes: dict[int, list[str]] = {}
        """The goals that each turn has brought."""
        self._recording_s = _RECORDING_S
        self._left_out: set[str] = set()
        """The stage in which a recording got stuck before its control."""
        self._is_late = False
        """Whether too little time was left for a recording."""

    @property
    def is_on(self) -> bool:
        """Whether the search has crash states."""
        return self._plan is not None and not self.survey.is_blocked

    def tries(self, planned_fault: str) -> bool:
        """Return whether crash states stand for this planned fault, so that it need not be listed.

        While recordings are still to come, they are expected to have all crashes at files.
        """
        crash, site = fault_and_site(target_and_fault(planned_fault)[1])
        if not (self.is_on and isinstance(site, FileSite) and self.survey.can_try(crash)):
            return False
        unused = self._missing([turn for turn in self._turns if turn not in self._used])
        is_to_come = not self._is_late and bool(unused or not self._used)
        is_under_way = self._is_recording and self._recordings_begun <= len(self._turns)
        return is_to_come or is_under_way or self.survey.has_moment_at(site)

    @property
    def goals(self) -> list[Goal]:
        """The recordings and their crashes, with a guess for those that are still to be seen."""
        turns = [] if self.survey.is_blocked else self._turns
        recordings = [Goal(_goal_of(turn), RECORDING, _RECORDING_S) for turn in turns]
        costs = {goal.name: goal.cost_s for goal in self.survey.goals}
        sums = [sum(costs.get(name, 0) for name in crashes) for crashes in self._crashes.values()]
        each = max(sums, default=_CRASHES_OF_A_RECORDING)
        unseen = [Goal(f"crashes of {name}", CRASH_STATE, each) for name in self._missing(turns)]
        return [*recordings, *self.survey.goals, *unseen]

    @property
    def unfinished(self) -> list[str]:
        """The recordings that the next night must make again, to go on with their crashes.

        Each has some kinds that no other has, so a few are left for the next round.
        """

        def is_finished(crashes: Sequence[str]) -> bool:
            is_mostly_old = len(self._earlier.keys() & crashes) > _MOSTLY * len(crashes)
            return is_mostly_old or all(map(self.survey.was_tried, crashes))

        begun = [
            _goal_of(turn) for turn, crashes in self._crashes.items() if not is_finished(crashes)
        ]
        return [*begun, *self._missing(self._turns)]

    def counts(self, attempts: Sequence[RunRecord]) -> StateCounts:
        """Return how far these attempts have come."""
        counts = self.survey.counts(attempts)
        return replace(
            counts,
            recordings_missing=len(self._missing(self._turns)) if self.is_on else 0,
            seconds=round(self._own_s, 1),
            gaps=[*self._gaps, *counts.gaps],
        )

    def claim(self, left_s: float) -> Claim | None:
        """A recording gets a machine that states leave idle. It is not the first seed, which is a
        short one that shows soon whether the nodes work.
        """
        if not self.is_on or self._is_recording or self._has_had_enough:
            return None
        if self._needs_recording and (self._series.number or self._only):
            self._is_late = self._series.is_over or left_s < self._needed_s
            if not self._is_late:
                is_new = self._recordings_begun < len(self._turns)
                return Claim(Work.CHEAP_STATES if is_new else Work.REPEATS, self._recording_s)
        if (turn := self.survey.next_turn) is None:
            return None
        work = Work.DEAR_STATES if turn.is_dear else Work.CHEAP_STATES
        return Claim(Work.REPEATS if turn.is_repeat else work, _STATE_S, is_short=True)

    def next_attempt(self, left_s: float) -> Answer:
        if self._needs_recording and not self._is_late:
            return self._next_recording()
        if (order := self.survey.next_order()) is None:
            return None
        self._begun += order.kind == CRASH_STATE
        return Attempt(1, order.scenario, state=order, goals=order.goals)

    def end(self, tries: Sequence[AttemptResult]) -> None:
        if tries[-1].attempt.is_recorded:
            self._take_recording(tries[-1].recording, tries[-1].took_s)
        else:
            self.survey.learn(*(result.record for result in tries))

    def learn(self, result: AttemptResult) -> None:
        if result.attempt.is_recorded:
            turn = self._turn_of_seed[result.attempt.number]
            self._series.checklist.learn_from_recording(turn, result.record)

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        wanted = [*goals.wanted, *self.goals]
        if self._only and not (counts := self.counts(tally.states_and_seeds)).kinds_tried:
            message = "; ".join(counts.gaps) or "no kind of crash state was tried; allow more time"
            wanted.append(Goal("any", CRASH_STATE, if_missing=message))
        return replace(goals, wanted=wanted)

    @property
    def _has_had_enough(self) -> bool:
        """Whether the states end here, in a search or an exploration that no budget ends."""
        if not self._only:
            return self._series.is_over and self._own_s > STATES_SHARE * sum(self._spent_s.values())
        if self._begun >= self._only.states_max:
            return True
        if self._budget_s or self._recordings_begun < len(self._turns):
            return False
        is_late = self._own_s >= _EXPLORATION_S and not self.survey.has_new_and_cheap
        return self._needs_recording or is_late

    @property
    def _needed_s(self) -> float:
        """How much time must be left for a further recording. A late one brings many goals."""
        if self._only:
            return 2 * self._recording_s if self._recordings_begun else -inf
        is_further = self._recordings_begun >= len(self._turns)
        each_s = self._own_s / max(1, self._recordings_begun) if is_further else 0.0
        return max(2 * self._recording_s, each_s)

    def _next_recording(self) -> Attempt:
        assert self._plan is not None
        unused = (turn for turn in chain(self._turns, count()) if turn not in self._used)
        self._used.append(turn := next(unused))
        number = self._series.number_for_a_recording()
        self._turn_of_seed[number] = turn
        scenario = self._plan.scenario(turn, self._series.scenario.seed + number)
        faults = [fault for fault in scenario.faults if fault.value[STAGE] not in self._left_out]
        goals = (_goal_of(turn),)
        return Attempt(number, replace(scenario, faults=faults), is_recorded=True, goals=goals)

    def _take_recording(self, recording: ClusterRecording | None, took_s: float) -> None:
        dropped = [*recording.dropped_stages()] if recording else []
        if recording and dropped[:2] == [NEW_LEADER, CRASH_OF_ALL]:
            # A bug there may stop every recording, so this turn is recorded again without it.
            self._left_out.add(NEW_LEADER)
            self.survey.note_stages(recording)
            self._used.pop()
            return
        self._recordings_taken += 1
        if recording:
            if any(INSTALLED in stage.effects for stage in recording.stages):
                # The draws are varied to get snapshots. One recording with other values is enough
                # then.
                del self._turns[max(2, self._recordings_begun) :]
            self._recording_s = took_s
            is_last = not self._missing(self._turns[self._recordings_begun :])
            self.survey.take(
                recording, repeats=is_last, goes_further=self._recordings_begun > len(self._turns)
            )
            self._crashes[self._used[-1]] = self.survey.newest

    def _missing(self, turns: Sequence[int]) -> list[str]:
        """Return the recordings of these turns that neither tonight nor an earlier night has."""
        names = [_goal_of(turn) for turn in turns if turn not in self._crashes]
        return [name for name in names if name not in self._earlier]

    @property
    def _recordings_begun(self) -> int:
        return len(self._used)

    @property
    def _is_recording(self) -> bool:
        return self._recordings_begun > self._recordings_taken

    @property
    def _own_s(self) -> float:
        return self._spent_s.get(RECORDING, 0.0) + self._spent_s.get(CRASH_STATE, 0.0)

    @property
    def _needs_recording(self) -> bool:
        is_due = self._recordings_begun < len(self._turns) and not self.survey.has_new_and_cheap
        return is_due or self.survey.is_done
