"""Splits a line in the log of a program under test into its level and its message, so that errors
can be recognised and compared between runs. Pure.

It reads JSON, logfmt, and text after a prefix of times, ids, levels and places in the source.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import NamedTuple

_SPELLINGS = {
    "panic": "panic dpanic",
    "fatal": "fatal ftl f c critical crit emerg",
    "error": "error err erro e severe",
    "warning": "warning warn wrn w",
    "info": "info inf i n note notice log debug dbg d trace trc * - .",
}
_LEVELS = {word: level for level, words in _SPELLINGS.items() for word in words.split()}
_LEVEL = "|".join(word for word in _LEVELS if len(word) > 1)

_DECORATION = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|[\x00-\x08\x0e-\x1f\x7f]")
_TIME = r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d| UTC| GMT| [A-Z]{1,2}[SDE]T\b)?"
_BRACKETS = r"\[(?:[^\[\]]|\[[^\[\]]*\])*\]"
_PREFIXES = [
    re.compile(rf"(?:{pattern})(?:\s+[-|](?=\s))?:?\s*")
    for pattern in (
        rf"\d+:[A-Z] \d+ \w+ \d+ {_TIME} (?P<level>[-.*#])",  # Redis
        rf"(?P<level>[IWEF])\d{{4,8}} {_TIME} +\d+ \S+\]",  # glog
        rf"(?:\d+[-/.]\d+[-/.]\d+[-T ]|(?:[A-Z][a-z]{{2}} +){{1,2}}\d+ )?{_TIME}|\d{{10}}[\d.]*\s",
        rf"[\[<] ?(?P<level>(?i:{_LEVEL})|[DIWEF]) ?[\]>]",
        rf"(?P<level>{_LEVEL.upper()})(?=[\s:])|==\d+==",
        rf"\d+(?= \[(?i:{_LEVEL})\])",  # the number of a thread
        r"(?P<level>[DINWEC])(?= \| )",
        rf"(?:{_BRACKETS}|[\w.]+ -)(?= (?:{_LEVEL.upper()}) )",  # a thread or a logger
        r"(?P<level>(?i:fatal|warning|warn|info|debug))(?=[:\t])",
        r"(?P<level>panic|error)(?=\t)",
        rf"(?!\[Errno)(?=[^\]]*\d){_BRACKETS}(?=.)",
    )
]
_LOGGER = r"\w+(?:\.[\w$]+)+(?= - )"
_CONTEXT = re.compile(
    rf"(?:{_BRACKETS}|[\w/.-]+\.\w+:\d+(?=:?\s)|{_LOGGER})(?:\s+-(?=\s))?:?\s*(?=.)"
)
"""A thread, a logger or a place in the source: part of the prefix only after a time or a level."""
_PAIR = re.compile(r"(?<!\S)([\w.@-]+)=(?:\"((?:[^\"\\]|\\.)*)\"|(\S*))")
_LEVEL_KEYS = ("level", "lvl", "severity", "levelname", "error_severity", "s")
_MESSAGE_KEYS = ("msg", "message", "event", "error", "err", "errmsg", "exception", "reason")
_NESTING_MAX = 3


class LogRecord(NamedTuple):
    """A line of a log. `level` is a key of `_SPELLINGS`, or empty if the line has none."""

    level: str
    message: str


def plain_text(line: str) -> str:
    """Return `line` without colours and control characters."""
    return _DECORATION.sub("", line)


def read_record(line: str) -> LogRecord:
    """Return the level and the message of `line`. Of its fields, only errors are in the message."""
    level, rest = "", line
    while prefix := _prefix(rest, is_first=rest == line):
        level = level or _LEVELS.get((prefix.groupdict().get("level") or "").lower(), "")
        rest = rest[prefix.end() :]
    fields = _fields(rest)
    for key in _LEVEL_KEYS:
        level = level or _LEVELS.get(str(fields.get(key)).lower(), "")
    return LogRecord(level, _message(fields) or rest)


def fields_of(line: str) -> dict[str, object]:
    """Return the fields of a line of JSON or logfmt that has a message; otherwise none."""
    fields = _fields(line)
    return fields if _message(fields) else {}


def _prefix(text: str, *, is_first: bool) -> re.Match[str] | None:
    patterns = _PREFIXES if is_first else [*_PREFIXES, _CONTEXT]
    return next(filter(None, (pattern.match(text) for pattern in patterns)), None)


def _fields(text: str) -> dict[str, object]:
    if _PAIR.match(text) and not _PAIR.sub("", text).strip():
        return {key: quoted or bare for key, quoted, bare in _PAIR.findall(text)}
    if not text.startswith("{"):
        return {}
    try:
        fields = json.loads(text)
    except (ValueError, RecursionError):  # a long line was cut short
        fields = dict(re.findall(r"\"(@?\w+)\": ?\"((?:[^\"\\]|\\.)*)", text))
    return {key.lstrip("@").lower(): value for key, value in fields.items()}


def _message(fields: Mapping[str, object], depth: int = 0) -> str:
    texts = [text for key in _MESSAGE_KEYS if isinstance(text := fields.get(key), str)]
    if depth < _NESTING_MAX:
        texts += [
            _message(value, depth + 1) for value in fields.values() if isinstance(value, dict)
        ]
    return ": ".join(filter(None, (plain_text(text).strip() for text in texts)))
