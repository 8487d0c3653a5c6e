"""A `RecordedSchedule`: the exact schedule of a recorded run, in a form that can be reduced.

It lists the operations of the clients and the faults, each with its time, and a scenario with every
value that was drawn for the cluster. Only the delays and timeouts of single messages still depend
on the seed. Nothing is run here.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from reprise.harness.generator import SECOND_NS
from reprise.harness.history.faults import healing_position
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.workloads.exact import EXACT, ExactStep, toml_value

_AFTER_LAST_S = 1.0
"""Seconds between the last step and the end of the load, so that the last operations and faults
complete.
"""


class RecordedSchedule(msgspec.Struct, frozen=True, kw_only=True):
    """The schedule of a run. `scenario` has neither operations nor faults; `steps` and `faults` are
    in order of time.
    """

    scenario: Scenario
    steps: tuple[ExactStep, ...]
    faults: tuple[ExactFault, ...]

    @property
    def size(self) -> tuple[int, int, int]:
        """The numbers of faults, operations and nodes."""
        return len(self.faults), len(self.steps), self.scenario.nodes


def load_of(history: Sequence[Operation], threads: int) -> list[ExactStep]:
    """Return the operations that so many client `threads` began before the healing."""
    load = client_invocations(history[: healing_position(history)])
    return [step_of(operation, threads, 0, last=False) for operation in load]


def load_count(history: Sequence[Operation]) -> int:
    """Return how many operations came before the healing; the others belong to the ending."""
    return len(client_invocations(history[: healing_position(history)]))


def scenario_of(schedule: RecordedSchedule) -> Scenario:
    """Return the scenario that carries out a schedule."""
    load_s = [step.at_s for step in schedule.steps if not step.last]
    faults_s = [moment_s(fault) for fault in schedule.faults]
    limit_s = float(int(max([0.0, *load_s, *faults_s]) + _AFTER_LAST_S) + 1)
    return msgspec.structs.replace(
        schedule.scenario,
        time_limit_s=limit_s if are_timed(schedule.faults) else schedule.scenario.time_limit_s,
        options={
            **schedule.scenario.options,
            EXACT: [msgspec.to_builtins(step) for step in schedule.steps],
        },
        faults=list(schedule.faults),
    )


def client_invocations(history: Sequence[Operation]) -> list[Operation]:
    """Return the events with which clients began their operations."""
    return [event for event in history if event.type == "invoke" and event.process != NEMESIS]


def step_of(operation: Operation, concurrency: int, origin_ns: int, *, last: bool) -> ExactStep:
    """Return the step that repeats `operation`, with its time counted from `origin_ns`."""
    return ExactStep(
        f=operation.f,
        at_s=(operation.time_ns - origin_ns) / SECOND_NS,
        client=operation.process % concurrency,
        value=None if operation.value is None else toml_value(operation.value),
        last=last,
    )


def moment_s(fault: ExactFault) -> float:
    """Return the time of a fault; 0 if it waits for an event, which may come at any time."""
    return fault.when.time_s if isinstance(fault.when, At) else 0.0


def are_timed(faults: Sequence[ExactFault]) -> bool:
    """Return whether none of `faults` waits for an event."""
    return all(isinstance(fault.when, At) for fault in faults)
