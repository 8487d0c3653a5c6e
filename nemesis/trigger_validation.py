"""Checks that the triggers in a scenario file name existing nodes and crash points.

The syntax of triggers is checked where the scenario is read (`harness.scenario`).
"""

from collections.abc import Sequence

from cluster.reference.node.crash_points import ALL_POINTS, FAILURE_POINTS
from harness.errors import UserMistake
from harness.scenario import THERE, FaultEntry, OnEvent
from harness.triggers import ROLES, Trigger, chain_of
from nemesis.fault_arguments import check_word

_NOT_PASSED = FAILURE_POINTS | {"wal.torn_tail"}
"""Names of what a crash order does. They are no places in the code, so no node passes them."""

WATCHABLE = tuple(point for point in ALL_POINTS if point not in _NOT_PASSED)
"""Crash points that nodes can report each time they pass one."""


def check_trigger(fault: FaultEntry, nodes: Sequence[str]) -> None:
    """Raise UserMistake if the trigger of `fault` can never fire in a cluster of `nodes`.

    Also if the fault targets the node of the event (`THERE`), and the event has no such node.
    """
    if not isinstance(fault.when, OnEvent):
        if THERE in fault.targets:
            raise UserMistake(f"{fault.f}: target {THERE!r} needs a moment of kind 'event'")
        return
    for trigger in chain_of(fault.when):
        if trigger.on:
            check_word(f"{trigger.event}: on", trigger.on, [*nodes, *ROLES])
        if trigger.point:
            points = WATCHABLE if trigger.event == "point" else tuple(ALL_POINTS)
            check_word(f"{trigger.event}: point", trigger.point, points)
    if THERE in fault.targets and fault.when.event in ("fault", "operation"):
        raise UserMistake(
            f"{fault.f}: target {THERE!r}: an event {fault.when.event!r} belongs to no single node"
        )


def points_to_watch(triggers: Sequence[Trigger]) -> tuple[str, ...]:
    """Return the crash points that nodes must report for `triggers`, in the order of
    the catalogue.
    """
    chained = [part for trigger in triggers for part in chain_of(trigger)]
    named = {part.point for part in chained if part.event == "point"}
    return tuple(point for point in ALL_POINTS if point in named)
