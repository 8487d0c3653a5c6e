"""After shrinking the failure of a system, store which faults are left, in words. Shrinking has
tried to do without each, so the failure needs them, and only these may be named in the headline of
a report.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.trace import Event, Fault, Stopped
from reprise.harness.checkers.run.paired_faults import paired_faults
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.records.explanation import add_to_explanation
from reprise.harness.records.failure_cause import Cause, main_cause
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.reports.wording import fault_phrase


def note_needed_faults(
    shrunk: RunFolder, scenario: Scenario, cause: Cause, *, is_complete: bool
) -> list[str]:
    """Store and return the needed faults. Only shrinking that `is_complete` has tried to do without
    each.
    """
    needed = []
    if is_complete:
        needed = listed_faults(scenario, shrunk.read_history().operations, shrunk.read_trace())
    first = main_cause(shrunk.read_results())
    if first is not None and first.signature == cause.signature:  # the headline is about that one
        add_to_explanation(shrunk.path, needed_faults=tuple(needed))
    return needed


def listed_faults(
    scenario: Scenario, history: Sequence[Operation], trace: Sequence[Event]
) -> list[str]:
    """Return in words what the exact faults of `scenario` have done.

    Shrinking cannot leave out random faults, or the restarts with which a run ends.
    """
    names = {fault.f for fault in scenario.faults}
    times_ns = [
        operation.time_ns
        for operation in history
        if operation.process == NEMESIS and operation.f in names
    ]
    if not times_ns:
        return []
    begins = [fault.begin for fault in paired_faults(trace)]
    counts = Counter(
        _description(begin)
        for begin in begins
        # An armed crash may fire after the fault that has armed it.
        if begin.at_ns <= times_ns[-1] or (isinstance(begin, Stopped) and begin.message)
    )
    return [
        description if count == 1 else f"{description} ({count} times)"
        for description, count in counts.items()
    ]


def _description(fault: Event) -> str:
    service = service_of(fault.node)
    is_plain = service == OWN or service in fault.node
    node = fault.node if is_plain else f"{fault.node} ({service})"
    if isinstance(fault, Stopped):
        crash = "power loss" if fault.cause == "power" else "kill"
        return f"the {crash} of {node} {fault.message}".rstrip()
    assert isinstance(fault, Fault), "nothing else begins a fault"
    return f"the clean stop of {node}" if fault.action == "clean-stop" else fault_phrase(fault)
