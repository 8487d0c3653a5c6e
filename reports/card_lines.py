"""The lines of a finding's *card*, its section of a report: the operations, events and faults that
led to it, in words. `reports.story` chooses the events.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.trace import (
    Applied,
    Event,
    Fault,
    Halted,
    Reported,
    RoleChanged,
    Started,
    Stopped,
    effective_ns,
)
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.history.operation import NEMESIS
from reprise.harness.records.explanation import Excerpt
from reprise.reports.catalogue import is_replay
from reprise.reports.code_locations import CALLS_SHOWN, frames_of_events, location_phrase
from reprise.reports.element.crashes import ShownStack, code_of, crash_stacks, shown_stack
from reprise.reports.element.element_story import ElementStory
from reprise.reports.element.in_history import answer_phrase
from reprise.reports.element.steps import StoryStep
from reprise.reports.element.subject import FollowedValue
from reprise.reports.finding_context import FindingContext
from reprise.reports.finding_faults import (
    FAULTS_MAX,
    faults_in_time,
    last_restore,
    leaders_between,
    lost_work,
    with_both_ends,
)
from reprise.reports.finding_operations import (
    NamedOperation,
    compared_operations,
    completion_phrase,
    invocation_phrase,
)
from reprise.reports.operation_context import (
    applied_together,
)
from reprise.reports.reported_story import ReportedStory, reported_story
from reprise.reports.story import halt_of, story
from reprise.reports.wording import (
    INJECTOR,
    counted,
    event_phrase,
    offset_phrase,
)

_SIGNS_OF_ENDS: Final = {"stop": "stopped", "halt": "ended"}
"""Pages give ``stopped`` the colour of a fault, and ``exited`` that of a violation."""


class CardLine(msgspec.Struct, frozen=True, kw_only=True):
    """One event near a finding. `sign` is the kind of event; `here` marks the event of the finding
    itself.
    """

    at_us: int
    offset: str
    who: str
    sign: str
    text: str
    here: bool
    place: str = ""
    """The code with which a node of the reference cluster took this step."""
    code: dict[str, Excerpt] = {}
    """The source of the calls in `place`."""
    stack: ShownStack | None = None
    is_nearest_fault: bool = False
    """Whether no other fault came as soon after a node had handled the element."""
    is_quoted: bool = False
    """Whether it is a printed event of Raft that the finding quotes."""


def step_line(step: StoryStep, at_ns: int) -> CardLine:
    """Return the line of a step in the story of an element."""
    return CardLine(
        at_us=step.at_ns // 1000,
        offset=offset_phrase(step.at_ns - at_ns),
        who=step.node,
        sign=step.sign,
        text=step.text,
        here=False,
        stack=step.stack,
    )


def operation_lines(
    found: Mapping[str, Any],
    operation: NamedOperation,
    at_ns: int,
    context: FindingContext,
    subject: FollowedValue | None,
) -> list[CardLine]:
    """Return the lines of an invocation and its completion."""
    ends = (
        [(operation.invoked, invocation_phrase(operation))]
        if operation.invoked is not operation.ended
        else []
    )
    cut = answer_phrase(operation.ended, subject) if subject else ""
    ends.append((operation.ended, cut or completion_phrase(found, operation, context)))
    return [
        CardLine(
            at_us=end.time_ns // 1000,
            offset=offset_phrase(end.time_ns - at_ns),
            who=INJECTOR if end.process == NEMESIS else f"client {end.process}",
            sign=end.type,
            text=text,
            here=end is operation.ended and end.time_ns == at_ns,
        )
        for end, text in ends
    ]


def event_lines(
    found: Mapping[str, Any],
    named: Sequence[NamedOperation],
    at_ns: int,
    crashes: Sequence[Event],
    context: FindingContext,
    *,
    element: ElementStory,
) -> tuple[list[CardLine], int]:
    """Return the lines of the events that explain a finding, `crashes` among them, and how many
    faults are left out. A finding without a node is about the one that answered its last operation.
    """
    if at_ns < 0:
        return [], 0
    trace, faults, printed = context.trace, [], ReportedStory()
    pair = compared_operations(found, named)
    node = str(found.get("node") or (pair[1].ended.node if pair else ""))
    known_ns = pair[0].invoked.time_ns if pair else 0
    events = story({**found, "node": node}, at_ns, trace)
    if crashes or context.system:  # What came later did not lead to it.
        events = [event for event in events if event.at_ns <= at_ns]
    if context.system:
        faults = faults_in_time(named, node, known_ns, at_ns, trace)
        events = [event for event in events if not _is_routine(event)]
        if element.subject and len(named) < 2:
            # One answer does not tell when the harm was done, nor is its node a suspect.
            events, faults = [], []
            known_ns = min(
                (operation.invoked.time_ns for operation in element.operations), default=0
            )
        ranked = (*element.faults, *faults)
        events += [*{id(fault.begin): fault.begin for fault in ranked}.values()][:FAULTS_MAX]
        since_ns = min((operation.invoked.time_ns for operation in named), default=at_ns)
        events += leaders_between(since_ns, at_ns, trace)
        printed = reported_story(found, known_ns, at_ns, trace)
        if printed.has_leaders:
            events = [event for event in events if not isinstance(event, RoleChanged)]
        events += printed.events
        events += last_restore(node, at_ns, trace)
        events += [] if found.get("is_stuck") else lost_work(events, known_ns, trace)
    phrases = {**with_both_ends([*events, *crashes], trace), **printed.phrases}
    shown = {id(event) for event in (*events, *crashes)}
    stacks = crash_stacks(context.stacks, trace)
    code = frames_of_events(context.places, trace, shown | phrases.keys())
    halt = halt_of(found, at_ns, trace)
    lines: list[CardLine] = []
    for event in (event for event in trace if id(event) in shown or id(event) in phrases):
        line = _event_line(event, phrases.get(id(event), ""), found, at_ns, trace)
        line = replace(line, here=line.here or event in halt)
        is_nearest = any(event is fault.begin for fault in element.faults[:1])
        frames = code.get(id(event), ())
        stack = shown_stack(frames) if line.here and frames else stacks.get(id(event))
        if frames and lines and stack == lines[-1].stack:  # two events of one step
            stack = None
        line = replace(line, place=location_phrase(frames), code=code_of(frames[:CALLS_SHOWN]))
        if isinstance(event, Reported):
            line = replace(line, here=event is printed.wrong, is_quoted=event in printed.quoted)
        elif isinstance(event, Halted) and any(halt.caused(event) for halt in context.planned):
            line = replace(line, sign="planned", text=f"{line.text} (as planned)")
        lines.append(replace(line, stack=stack, is_nearest_fault=is_nearest))
    return lines, len(
        {id(fault.begin) for fault in (*faults, *element.other_faults)} - phrases.keys()
    )


def _is_routine(event: Event) -> bool:
    """Return whether every run of a system has this event, or `faults_in_time` decides on it."""
    if isinstance(event, Started):
        return event.incarnation == 1
    return isinstance(event, Fault) or (isinstance(event, Stopped) and event.cause == "stop")


def _event_line(
    event: Event, text: str, found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]
) -> CardLine:
    index, sign = found.get("index"), str(type(event).__struct_config__.tag)
    if isinstance(event, Applied):
        event = replace(event, replay=is_replay(event, trace))
    text = text or event_phrase(event)
    if isinstance(event, Stopped) and event.cause not in CRASHES:
        sign = _SIGNS_OF_ENDS.get(event.cause, "exited")
    if found.get("checker") == "agreement" and isinstance(event, Applied):
        others = applied_together(event, trace) - 1
        text += f", in one batch with {counted(others, 'other')}" if others > 0 else ""
    return CardLine(
        at_us=effective_ns(event) // 1000,
        offset=offset_phrase(effective_ns(event) - at_ns),
        who=event.node,
        sign=sign,
        text=text,
        here=event.at_ns == at_ns
        and event.node == found.get("node")
        and (found.get("event", sign) == sign or isinstance(event, Halted | Stopped))
        and (not index or getattr(event, "index", index) == index)
        and ("epoch_row" not in found or hasattr(event, "index")),
    )
