"""Read what a program reports through the assertions of Antithesis's SDKs.

An SDK writes a line of JSON when an assertion is declared, first true, and first false. Some empty
their file at each start, so every process of a node gets an empty one, which is read at its end.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import msgspec

from cluster.trace import Asserted

VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
FILE = "assertions.jsonl"
"""In the node's folder, which no power loss reaches."""

_DETAILS_MAX = 300


class _Location(msgspec.Struct, frozen=True):
    file: str | None = None
    begin_line: int | None = None


class _Assertion(msgspec.Struct, frozen=True):
    message: str
    assert_type: str
    condition: bool
    hit: bool
    must_hit: bool
    location: _Location | None = None
    details: Any = None


class _Line(msgspec.Struct, frozen=True):
    antithesis_assert: _Assertion


def make_empty(path: Path) -> None:
    """Create the file of a process, which may run as any user."""
    path.write_bytes(b"")
    path.chmod(0o666)


def take(path: Path, node: str, incarnation: int, at_ns: int) -> list[Asserted]:
    """Return the assertions in the file of a process that has ended, and remove the file."""
    try:
        with path.open("rb") as file:
            found = [*dict.fromkeys(asserted(file, node, incarnation, at_ns))]
    except FileNotFoundError:
        return []
    path.unlink()
    return found


def asserted(lines: Iterable[bytes], node: str, incarnation: int, at_ns: int) -> Iterator[Asserted]:
    """Yield the assertions among `lines`; others are events of the program, or cut by a kill."""
    for line in lines:
        try:
            one = msgspec.json.decode(line.decode(errors="replace"), type=_Line).antithesis_assert
        except (msgspec.DecodeError, RecursionError):
            continue
        place = one.location or _Location()
        yield Asserted(
            at_ns=at_ns,
            node=node,
            incarnation=incarnation,
            message=one.message,
            rule=_rule(one),
            outcome="declared" if not one.hit else "true" if one.condition else "false",
            place=f"{place.file}:{place.begin_line or 0}" if place.file else "",
            details=msgspec.json.encode(one.details).decode()[:_DETAILS_MAX] if one.details else "",
        )


def _rule(one: _Assertion) -> str:
    if one.assert_type == "reachability":
        return "reachable" if one.must_hit else "unreachable"
    if one.assert_type == "always" and not one.must_hit:
        return "always-or-unreachable"
    return one.assert_type
