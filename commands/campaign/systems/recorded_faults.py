"""Write down a recorded run of a system as a scenario with exact faults. Nothing is run here.

Each fault fires at its time since the start of the load, in the recorded order. The load is that
of the scenario: as many clients, as many operations a second and the same mix, but not the same
operations one by one, because no two runs of another program take the same time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.trace import Event, RoleChanged
from reprise.harness.checkers.run.episode_facts import PLANNED_FAULT
from reprise.harness.checkers.run.recovery import AWAIT_SERVICE
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.faults import healing_position, nemesis_invocations
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.scenario import NO_NEMESIS, At, ExactFault, Scenario
from reprise.nemesis.catalogue import ARGUMENTS, SYSTEM_FAULTS

_ROLES = ("leader", "follower")
"""Targets that are found again in each run if its leader is known; all others are the nodes that
were hit.
"""


def written_down(
    scenario: Scenario,
    drawn: Mapping[str, Any],
    history: Sequence[Operation],
    trace: Sequence[Event],
) -> Scenario:
    """Return the scenario that repeats a run of `scenario` with this `history` and `trace`.

    `drawn` is what the run drew (``plan`` in its results). Raises UserMistake for faults of a
    user's own nemesis, which no scenario can name.
    """
    options = {name: value for name, value in drawn.items() if name != "nemesis"}
    scenario = msgspec.structs.replace(scenario, options={**scenario.options, **options})
    if scenario.faults:
        return scenario
    leaders = [
        event for event in trace if isinstance(event, RoleChanged) and event.role == "leader"
    ]
    faults = [
        _fault(scenario, history, position, leaders)
        for position in nemesis_invocations(history[: healing_position(history)])
        if history[position].f != AWAIT_SERVICE
    ]
    if scenario.drawn.entries:  # its limit was generous, and would pass for the time of a run
        last_s = max(
            (fault.when.time_s for fault in faults if isinstance(fault.when, At)), default=0
        )
        scenario = msgspec.structs.replace(scenario, time_limit_s=float(int(last_s) + 1))
    return msgspec.structs.replace(scenario, nemesis=[] if faults else [NO_NEMESIS], faults=faults)


def _fault(
    scenario: Scenario, history: Sequence[Operation], position: int, leaders: Sequence[RoleChanged]
) -> ExactFault:
    """Return the fault that was invoked at `position`, with the nodes that it hit."""
    invoked = history[position]
    if invoked.f not in SYSTEM_FAULTS:
        raise UserMistake(
            f"the fault {invoked.f!r} is of a nemesis of your own, "
            "which cannot be repeated exactly; "
            f"run the scenario again: {CALLED} run --scenario"
        )
    completed = next((later for later in history[position + 1 :] if later.process == NEMESIS), None)
    value = dict(invoked.value or {})
    targets: list[str] = []
    _, with_targets = ARGUMENTS[invoked.f]
    if "target" in value and with_targets is not None:
        target, order = value.pop("target"), value.pop("order")
        service = service_of(order[0])
        is_told = any(service_of(leader.node) == service for leader in leaders)
        role = target in _ROLES and len(order) > 1 and is_told
        word = target if service == OWN else f"{service}:{target}"
        targets = [word] if role else _list(completed, "nodes") or order[:1]
    if "steps" in value:  # with the crash points that the episode chose
        value["steps"] = _list(completed, "steps") or value["steps"]
        value.pop("end_ns", None)
        value.pop(PLANNED_FAULT, None)
    if "around_leader" in value:
        value["around_leader"] |= _first_led(completed, leaders)
    # The load may have ended while the fault waited for its turn.
    time_s = min(invoked.time_ns / SECOND_NS, scenario.time_limit_s - 0.001)
    return ExactFault(f=invoked.f, when=At(time_s=round(time_s, 3)), targets=targets, value=value)


def _first_led(completed: Operation | None, leaders: Sequence[RoleChanged]) -> bool:
    """Return whether the first node of a partition happened to be the leader."""
    order = _list(completed, "order")
    led = [leader.node for leader in leaders if completed and leader.at_ns <= completed.time_ns]
    led = [node for node in led if node in order]
    return bool(led) and order[:1] == led[-1:]


def _list(completed: Operation | None, name: str) -> list[str]:
    value = completed.value if completed is not None else None
    return list(value.get(name, [])) if isinstance(value, dict) else []
