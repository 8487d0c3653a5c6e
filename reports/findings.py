"""Turn the findings of the checkers into cards: what is wrong, where, and what led to it.

Only ``what`` is required in a finding. A card lists the events, faults and operations that explain
it (`reports.card_lines`). For a system it also follows the offending element (`reports.element`).
"""

from collections.abc import Mapping, Sequence
from itertools import takewhile
from typing import Any, Final

import msgspec

from reprise.cluster.trace import (
    Event,
    WorkLost,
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
from reprise.harness.checkers.run.recovery import is_about_recovery
from reprise.harness.records.stuck_nodes import WAITS
from reprise.reports.card_lines import CardLine, event_lines, operation_lines, step_line
from reprise.reports.element.element_story import ElementStory, element_story
from reprise.reports.element.steps import STUCK
from reprise.reports.element.wrong_value import with_source
from reprise.reports.finding_context import FindingContext
from reprise.reports.finding_operations import (
    NamedOperation,
    compared_operations,
    failed_after,
    named_operations,
    operations_behind,
    shown_operations,
)
from reprise.reports.node_past import NodePast, past_of
from reprise.reports.operation_context import (
    answer_to,
    crashes_between,
    unsynced_sentence,
)
from reprise.reports.reported_story import quoted_group
from reprise.reports.svg import cycle
from reprise.reports.wording import (
    ROLES,
    VALUE_LENGTH_MAX,
    compact,
    counted,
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
_OTHERS_MAX: Final = 12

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
        "other_nodes",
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


class Occurrence(msgspec.Struct, frozen=True, kw_only=True):
    """Another finding of the same kind."""

    node: str
    at_us: int
    at: str
    what: str = ""
    invariant: str = ""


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
    invocations: list[tuple[int, int]] = []
    """The process of each of these operations, and the microsecond at which it began."""
    sentences: list[str] = []
    crashes: str = ""
    """See `where_it_showed`."""
    rows: list[DifferingRow] = []
    rows_differing: int = 0
    other_nodes: list[str] = []
    """See `Finding.other_nodes`."""
    logs: list[str] = []
    """The nodes of the finding, or else of its operations, that have a log."""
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

    @property
    def listed_others(self) -> list[Occurrence]:
        """The first of the `others`, and the first with each further rule."""
        firsts = {other.invariant: other for other in reversed(self.others)}
        return [
            other
            for number, other in enumerate(self.others)
            if number < _OTHERS_MAX or other is firsts[other.invariant]
        ]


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


def _further_operations(
    found: Finding, at_ns: int, element: ElementStory, context: FindingContext
) -> list[NamedOperation]:
    """Return the operations that a finding does not name itself."""
    further = [*element.operations, *operations_behind(found, context)]
    if not (further or found.operations or found.node) and is_about_recovery(found):
        return failed_after(at_ns, context.history)
    return further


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
    lines, faults_left_out = event_lines(found, named, at_ns, crashes, context, element=element)
    shown = with_source(shown_operations(found, named), found, named, context.history)
    left_out = {"more operation": sum(operation not in shown for operation in named)}
    left_out |= {"more fault": faults_left_out, **element.left_out}
    shown += _not_among(_further_operations(found, at_ns, element, context), shown)
    of_clients = [
        line
        for operation in shown
        for line in operation_lines(found, operation, at_ns, context, element.subject)
    ]
    lines = [*of_clients, *(step_line(step, at_ns) for step in element.steps), *lines]
    what, *sentences = named_finding(str(found.get("what", "no description"))).split("\n")
    if found.get("summary"):
        what, sentences = summary(found), [what.split(";", 1)[0].rstrip(":")]
    files, zeros = _lost_files(found, crashes, element, lines, context.trace)
    has_epochs = name_of(found.invariant) in _ABOUT_EPOCHS or not found.meaning
    past = past_of(found, at_ns, context)
    rows = [*map(_differing, found.get("rows", ()))]
    return Card(
        number=number,
        what=what,
        meaning=found.meaning,
        sentences=[*sentences, *_further_sentences(found, past, files, zeros)],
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
        invocations=[(invoked.process, invoked.time_ns // 1000) for invoked, _ in shown],
        rows=rows,
        rows_differing=int(found.get("rows_differing") or len(rows)),
        other_nodes=found.other_nodes,
        logs=_logs(found, shown, context),
        pictures=_pictures(found),
        subject=element.subject.name if element.subject else "",
        remarks=element.remarks,
        unsynced=files,
        zeros=zeros,
        past=past,
        raft_group=quoted_group(found.what, context.trace),
    )


def _logs(found: Finding, shown: Sequence[NamedOperation], context: FindingContext) -> list[str]:
    nodes = {found.node, *found.other_nodes} - {""} or {ended.node for _, ended in shown}
    return [log.node for log in context.logs if log.node in nodes]


def _further_sentences(
    found: Finding, past: NodePast, files: Sequence[str], zeros: Sequence[str]
) -> list[str]:
    sentences = [f"Before this, {zeros_phrase(zeros)}."] if zeros else []
    if past.advice:
        sentences.append(f"{past.advice.capitalize()}.")
    if found.other_nodes:
        sentences.append("Either side may be wrong: the run does not show which state is right.")
    if found.is_accepted:
        sentences.append("This cause is accepted, so it does not fail the run.")
    return [*sentences, unsynced_sentence(files)] if files else sentences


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
    sides = (row["expected"], row["actual"])
    expected, actual = ("no row" if side is None else compact(side) for side in sides)
    if expected == actual:  # both were cut short
        expected, actual = _from_first_difference(*sides)
    return DifferingRow(
        key=str(row["key"]),
        expected=expected,
        actual=actual,
        expected_entry=row["expected_entry"],
        actual_entry=row["actual_entry"],
    )


def _from_first_difference(*values: Any) -> list[str]:
    texts = [msgspec.json.encode(value).decode() for value in values]
    same = takewhile(lambda pair: pair[0] == pair[1], zip(*texts, strict=False))
    start = max(0, len([*same]) - VALUE_LENGTH_MAX // 4)
    end = start + VALUE_LENGTH_MAX
    return [
        f"{'…' if start else ''}{text[start:end]}{'…' if end < len(text) else ''}" for text in texts
    ]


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
        invariant=found.get("invariant", ""),
    )


def _time(found: Mapping[str, Any], operations: Sequence[NamedOperation]) -> int:
    at_ns = found.get("time_ns")
    if isinstance(at_ns, int):
        return at_ns
    return compared_operations(found, operations)[1].ended.time_ns if operations else -1
