"""The logs of the nodes for the page of a run: merged by time, with faults and findings between.

Of a long log the page has the parts around the moments of the findings, its beginning and its end.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from reprise.cluster.trace import Event, HitPoint, Started, Stopped, effective_ns
from reprise.harness.checkers.invariant_names import named_finding
from reprise.reports.byte_text import line_text
from reprise.reports.element.steps import LOG
from reprise.reports.finding_faults import with_both_ends
from reprise.reports.findings import Card
from reprise.reports.node_log import NodeLog, Piece, ReadLimit
from reprise.reports.wording import counted, event_phrase

ROOM: Final = ReadLimit(lines=3000, size=1 << 19)
"""For all logs of a run with findings; other runs have a quarter. Escaped, a byte may take five."""
_MOMENTS_MAX: Final = 24
_EVENTS_MAX: Final = 300


class LogRow(msgspec.Struct, frozen=True):
    """`kind` is ``line``, ``gap`` (what is left out), ``event`` or ``finding``."""

    at_us: int
    who: str
    kind: str
    text: str


class PageLogs(msgspec.Struct, frozen=True):
    """The `merged` logs, and by node those whose times were not recorded."""

    merged: list[LogRow]
    unmerged: dict[str, list[LogRow]]


class LogPosition(NamedTuple):
    """Where the line of a finding stands."""

    log: NodeLog
    offset: int


def logged_lines(
    evidence: Sequence[Mapping[str, Any]], logs: Sequence[NodeLog]
) -> dict[str, LogPosition]:
    """Return the positions of the lines that findings quote, by the messages of these findings."""
    positions: dict[str, LogPosition] = {}
    for log in logs:
        prefix = f"{log.node} logged: "
        whats = {
            str(finding.get("logged") or what.removeprefix(prefix)): what
            for finding in evidence
            if (what := str(finding.get("what"))).startswith(prefix)
        }
        if log.times is not None:
            found = log.find([*whats]).items()
            positions |= {named_finding(whats[line]): LogPosition(log, at) for line, at in found}
    return positions


def with_time_of_line(
    found: Mapping[str, Any], positions: Mapping[str, LogPosition]
) -> Mapping[str, Any]:
    """Give a finding about a line the time of that line: its checker knows only when the process
    has ended.
    """
    position = positions.get(named_finding(str(found.get("what")))) if positions else None
    return (
        {**found, "time_ns": max(0, position.log.time_of(position.offset))} if position else found
    )


def merged_logs(
    logs: Sequence[NodeLog],
    cards: Sequence[Card],
    trace: Sequence[Event],
    positions: Mapping[str, LogPosition],
) -> PageLogs:
    """Return the rows of `logs`; `positions` are those of `logged_lines`."""
    room = ROOM.part(max(1, len(logs)) * (1 if cards else 4))
    timed = [log for log in logs if log.times is not None]
    rows: list[LogRow] = []
    for log in timed:
        # One write may hold many lines, so a time does not tell the position of a quoted one.
        quoted = {
            positions[card.what].offset: card
            for card in cards
            if card.what in positions and positions[card.what].log is log
        }
        offsets = [log.offset_at(at_us * 1000 + 999) for at_us in _moments_us(cards)]
        rows += _rows(log, _pieces(log, [*quoted, *offsets], room), quoted)
    findings = [
        _finding(card, card.at_us)
        for card in cards
        if card.at_us >= 0 and card.what not in positions
    ]
    others = [*_events(cards, trace), *findings] if rows else []
    return PageLogs(
        merged=sorted([*rows, *others], key=lambda row: row.at_us),
        unmerged={
            log.node: [*_rows(log, _pieces(log, [], room), {})] for log in logs if not log.times
        },
    )


def _moments_us(cards: Sequence[Card]) -> list[int]:
    """Return the times of the findings, and then those of what led to the first."""
    moments_us = [card.at_us for card in cards if card.at_us >= 0]
    moments_us += [line.at_us for card in cards[:1] for line in card.lines]
    return [*dict.fromkeys(moments_us)][:_MOMENTS_MAX]


def _pieces(log: NodeLog, offsets: Sequence[int], room: ReadLimit) -> list[Piece]:
    """Return the whole log, or its parts around `offsets`; the first has half of the `room`."""
    if pieces := log.whole(room):
        return pieces
    first, *others = dict.fromkeys([*offsets, log.size, 0])
    for offset in (first, *others):
        side = room.part(4 if offset == first else 4 * len(others))
        pieces += log.before(offset, side) + log.after(offset, side)
    return sorted(pieces)


def _rows(log: NodeLog, pieces: Sequence[Piece], quoted: Mapping[int, Card]) -> Iterator[LogRow]:
    """Yield the rows of one log; a finding follows the line that it has `quoted`."""

    def row(offset: int, kind: str, text: str) -> LogRow:
        return LogRow(log.time_of(offset) // 1000 if log.times else 0, log.node, kind, text)

    shown = 0
    for offset, data in [*pieces, Piece(log.size, b"")]:
        if offset > shown:
            left_out = counted(offset - shown, "byte")
            yield row(shown, "gap", f"left out: {left_out} of nodes/{log.node}/node.log")
        start, shown = max(offset, shown), max(shown, offset + len(data))  # parts may overlap
        if start < shown:
            yield (line := row(start, "line", line_text(data[start - offset :])))
            yield from (_finding(quoted[at], line.at_us) for at in quoted if start <= at < shown)


def _finding(card: Card, at_us: int) -> LogRow:
    return LogRow(at_us, f"finding {card.number}", "finding", card.what)


def _events(cards: Sequence[Card], trace: Sequence[Event]) -> list[LogRow]:
    """Return the rows of faults and starts, and of what led to the first finding."""
    lines = [line for card in cards[:1] for line in card.lines if line.sign != LOG]
    on_cards = {(line.at_us, line.who) for line in lines}
    phrases = with_both_ends(trace, trace)
    events = [
        event
        for event in trace
        if id(event) in phrases
        or isinstance(event, HitPoint | Stopped)
        or (isinstance(event, Started) and event.incarnation > 1)
        if (effective_ns(event) // 1000, event.node) not in on_cards
    ]
    at_us = cards[0].at_us if cards else 0
    events.sort(key=lambda event: abs(event.at_ns // 1000 - at_us))
    nearest = sorted(events[:_EVENTS_MAX], key=effective_ns)
    return [
        LogRow(0, "", "event", "the run begins"),
        *(
            LogRow(
                effective_ns(event) // 1000,
                event.node,
                "event",
                phrases.get(id(event)) or event_phrase(event),
            )
            for event in nearest
        ),
        *(LogRow(line.at_us, line.who, "event", line.text) for line in lines),
    ]
