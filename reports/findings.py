"""Turn the findings of the checkers into cards: what is wrong, where, and what led to it.

Only ``what`` is required in a finding. A card lists the events that explain it (`reports.story`),
its faults (`reports.finding_faults`) and its operations (`reports.finding_operations`). For a
system it also follows the offending element (`reports.element`).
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
    WorkLost,
    effective_ns,
)
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import FindingKind, alike, summary
from reprise.harness.checkers.invariant_names import name_of, named_finding
from reprise.harness.checkers.run.circumstances import (
    CIRCUMSTANCES,
    UNSYNCED,
    ZEROS,
    steps_of_loss,
    where_it_showed,
)
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.history.operation import NEMESIS
from reprise.harness.records.explanation import Excerpt
from reprise.harness.records.stuck_nodes import WAITS
from reprise.reports.code_locations import CALLS_SHOWN, frames_of_events, location_phrase
from reprise.reports.element.crashes import ShownStack, code_of, crash_stacks, shown_stack
from reprise.reports.element.element_story import ElementStory, element_story
from reprise.reports.element.in_history import answer_phrase
from reprise.reports.element.steps import STUCK, StoryStep
from reprise.reports.element.subject import FollowedValue
from reprise.reports.element.wrong_value import with_source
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
    named_operations,
    shown_operations,
)
from reprise.reports.node_past import NodePast, past_of
from reprise.reports.operation_context import (
    answer_to,
    applied_together,
    crashes_between,
    unsynced_sentence,
)
from reprise.reports.reported_story import ReportedStory, quoted_group, reported_story
from reprise.reports.story import story
from reprise.reports.svg import cycle
from reprise.reports.wording import (
    INJECTOR,
    ROLES,
    compact,
    counted,
    event_phrase,
    offset_phrase,
    time_phrase,
    zeros_phrase,
)
from reprise.workloads.recognisable import FOLLOWED

__all__ = [
    "FINDINGS_MAX",
    "Card",
    "CardLine",
    "DifferingRow",
    "FindingContext",
    "Occurrence",
    "cards",
]

FINDINGS_MAX: Final = 25
"""Maximum number of cards on a page; results.json has all findings."""

_CYCLES: Final = 3
_SIGNS_OF_ENDS: Final = {"stop": "stopped", "halt": "ended"}
"""Pages give ``stopped`` the colour of a fault, and ``exited`` that of a violation."""

_SHOWN_FIELDS: Final = frozenset(
    {
        "what",
        "summary",
        "checker",
        "invariant",
        "signed_as",
        "signed_message",
        "signed_place",
        "message",
        "is_accepted",
        "is_consequence",
        "is_latent",
        "follows",
        "meaning",
        "guarantee",
        "stays_down",
        "is_stuck",
        "advice",
        "logged",
        "blocks_pass",
        "hides",
        "unchecked",
        "never_succeeded",
        "event",
        "node",
        "group",
        "index",
        "crash_point",
        "epoch_entry",
        "epoch_row",
        "row",
        "time_ns",
        "times",
        "alike",
        "operations",
        "contradicts",
        "failed_write",
        "rows",
        "rows_differing",
        "state_hash",
        "expected_hash",
        "steps",
        "cycles",
        "dot",
        "svg",
        "durable_id",
        CIRCUMSTANCES,
        FOLLOWED,
        UNSYNCED,
        WAITS,
        ZEROS,
    }
)
_ABOUT_EPOCHS: Final = ("replay-changes-nothing", "rollback-halts", "no-unexpected-halt")
"""The rules for which a card compares the epochs of entry and row."""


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


class Occurrence(msgspec.Struct, frozen=True, kw_only=True):
    """Another finding of the same kind."""

    node: str
    at_us: int
    at: str
    what: str = ""


class DifferingRow(msgspec.Struct, frozen=True, kw_only=True):
    """A row that two replicas have with different values. An entry of 0 is unknown."""

    key: str
    expected: str
    actual: str
    expected_entry: int
    actual_entry: int


class Card(msgspec.Struct, frozen=True, kw_only=True):
    """A finding, with others of its kind. `at_us` is -1 if the time is unknown.

    `what` is a sentence, and `sentences` are the details that follow it. `crashes` are
    those that can have caused it.
    """

    number: int
    what: str
    checker: str
    invariant: str
    node: str
    group: int
    index: int | None
    crash_point: str
    """The id of the crash point that `what` tells of; for programs, since pages show `what`."""
    epoch_entry: int | None
    epoch_row: int | None
    at_us: int
    at: str
    times: int
    """How often the checker saw exactly this; it keeps one piece of evidence for all."""
    more: list[tuple[str, str]]
    others: list[Occurrence]
    lines: list[CardLine]
    """In order of time, but those about stuck nodes come first."""
    meaning: str = ""
    """See `Finding.meaning`."""
    left_out: str = ""
    """What `lines` have no room for."""
    spans_us: list[tuple[int, int]] = []
    """From invocation to completion, for each operation in `lines`."""
    sentences: list[str] = []
    crashes: str = ""
    """See `where_it_showed`."""
    rows: list[DifferingRow] = []
    rows_differing: int = 0
    pictures: list[str] = []
    subject: str = ""
    """The element that `lines` follow, such as ``job 700134``."""
    remarks: list[str] = []
    """What its story could not see."""
    unsynced: list[str] = []
    zeros: list[str] = []
    """The files of the nodes in the story that lost changes, and that got zeros for them."""
    past: NodePast = NodePast()
    raft_group: str = "0"
    """Of a system: the group of the events that it quotes."""


def cards(evidence: Sequence[Mapping[str, Any]], context: FindingContext) -> list[Card]:
    """Return at most `FINDINGS_MAX` cards in the order of `evidence`, one for each kind
    of finding.
    """
    kinds = alike(evidence)[:FINDINGS_MAX]
    return [_card(number, kind, context) for number, kind in enumerate(kinds, 1)]


def _not_among(
    operations: Sequence[NamedOperation], shown: Sequence[NamedOperation]
) -> list[NamedOperation]:
    begun = {(operation.invoked.process, operation.invoked.time_ns) for operation in shown}
    return [
        operation
        for operation in operations
        if (operation.invoked.process, operation.invoked.time_ns) not in begun
    ]


def _card(number: int, kind: FindingKind, context: FindingContext) -> Card:
    found = kind.first
    named = named_operations(found, context.history)
    at_ns = _time(found, named)
    crashes: Sequence[Event] = ()
    if steps_of_loss(found, context.history):
        at_ns = named[-1].ended.time_ns
        crashes = crashes_between(named[-2].ended.time_ns, at_ns, context.trace)
    elif "element" in found and found.get("invariant") == "lost":
        crashes = crashes_between(at_ns, context.history[-1].time_ns, context.trace)
    element = element_story(found, named, at_ns, context) if context.system else ElementStory()
    if at_ns < 0 and (element.subject or element.faults) and context.history:
        at_ns = context.history[-1].time_ns  # a rule about the whole history
    lines, faults_left_out = _story(found, named, at_ns, crashes, context, element=element)
    shown = with_source(shown_operations(found, named), found, named, context.history)
    left_out = {"more operation": sum(operation not in shown for operation in named)}
    left_out |= {"more fault": faults_left_out, **element.left_out}
    shown += _not_among(element.operations, shown)
    of_clients = [
        line
        for operation in shown
        for line in _operation_lines(found, operation, at_ns, context.trace, element.subject)
    ]
    lines = [*of_clients, *(_step_line(step, at_ns) for step in element.steps), *lines]
    what, *sentences = named_finding(str(found.get("what", "no description"))).split("\n")
    if found.get("summary"):
        what, sentences = summary(found), [what.split(";", 1)[0].rstrip(":")]
    files, zeros = _lost_files(found, crashes, element, lines, context.trace)
    unsynced = unsynced_sentence(files)
    if zeros:
        sentences.append(f"Before this, {zeros_phrase(zeros)}.")
    has_epochs = name_of(found.invariant) in _ABOUT_EPOCHS or not found.meaning
    past = past_of(found, at_ns, context)
    sentences += _what_to_do(found, past)
    rows = [*map(_differing, found.get("rows", ()))]
    return Card(
        number=number,
        what=what,
        meaning=found.meaning,
        sentences=[*sentences, unsynced] if unsynced else sentences,
        crashes=where_it_showed(found),
        checker=str(found.get("checker", "")),
        invariant=name_of(str(found.get("invariant", ""))),
        node=str(found.get("node", "")),
        group=int(found.get("group") or 0),
        index=found.get("index") or None,
        crash_point=_crash_point(found),
        epoch_entry=found.get("epoch_entry") if has_epochs else None,
        epoch_row=found.get("epoch_row"),
        at_us=at_ns // 1000 if at_ns >= 0 else -1,
        at=time_phrase(at_ns),
        times=int(found.get("times") or 1),
        more=[*_answered(found, named, context.trace), *_further(found)],
        others=[_other(other) for other in kind.others],
        lines=sorted(lines, key=lambda line: (line.sign != STUCK, line.at_us)),
        left_out=", ".join(counted(count, what) for what, count in left_out.items() if count),
        spans_us=[
            (operation.invoked.time_ns // 1000, operation.ended.time_ns // 1000)
            for operation in shown
        ],
        rows=rows,
        rows_differing=int(found.get("rows_differing") or len(rows)),
        pictures=_pictures(found),
        subject=element.subject.name if element.subject else "",
        remarks=element.remarks,
        unsynced=files,
        zeros=zeros,
        past=past,
        raft_group=quoted_group(found.what, context.trace),
    )


def _what_to_do(found: Finding, past: NodePast) -> list[str]:
    sentences = [f"{past.advice.capitalize()}."] if past.advice else []
    if found.is_accepted:
        sentences.append("This cause is accepted, so it does not fail the run.")
    return sentences


def _lost_files(
    found: Finding,
    crashes: Sequence[Event],
    element: ElementStory,
    lines: Sequence[CardLine],
    trace: Sequence[Event],
) -> tuple[list[str], list[str]]:
    """Return the files of the nodes in the story that lost changes, and those with zeros."""
    # Unless the finding says which files can explain it, all that lost changes may.
    lost = [path for crash in crashes if isinstance(crash, WorkLost) for path, _, _ in crash.files]
    files = found.get(UNSYNCED, [*dict.fromkeys(lost)])
    zeros = found.get(ZEROS, [])
    if found.is_stuck or (found.is_consequence and not element.subject and not found.get("node")):
        files, zeros = [], []  # they explain no hang, and the card of a cause has those that matter
    elif element.subject or found.get("node"):
        nodes = {line.who for line in lines if line.sign == "work_lost"}
        nodes = nodes if element.subject else {found["node"]}
        files, zeros = (_of_nodes(paths, nodes, trace) for paths in (files, zeros))
    return files, zeros


def _of_nodes(paths: Sequence[str], nodes: set[str], trace: Sequence[Event]) -> list[str]:
    """Return `paths` without those that only other nodes have lost."""
    owners: dict[str, set[str]] = {}
    for event in trace if paths else ():
        if isinstance(event, WorkLost):
            for path in (*event.names, *(path for path, _, _ in event.files)):
                owners.setdefault(path, set()).add(event.node)
    return [path for path in paths if path not in owners or owners[path] & nodes]


def _step_line(step: StoryStep, at_ns: int) -> CardLine:
    return CardLine(
        at_us=step.at_ns // 1000,
        offset=offset_phrase(step.at_ns - at_ns),
        who=step.node,
        sign=step.sign,
        text=step.text,
        here=False,
        stack=step.stack,
    )


def _crash_point(found: Mapping[str, Any]) -> str:
    """Return the crash point that the finding mentions. A plain kill or power loss has none."""
    point = str(found.get("crash_point") or "")
    return point if "." in point and point in str(found.get("what")) else ""


def _further(found: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the fields of a finding that have no place of their own on a card."""
    return [
        (name.replace("_", " "), compact(value))
        for name, value in found.items()
        if name not in _SHOWN_FIELDS and value not in ("", None, [], {})
    ]


