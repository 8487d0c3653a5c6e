"""An `Attempt` describes one run of a search: a seed, a recording, a crash state or a control. It
is a plain value, from which any process can carry the run out, or repeat it.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from reprise.commands.campaign.judge.run_record import (
    DISK_CONTROL,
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
from reprise.harness.scenario import Scenario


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
        return TRIAL if self.is_trial else RECORDING if self.is_recorded else SEED

    @property
    def is_trial(self) -> bool:
        """Whether it tries joint workloads. Trials and disk controls have numbers below 0."""
        return self.number < 0 and self.scenario.kind != DISK_CONTROL

    @property
    def is_first(self) -> bool:
        """Whether it begins however short the budget is."""
        return self.number <= 0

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
