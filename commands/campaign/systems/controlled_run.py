"""Carry out the *disk control* for a single run that has passed through faults of disks; a search
plans its own.

The control is a short run in which the disks are put back, so that the data must be gone. If it is
not, the system keeps its data where the faults do not reach, and the pass does not count.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.run.evidence import keeping_evidence
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.stages import CHECKERS, report_stage
from reprise.commands.campaign.systems.disk_control import (
    control_of,
    needs_control,
    needs_long_control,
    with_control,
)
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

_FOLDER: Final = "disk-control"
"""In a run whose control has not passed: the history and the logs of that control."""


def with_disk_control(
    finished: Finished, folder: RunFolder, execute: Callable[[Scenario, RunFolder], Finished]
) -> Finished:
    """Return the run in `folder` with the verdict of its control, if it needs one."""
    if not needs_control(finished.results):
        return finished
    report_stage(CHECKERS, "checking that the data is on the disks")
    own = RunFolder(folder.path / _FOLDER)
    own.path.mkdir()
    is_long = needs_long_control(finished.results.facts)
    with keeping_evidence(own):
        control = execute(control_of(finished.scenario, is_long=is_long), own).results
    own.settle_disks(keep=False)
    if control.valid is True:
        shutil.rmtree(own.path)
        return finished
    return replace(finished, results=with_control(finished.results, control))
