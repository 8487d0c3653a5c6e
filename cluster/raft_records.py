"""Find in a line of a log the *records*: the sets of fields that have the key ``raft``. Pure.

A logger writes fields as JSON, as ``key=value``, or as ``key: value`` like a dict of Python. It may
nest them in other fields, or quote them inside its message. Fields of an outer or an inner level,
such as those of a span, are not the record's.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from reprise.cluster.raft_events import KINDS

KEY: Final = "raft"

QUOTED: Final = r""""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'"""
_QUOTED: Final = re.compile(QUOTED)
_ESCAPE: Final = re.compile(r"""\\(["'\\nt])""")
_ESCAPED: Final = {"n": "\n", "t": "\t"}
_BRACKET: Final = re.compile(rf"{QUOTED}|(?P<opens>[\[({{])|(?P<closes>[\])}}])")
_BARE: Final = re.compile(r"(?:[^\s,;<\[\](){}]|<[^<>]*>|,(?![\s,]|[\w.]+=|$))*")
_NAME: Final = r"(?<![\w.@-])(?P<key>[\w.@-]++)"
_EQUALS: Final = re.compile(rf"\{{|{_NAME}=")
_COLON: Final = re.compile(rf"\{{|'?{_NAME}'?: (?![\w:]+: )")
_KEY_WITH_COLON: Final = re.compile(
    r"""(?<![\w.:])raft'?: ["']|[,:{] raft: \w+, \w+: |\w: [^:]*, raft: \w+\s*$"""
)
"""Prose has colons too, as in ``agent.raft: snapshot complete up to: index=300``."""
_DEPTH_MAX: Final = 8
_BRACES_MAX: Final = 100
"""Each that is never closed costs a pass over the rest of the line."""
_decode: Final = json.JSONDecoder().raw_decode


class Record(NamedTuple):
    """The `kind` is the value of ``raft``. `ambiguous` fields stand there with two values."""

    kind: str
    fields: Mapping[str, Any]
    ambiguous: tuple[str, ...] = ()


class _Pair(NamedTuple):
    key: str
    value: str | None
    follows_text: bool


def records_in(text: str, depth: int = 0) -> Iterator[Record | None]:
    """Yield the records in `text`, and None for each piece that is left of a broken one."""
    if KEY not in text or depth > _DEPTH_MAX:
        return
    has_colons = f"{KEY}=" not in text and _KEY_WITH_COLON.search(text)
    start_of_next = (_COLON if has_colons else _EQUALS).search
    pairs: list[_Pair] = []
    end = braces = 0
    is_whole = True
    while (found := start_of_next(text, end)) and braces < _BRACES_MAX:
        if found["key"]:
            follows_text = bool(text[end : found.start()].strip(" \t\n,;"))
            end = _end_of_value(text, found.end())
            value = unquoted(text[found.end() : end]) if end > found.end() else None
            pairs += [_Pair(found["key"], value, follows_text)] * is_whole
            yield from records_in(value or "", depth + 1)
            continue
        braces += 1
        try:
            decoded, end = _decode(text, found.start())
        except (ValueError, RecursionError):
            closed = _end_of_brackets(text, found.start())
            end, first = closed or found.end(), text[found.end() : found.end() + 1]
            if first == '"' and (not closed or KEY in text[found.end() : end]):
                end, is_whole = found.end(), False  # a whole object may have landed in it
                yield None
            elif closed:
                yield from records_in(text[found.end() : end - 1], depth + 1)
            elif first == "'":
                is_whole = False
                yield None
        else:
            yield from _in_json(decoded, depth)
    yield from _in_pairs(pairs)


def unquoted(text: str) -> str:
    """Return what is between the quotes of `text`, if it has any."""
    if not _QUOTED.fullmatch(text):
        return text
    return _ESCAPE.sub(lambda found: _ESCAPED.get(found[1], found[1]), text[1:-1])


def _in_json(value: object, depth: int) -> Iterator[Record | None]:
    if isinstance(value, dict):
        if isinstance(kind := value.get(KEY), str):
            yield Record(kind, value)
            if kind in KINDS:  # its message may tell the same again
                return
        value = [*value.values()]
    if isinstance(value, str):
        yield from records_in(value, depth + 1)
    elif isinstance(value, list) and depth <= _DEPTH_MAX:
        for inner in value:
            yield from _in_json(inner, depth + 1)


def _in_pairs(pairs: Sequence[_Pair]) -> Iterator[Record | None]:
    keys = [at for at, pair in enumerate(pairs) if pair.key.rpartition(".")[2] == KEY]
    known = [at for at in keys if pairs[at].value in KINDS]
    if len(known) > 1:  # the first has lost its end
        yield None
        yield _record_at(pairs[known[-1] :], 0)
    elif keys:
        yield _record_at(pairs, (known or keys)[-1])


def _record_at(pairs: Sequence[_Pair], at: int) -> Record:
    """Pairs in a message that is not quoted are no fields. Those of a span may follow the event's
    own, and those that are bound to the logger may come before them.
    """
    after_text = [position for position in range(at + 1) if pairs[position].follows_text]
    first = after_text[-1] if pairs[0].follows_text else 0
    group = pairs[at].key.removesuffix(KEY)  # as in "store.event."
    before = _values(pairs[first:at], group)
    after = _values(pairs[at + 1 :], group)
    fields = {name: values[-1] for name, values in before.items()}
    ambiguous = tuple(name for name in fields if name in after and fields[name] != after[name][0])
    fields |= {name: values[0] for name, values in after.items()}
    return Record(pairs[at].value or "", fields, ambiguous)


def _values(pairs: Sequence[_Pair], group: str) -> dict[str, list[str | None]]:
    values: defaultdict[str, list[str | None]] = defaultdict(list)
    for pair in pairs:
        if pair.key.startswith(group):
            values[pair.key.removeprefix(group)].append(pair.value)
    return values


def _end_of_value(text: str, start: int) -> int:
    """A value without quotes has spaces only in brackets, as in ``Some([1, 2])``."""
    if quoted := _QUOTED.match(text, start):
        return quoted.end()
    end = start
    while bare := _BARE.match(text, end):
        end = bare.end()
        is_struct = text[start : start + 1].isupper() and text.startswith(" { ", end)  # of Rust
        if not (is_struct or text.startswith(("[", "(", "{"), end)):
            break
        end = _end_of_brackets(text, end) or len(text)
    return end


def _end_of_brackets(text: str, start: int) -> int | None:
    depth = 0
    for found in _BRACKET.finditer(text, start):
        depth += bool(found["opens"]) - bool(found["closes"])
        if found["closes"] and not depth:
            return found.end()
    return None
