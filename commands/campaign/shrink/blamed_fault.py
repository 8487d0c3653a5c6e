"""A first guess for shrinking a failing run: find the one fault that best explains a checker's
finding, by its time, and make scenarios that have no other fault. Nothing is run here.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.shrink.recorded_schedule import are_timed, moment_s
from reprise.commands.campaign.shrink.smaller_scenarios import RATE_MIN_HZ, trimmed
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.circumstances import UNSYNCED
from reprise.harness.checkers.run.fired_faults import FiredFault
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.stuck_nodes import waits_in
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import ExactFault, Scenario
from reprise.nemesis.episodes.fixed_waits import at_recorded_times
from reprise.nemesis.episodes.steps import EPISODE, VERBS
from reprise.workloads.exact import EXACT

_CALMS: Final = ("await-calm", "await-work")
"""The steps of an episode that undo all its faults."""
_ROUNDING_S: Final = 0.005
"""The times of faults and notes are rounded, so they may lie after what they have caused."""


def blamed_s(
    found: Finding, named: Sequence[Operation], end_s: float, results: RunResult
) -> float | None:
    """Return when the fault fired that best explains a finding; None if none came before `end_s`.

    That is the power loss which has left a node stuck, else the first fault between the `named`
    operations, else the last before the finding. If files were lost, only power losses count.
    """
    for wait in waits_in(found):
        if wait.is_stuck and wait.power_lost_ns is not None:
            return wait.power_lost_ns / SECOND_NS
    fired = msgspec.convert(results.faults_struck or [], list[FiredFault])
    fired = [fault for fault in fired if fault.at_ns < end_s * SECOND_NS]
    losses = [fault for fault in fired if fault.fault == "power" and found.get(UNSYNCED)]
    times_ns = [fault.at_ns for fault in losses or fired]
    since_ns = min((operation.time_ns for operation in named), default=math.inf)
    likely_ns = [at_ns for at_ns in times_ns if at_ns >= since_ns] or times_ns[-1:]
    return likely_ns[0] / SECOND_NS if likely_ns else None


def with_blamed_fault(
    scenario: Scenario, history: Sequence[Operation], at_s: float | None
) -> Iterator[Scenario]:
    """Yield `scenario` with only the fault that fired at `at_s` in `history`: first with little
    load and the least of its episode, then as it was. Listed operations need their times.
    """
    if at_s is None or EXACT in scenario.options or not are_timed(scenario.faults):
        return
    at_s += _ROUNDING_S
    recorded = at_recorded_times(scenario.faults, history, math.inf)  # an episode may begin late
    begun = [index for index, fault in enumerate(recorded) if moment_s(fault) <= at_s]
    if not begun:
        return
    fault = scenario.faults[max(begun, key=lambda index: (moment_s(recorded[index]), index))]
    yield replace(
        trimmed(scenario, [_between_calms(fault, history, at_s)]),
        concurrency=min(scenario.concurrency, scenario.nodes),
        rate=min(scenario.rate, RATE_MIN_HZ),
    )
    yield trimmed(scenario, [fault])


def _between_calms(fault: ExactFault, history: Sequence[Operation], at_s: float) -> ExactFault:
    """Return an episode with only those of its steps around `at_s` that no calm divides.

    The calm after them goes too: the ending of the run waits for the same, without any load.
    """
    events = [event for event in history if event.process == NEMESIS and event.f == EPISODE]
    pairs = zip(events[::2], events[1::2], strict=False)
    ended = [end for begin, end in pairs if begin.time_ns <= at_s * SECOND_NS]
    if fault.f != EPISODE or not ended:
        return fault
    notes = [note.split(" s: ", 1) for note in ended[-1].value.get("seen", ())]
    # Each step that names a role is noted when it begins, as in "0.56 s: kill n1".
    begun = sum(
        float(time_s) <= at_s and step_text.split()[0] in VERBS for time_s, step_text in notes
    )
    parts: list[list[str]] = [[]]
    for step in fault.value["steps"]:
        verb = step.split()[0]
        if verb not in _CALMS:
            parts[-1].append(step)
            begun -= "ROLE" in VERBS[verb].arguments
        elif begun > 0:
            parts.append([])
        else:
            break
    return replace(fault, value={**fault.value, "steps": parts[-1] or fault.value["steps"]})
