"""An `Attempt` describes one run of a search: a seed, a recording, a crash state or a control. It
is a plain value, from which any process can carry the run out, or repeat it.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from reprise.commands.campaign.judge.run_record import (
    DISK_CONTROL,
    FAULT_ROUND,
    RECORDING,
    SEED,
    TRIAL,
    AttemptKind,
)
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.seeds.seed_plan import plan_second_run
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.interface import Subject
from reprise.commands.campaign.systems.crash_states.states import StateOrder
from reprise.harness.scenario import NO_NEMESIS, Scenario


class Attempt(msgspec.Struct, frozen=True):
    """Run `number` of a search.

    `recorded` holds draws by stream that the tape returns before it draws anything. A run
    whose length was drawn `may_be_longer`.
    """

    number: int
    scenario: Scenario
    recorded: dict[str, list[int]] = {}
    may_be_longer: bool = False
    is_second_try: bool = False
    is_recorded: bool = False
    state: StateOrder | None = None
    """The crash state from which it begins."""
    goals: tuple[str, ...] = ()

    @property
    def kind(self) -> AttemptKind:
        """What it is for."""
        if self.state:
            return self.state.kind
        if self.scenario.kind == DISK_CONTROL:
            return DISK_CONTROL
        if self.scenario.kind == FAULT_ROUND:
            return FAULT_ROUND
        return TRIAL if self.is_trial else RECORDING if self.is_recorded else SEED

    @property
    def is_trial(self) -> bool:
        """Whether it tries joint workloads. Trials, disk controls and fault rounds have numbers
        below 0.
        """
        return self.number < 0 and self.scenario.kind not in (DISK_CONTROL, FAULT_ROUND)

    @property
    def is_first(self) -> bool:
        """Whether it begins however short the budget is."""
        return self.number <= 0

    @property
    def is_needed(self) -> bool:
        """Whether the search cannot pass without it, so that it gets time beyond the budget."""
        return self.kind in (DISK_CONTROL, FAULT_ROUND)

    @property
    def is_short(self) -> bool:
        """Whether it is one of many that take a second or two. The loss of one ends no search."""
        return self.state is not None

    @property
    def has_usual_ending(self) -> bool:
        """Whether it shows how long a seed takes to recover from faults and to be checked."""
        return self.scenario.nemesis != [NO_NEMESIS] and not self.is_recorded

    @property
    def has_goal(self) -> bool:
        """Whether it is meant to try something that the search has not."""
        drawn = self.scenario.drawn
        return bool(self.goals or (drawn.entries and not drawn.is_repeat))

    def longer(self) -> Attempt:
        """Return a second try with more time."""
        return msgspec.structs.replace(
            self, scenario=plan_second_run(self.scenario), is_second_try=True
        )


def finish(
    attempt: Attempt, interrupt: Callable[[], None] | None = None, subject: Subject | None = None
) -> Finished:
    """Simulate an attempt. The result is the same each time, unless `interrupt` raises."""
    simulate = (subject or subject_of(attempt.scenario.system)).searching.simulate
    return simulate(attempt.scenario, recorded=attempt.recorded, interrupt=interrupt)
