"""Share the time of a search between crash states and ordinary seeds.

A *recording* is a run of a cluster whose file operations are recorded. A *crash state* is the set
of disks that a crash at one of its moments could leave, on which the nodes must recover.
`StateTurns` says when the search makes another recording, when it tries a state, and when other
seeds run. Pure.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain, count
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Ages, Goal, turn_by_age
from reprise.commands.campaign.judge.run_record import (
    CRASH_STATE,
    OF_RECORDINGS,
    RECORDING,
    AttemptKind,
    RunRecord,
)
from reprise.commands.campaign.judge.verdict import STATES_SHARE_MAX
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.seeds.recording_plan import RecordingPlan
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.harness.checkers.run.episode_facts import INSTALLED
from reprise.harness.records.cluster_states import StateCounts
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, NEW_LEADER, STAGE

_FOR_SEEDS_S, _LONG_BUDGET_S = 60.0, 180.0
"""In a search that is not long, states wait so long: the first seeds find most."""
BUDGET_MIN_S: Final = _FOR_SEEDS_S + 10
_EXPLORATION_S: Final = 270.0
"""Without a budget, no partial loss or continued run begins later, so that five minutes will do."""
_FURTHER_SHARE: Final = 1 / 4
"""Once each kind was tried, other seeds promise more."""
_RECORDING_S: Final = 20.0
"""How long a recording takes, until one was measured. It begins only if twice as much is left."""
_CRASHES_OF_A_RECORDING: Final = 450
"""So much are the goals of a recording expected to cost, until one was made."""
_MOSTLY: Final = 2 / 3
"""A recording is finished once earlier nights have tried this share of its goals."""


class OnlyStates(msgspec.Struct, frozen=True, kw_only=True):
    """What an exploration asks for, which has no other seeds."""

    power: bool
    states_max: float = inf


def _goal_of(turn: int) -> str:
    return f"recording {turn + 1}"


class StateTurns:
    """The crash states of one search. It has none without a `plan`."""

    def __init__(
        self,
        plan: RecordingPlan | None,
        budget_s: float | None,
        only: OnlyStates | None = None,
        earlier: Ages | None = None,
    ) -> None:
        """With a `budget_s` they may use their share first; otherwise they take turns."""
        obstacle = plan.obstacle if plan else ""
        self._earlier = earlier or {}
        turns = range(plan.first_recordings if plan and not obstacle else 0)
        self._turns = sorted(turns, key=lambda turn: turn_by_age(_goal_of(turn), self._earlier))
        """The values of the draws that need a recording each, see `RecordingPlan.scenario`."""
        if plan and not only and (budget_s or inf) < BUDGET_MIN_S:
            obstacle = obstacle or f"they need --budget {BUDGET_MIN_S:.0f}s or more"
        self._gaps = [f"no crash states: {obstacle}"] if obstacle else []
        self._plan, self._budget_s, self._only = None if obstacle else plan, budget_s, only
        has_power = only.power if only else plan is not None and "power" in plan.scope.verbs
        self.survey = Survey(power=has_power, earlier=None if obstacle else earlier)
        self._used: list[int] = []
        """The turn of each recording."""
        self._recordings_taken = self._begun = 0
        self._crashes: dict[int, list[str]] = {}
        """The goals that each turn has brought."""
        self._recording_s = _RECORDING_S
        self._left_out: set[str] = set()
        """The stage in which a recording got stuck before its control."""
        self._is_late = False
        """Whether too little time was left for a recording."""
        self.spent_s: defaultdict[AttemptKind, float] = defaultdict(float)

    @property
    def is_on(self) -> bool:
        """Whether the search has crash states."""
        return self._plan is not None and not self.survey.is_blocked

    @property
    def replace_planned_faults(self) -> bool:
        """Whether the crash states stand for all crashes, so that the list of faults need not aim
        real ones.
        """
        return self.is_on and not self.survey.gaps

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

    @property
    def has_turn(self) -> bool:
        """Whether a recording or a state would go before another seed now."""
        if not self.is_on:
            return False
        is_first_round = self._recordings_begun < len(self._turns) or (
            self._recordings_begun == len(self._turns) and not self._needs_recording
        )
        if self._only:
            is_cheap = self._recordings_begun < len(self._turns) or self.survey.has_new_and_cheap
            goes_on = is_first_round and (is_cheap or self._own_s < _EXPLORATION_S)
            return self._begun < self._only.states_max and (goes_on or bool(self._budget_s))
        all_s = sum(self.spent_s.values())
        if is_first_round or not all(map(self.survey.was_tried, self.survey.newest)):
            return self._own_s <= STATES_SHARE_MAX * (self._budget_s or all_s)
        return self._own_s <= _FURTHER_SHARE * all_s

    @property
    def has_states(self) -> bool:
        """Whether there are states to try now. A recording gets a machine that they leave idle."""
        is_short = not self._only and 0 < (self._budget_s or 0) < _LONG_BUDGET_S
        if is_short and sum(self.spent_s.values()) < _FOR_SEEDS_S:
            return False
        is_recording = self._recordings_begun > self._recordings_taken or (
            self._needs_recording and not self._is_late
        )
        return not (self.survey.is_done or is_recording)

    def spend(self, seconds: float, running: Sequence[AttemptKind]) -> None:
        """Note that time has passed, which attempts of these kinds have shared."""
        for kind in running:
            self.spent_s[CRASH_STATE if kind in OF_RECORDINGS else kind] += seconds / len(running)

    def next_recording(self, number: int, seed: int, left_s: float) -> tuple[int, Attempt] | None:
        """Return the run to record now, if any, after its turn."""
        needed_s = 2 * self._recording_s
        if (
            self._recordings_begun >= len(self._turns) and not self._only
        ):  # it brings goals, which need time
            needed_s = max(needed_s, self._own_s / max(1, self._recordings_begun))
        if self._budget_s and not self._only:
            left_s = min(left_s, 2 * (STATES_SHARE_MAX * self._budget_s - self._own_s))
        self._is_late = left_s < needed_s and not (self._only and not self._recordings_begun)
        if self._is_late or not (self._plan and self.has_turn and self._needs_recording):
            return None
        unused = (turn for turn in chain(self._turns, count()) if turn not in self._used)
        self._used.append(turn := next(unused))
        scenario, goals = self._plan.scenario(turn, seed), (_goal_of(turn),)
        faults = [fault for fault in scenario.faults if fault.value[STAGE] not in self._left_out]
        return turn, Attempt(
            number, replace(scenario, faults=faults), is_recorded=True, goals=goals
        )

    def take_recording(self, recording: ClusterRecording | None, took_s: float) -> None:
        """Take what a recorded run has left."""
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

    def next_state(self) -> Attempt | None:
        """Return the state to try now, if any."""
        order = self.survey.next_order() if self.has_turn else None
        if order is None:
            return None
        self._begun += order.kind == CRASH_STATE
        return Attempt(1, order.scenario, state=order, goals=order.goals)

    def _missing(self, turns: Sequence[int]) -> list[str]:
        """Return the recordings of these turns that neither tonight nor an earlier night has."""
        names = [_goal_of(turn) for turn in turns if turn not in self._crashes]
        return [name for name in names if name not in self._earlier]

    @property
    def _recordings_begun(self) -> int:
        return len(self._used)

    @property
    def _own_s(self) -> float:
        return self.spent_s[RECORDING] + self.spent_s[CRASH_STATE]

    @property
    def _needs_recording(self) -> bool:
        is_due = self._recordings_begun < len(self._turns) and not self.survey.has_new_and_cheap
        return (is_due or self.survey.is_done) and self._recordings_begun == self._recordings_taken
