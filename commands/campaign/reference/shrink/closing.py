"""Add a closing phase to the schedule (operations and faults) that shrinking has left of a failing
run, so that it works as a regression test: its run must be valid once the bug is fixed.

Shrinking leaves out all that the failure does not need, and with it all that a pass needs. So after
the healing the workload runs again, for `closing_operations` operations, and makes its final ones.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from reprise.commands.campaign.reference.shrink.candidates import fails_alike, verdict_without_bug
from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule, scenario_of
from reprise.harness.records.failure_cause import Cause
from reprise.workloads.exact import CLOSING

LENGTHS = (0, 8, 64)
"""Numbers of closing operations that are tried."""


def closed(failing: Sequence[RecordedSchedule], cause: Cause, *, seeded: bool) -> RecordedSchedule:
    """Return the smallest of the `failing` schedules, which become ever smaller, that still fails
    for `cause` with an end; the smallest as it is if there is none.

    A `seeded` bug can be taken out, so the end is the shortest with which the run is then valid.
    For any other bug it is the longest.
    """
    fallback = None
    for schedule in _from_the_end(failing):
        for length in LENGTHS if seeded else reversed(LENGTHS):
            candidate = _with_end(schedule, length)
            scenario = scenario_of(candidate)
            if not fails_alike(scenario, cause):
                continue
            if not seeded or verdict_without_bug(scenario) is True:
                return candidate
            fallback = fallback or candidate
    return fallback or failing[-1]


def _from_the_end(schedules: Sequence[RecordedSchedule]) -> list[RecordedSchedule]:
    """Return the last schedule, earlier ones at doubling distances, and the first."""
    last = len(schedules) - 1
    distances = [2**power - 1 for power in range(last.bit_length())]
    return [schedules[last - distance] for distance in (*distances, last)]


def _with_end(schedule: RecordedSchedule, length: int) -> RecordedSchedule:
    """Return `schedule` with closing operations, and without the stimuli of the long run."""
    options = {**schedule.scenario.options, CLOSING: length}
    scenario = msgspec.structs.replace(schedule.scenario, options=options, stimuli={})
    return msgspec.structs.replace(schedule, scenario=scenario)
