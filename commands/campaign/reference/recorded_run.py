"""Read a stored run of the reference cluster (Reprise's own Raft store) back into its plan and its
exact schedule: each client operation and each fault with its time. Shrinking starts from that
schedule. Runs nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from typing import Any

import msgspec

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import Plan, make_plan
from reprise.commands.campaign.shrink.recorded_schedule import (
    RecordedSchedule,
    client_invocations,
    load_of,
    step_of,
)
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.faults import healing_position, nemesis_invocations
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import NO_NEMESIS, At, ExactFault, Scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.catalogue import OPERATIONS
from reprise.workloads.exact import CLOSING, EXACT

_MS = 1_000_000


_LAST_READ = {"registry": "read-rows"}
"""Workload with further operations after the final reads -> the last of these reads."""
_FIRST_OF_POISON = {"lifecycle": "register"}
"""The same for workloads whose reads are many: the first operation after them."""


_OF_RANDOM_FAULTS = ("nemesis", "nemesis_interval_s", EXACT, CLOSING)
"""Drawn values that are not options of a schedule: it has exact faults and lists its operations
itself.
"""


def recorded_plan(run: RunFolder, scenario: Scenario) -> Plan:
    """Return the plan that a stored run of the reference cluster drew from `scenario`."""
    return make_plan(scenario, Tape(scenario.seed, run.read_tape() if scenario.simulated else None))


def schedule_of(plan: Plan, history: Sequence[Operation]) -> RecordedSchedule:
    """Return the schedule of a run of `plan` with this `history`.

    Operations after the final reads (a poison entry) are not listed: they belong to the workload
    and follow from its options.
    """
    scenario = plan.scenario
    healed = healing_position(history)
    last = client_invocations(history[healed:])
    if scenario.workload in _LAST_READ:
        last = _until(last, _LAST_READ[scenario.workload])
    first_of_poison = _FIRST_OF_POISON.get(scenario.workload)
    last = [*takewhile(lambda operation: operation.f != first_of_poison, last)]
    origin_ns = last[0].time_ns if last else 0
    steps = load_of(history, scenario.concurrency)
    steps += [step_of(operation, scenario.concurrency, origin_ns, last=True) for operation in last]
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


def _until(operations: Sequence[Operation], f: str) -> list[Operation]:
    """Return the operations up to the first with this `f`."""
    names = [operation.f for operation in operations]
    return list(operations[: names.index(f) + 1] if f in names else operations)


def _fault(operation: Operation) -> ExactFault:
    value: dict[str, Any] = dict(operation.value or {})
    targets = value.pop("targets", [])
    moment = At(time_s=operation.time_ns / SECOND_NS)
    return ExactFault(f=operation.f, when=moment, targets=list(targets), value=value)
