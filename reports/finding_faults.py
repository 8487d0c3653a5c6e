"""Choose the faults that a report shows beside a checker's finding, and word the beginning and the
end of each. The section of a report that explains one finding is its *card*.

The trace of the reference cluster says which node did what, so `reports.story` chooses its faults.
Any node of another program may have taken part in an operation, so there the time decides.
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.node_names import service_of
from reprise.cluster.trace import (
    Event,
    Fault,
    Restored,
    RoleChanged,
    Stopped,
    WorkLost,
    effective_ns,
)
from reprise.harness.checkers.run.paired_faults import PairedFault, paired_faults
from reprise.harness.checkers.trace_views import once_per_trace
from reprise.reports.finding_operations import NamedOperation
from reprise.reports.wording import duration_phrase, event_phrase, fault_phrase

FAULTS_MAX: Final = 12
"""Maximum number of faults that are chosen by their time."""
_EARLIER: Final = 2
_LEADERS: Final = 4

_faults = once_per_trace(paired_faults)


def faults_in_time(
    named: Sequence[NamedOperation], node: str, known_ns: int, at_ns: int, trace: Sequence[Event]
) -> list[PairedFault]:
    """Return the faults from the first invocation to the finding, first those since `known_ns`.

    Without operations these are the faults in force, and the last that hit `node`.
    """
    begun = [fault for fault in _faults(trace) if fault.begin.at_ns <= at_ns]
    if not named:
        own = [fault for fault in begun if not node or fault.begin.node in ("", node)][-_EARLIER:]
        return [
            *own,
            *(fault for fault in begun if fault.touches(at_ns, at_ns) and fault not in own),
        ]
    first = min(named, key=lambda operation: operation.invoked.time_ns).invoked

    def remoteness(fault: PairedFault) -> tuple[bool, bool, int]:
        during = any(
            fault.touches(operation.invoked.time_ns, operation.ended.time_ns) for operation in named
        )
        return not fault.touches(known_ns, at_ns), not during, abs(fault.begin.at_ns - known_ns)

    chosen = sorted(
        (fault for fault in begun if fault.touches(first.time_ns, at_ns)), key=remoteness
    )
    # The process that got the first operation began with the files that this crash had left.
    crashes = [
        fault
        for fault in begun
        if isinstance(fault.begin, Stopped)
        and fault.begin.node == first.node
        and fault.begin.at_ns < first.time_ns
    ]
    return [*chosen, *(crash for crash in crashes[-1:] if crash not in chosen)]


def leaders_between(since_ns: int, until_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return who led at `since_ns`, and the last changes of the leader until `until_ns`."""
    led = [event for event in trace if isinstance(event, RoleChanged) and event.role == "leader"]
    before = {service_of(event.node): event for event in led if event.at_ns <= since_ns}
    return [
        *before.values(),
        *[event for event in led if since_ns < event.at_ns <= until_ns][-_LEADERS:],
    ]


def last_restore(node: str, until_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return the last restore until then, on which all later data rests; that of `node`, if any."""
    restores: list[Event] = [
        event for event in trace if isinstance(event, Restored) and event.at_ns <= until_ns
    ]
    return ([restore for restore in restores if restore.node == node] or restores)[-1:]


def lost_work(events: Sequence[Event], since_ns: int, trace: Sequence[Event]) -> list[Event]:
    """Return what the power losses among `events` took, from `since_ns` on."""
    losses = {
        (event.node, event.incarnation)
        for event in events
        if isinstance(event, Stopped) and event.at_ns >= since_ns
    }
    return [
        event
        for event in trace
        if isinstance(event, WorkLost) and (event.node, event.incarnation) in losses
    ]


def with_both_ends(events: Sequence[Event], trace: Sequence[Event]) -> dict[int, str]:
    """Return the words for both ends of each fault that begins or ends with one of `events`, by
    the id of their events.
    """
    present = {id(event) for event in events}
    phrases: dict[int, str] = {}
    for fault in _faults(trace):
        begin, end = fault.begin, fault.end
        # One heal ends many faults, also those that have nothing to do with the finding.
        if id(begin) not in present and (id(end) not in present or isinstance(end, Fault)):
            continue
        phrases[id(begin)] = _beginning(fault, phrases.get(id(begin), ""), trace)
        if end is not None:
            phrases[id(end)] = _ending(fault, end, phrases.get(id(end), ""))
    return phrases


def _beginning(fault: PairedFault, earlier: str, trace: Sequence[Event]) -> str:
    """Return the words for a beginning, which has `earlier` ones if it ends another fault."""
    if not isinstance(fault.begin, Fault):
        phrase = earlier or event_phrase(fault.begin)
        if fault.end:
            return phrase
        has_tried = _has_later_exit(fault.begin, trace)
        return f"{phrase}; {'no later start succeeds' if has_tried else 'it is not started again'}"
    phrase = f"{earlier}{'; ' if earlier else ''}{fault_phrase(fault.begin)}"
    if not fault.lasts:
        return phrase
    return f"{phrase} begins" + ("" if fault.end else ", and lasts to the end")


def _has_later_exit(crash: Event, trace: Sequence[Event]) -> bool:
    """A node of the reference cluster that fails while it reads its disk reports no start."""
    return any(
        isinstance(event, Stopped)
        and event.node == crash.node
        and event.incarnation > crash.incarnation
        for event in trace
    )


def _ending(fault: PairedFault, end: Event, earlier: str) -> str:
    """Return the words for an `end`, which may have `earlier` ones for another fault."""
    duration = duration_phrase(max(0, effective_ns(end) - effective_ns(fault.begin)))
    if not isinstance(fault.begin, Fault):
        return f"{event_phrase(end)}, after {duration} down"
    before = earlier or ("" if isinstance(end, Fault) else event_phrase(end))
    return f"{before}{'; ' if before else ''}{fault_phrase(fault.begin)} ends, after {duration}"