def _answered(
    found: Mapping[str, Any], named: Sequence[NamedOperation], trace: Sequence[Event]
) -> list[tuple[str, str]]:
    """Return how the node stood when it answered the read that contradicts the other operations."""
    index = found.get("contradicts", len(named) - 1)
    if not 0 <= index < len(named):
        return []
    answer = answer_to(named[index].ended, named[index].invoked.time_ns, trace)
    if answer is None:
        return []
    role = ROLES.get(answer.role, answer.role)
    return [
        ("answered as", f"{role} of term {answer.term:,}"),
        ("applied index", f"{answer.applied:,}"),
        ("read index", f"{answer.index:,}"),
    ]


def _differing(row: Mapping[str, Any]) -> DifferingRow:
    expected, actual = row["expected"], row["actual"]
    return DifferingRow(
        key=str(row["key"]),
        expected="no row" if expected is None else compact(expected),
        actual="no row" if actual is None else compact(actual),
        expected_entry=row["expected_entry"],
        actual_entry=row["actual_entry"],
    )


def _pictures(found: Mapping[str, Any]) -> list[str]:
    """Draw the cycles of transactions of a finding."""
    operations = [
        operation for operation in found.get("operations") or () if isinstance(operation, Mapping)
    ]
    cycles = [found["steps"]] if found.get("steps") else list(found.get("cycles") or ())
    return [picture for steps in cycles[:_CYCLES] if (picture := cycle(steps, operations))]


