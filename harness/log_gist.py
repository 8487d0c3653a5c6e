"""Shorten a long or structured (as in JSON) line of a node's log to its message and its reason, so
that a finding can quote it in one line. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from reprise.cluster.error_line import MESSAGE_MAX, tells_of_trouble
from reprise.cluster.log_record import fields_of, read_record
from reprise.cluster.masking.active_masks import masked

GIST_MAX: Final = MESSAGE_MAX * 3 // 2
_LINE_MAX: Final = 20_000
_GAP: Final = " ... "
_END: Final = (MESSAGE_MAX - len(_GAP)) // 2
"""So many characters are kept at each end of a long message."""
_CLAUSE: Final = re.compile(r"(?:[^,;:{}()\[\]#\\]|:(?!\s))+")
_SETTING: Final = re.compile(r"\S+ => \S*")
"""Erlang, Elixir and Ruby print whole maps of these."""
_AFTER_TROUBLE: Final = 2
"""What has failed, and why, follow a word such as ``failed_to_start_child``."""
_ROUTINE_FIELD: Final = re.compile(r"(?i)t|ts|time\w*|level\w*|lvl|s|severity|logger|caller")
_FIELD_MAX: Final = 60


class _Clause(NamedTuple):
    text: str
    is_at_an_end: bool


def gist(line: str) -> str:
    """Return `line` as people should see it. A short one of plain text stays as it is."""
    line = masked(line)[:_LINE_MAX]
    message, fields = read_record(line).message or line, fields_of(line)
    if not fields:
        return line if len(line) <= MESSAGE_MAX else reason_in(message)
    further = [
        pair
        for key, value in fields.items()
        if not (_ROUTINE_FIELD.fullmatch(key) or (isinstance(value, str) and value in message))
        if len(pair := f"{key}={value}") <= _FIELD_MAX
    ]
    while further and len(shown := f"{message} ({', '.join(further)})") > MESSAGE_MAX:
        further.pop()
    return shown if further else reason_in(message)


def reason_in(message: str) -> str:
    """Return both ends of a long `message`. If its middle tells of trouble, return that too, and
    leave out repetitions and settings. The rest of the middle may differ from run to run.
    """
    if len(message) <= MESSAGE_MAX:
        return message
    clauses = [*_clauses(message)]
    positions = range(len(clauses))
    troubles = [position for position in reversed(positions) if _is_trouble(clauses[position].text)]
    reasons = [
        near
        for position in troubles
        for near in positions[position : position + 1 + _AFTER_TROUBLE]
    ]
    if all(clauses[position].is_at_an_end for position in reasons):
        return _both_ends(message, _END)
    ends = [position for position in reversed(positions) if clauses[position].is_at_an_end]
    kept: set[int] = set()
    for position in (positions[0], positions[-1], *reasons, *ends):
        if len(_joined(clauses, kept | {position})) <= GIST_MAX:
            kept.add(position)
    return _joined(clauses, kept)


def _clauses(message: str) -> Iterator[_Clause]:
    seen = {""}
    for found in _CLAUSE.finditer(message):
        text = _both_ends(found[0].strip(), _END // 2)
        is_setting = _SETTING.fullmatch(text) and not _is_trouble(text)
        if text not in seen and not is_setting:
            seen.add(text)
            yield _Clause(text, _is_kept_whole(found, len(message)))


def _is_kept_whole(clause: re.Match[str], length: int) -> bool:
    """One that is too long for any gist counts as kept, since it would lose its middle anyway."""
    is_in_middle = clause.end() > _END and clause.start() < length - _END
    return not is_in_middle or len(clause[0]) > _END


def _is_trouble(clause: str) -> bool:
    return tells_of_trouble(clause.replace("_", " "))


def _joined(clauses: Sequence[_Clause], kept: set[int]) -> str:
    parts = [
        (", " if position - 1 in kept else _GAP) + clauses[position].text
        for position in sorted(kept)
    ]
    return "".join(parts).removeprefix(_GAP)


def _both_ends(text: str, each: int) -> str:
    return text if len(text) <= 2 * each + len(_GAP) else f"{text[:each]}{_GAP}{text[-each:]}"
