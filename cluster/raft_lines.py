"""Find the events of `cluster.raft_events` in the output of a store. Pure.

A logger may colour an event, wrap it, and put text around it. A kill may cut its line, and other
output may land in the middle of it. What is left of such a line becomes an `UnreadLine`, so that no
rule takes the events before and after it for neighbours.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from reprise.cluster.colours import without_colours
from reprise.cluster.raft_events import KINDS, NodeStarted, RaftEvent, UnreadLine
from reprise.cluster.raft_intent import closest_kind, may_matter, resembles_event
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.raft_records import Record, records_in
from reprise.cluster.raft_values import SPELT_VALUE, event_from

NO_OBJECT: Final = "it is no JSON object; check its quotes and braces, and print it in one write"
OF_A_MAP: Final = "raft_events: "
"""How the error of a line begins that a map has matched."""
OTHER_FORM: Final = 'its form is unknown; print it as JSON or as key=value, with the key "raft"'

_KEY: Final = re.compile(
    rb"""(?m)(?:raft|Raft|RAFT)(?:[\\"']+ ?[:=]| ?=|:[^\s:]|: (?:[\\"']|\w+, |\w+\r?$))"""
)
_JSON_KIND: Final = re.compile(r'"raft" ?: ?"(?:(\w+)")?')
_ANY_FORM: Final = re.compile(
    r"""(?i)(?<![\w-])(?:raft(?:[\\"']+ ?(?::|=>?)| ?=>?) ?[\\"':]*|(?<![.:])raft:)"""
    rf"(?P<kind>{'|'.join(KINDS)})\b"
)
_FIELD_NAME: Final = re.compile(r"""\b(\w++)[\\"']* ?[:=]""")
_KNOWN_KIND: Final = re.compile(rf'"raft" ?: ?"(?:{"|".join(KINDS)})"')
_ALARM: Final = re.compile(r"(?i)\b(?:error|fatal|panic)")
_LAST_WORD: Final = re.compile(r"""[^\s"']*$""")
_SHOWN_MAX: Final = 300
_MAPPED_MAX: Final = 4096
"""A map sees so much of a line, because its patterns may be slow on long ones."""
_decode: Final = msgspec.json.Decoder(RaftEvent).decode

Found = RaftEvent | UnreadLine


def events_in(
    lines: bytes, log_map: LogMap | None = None, launches: Sequence[int] = ()
) -> Iterator[tuple[int, Found]]:
    """Yield the events in whole `lines`, each with the offset of the end of its line. A node may
    have a `log_map`. The output of a new process begins at each offset in `launches`.
    """
    end = -1
    for line in lines.split(b"\n"):
        start, end = end + 1, end + 1 + len(line)
        cuts = launches and [offset - start for offset in launches if start < offset <= end]
        events = _events_after_kill(line, max(cuts), log_map) if cuts else _events_of(line, log_map)
        for event in events:
            yield end, event


def may_have_events(lines: bytes) -> bool:
    """Return whether `events_in` is worth its time. Most programs print no event."""
    return bool(_KEY.search(without_colours(lines)))


def without_events(output: str) -> str:
    """Return the lines of `output` that are meant for people."""
    if "raft" not in output:
        return output
    return "\n".join(line for line in output.split("\n") if not _is_only_event(line))


def _is_only_event(line: str) -> bool:
    if line.rstrip().endswith("}") and _KNOWN_KIND.search(line):
        return True
    events = _events_of(line.encode(errors="replace"), None)
    is_read = bool(events) and not any(isinstance(event, UnreadLine) for event in events)
    return is_read and not _ALARM.search(line)


def _events_after_kill(line: bytes, cut: int, log_map: LogMap | None) -> list[Found]:
    """The next process goes on in the line that a kill has cut. Only JSON shows that by itself:
    ``index=12`` may be what is left of ``index=123``.
    """
    if event := _plain_event(line):
        return [event]
    lost = [_unread(line[:cut].decode(errors="replace"))] if _events_of(line[:cut], log_map) else []
    return [*lost, *_events_of(line[cut:], log_map)]


def _events_of(line: bytes, log_map: LogMap | None) -> list[Found]:
    line = without_colours(line)
    if log_map and (mapped := _mapped_events(line, log_map)):
        return mapped
    if _KEY.search(line):
        if event := _plain_event(line):
            return [event]
        if events := _logged_events(line.decode(errors="replace")):
            return events
    return [_unread(line.decode(errors="replace"))] if _is_rest_of_object(line) else []


def _plain_event(line: bytes) -> RaftEvent | None:
    """Read the commonest form, much faster than `_logged_events` would."""
    text = line[line.find(b"{") :]
    try:
        return None if SPELT_VALUE.search(text) else _decode(text)
    except (ValueError, RecursionError):
        return None


def _logged_events(line: str) -> list[Found]:
    pieces = [*records_in(line)]
    records = [record for record in pieces if record]
    events = [event for record in records if (event := _event_of(record, line))]
    if not events and (unread := (None if records else _broken_json(line)) or _in_other_form(line)):
        return [unread]
    # What stands before a start was cut by the end of an earlier process.
    has_gap = None in pieces and not (events and isinstance(events[-1], NodeStarted))
    return [*[_unread(line)] * has_gap, *dict.fromkeys(events)]


def _event_of(record: Record, line: str) -> Found | None:
    kind, names = record.kind, record.fields.keys()
    if kind not in KINDS:
        if not may_matter(kind, names):
            return None
        advice = f"; did you mean `{meant}`?" if (meant := closest_kind(kind)) else ""
        error = f"`{_shown(kind)}` is no kind of event{advice}"
    elif twice := [name for name in record.ambiguous if name in KINDS[kind].__struct_fields__]:
        error = f"it has two values for `{twice[0]}`; rename that field of the logger or the span"
    else:
        try:
            return event_from(kind, record.fields)
        except msgspec.ValidationError as wrong:
            error = str(wrong)
    is_doubtful = not resembles_event(kind, names)
    return UnreadLine(line=_shown(line), error=error, named=_shown(kind), is_doubtful=is_doubtful)


def _broken_json(line: str) -> UnreadLine | None:
    found = _JSON_KIND.search(line)
    if not found:
        return None
    is_named = found[1] in KINDS and resembles_event(found[1], _names_in(line))
    return UnreadLine(line=_shown(line), named=found[1] if is_named else "")


def _in_other_form(line: str) -> UnreadLine | None:
    """A line that names a kind and its fields must not get lost, whatever its form."""
    found = _ANY_FORM.search(line)
    if not found:
        return None
    kind, names = found["kind"].lower(), _names_in(line)
    if not resembles_event(kind, names) or names.isdisjoint(KINDS[kind].__struct_fields__):
        return None
    is_cut = line.count("{") != line.count("}")
    return UnreadLine(line=_shown(line), error="" if is_cut else OTHER_FORM, named=kind)


def _names_in(line: str) -> set[str]:
    return {name.lower() for name in _FIELD_NAME.findall(line)}


def _mapped_events(line: bytes, log_map: LogMap) -> list[Found]:
    text = line[:_MAPPED_MAX].decode(errors="replace")
    try:
        return [*log_map.events_of(text)]
    except msgspec.ValidationError as error:
        return [_unread(text, f"{OF_A_MAP}{error}")]


def _is_rest_of_object(line: bytes) -> bool:
    return line.rstrip().endswith(b"}") and b'"' in line and b"{" not in line


def _unread(line: str, error: str = "") -> UnreadLine:
    return UnreadLine(line=_shown(line), error=error)


def _shown(line: str) -> str:
    """It ends with a whole word, since a mask would not recognise half of a secret."""
    if len(line) > _SHOWN_MAX:
        line = _LAST_WORD.sub("", line[:_SHOWN_MAX])
    return line.strip()
