"""Judge the Raft events in the logs of a run without crashes, for ``reprise lint``. Pure.

An event that cannot be read is a *problem*. What a store leaves out gets *advice*.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from typing import Any, Final

import msgspec

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.raft_events import KINDS, RaftEvent, UnreadLine, kind_of
from reprise.cluster.raft_lines import NO_OBJECT, OF_A_MAP, Found, named_kind
from reprise.commands.campaign.systems.event_uses import ITSELF, RARE_KINDS, RULES, rules_of

_ANY_KIND: Final = "|".join(KINDS).encode()
_DISGUISES: Final = {
    re.compile(rb'\\"raft\\+" ?: ?\\+"(%b)\\' % _ANY_KIND): (
        "is escaped inside another string; print it directly, or make its fields those of the "
        "logger's own object"
    ),
    re.compile(rb"'raft' ?: ?'(%b)'" % _ANY_KIND): "has single quotes; print it as JSON",
}
"""Events in which the reader sees none."""
_CLOSE: Final = 0.75
"""How similar a misspelt name is to the real one. `time` and `term` are not."""
_SHOWN_MAX: Final = 300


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
    events: list[tuple[RaftEvent, bytes]] = []
    unread: list[UnreadLine] = []
    disguised: list[tuple[str, str, str]] = []
    for log, found in logs:
        disguised += _disguised(log)
        for end, event in found:
            if isinstance(event, UnreadLine):
                unread.append(event)
            else:
                events.append((event, _line_at(log, end - 1)))
    counts = Counter(kind_of(event) for event, _ in events)
    # Other programs may have a field ``raft`` in their logs too.
    is_meant = any(
        _closest(named_kind(line), KINDS) or line.error.startswith(OF_A_MAP) for line in unread
    )
    if not (events or disguised or is_meant):
        return EventLint()
    wrong = [
        *((_why_unread(line), line.line) for line in unread if line.error or named_kind(line)),
        *((f"`{kind}` {why}", line) for kind, why, line in disguised if kind not in counts),
    ]
    firsts, times = dict(reversed(wrong)), Counter(what for what, _ in wrong)
    tried = {_closest(named_kind(line), KINDS) for line in unread}
    tried |= {kind for kind, _, _ in disguised}
    return EventLint(
        seen={kind: counts[kind] for kind in KINDS if kind in counts},
        problems=[EventProblem(what, firsts[what], count) for what, count in times.items()],
        advice=[*_misspelt_fields(events), *_missing([event for event, _ in events], tried)],
    )


def _line_at(log: bytes, offset: int) -> bytes:
    return log[log.rfind(b"\n", 0, offset) + 1 : max(log.find(b"\n", offset), 0) or len(log)]


def _disguised(log: bytes) -> Iterator[tuple[str, str, str]]:
    """Yield the kind, the reason and the line of each."""
    for pattern, why in _DISGUISES.items():
        for match in pattern.finditer(log):
            line = masked(_line_at(log, match.start()).decode(errors="replace"))
            yield match[1].decode(), why, line.strip()[:_SHOWN_MAX]


def _closest(name: str, names: Collection[str]) -> str:
    return "".join(get_close_matches(name.lower(), names, 1, _CLOSE))


def _why_unread(line: UnreadLine) -> str:
    kind = named_kind(line)
    if kind and kind not in KINDS:
        meant = _closest(kind, KINDS)
        return f"`{kind}` is no kind of event" + (f"; did you mean `{meant}`?" if meant else "")
    return f"{f'`{kind}`' if kind else 'an event'} cannot be read: {line.error or NO_OBJECT}"


def _fields_in(line: bytes) -> tuple[str, ...]:
    try:
        fields: Any = msgspec.json.decode(line[line.find(b"{") : line.rfind(b"}") + 1])
    except ValueError:  # such as a line with braces in its prefix
        return ()
    return tuple(fields)


def _misspelt_fields(events: Iterable[tuple[RaftEvent, bytes]]) -> list[str]:
    """A logger adds fields of its own, so only those count that are close to an absent one."""
    advice = []
    for kind, names in dict.fromkeys((kind_of(event), _fields_in(line)) for event, line in events):
        known = KINDS[kind].__struct_fields__
        absent = [name for name in known if name not in names]
        advice += [
            f"`{name}` in `{kind}` is ignored; did you mean `{meant}`?"
            for name in names
            if name not in known and (meant := _closest(name, absent))
        ]
    return [*dict.fromkeys(advice)]


def _missing(events: Iterable[RaftEvent], tried: Collection[str]) -> Iterator[str]:
    """Yield what each kind and field would add. Kinds that the store has `tried` to print have a
    problem instead.
    """
    given: defaultdict[str, set[str]] = defaultdict(set)
    for event in events:
        given[kind_of(event)].update(msgspec.to_builtins(event), [ITSELF])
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
