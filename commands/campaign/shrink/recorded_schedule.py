"""A `RecordedSchedule`: the exact schedule of a recorded run, in a form that can be reduced.

It lists the operations of the clients and the faults, each with its time, and a scenario with every
value that was drawn for the cluster. Only the delays and timeouts of single messages still depend
on the seed. Nothing is run here.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from commands.campaign.reference.plan import CLOSING, EXACT, Plan
from harness.generator import SECOND_NS
from harness.history.faults import healing_position, nemesis_invocations
from harness.history.operation import NEMESIS, Operation
from harness.scenario import NO_NEMESIS, At, FaultEntry, Scenario
from nemesis.catalogue import OPERATIONS
from workloads.exact import ExactStep, toml_value

_MS = 1_000_000
_AFTER_LAST_S = 1.0
"""Seconds between the last step and the end of the load, so that the last operations and faults
complete.
"""

_LAST_READ = {"registry": "read-rows"}
"""Workload with further operations after the final reads -> the last of these reads."""

_OF_RANDOM_FAULTS = ("nemesis", "nemesis_interval_s", EXACT, CLOSING)
"""Drawn values that are not options of a schedule: it has exact faults and lists its operations
itself.
"""


class RecordedSchedule(msgspec.Struct, frozen=True, kw_only=True):
    """The schedule of a run. `scenario` has neither operations nor faults; `steps` and `faults` are
    in order of time.
    """

    scenario: Scenario
    steps: tuple[ExactStep, ...]
    faults: tuple[FaultEntry, ...]

    @property
    def size(self) -> tuple[int, int, int]:
        """The numbers of faults, operations and nodes."""
        return len(self.faults), len(self.steps), self.scenario.nodes


def schedule_of(plan: Plan, history: Sequence[Operation]) -> RecordedSchedule:
    """Return the schedule of a run of `plan` with this `history`.

    Operations after the final reads (a poison entry) are not listed: they belong to the workload
    and follow from its options.
    """
    scenario = plan.scenario
    healed = healing_position(history)
    last = _invoked(history[healed:])
    if scenario.workload in _LAST_READ:
        last = _until(last, _LAST_READ[scenario.workload])
    origin_ns = last[0].time_ns if last else 0
    steps = load_of(history, scenario.concurrency)
    steps += [_step(operation, scenario.concurrency, origin_ns, last=True) for operation in last]
    return RecordedSchedule(
        scenario=_fixed_scenario(plan),
        steps=tuple(steps),
        faults=tuple(
            [
                _fault(history[position])
                for position in nemesis_invocations(history[:healed])
                if history[position].f in OPERATIONS
            ]
        ),
    )


def load_of(history: Sequence[Operation], threads: int) -> list[ExactStep]:
    """Return the operations that so many client `threads` began before the healing."""
    load = _invoked(history[: healing_position(history)])
    return [_step(operation, threads, 0, last=False) for operation in load]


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


def _fixed_scenario(plan: Plan) -> Scenario:
    """Return the plan's scenario for simulation, with all values that the plan drew."""
    scenario, link = plan.scenario, plan.surroundings.link
    spares = len(plan.test.nodes) - scenario.nodes
    drawn = {name: value for name, value in plan.drawn.items() if name not in _OF_RANDOM_FAULTS}
    return msgspec.structs.replace(
        scenario,
        world="sim",
        nemesis=[NO_NEMESIS],
        faults=[],
        options={
            **drawn,
            "delay_min_ms": link.delay_min_ns // _MS,
            "delay_max_ms": link.delay_max_ns // _MS,
            **({"spares": spares} if spares else {}),
        },
    )


def _invoked(history: Sequence[Operation]) -> list[Operation]:
    return [event for event in history if event.type == "invoke" and event.process != NEMESIS]


def _until(operations: Sequence[Operation], f: str) -> list[Operation]:
    """Return the operations up to the first with this `f`."""
    names = [operation.f for operation in operations]
    return list(operations[: names.index(f) + 1] if f in names else operations)


def _step(operation: Operation, concurrency: int, origin_ns: int, *, last: bool) -> ExactStep:
    return ExactStep(
        f=operation.f,
        at_s=(operation.time_ns - origin_ns) / SECOND_NS,
        client=operation.process % concurrency,
        value=None if operation.value is None else toml_value(operation.value),
        last=last,
    )


def _fault(operation: Operation) -> FaultEntry:
    value: dict[str, Any] = dict(operation.value or {})
    targets = value.pop("targets", [])
    moment = At(time_s=operation.time_ns / SECOND_NS)
    return FaultEntry(f=operation.f, when=moment, targets=list(targets), value=value)


def moment_s(fault: FaultEntry) -> float:
    """Return the time of a fault; 0 if it waits for an event, which may come at any time."""
    return fault.when.time_s if isinstance(fault.when, At) else 0.0


def are_timed(faults: Sequence[FaultEntry]) -> bool:
    """Return whether none of `faults` waits for an event."""
    return all(isinstance(fault.when, At) for fault in faults)
