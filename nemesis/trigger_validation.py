"""Checks that the triggers in a scenario file name existing nodes and crash points.

The syntax of triggers is checked where the scenario is read (`harness.scenario`).
"""

from collections.abc import Callable, Sequence

from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    fault_name,
)
from reprise.harness.scenario import THERE, ExactFault, OnEvent
from reprise.harness.triggers import ROLES, Trigger, chain_of
from reprise.nemesis.fault_arguments import check_word


def check_trigger_names(
    fault: ExactFault, nodes: Sequence[str], check_point: Callable[[Trigger], None]
) -> None:
    """Raise UserMistake if the trigger of `fault` can never fire in a cluster of `nodes`.

    Also if the fault targets the node of the event (`THERE`), and the event has no such node.
    `check_point` gets each part of the trigger that names a crash point.
    """
    if not isinstance(fault.when, OnEvent):
        if THERE in fault.targets:
            raise UserMistake(
                f"{fault_name(fault.f)}: target {THERE!r} needs a moment of kind 'event'"
            )
        return
    for trigger in chain_of(fault.when):
        if trigger.on:
            check_word(f"{trigger.event}: on", trigger.on, [*nodes, *ROLES])
        if trigger.point:
            check_point(trigger)
    if THERE in fault.targets and fault.when.event in ("fault", "operation"):
        raise UserMistake(
            f"{fault_name(fault.f)}: target {THERE!r}: "
            f"an event {fault.when.event!r} belongs to no single node"
        )
