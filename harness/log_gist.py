"""A long or structured line of a log, cut down to its message and its reason. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from cluster.log_record import is_structured, read_record
from cluster.telling_line import MESSAGE_MAX, tells_of_trouble

_LINE_MAX: Final = 20_000
_CLAUSE: Final = re.compile(r"(?:[^,;:{}()\[\]#\\]|:(?!\s))+")
_SETTING: Final = re.compile(r"""["']?([\w.-]+)["']?\s*(?:=>|=)\s*(.*)""")
_REASON_KEY: Final = re.compile(r"(?i)err(or)?|reason|cause")
_AFTER_TROUBLE: Final = 2
"""What has failed, and why, follow a word such as ``failed_to_start_child``."""
_CLAUSE_MAX: Final = MESSAGE_MAX // 2
_GAP: Final = " ... "


def gist(line: str) -> str:
    """Return `line` as people should see it. A short one of plain text stays as it is."""
    if len(line) <= MESSAGE_MAX and not is_structured(line):
        return line
    return reason_in(read_record(line[:_LINE_MAX]).message or line)


def reason_in(message: str) -> str:
    """Return a long `message` without its settings and repetitions, and with its reason."""
    if len(message) <= MESSAGE_MAX:
        return message
    clauses = [one.strip() for one in _CLAUSE.findall(message[:_LINE_MAX])]
    clauses = [*dict.fromkeys(_cut(one) for one in clauses if one and not _is_setting(one))]
    kept: set[int] = set()
    for place in _by_importance(clauses):
        if len(_joined(clauses, kept | {place})) <= MESSAGE_MAX:
            kept.add(place)
    return _joined(clauses, kept) or _cut(message)


def _is_setting(clause: str) -> bool:
    if (setting := _SETTING.fullmatch(clause)) is None:
        return False
    return not (_REASON_KEY.fullmatch(setting[1]) or _is_trouble(setting[2]))


def _is_trouble(clause: str) -> bool:
    return tells_of_trouble(clause.replace("_", " "))


def _by_importance(clauses: Sequence[str]) -> list[int]:
    """The first says what has ended. A chain of errors ends with its root."""
    places = [*range(len(clauses))]
    troubles = [place for place in reversed(places) if _is_trouble(clauses[place])]
    reasons = [one for place in troubles for one in places[place : place + 1 + _AFTER_TROUBLE]]
    return [*dict.fromkeys([*places[:1], *reasons, *places[-1:], *places])]


def _joined(clauses: Sequence[str], kept: set[int]) -> str:
    parts = [(", " if place - 1 in kept else _GAP) + clauses[place] for place in sorted(kept)]
    return "".join(parts).removeprefix(_GAP)


def _cut(text: str) -> str:
    half = _CLAUSE_MAX // 2
    return text if len(text) <= _CLAUSE_MAX + len(_GAP) else f"{text[:half]}{_GAP}{text[-half:]}"
