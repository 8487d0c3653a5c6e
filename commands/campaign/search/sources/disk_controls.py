"""Plan the *disk controls* of a search. A disk control is a short run in which the disks are put
back to an earlier state, so that the data must be gone. It shows that the system keeps its data on
the disks that faults reach, without which a pass through power losses would mean nothing.

There is one for each workload that has passed through a fault of disks. A search that fails, or
that never touches a disk, has none. Pure.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import COUNTED, DISK_CONTROL, RunRecord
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
from reprise.harness.scenario import workloads_in

_IF_MISSING: Final = (
    "the control which shows that the data is on the nodes' disks has not ended; search longer"
)


class _Need(NamedTuple):
    passed_with: str
    """The joint workload of a seed that has passed."""
    is_long: bool


class DiskControls(Source):
    """Plans the disk controls for the seeds of `series`, after the `earlier` attempts of the same
    search.
    """

    def __init__(self, series: SeedSeries, earlier: Iterable[RunRecord]) -> None:
        self._series = series
        self._needed: dict[str, _Need] = {}
        """By the name of a workload. A long control replaces a short one."""
        self._planned: set[str] = set()
        for record in earlier:
            if record.kind == DISK_CONTROL:
                self._planned.update(record.covered)
            if record.state == COUNTED and record.needs_disk_control:
                self._note(series.workload_of(record.seed - series.scenario.seed), record)

    def claim(self, left_s: float) -> Claim | None:
        """A control waits to see which workloads may be joined."""
        is_due = self._due() and not self._series.is_in_trial
        return Claim(Work.CONTROL, 0.0, is_needed=True) if is_due else None

    def next_attempt(self, left_s: float) -> Answer:
        """A control takes a whole joint run if it can, so that its seeds need no further one."""
        name, (passed, is_long) = self._due()[0]
        joint_runs = self._series.workload_turns.tried
        workload = next((run for run in joint_runs if name in workloads_in(run)), passed)
        goals = tuple(
            _goal(covered, is_long=length)
            for covered in controlled_workloads(workload)
            for length in ((False, True) if is_long else (False,))
        )
        self._planned.update(goals)
        control = control_of(replace(self._series.scenario, workload=workload), is_long=is_long)
        return Attempt(-1, control, goals=goals)

    def learn(self, result: AttemptResult) -> None:
        self._note(result.attempt.scenario.workload, result.record)

    def add_goals(self, goals: Goals, tally: Tally) -> Goals:
        names = (_goal(name, is_long=need.is_long) for name, need in self._needed.items())
        own = [Goal(name, DISK_CONTROL, if_missing=_IF_MISSING) for name in names]
        return replace(goals, wanted=[*goals.wanted, *own])

    def _due(self) -> list[tuple[str, _Need]]:
        return [
            (name, need)
            for name, need in self._needed.items()
            if _goal(name, is_long=need.is_long) not in self._planned
        ]

    def _note(self, workload: str, record: RunRecord) -> None:
        if record.needs_disk_control:
            need = _Need(workload, needs_long_control(record.facts))
            for name in controlled_workloads(workload):
                if need.is_long or name not in self._needed:
                    self._needed[name] = need


def _goal(workload: str, *, is_long: bool) -> str:
    return f"{'long ' if is_long else ''}{DISK_CONTROL} of {workload}"