def _other(found: Mapping[str, Any]) -> Occurrence:
    at_ns = _time(found, ())
    return Occurrence(
        node=str(found.get("node", "")),
        at_us=at_ns // 1000 if at_ns >= 0 else -1,
        at=time_phrase(at_ns),
        what=summary(found),
    )


def _time(found: Mapping[str, Any], operations: Sequence[NamedOperation]) -> int:
    at_ns = found.get("time_ns")
    if isinstance(at_ns, int):
        return at_ns
    return compared_operations(found, operations)[1].ended.time_ns if operations else -1


def _operation_lines(
    found: Mapping[str, Any],
    operation: NamedOperation,
    at_ns: int,
    trace: Sequence[Event],
    subject: FollowedValue | None,
) -> list[CardLine]:
    """Return the lines of an invocation and its completion."""
    ends = (
        [(operation.invoked, invocation_phrase(operation))]
        if operation.invoked is not operation.ended
        else []
    )
    cut = answer_phrase(operation.ended, subject) if subject else ""
    ends.append((operation.ended, cut or completion_phrase(found, operation, trace)))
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


def _story(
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
    lines: list[CardLine] = []
    for event in (event for event in trace if id(event) in shown or id(event) in phrases):
        line = _event_line(
            event, phrases.get(id(event)) or event_phrase(event), found, at_ns, trace
        )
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
        and (index is None or getattr(event, "index", index) == index)
        and ("epoch_row" not in found or hasattr(event, "index")),
    )
