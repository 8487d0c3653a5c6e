"""Plan the *disk controls* of a search. A disk control is a short run in which the disks are put
back to an earlier state, so that the data must be gone. It shows that the system keeps its data on
the disks that faults reach, without which a pass through power losses would mean nothing.

Each workload that has passed through a fault of disks needs one, and so does each setting that was
drawn for such a seed: a store may keep only large values elsewhere, or only its snapshots. One
control serves all settings of its seed. A search that fails, or that never touches a disk, has
none. Pure.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import DISK_CONTROL, RunRecord
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.search.attempt import Attempt
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.policy import Claim, Work
from reprise.commands.campaign.search.sources.seed_series import SeedSeries
from reprise.commands.campaign.search.sources.source import Answer, Source
from reprise.commands.campaign.systems.disk_control import (
    control_of,
    controlled_workloads,
    needs_long_control,
)
from reprise.harness.scenario import Scenario, workloads_in

_IF_MISSING: Final = (
    "the control which shows that the data is on the nodes' disks has not ended; search longer"
)


class _Need(NamedTuple):
    """A seed has passed with the workload `name` in the joint `passed_with`, and these drawn
    `settings`.
    """

    name: str
    passed_with: str
    settings: Mapping[str, Any]
    is_long: bool


class DiskControls(Source):
    """Plans the disk controls for the seeds of `series`, after the `earlier` attempts of the same
    search.
    """

    def __init__(self, series: SeedSeries, earlier: Iterable[RunRecord]) -> None:
        self._series = series
        self._needed: dict[str, _Need] = {}
        """By the name of a goal."""
        self._planned: set[str] = set()
        for record in earlier:
            if record.kind == DISK_CONTROL:
                self._planned.update(record.covered)
            elif record.needs_disk_control:
                # A record has no options. Those of its seed had their control before.
                workload = series.workload_of(record.seed - series.scenario.seed)
                self._note(replace(series.scenario, workload=workload), record)

    def claim(self, left_s: float) -> Claim | None:
        """A control waits to see which workloads may be joined."""
        is_due = self._due() and not self._series.is_in_trial
        return Claim(Work.CONTROL, 0.0, is_needed=True) if is_due else None

    def next_attempt(self, left_s: float) -> Answer:
        """A control takes a whole joint run if it can, so that its seeds need no further one."""
        need = max(self._due(), key=lambda need: need.is_long)
        given, joint_runs = self._series.scenario, self._series.workload_turns.tried
        with_name = (run for run in joint_runs if need.name in workloads_in(run))
        workload = next(with_name, need.passed_with)
        goals = tuple(
            goal
            for name in controlled_workloads(workload)
            for goal in _goals(need._replace(name=name))
        )
        self._planned.update(goals)
        scenario = replace(given, workload=workload, options={**need.settings, **given.options})
        return Attempt(-1, control_of(scenario, is_long=need.is_long), goals=goals)

    def learn(self, result: AttemptResult) -> None:
        if result.record.needs_disk_control:
            self._note(result.attempt.scenario, result.record)

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        own = [Goal(name, DISK_CONTROL, if_missing=_IF_MISSING) for name in self._needed]
        return replace(goals, wanted=[*goals.wanted, *own])

    def _due(self) -> list[_Need]:
        return [need for goal, need in self._needed.items() if goal not in self._planned]

    def _note(self, passed: Scenario, record: RunRecord) -> None:
        settings = self._series.settings_of(passed)
        for name in controlled_workloads(passed.workload):
            need = _Need(name, passed.workload, settings, is_long=False)
            # A long control takes as long as a seed, so each workload gets only one.
            for each in (need, need._replace(is_long=needs_long_control(record.facts))):
                for goal in _goals(each):
                    self._needed.setdefault(goal, each)


def _goals(need: _Need) -> list[str]:
    """Return the goals that the control for `need` covers."""
    plain = f"{DISK_CONTROL} of {need.name}"
    of_settings = [f"{plain} with {name}={value}" for name, value in need.settings.items()]
    return [plain, *of_settings, *([f"long {plain}"] if need.is_long else [])]
