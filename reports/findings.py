"""Turn the findings of the checkers into cards: what is wrong, where, and what led to it.

Only ``what`` is required in a finding. A card lists the events that explain it (`reports.story`)
and the operations that the finding names.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from cluster.reference.machine.kv_requests import KvRequest
from cluster.trace import Applied, Event, ReadAnswered
from harness.checkers.finding_order import FindingKind, alike, summary
from harness.checkers.invariant_names import name_of, named_finding
from harness.checkers.run.circumstances import CIRCUMSTANCES, UNSYNCED
from harness.history.operation import NEMESIS, Operation
from reports.operation_context import (
    answer_to,
    applied_together,
    crash_sentence,
    crashes_between,
    entries_of,
    first_read_without,
    overlapping,
    unsynced_sentence,
)
from reports.story import story
from reports.svg import cycle
from reports.wording import (
    ROLES,
    compact,
    counted,
    duration_phrase,
    event_phrase,
    offset_phrase,
    time_phrase,
)

FINDINGS_MAX: Final = 25
"""Maximum number of cards on a page; results.json has all findings."""

_OPERATIONS: Final = 12
_CYCLES: Final = 3

_SHOWN_FIELDS: Final = frozenset(
    {
        "what",
        "summary",
        "checker",
        "invariant",
        "node",
        "group",
        "index",
        "crash_point",
        "epoch_entry",
        "epoch_row",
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
    }
)


class Line(msgspec.Struct, frozen=True, kw_only=True):
    """One event near a finding. `sign` is the kind of event; `here` marks the event of the finding
    itself.
    """

    at_us: int
    offset: str
    who: str
    sign: str
    text: str
    here: bool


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
    epoch_entry: int | None
    epoch_row: int | None
    at_us: int
    at: str
    times: int
    """How often the checker saw exactly this; it keeps one piece of evidence for all."""
    more: list[tuple[str, str]]
    others: list[Occurrence]
    lines: list[Line]
    sentences: list[str] = []
    crashes: str = ""
    rows: list[DifferingRow] = []
    rows_differing: int = 0
    pictures: list[str] = []


class Context(msgspec.Struct, frozen=True, kw_only=True):
    """The history and trace of the run."""

    history: Sequence[Operation]
    trace: Sequence[Event]


def cards(evidence: Sequence[Mapping[str, Any]], context: Context) -> list[Card]:
    """Return at most `FINDINGS_MAX` cards in the order of `evidence`, one for each kind
    of finding.
    """
    kinds = alike(evidence)[:FINDINGS_MAX]
    return [_card(number, kind, context) for number, kind in enumerate(kinds, 1)]


def _card(number: int, kind: FindingKind, context: Context) -> Card:
    found = kind.first
    named = _operations(found.get("operations") or [], context.history)
    meanwhile = _meanwhile(found, named, context)
    at_ns = _time(found, named)
    crashes: Sequence[Event] = ()
    if "element" in found and len(named) > 1:
        # The crash that took the element lies before the first read without it.
        known_ns = max(operation.time_ns for operation, _ in named[:-1])
        read, _ = named[-1]
        named[-1] = first_read_without(found["element"], read, known_ns, context.history)
        at_ns = named[-1][0].time_ns
        crashes = crashes_between(known_ns, at_ns, context.trace)
    elif "element" in found and found.get("invariant") == "lost":
        crashes = crashes_between(at_ns, context.history[-1].time_ns, context.trace)
    lines, answers = [], []
    for operation, invoked_ns in (*named, *meanwhile):
        answer = answer_to(operation, invoked_ns, context.trace)
        answers.append(answer)
        entries = entries_of(operation, invoked_ns, context.trace)
        lines.append(_operation_line(_about(found, operation), invoked_ns, at_ns, answer, entries))
    lines += [
        _event_line(event, found, at_ns, context.trace)
        for event in _story(found, named, at_ns, crashes, context)
    ]
    what, *sentences = named_finding(str(found.get("what", "no description"))).split("\n")
    if found.get("summary"):
        what, sentences = summary(found), [what.split(";", 1)[0].rstrip(":")]
    unsynced = unsynced_sentence(crashes) if found.get(UNSYNCED, True) else ""
    rows = [_differing(row) for row in found.get("rows", ())]
    return Card(
        number=number,
        what=what,
        sentences=[*sentences, unsynced] if unsynced else sentences,
        crashes=found.get(CIRCUMSTANCES) or crash_sentence(crashes),
        checker=str(found.get("checker", "")),
        invariant=name_of(str(found.get("invariant", ""))),
        node=str(found.get("node", "")),
        group=int(found.get("group") or 0),
        index=found.get("index") or None,
        crash_point=_crash_point(found),
        epoch_entry=found.get("epoch_entry"),
        epoch_row=found.get("epoch_row"),
        at_us=at_ns // 1000 if at_ns >= 0 else -1,
        at=time_phrase(at_ns),
        times=int(found.get("times") or 1),
        more=[*_answered(found, answers[: len(named)]), *_further(found)],
        others=[_other(one) for one in kind.others],
        lines=sorted(lines, key=lambda line: line.at_us),
        rows=rows,
        rows_differing=int(found.get("rows_differing") or len(rows)),
        pictures=_pictures(found),
    )


def _crash_point(found: Mapping[str, Any]) -> str:
    """Return the crash point that the finding mentions. A plain kill or power loss has none."""
    point = str(found.get("crash_point") or "")
    return point if "." in point and point in str(found.get("what")) else ""


def _meanwhile(
    found: Mapping[str, Any], named: Sequence[tuple[Operation, int]], context: Context
) -> list[tuple[Operation, int]]:
    """Return the operations that ran beside the one whose effect was lost."""
    if "element" not in found or not named:
        return []
    return overlapping(*named[0], context.history)


def _further(found: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the fields of a finding that have no place of their own on a card."""
    return [
        (name.replace("_", " "), compact(value))
        for name, value in found.items()
        if name not in _SHOWN_FIELDS and value not in ("", None, [], {})
    ]


