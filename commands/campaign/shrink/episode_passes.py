"""Passes of shrinking that leave out steps of *episodes*, the short scripts of faults and waits in
a failing run. A pass takes a schedule and yields smaller ones to try.

Sleeps stay at first. The operations have fixed times, so without a sleep all later faults would
miss the operations that they need.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.shrink.recorded_schedule import RecordedSchedule
from reprise.harness.scenario import ExactFault

_SLEEP: Final = "sleep "
_ARMING: Final = "arm-"


def acting_steps(schedule: RecordedSchedule) -> list[tuple[int, int]]:
    """Return the positions of fault and step, for each step that is no sleep."""
    return [
        (fault_at, step_at)
        for fault_at, fault in enumerate(schedule.faults)
        for step_at, step in enumerate(_steps_of(fault))
        if not step.startswith(_SLEEP)
    ]


def without_acting_steps(schedule: RecordedSchedule, gone: slice) -> RecordedSchedule:
    """Return `schedule` without a range of its `acting_steps`."""
    left_out = set(acting_steps(schedule)[gone])
    faults = []
    for fault_at, fault in enumerate(schedule.faults):
        steps = _steps_of(fault)
        kept = [step for step_at, step in enumerate(steps) if (fault_at, step_at) not in left_out]
        if kept == steps:
            faults.append(fault)
        elif kept:
            faults.append(_with_steps(fault, kept))
    return replace(schedule, faults=tuple(faults))


def single_crash_points(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Keep one crash point and no other fault, the last one first.

    It is armed from the beginning of its episode. The steps before it often only let the program
    get there, and leaving them out one by one would move that moment each time.
    """
    if len(acting_steps(schedule)) <= 2:
        return
    for fault in reversed(schedule.faults):
        sleeps = [step for step in _steps_of(fault) if step.startswith(_SLEEP)]
        for step in dict.fromkeys(reversed(_steps_of(fault))):
            if step.startswith(_ARMING):
                alone = _with_steps(fault, [step, *sleeps, "await-crash"])
                yield replace(schedule, faults=(alone,))


def _steps_of(fault: ExactFault) -> list[str]:
    return list(fault.value.get("steps", ()))


def _with_steps(fault: ExactFault, steps: Iterable[str]) -> ExactFault:
    """Return the episode with these steps; sleeps that follow each other become one."""
    merged: list[str] = []
    for step in steps:
        if merged and step.startswith(_SLEEP) and merged[-1].startswith(_SLEEP):
            merged[-1] = f"{_SLEEP}{int(merged[-1].split()[1]) + int(step.split()[1])}"
        else:
            merged.append(step)
    return replace(fault, value={**fault.value, "steps": merged})
