"""Judge the Raft events in the logs of a run without crashes, for ``reprise lint``. Pure.

An event that cannot be read is a *problem*. What a store leaves out gets *advice*.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from typing import Final

import msgspec

from reprise.cluster.colours import without_colours
from reprise.cluster.raft_events import KINDS, RaftEvent, UnreadLine, kind_of
from reprise.cluster.raft_intent import closest_kind, malformed_among
from reprise.cluster.raft_lines import NO_OBJECT, Found
from reprise.cluster.raft_records import records_in
from reprise.commands.campaign.systems.event_uses import ITSELF, RARE_KINDS, RULES, rules_of

_CLOSE: Final = 0.75
"""How similar a misspelt name is to the real one. `time` and `term` are not."""

_Printed = Collection[tuple[str, tuple[str, ...]]]
"""Each kind with the names of the fields in a line of it, also of those that are null."""


class EventProblem(msgspec.Struct, frozen=True):
    """`what` is wrong with so many `lines`, of which this is the first `line`."""

    what: str
    line: str = ""
    lines: int = 0


class EventLint(msgspec.Struct, frozen=True):
    """How many events of each kind were `seen`, and what is wrong or missing."""

    seen: dict[str, int] = {}
    problems: list[EventProblem] = []
    advice: list[str] = []


def judge_events(logs: Iterable[tuple[bytes, Iterable[tuple[int, Found]]]]) -> EventLint:
    """Return the verdict on `logs`, each with what `cluster.raft_lines.events_in` has found."""
    bodies: list[Found] = []
    names: dict[tuple[str, tuple[str, ...]], None] = {}
    for log, found in logs:
        for end, body in found:
            bodies.append(body)
            if not isinstance(body, UnreadLine):
                names[kind_of(body), _fields_in(_line_at(log, end - 1), kind_of(body))] = None
    events = [body for body in bodies if not isinstance(body, UnreadLine)]
    malformed = {*malformed_among(bodies, processes=0)}
    unread = [
        body
        for at, body in enumerate(bodies)
        # No kill has cut a line, so a broken one was printed in parts.
        if isinstance(body, UnreadLine) and (at in malformed or (body.named and not body.error))
    ]
    if not (events or unread):
        return EventLint()
    counts = Counter(map(kind_of, events))
    wrong = [(_why_unread(line), line.line) for line in unread]
    firsts, times = dict(reversed(wrong)), Counter(what for what, _ in wrong)
    tried = {closest_kind(line.named) for line in unread}
    return EventLint(
        seen={kind: counts[kind] for kind in KINDS if kind in counts},
        problems=[EventProblem(what, firsts[what], count) for what, count in times.items()],
        advice=[*_misspelt_fields(names), *_missing(events, names, tried)],
    )


def _line_at(log: bytes, offset: int) -> bytes:
    return log[log.rfind(b"\n", 0, offset) + 1 : max(log.find(b"\n", offset), 0) or len(log)]


def _why_unread(line: UnreadLine) -> str:
    if line.named and line.named not in KINDS:
        return line.error
    what = f"`{line.named}`" if line.named else "an event"
    return f"{what} cannot be read: {line.error or NO_OBJECT}"


def _fields_in(line: bytes, kind: str) -> tuple[str, ...]:
    records = records_in(without_colours(line).decode(errors="replace"))
    return next((tuple(each.fields) for each in records if each and each.kind == kind), ())


def _misspelt_fields(printed: _Printed) -> list[str]:
    """A logger adds fields of its own, so only those count that are close to an absent one."""
    advice = []
    for kind, names in printed:
        known = KINDS[kind].__struct_fields__
        absent = [name for name in known if name not in names]
        advice += [
            f"`{name}` in `{kind}` is ignored; did you mean `{meant[0]}`?"
            for name in names
            if name not in known and (meant := get_close_matches(name.lower(), absent, 1, _CLOSE))
        ]
    return [*dict.fromkeys(advice)]


def _missing(
    events: Iterable[RaftEvent], printed: _Printed, tried: Collection[str]
) -> Iterator[str]:
    """Yield what each kind and field would add. Kinds that the store has `tried` to print have a
    problem instead.
    """
    given: defaultdict[str, set[str]] = defaultdict(set)
    for event in events:
        given[kind_of(event)].update(msgspec.to_builtins(event), [ITSELF])
    for kind, names in printed:
        given[kind].update(names)
    for kind, uses in RULES.items():
        if kind in given:
            by_rules: defaultdict[tuple[str, ...], list[str]] = defaultdict(list)
            for field in [field for field in uses if field not in given[kind]]:
                by_rules[uses[field]].append(f"`{field}`")
            for rules, fields in by_rules.items():
                yield f"{', '.join(fields)} in `{kind}` would add to: {', '.join(rules)}"
        elif kind not in tried:
            served = ", ".join(rules_of(kind))
            if lack := RARE_KINDS.get(kind):
                yield f"`{kind}` was not seen, perhaps for lack of {lack}; it is for: {served}"
            else:
                yield f"`{kind}` is missing, and would add to: {served}"
