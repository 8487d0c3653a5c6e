"""A *log map* makes Raft events of the lines that an unchanged store logs anyway. Pure.

It has regular expressions for each kind of event, whose named groups are the event's fields. The
attribute ``raft_events`` of a service is such a table, or the name of one in `SHIPPED_MAPS`.
"""

from __future__ import annotations

import re
import reprlib
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from reprise.cluster.raft_events import KINDS, RaftEvent
from reprise.cluster.raft_values import event_from

_TERM: Final = "term"
"""Beside the kinds: a line that tells only the node's term, for later events that need one."""

_PIECE: Final = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|.", re.DOTALL)
"""Of a regular expression: an escape, a class, or any other character."""
_FLAGS: Final = re.compile(r"(?:\(\?[a-zA-Z]+\))*")
_ANY_TEXT: Final = re.compile(r"\.[*+]|\((?:\?:|\?P<\w+>)?\.[*+]\??\)")

_ETCD_OWN_END = r"\[logterm: (?P<last_term>\d+), index: (?P<last_index>\d+)"
_ETCD_SNAPSHOT = r"snapshot \[index: (?P<index>\d+), term: (?P<entry_term>\d+)\]"
_HCLOG_IS = r'(?:=|":)'
"""Between a key and its value, in text and in JSON."""

SHIPPED_MAPS: Final[Mapping[str, Mapping[str, Any]]] = {
    # The library logs a decision before the store has written it, so no vote is synced.
    "etcd": {
        "started": r"newRaft \w+ \[.*? term: (?P<term>\d+), .* "
        r"lastindex: (?P<last_index>\d+), lastterm: (?P<last_term>\d+)\]",
        "voted": [
            {
                "line": rf"\b(?P<candidate>[0-9a-f]+) {_ETCD_OWN_END}\] "
                r"sent MsgVote request to \w+ at term (?P<term>\d+)",
                "synced": False,
            },
            {
                "line": rf"{_ETCD_OWN_END}, vote: \w+\] cast MsgVote for (?P<candidate>\w+) "
                r"\[logterm: (?P<candidate_term>\d+), index: (?P<candidate_index>\d+)\] "
                r"at term (?P<term>\d+)",
                "synced": False,
            },
        ],
        "leader": r" became leader at term (?P<term>\d+)",
        "committed": [
            r"newRaft \w+ \[.*? term: (?P<term>\d+), commit: (?P<index>[1-9]\d*)",
            rf"\] fast-forwarded commit to {_ETCD_SNAPSHOT}",
            rf"\[commit: \d+\] restored {_ETCD_SNAPSHOT}",
        ],
        "snapshot": r'saved snapshot(?: at index |","snapshot-index":)(?P<index>\d+)',
        "installed": r"\[commit: \d+\] restored snapshot \[index: (?P<index>\d+)",
    },
    "hashicorp": {
        "started": rf"initial configuration.*\bindex{_HCLOG_IS}",
        # Older releases name the term only when the election begins.
        _TERM: rf"entering candidate state.*\bterm{_HCLOG_IS}(?P<term>\d+)",
        "leader": rf"election won\b(?:.*\bterm{_HCLOG_IS}(?P<term>\d+))?",
        "snapshot": rf"snapshot complete up to.*\bindex{_HCLOG_IS}(?P<index>\d+)",
        "installed": r"Installed remote snapshot",
    },
}


class _Pattern(NamedTuple):
    kind: str
    line: re.Pattern[str]
    constants: Mapping[str, Any]


class LogMap:
    """The map of one node, which remembers that node's term."""

    def __init__(self, described: str | Mapping[str, Any]) -> None:
        """Raises ValueError with what is wrong in the value of ``raft_events``."""
        self._patterns = [*_patterns_of(described)]
        self._term: str | None = None
        self.has_matched = False
        """Whether the pattern of an event has."""

    def __bool__(self) -> bool:
        return bool(self._patterns)

    def events_of(self, line: str) -> Iterator[RaftEvent]:
        """Yield the events of a line. Raises msgspec.ValidationError for a field that is wrong."""
        for kind, pattern, constants in self._patterns:
            if found := pattern.search(line):
                groups = {name: text for name, text in found.groupdict().items() if text}
                if kind == _TERM:
                    self._term = groups.get(_TERM)
                    continue
                known = {_TERM: self._term} if _TERM in _required(kind) and self._term else {}
                self.has_matched = True
                yield event_from(kind, {**known, **constants, **groups})


def _patterns_of(described: str | Mapping[str, Any]) -> Iterator[_Pattern]:
    if isinstance(described, str):
        if described and described not in SHIPPED_MAPS:
            allowed = ", ".join(SHIPPED_MAPS)
            raise ValueError(f"{described!r} is unknown; allowed: {allowed}, or a table")
        described = SHIPPED_MAPS.get(described, {})
    for kind, entries in described.items():
        if kind not in (*KINDS, _TERM):
            raise ValueError(f"{kind!r} is no kind of event; allowed: {', '.join([*KINDS, _TERM])}")
        for entry in entries if isinstance(entries, list | tuple) else [entries]:
            pattern = _pattern_of(kind, entry)
            _check_fields(pattern, has_terms=_TERM in described)
            _check_constants(pattern)
            yield pattern


def _pattern_of(kind: str, entry: object) -> _Pattern:
    constants = dict(entry) if isinstance(entry, Mapping) else {"line": entry}
    line = constants.pop("line", None)
    if not isinstance(line, str):
        raise ValueError(f"{kind} needs a regular expression, or a table that has one as `line`")  # noqa: TRY004 - as for every attribute
    try:
        return _Pattern(kind, re.compile(_anchored(re.compile(line).pattern)), constants)
    except (re.error, RecursionError, OverflowError) as error:
        raise ValueError(
            f"{kind}: {reprlib.repr(line)} is no regular expression: {error}"
        ) from None


def _anchored(pattern: str) -> str:
    """Return `pattern` with ``^`` before each alternative that begins with ``.*``. That matches the
    same, but is not tried again from each character of a line.
    """
    flags = _FLAGS.match(pattern)
    starts, depth = [flags.end() if flags else 0], 0
    for piece in _PIECE.finditer(pattern):
        depth += (piece[0] == "(") - (piece[0] == ")")
        if piece[0] == "|" and not depth:
            starts.append(piece.end())
    for start in reversed(starts):
        if _ANY_TEXT.match(pattern, start):
            pattern = f"{pattern[:start]}^{pattern[start:]}"
    return pattern


def _check_fields(pattern: _Pattern, *, has_terms: bool) -> None:
    kind, given = pattern.kind, {*pattern.line.groupindex, *pattern.constants}
    fields = (_TERM,) if kind == _TERM else KINDS[kind].__struct_fields__
    for name in sorted(given.difference(fields)):
        raise ValueError(f"{kind} has no field {name!r}; allowed: {', '.join(fields)}")
    required = {_TERM} if kind == _TERM else _required(kind) - ({_TERM} if has_terms else set())
    for name in sorted(required - given):
        raise ValueError(f"{kind} needs the field {name}, as in (?P<{name}>\\d+)")


def _check_constants(pattern: _Pattern) -> None:
    for field in msgspec.structs.fields(KINDS[pattern.kind]) if pattern.kind in KINDS else ():
        if field.name in pattern.constants:
            try:
                msgspec.convert(pattern.constants[field.name], field.type, strict=False)
            except msgspec.ValidationError as error:
                raise ValueError(f"{pattern.kind}: {field.name} is wrong: {error}") from None


def _required(kind: str) -> set[str]:
    return {field.name for field in msgspec.structs.fields(KINDS[kind]) if field.required}
