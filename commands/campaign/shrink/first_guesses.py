"""The first candidates for shrinking a failing run, guessed from the checker's finding. The finding
hints at what the failure needs: one fault, one workload, certain keys and clients, and nothing
after its last operation. The boldest guess comes first. Nothing is run here.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.shrink.blamed_fault import blamed_s, with_blamed_fault
from reprise.commands.campaign.shrink.passes import from_time
from reprise.commands.campaign.shrink.recorded_schedule import (
    RecordedSchedule,
    are_timed,
    load_of,
    moment_s,
)
from reprise.commands.campaign.shrink.smaller_scenarios import LEAD_S, TAIL_S, with_faults
from reprise.commands.campaign.systems.joint_scenarios import with_workloads
from reprise.harness.checkers.run.joint import WORKLOAD
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.joint import part_of, workload_of
from reprise.harness.history.operation import Operation
from reprise.harness.history.threads import threads_of
from reprise.harness.records.failure_cause import Cause, findings_of
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import NO_NEMESIS, Scenario
from reprise.nemesis.episodes.fixed_waits import at_recorded_times
from reprise.reports.finding_operations import named_operations
from reprise.workloads.exact import EXACT, ExactStep
from reprise.workloads.smaller_loads import keys_of, loads_around, on_first_keys

_MARGIN_S = 0.1
"""How long a run goes on after its finding."""


class Clue(msgspec.Struct, frozen=True):
    """The invocations that a finding names, when it is over, and its workload in a joint run."""

    named: list[Operation]
    end_s: float
    workload: str
    store: str = ""
    blamed_s: float | None = None
    """When the fault fired that it points at."""


def clue_of(cause: Cause, results: RunResult, history: Sequence[Operation]) -> Clue:
    """Return what the earliest finding with `cause` knows."""
    clues = []
    for found in findings_of(cause, results):
        named = named_operations(found, history)
        end_ns = max(
            (operation.ended.time_ns for operation in named), default=found.get("time_ns") or 0
        )
        end_s = end_ns / SECOND_NS + _MARGIN_S if end_ns > 0 else math.inf
        invoked = [operation.invoked for operation in named]
        fault_s = blamed_s(found, invoked, end_s, results)
        clues.append(Clue(invoked, end_s, found.get(WORKLOAD, ""), found.get("store", ""), fault_s))
    return min(clues, key=lambda clue: clue.end_s)


def cut_scenario(scenario: Scenario, clue: Clue) -> Scenario:
    """Return `scenario` with only the workload of the finding, and nothing after it."""
    cut = with_faults(
        scenario, [fault for fault in scenario.faults if moment_s(fault) < clue.end_s]
    )
    cut = replace(cut, time_limit_s=min(cut.time_limit_s, round(clue.end_s + TAIL_S, 3)))
    return with_workloads(cut, [clue.workload]) if clue.workload else cut


def blamed_scenarios(
    scenario: Scenario, history: Sequence[Operation], clue: Clue
) -> list[Scenario]:
    """Return versions of `scenario` with only the workload and the fault of the finding."""
    own = with_workloads(scenario, [clue.workload]) if clue.workload else scenario
    return [*with_blamed_fault(own, history, clue.blamed_s)]


def guesses(schedule: RecordedSchedule, clue: Clue) -> Iterator[RecordedSchedule]:
    """Yield `schedule` up to the finding: from the fault before it, then from the start."""
    steps = [step for step in schedule.steps if not step.last and step.at_s < clue.end_s]
    last = [step for step in schedule.steps if step.last]
    faults = tuple(fault for fault in schedule.faults if moment_s(fault) < clue.end_s)
    loads = loads_around(clue.named, steps)
    cut = [replace(schedule, steps=(*load, *last), faults=faults) for load in loads]
    first_s = min((operation.time_ns / SECOND_NS for operation in clue.named), default=clue.end_s)
    start_s = max((at_s for at_s in map(moment_s, faults) if at_s <= first_s), default=first_s)
    if LEAD_S < start_s < clue.end_s and are_timed(faults):
        yield from (from_time(shorter, start_s, LEAD_S) for shorter in cut)
    yield from cut


def guesses_of_system(
    scenario: Scenario, history: Sequence[Operation], clue: Clue
) -> Iterator[RecordedSchedule]:
    """Yield the `guesses` for the run of a system, and at last its whole schedule."""
    bare = replace(scenario, faults=[], nemesis=[NO_NEMESIS])
    threads = threads_of(history)
    steps = load_of(history, threads)
    listed = msgspec.convert(scenario.options.get(EXACT, steps), tuple[ExactStep, ...])
    whole = RecordedSchedule(scenario=bare, steps=listed, faults=tuple(scenario.faults))
    if clue.workload and not clue.store:  # stores would get other threads
        own = {
            operation.process % threads
            for operation in history
            if workload_of(operation.f) == clue.workload
        }
        steps = load_of(part_of(history, clue.workload, places=False), threads)
        steps = [
            replace(step, client=step.client - min(own)) for step in steps if step.client in own
        ]
        bare = with_workloads(bare, [clue.workload])
    faults = at_recorded_times(scenario.faults, history, clue.end_s)
    for guess in guesses(RecordedSchedule(scenario=bare, steps=tuple(steps), faults=faults), clue):
        if steps and any(
            operation.time_ns > steps[-1].at_ns for operation in clue.named
        ):  # a final read
            yield from fewer_keys(guess)
        yield guess
    yield whole


def fewer_keys(schedule: RecordedSchedule) -> Iterator[RecordedSchedule]:
    """Let the final reads of a system ask for just the keys of the listed operations."""
    scenario = schedule.scenario
    if scenario.workload in ("append", "register"):
        options = {**scenario.options, "keys": len(keys_of(schedule.steps)) or 1}
        steps = on_first_keys(schedule.steps)
        yield replace(schedule, scenario=replace(scenario, options=options), steps=steps)
