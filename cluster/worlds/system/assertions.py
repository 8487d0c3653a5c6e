"""Decode what a program reports through the assertions of Antithesis's SDKs. Pure.

An SDK writes a line of JSON when an assertion is declared, first true, and first false. Other lines
are events of the program. `cluster.worlds.assertion_writes` says how the writes are recorded.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from reprise.cluster.masking.active_masks import cut_to, masked_head
from reprise.cluster.trace import Asserted, AssertionsUnread
from reprise.cluster.worlds.assertion_writes import AssertionWrite

_SHOWN_MAX = 300
_KEY = "antithesis_assert"
_UNREADABLE = (ValueError, LookupError, TypeError, RecursionError)


def events_of(
    writes: Iterable[AssertionWrite], node: str, incarnation: int, start_ns: int
) -> Iterator[Asserted | AssertionsUnread]:
    """Yield each outcome of each assertion once, and then what could not be read.

    `writes` are all of one incarnation. The run began at `start_ns`; what came before has time 0.
    """
    seen: set[tuple[str, str, str]] = set()
    unread: Counter[bool] = Counter()
    first: dict[bool, dict[str, Any]] = {}
    for at_ns, line, is_torn in _lines(writes):
        common: dict[str, Any] = {
            "at_ns": max(0, at_ns - start_ns),
            "node": node,
            "incarnation": incarnation,
        }
        try:
            fields = _assertion(line)
        except _UNREADABLE:
            unread[is_torn] += 1
            first.setdefault(is_torn, {**common, "line": repr(masked_head(line, _SHOWN_MAX))[1:]})
            continue
        if fields and (key := (fields["message"], fields["rule"], fields["outcome"])) not in seen:
            seen.add(key)
            yield Asserted(**common, **fields)
    for is_torn, count in unread.items():
        yield AssertionsUnread(**first[is_torn], count=count, torn=is_torn)


def complete_setup(writes: Iterable[AssertionWrite]) -> bool:
    """Return whether `writes` say that the system is ready for test commands."""
    for _, line, _ in _lines(writes):
        with suppress(*_UNREADABLE):
            if json.loads(line)["antithesis_setup"]["status"] == "complete":
                return True
    return False


def _lines(writes: Iterable[AssertionWrite]) -> Iterator[tuple[int, bytes, bool]]:
    """Yield the time at which each line began, the line, and whether it lacks its end.

    Some SDKs write a line in many pieces, so those of each thread are put together apart.
    """
    begun: dict[int, tuple[int, bytearray]] = {}
    for write in writes:
        *ends, rest = write.data.split(b"\n")
        for end in ends:
            at_ns, start = begun.pop(write.thread, (write.at_ns, bytearray()))
            line = bytes(start + end)
            if begun and not _is_readable(line):
                # Threads that share a buffer end each other's lines.
                for other in begun:
                    if _is_readable(joined := bytes(begun[other][1] + line)):
                        at_ns, line = begun.pop(other)[0], joined
                        break
            yield at_ns, line, False
        if rest:
            begun.setdefault(write.thread, (write.at_ns, bytearray()))[1].extend(rest)
    for at_ns, start in begun.values():
        yield at_ns, bytes(start), True


def _is_readable(line: bytes) -> bool:
    try:
        _assertion(line)
    except _UNREADABLE:
        return False
    return True


def _assertion(line: bytes) -> dict[str, Any] | None:
    """Return the fields of `Asserted`, or None for another line. Raises one of `_UNREADABLE`.

    Python's SDK passes on what it gets: NaN, lone surrogates, a condition of any type.
    """
    text = line.decode("utf-8-sig", errors="replace").strip()
    found = json.loads(text, strict=False) if text else None
    if not isinstance(found, dict) or _KEY not in found:
        return None
    assertion = {"hit": True, **found[_KEY]}
    location, details, source_line = assertion.get("location"), assertion.get("details"), ""
    if isinstance(location, dict) and location.get("file"):
        source_line = f"{location['file']}:{location.get('begin_line') or 0}"
    shown = json.dumps(details, ensure_ascii=False, separators=(",", ":")) if details else ""
    return {
        "message": _legible(assertion["message"]),
        "rule": _rule(assertion),
        "outcome": "declared"
        if not assertion["hit"]
        else "true"
        if assertion["condition"]
        else "false",
        "place": _legible(source_line),
        "details": _legible(cut_to(shown, _SHOWN_MAX)),
    }


def _rule(assertion: dict[str, Any]) -> str:
    match assertion["assert_type"]:
        case "reachability":
            return "reachable" if assertion["must_hit"] else "unreachable"
        case "always":
            return "always" if assertion.get("must_hit", True) else "always-or-unreachable"
        case "sometimes":
            return "sometimes"
    raise ValueError("the type of the assertion is unknown")


def _legible(value: object) -> str:
    return str(value).encode(errors="backslashreplace").decode()
