"""Plan the *disk controls* of a search. A disk control is a short run in which the disks are put
back to an earlier state, so that the data must be gone. It shows that the system keeps its data on
the disks that faults reach, without which a pass through power losses would mean nothing.

There is one for each workload that has passed through a fault of disks. A search that fails, or
that never touches a disk, has none. Pure.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.commands.campaign.judge.goals import Goal
from reprise.commands.campaign.judge.run_record import DISK_CONTROL, RunRecord
from reprise.commands.campaign.search.attempt import Attempt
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
    passed_with: str
    """The joint workload of a seed that has passed."""
    is_long: bool


class DiskControls:
    """Plans the disk controls for the seeds of `scenario`, after the `earlier` attempts of the same
    search.
    """

    def __init__(self, scenario: Scenario, earlier: Sequence[RunRecord]) -> None:
        self._scenario = scenario
        self._needed: dict[str, _Need] = {}
        """By the name of a workload. A long control replaces a short one."""
        self._planned = {
            goal for record in earlier if record.kind == DISK_CONTROL for goal in record.covered
        }

    def learn(self, workload: str, record: RunRecord) -> None:
        """Note how a seed of `workload` has ended."""
        if record.needs_disk_control:
            need = _Need(workload, needs_long_control(record.facts))
            for name in controlled_workloads(workload):
                if need.is_long or name not in self._needed:
                    self._needed[name] = need

    def next_attempt(self, joint_runs: Sequence[str]) -> Attempt | None:
        """Return a control that is due. It takes the whole of one of these `joint_runs` if it can,
        so that their seeds need no further one.
        """
        for name, (passed, is_long) in self._needed.items():
            if _goal(name, is_long=is_long) not in self._planned:
                workload = next((run for run in joint_runs if name in workloads_in(run)), passed)
                goals = tuple(
                    _goal(covered, is_long=length)
                    for covered in controlled_workloads(workload)
                    for length in ((False, True) if is_long else (False,))
                )
                self._planned.update(goals)
                control = control_of(replace(self._scenario, workload=workload), is_long=is_long)
                return Attempt(-1, control, goals=goals)
        return None

    @property
    def goals(self) -> list[Goal]:
        """The controls without which the search does not pass."""
        names = (_goal(name, is_long=need.is_long) for name, need in self._needed.items())
        return [Goal(name, DISK_CONTROL, if_missing=_IF_MISSING) for name in names]


def _goal(workload: str, *, is_long: bool) -> str:
    return f"{'long ' if is_long else ''}{DISK_CONTROL} of {workload}"