def _answered(
    found: Mapping[str, Any], answers: Sequence[ReadAnswered | None]
) -> list[tuple[str, str]]:
    """Return how the node stood when it answered the read that contradicts the other operations."""
    place = found.get("contradicts", len(answers) - 1)
    answer = answers[place] if 0 <= place < len(answers) else None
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
    operations = [one for one in found.get("operations") or () if isinstance(one, Mapping)]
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


def _operations(named: Sequence[Any], history: Sequence[Operation]) -> list[tuple[Operation, int]]:
    """Return the operations that a finding names, with the times of their invocations.

    They are named by an index, a dict from results.json, or a transaction with indexes.
    """
    found: list[tuple[Operation, int]] = []
    for name in named[:_OPERATIONS]:
        if isinstance(name, Operation):
            found.append((name, name.time_ns))
        elif isinstance(name, Mapping) and "f" in name:
            times = (name.get("completed_ns"), name.get("time_ns"), name.get("invoked_ns"), 0)
            time_ns = next(one for one in times if one is not None and one >= 0)
            invoked_ns = int(name.get("invoked_ns") or time_ns)
            found.append((msgspec.convert({**name, "time_ns": time_ns}, Operation), invoked_ns))
        else:
            places = (
                (name.get("completed_index"), name.get("invoked_index"))
                if isinstance(name, Mapping)
                else (name,)
            )
            place = next((one for one in places if isinstance(one, int) and one >= 0), -1)
            if 0 <= place < len(history):
                found.append((history[place], _invoked(place, history)))
    return found


def _invoked(place: int, history: Sequence[Operation]) -> int:
    """Return when the operation that ends at `place` was invoked."""
    operation = history[place]
    if operation.type != "invoke":
        for earlier in reversed(history[:place]):
            if earlier.process == operation.process and earlier.type == "invoke":
                return earlier.time_ns
    return operation.time_ns


def _time(found: Mapping[str, Any], operations: Sequence[tuple[Operation, int]]) -> int:
    at_ns = found.get("time_ns")
    if isinstance(at_ns, int):
        return at_ns
    return max((operation.time_ns for operation, _ in operations), default=-1)


def _about(found: Mapping[str, Any], operation: Operation) -> Operation:
    """Return an operation as a card shows it: of a set that was read, whether it had
    the element.
    """
    if "element" not in found or not isinstance(operation.value, list):
        return operation
    had = "with" if found["element"] in operation.value else "without"
    f = f"{operation.f} of {counted(len(operation.value), 'element')}, {had}"
    return msgspec.structs.replace(operation, f=f, value=found["element"])


def _operation_line(
    operation: Operation,
    invoked_ns: int,
    at_ns: int,
    answer: ReadAnswered | None,
    entries: Sequence[tuple[int, KvRequest]],
) -> Line:
    text = f"{operation.type} {operation.f} {compact(operation.value)}".rstrip()
    if operation.error:
        text += f" ({operation.error})"
    if operation.node:
        text += f" at {operation.node}"
    if operation.time_ns > invoked_ns:
        text += f", after {duration_phrase(operation.time_ns - invoked_ns)}"
    if answer is not None:
        role = ROLES.get(answer.role, answer.role)
        text += f"; answered as {role} of term {answer.term:,} at applied index {answer.applied:,}"
    elif entries:
        numbers = " and ".join(f"{index:,}" for index, _ in entries)
        request = entries[0][1]
        value = [request.expected, request.value] if request.op == "cas" else request.value
        what = request.op if request.op == "txn" else f"{request.op} {compact(value)}"
        text += f"; {'entry' if len(entries) == 1 else 'entries'} {numbers}: {what}"
    who = "nemesis" if operation.process == NEMESIS else f"client {operation.process}"
    return Line(
        at_us=operation.time_ns // 1000,
        offset=offset_phrase(operation.time_ns - at_ns),
        who=who,
        sign=operation.type,
        text=text,
        here=False,
    )


def _story(
    found: Mapping[str, Any],
    named: Sequence[tuple[Operation, int]],
    at_ns: int,
    crashes: Sequence[Event],
    context: Context,
) -> list[Event]:
    """Return the events that explain a finding, `crashes` among them. One without a node is about
    the node that answered its last operation.
    """
    if at_ns < 0:
        return []
    if not found.get("node") and named:
        last = max((operation for operation, _ in named), key=lambda operation: operation.time_ns)
        found = {**found, "node": last.node}
    events = story(found, at_ns, context.trace)
    if crashes:  # What came later did not take the element.
        events = [event for event in events if event.at_ns <= at_ns]
    explaining = {id(event) for event in (*events, *crashes)}
    return [event for event in context.trace if id(event) in explaining]


def _event_line(event: Event, found: Mapping[str, Any], at_ns: int, trace: Sequence[Event]) -> Line:
    index = found.get("index")
    text = event_phrase(event)
    if found.get("checker") == "agreement" and isinstance(event, Applied):
        others = applied_together(event, trace) - 1
        text += f", in one batch with {counted(others, 'other')}" if others > 0 else ""
    return Line(
        at_us=event.at_ns // 1000,
        offset=offset_phrase(event.at_ns - at_ns),
        who=event.node,
        sign=str(type(event).__struct_config__.tag),
        text=text,
        here=event.at_ns == at_ns
        and event.node == found.get("node")
        and (index is None or getattr(event, "index", index) == index)
        and ("epoch_row" not in found or hasattr(event, "index")),
    )
