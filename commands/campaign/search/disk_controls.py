"""The disk controls of a search: one for each workload that has passed through a fault of disks.

A search that fails, or that never touches a disk, has none. Pure.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from commands.campaign.judge.goals import Goal
from commands.campaign.judge.run_record import DISK_CONTROL, RunRecord
from commands.campaign.search.attempt import Attempt
from commands.campaign.systems.disk_control import control_of, controlled_workloads
from harness.scenario import Scenario, workloads_in

_IF_MISSING: Final = (
    "the control which shows that the data is on the nodes' disks has not ended; search longer"
)


class DiskControls:
    """Plans them for the seeds of `scenario`, after the `earlier` attempts of the same search."""

    def __init__(self, scenario: Scenario, earlier: Sequence[RunRecord]) -> None:
        self._scenario = scenario
        self._needed: dict[str, str] = {}
        """The name of a workload -> the workloads with which it has passed."""
        self._planned = {
            goal for record in earlier if record.kind == DISK_CONTROL for goal in record.covered
        }

    def learn(self, workload: str, record: RunRecord) -> None:
        """Note how a seed of `workload` has ended."""
        if record.needs_disk_control:
            self._needed |= dict.fromkeys(controlled_workloads(workload), workload)

    def next_attempt(self, joint_runs: Sequence[str]) -> Attempt | None:
        """Return a control that is due. It takes the whole of one of these `joint_runs` if it can,
        so that their seeds need no further one.
        """
        for name, passed in self._needed.items():
            if _goal(name) not in self._planned:
                workload = next((run for run in joint_runs if name in workloads_in(run)), passed)
                goals = tuple(map(_goal, controlled_workloads(workload)))
                self._planned.update(goals)
                control = control_of(replace(self._scenario, workload=workload))
                return Attempt(-1, control, goals=goals)
        return None

    @property
    def goals(self) -> list[Goal]:
        """Those without which the search does not pass."""
        return [Goal(_goal(name), DISK_CONTROL, if_missing=_IF_MISSING) for name in self._needed]


def _goal(workload: str) -> str:
    return f"{DISK_CONTROL} of {workload}"
