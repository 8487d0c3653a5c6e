"""Find the events of `cluster.raft_events` in the output of a store. Pure.

A logger may put text around an event. A kill may cut its line, and other output may land in the
middle of it. What is left of such a line becomes an `UnreadLine`, so that no rule takes the events
before and after it for neighbours.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from reprise.cluster.decoding import prepared
from reprise.cluster.masking.active_masks import masked_head
from reprise.cluster.raft_events import KINDS, NodeStarted, RaftEvent, UnreadLine
from reprise.cluster.raft_maps import LogMap

NO_OBJECT: Final = "it is no JSON object; check its quotes and braces, and print it in one write"
OF_A_MAP: Final = "raft_events: "
"""How the error of a line begins that a map has matched."""

_KEY: Final = b'"raft"'
_KIND: Final = re.compile(rb'"raft" ?: ?"')
_NAMED_KIND: Final = re.compile(r'"raft" ?: ?"(\w+)"')
_KNOWN_KIND: Final = re.compile(rf'"raft" ?: ?"(?:{"|".join(KINDS)})"')
_SHOWN_MAX: Final = 300
_MAPPED_MAX: Final = 4096
"""A map sees so much of a line, because its patterns may be slow on long ones."""
_decode: Final = msgspec.json.Decoder(prepared(RaftEvent)).decode

Found = RaftEvent | UnreadLine


def events_in(lines: bytes, log_map: LogMap | None = None) -> Iterator[tuple[int, Found]]:
    """Yield the events in whole `lines`, each with the offset of the end of its line. A node may
    have a `log_map` for its other lines.
    """
    end = -1
    for line in lines.split(b"\n"):
        end += len(line) + 1
        if _KIND.search(line):
            for event in _events_of(masked_head(line, len(line))):
                yield end, event
        elif log_map and (mapped := _mapped_events(line, log_map)):
            for event in mapped:
                yield end, event
        elif _is_rest_of_object(line):
            yield end, _unread(line)


def may_have_events(lines: bytes) -> bool:
    """Return whether `events_in` is worth its time. Most programs print no event."""
    return _KEY in lines


def named_kind(unread: UnreadLine) -> str:
    """Return the kind that a line claims to be of, or ``""``."""
    found = _NAMED_KIND.search(unread.line)
    return found[1] if found else ""


def without_events(output: str) -> str:
    """Return the lines of `output` that are meant for people."""
    if not _KNOWN_KIND.search(output):
        return output
    return "\n".join(
        line
        for line in output.split("\n")
        if not (line.rstrip().endswith("}") and _KNOWN_KIND.search(line))
    )


def _events_of(line: bytes) -> list[Found]:
    end = line.rfind(b"}") + 1
    text = line[line.find(b"{") : end]
    try:
        event = _decode(text)
    except (ValueError, RecursionError) as error:
        return [_unread(line, str(error))] if _is_json(text) else _after_other_text(line, end)
    return [_unread(line), event] if _KIND.search(line, end) else [event]


def _after_other_text(line: bytes, end: int) -> list[Found]:
    """Read the last object of a line that begins with the rest of another."""
    start = line.rfind(b"{", 0, end)
    try:
        event = _decode(line[start:end])
    except (ValueError, RecursionError):
        return [_unread(line)]
    # A kill cuts the last line of a process, and the next process goes on in that line.
    is_first_of_process = isinstance(event, NodeStarted)
    is_prefix = b'"' not in line[:start]  # as in "span{node=1}: "
    return [event] if is_first_of_process or is_prefix else [_unread(line), event]


def _mapped_events(line: bytes, log_map: LogMap) -> list[Found]:
    try:
        return [*log_map.events_of(masked_head(line, _MAPPED_MAX).decode(errors="replace"))]
    except msgspec.ValidationError as error:
        return [_unread(line, f"{OF_A_MAP}{error}")]


def _is_json(text: bytes) -> bool:
    try:
        msgspec.json.decode(text)
    except (ValueError, RecursionError):
        return False
    return True


def _is_rest_of_object(line: bytes) -> bool:
    return line.rstrip().endswith(b"}") and b'"' in line and b"{" not in line


def _unread(line: bytes, error: str = "") -> UnreadLine:
    shown = masked_head(line, _SHOWN_MAX).decode(errors="replace").strip()
    return UnreadLine(line=shown, error=error)
