"""Make an event of fields whose values a logger or a log map has turned into text. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, get_args

import msgspec

from reprise.cluster.raft_events import KINDS, RaftEvent
from reprise.cluster.raft_records import QUOTED, unquoted

_NOTHING: Final = ("None", "null", "<nil>")
_SOME: Final = re.compile(r"Some\((.*)\)")
SPELT_VALUE: Final = re.compile(rf'"(?:Some\(|(?:{"|".join(_NOTHING)})")'.encode())
"""Finds the strings in JSON that do not stand for themselves."""

_LISTS: Final = ("by", "voters")
_NAMES_AND_HASHES: Final = ("group", "vote", "candidate", "state", "hash")
_ELEMENT: Final = re.compile(rf"{QUOTED}|[^\s,]+")
_MAY_BE_NOTHING: Final = {
    kind: {field.name for field in msgspec.structs.fields(of) if type(None) in get_args(field.type)}
    for kind, of in KINDS.items()
}
_WITH_DEFAULT: Final = ("group", "synced", *_LISTS)


def event_from(kind: str, fields: Mapping[str, Any]) -> RaftEvent:
    """Return the event of this `kind`. Raises msgspec.ValidationError for a field that is wrong."""
    values = {}
    for name in KINDS[kind].__struct_fields__:
        if name in fields:
            value = _value_of(name, fields[name], may_be_nothing=name in _MAY_BE_NOTHING[kind])
            if value is not None or name not in _WITH_DEFAULT:
                values[name] = value
    return msgspec.convert(values, KINDS[kind], strict=False)


def _value_of(name: str, value: object, *, may_be_nothing: bool) -> object:
    if isinstance(value, str) and (some := _SOME.fullmatch(value)):
        value = unquoted(some[1])
    elif value in _NOTHING:
        return None
    if name in _LISTS and isinstance(value, str):
        elements = value[1:-1] if value.startswith(("[", "{", "(")) else value
        return [*map(unquoted, _ELEMENT.findall(elements))]
    is_before_first = value in (-1, "-1") and name not in _NAMES_AND_HASHES  # as Ratis says it
    return None if is_before_first and may_be_nothing else value
