"""Tell whether a line that could not be read was meant as a Raft event. Pure.

A program that knows nothing of events may have a field ``raft`` too, mostly for its role. So a line
must resemble an event by itself, or stand among events.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from difflib import get_close_matches
from functools import lru_cache
from typing import Final

import msgspec

from reprise.cluster.raft_events import (
    KINDS,
    NodeStarted,
    RaftEvent,
    SnapshotInstalled,
    UnreadLine,
    kind_of,
)

_LEADER: Final = "leader"
_OTHER_ROLES: Final = ("follower", "candidate", "learner", "voter", "observer", "standby")
"""How the name of a role ends, as in ``StateFollower`` and ``pre-candidate``."""
_COMMON_WORDS: Final = ("started", _LEADER, "snapshot", "installed", "read")
"""The kinds that a log may name for other reasons."""
_CLOSE_KIND: Final = 0.65
"""How similar a misspelt kind is to the real one. ``apply`` and ``applied`` are."""
_ALL_FIELDS: Final = {name for kind in KINDS.values() for name in kind.__struct_fields__} - {
    "group"
}


@lru_cache(maxsize=256)
def closest_kind(word: str) -> str:
    """Return the kind that `word` is, or is a misspelling of; otherwise ``""``."""
    close = get_close_matches(word.lower(), KINDS, 1, _CLOSE_KIND)
    return "" if _is_other_role(word) else "".join(close)


def resembles_event(word: str, names: Collection[str]) -> bool:
    """Return whether a line with this value of ``raft`` and these fields can only be an event."""
    if word in KINDS:
        own = {*KINDS[word].__struct_fields__} - {"group", "state"}  # a role may have these
        return word not in _COMMON_WORDS or not own.isdisjoint(names)
    kind = closest_kind(word)
    if kind in ("", "started", _LEADER, "installed", "read"):  # "Leader", "starting", "ready"
        return False
    return all(
        field.name in names for field in msgspec.structs.fields(KINDS[kind]) if field.required
    )


def may_matter(word: str, names: Collection[str]) -> bool:
    """Return whether `malformed_among` needs to know of a line whose `word` is no kind."""
    return _is_other_role(word) or (word.isidentifier() and not _ALL_FIELDS.isdisjoint(names))


def malformed_among(bodies: Sequence[RaftEvent | UnreadLine], processes: int) -> list[int]:
    """Return the positions of the lines that were meant as events, and are wrong. So many
    `processes` have printed the `bodies`, and may each have been killed within a line.
    """
    unread = {at: body for at, body in enumerate(bodies) if type(body) is UnreadLine}
    if not unread:
        return []
    events = [body for body in bodies if type(body) is not UnreadLine]
    whole = Counter(map(kind_of, events))
    broken = Counter(line.named for line in unread.values() if not line.error)
    has_roles = any(_is_other_role(line.named) for line in unread.values())
    has_events = any(
        event not in (NodeStarted(), SnapshotInstalled())
        and not (has_roles and kind_of(event) == _LEADER)
        for event in events
    )

    def is_malformed(line: UnreadLine) -> bool:
        if line.is_doubtful:
            is_role = _is_other_role(line.named) or (has_roles and _LEADER in line.named.lower())
            return has_events and not is_role
        if line.error or not line.named:
            return bool(line.error)
        # Kills and other output explain one for each process, or a minority of a kind's lines.
        is_uncut = line.line.count("{") == line.line.count("}") > 0
        is_never_read = is_uncut and not whole[line.named]
        return is_never_read or broken[line.named] > max(whole[line.named], processes)

    return [at for at, line in unread.items() if is_malformed(line)]


def _is_other_role(word: str) -> bool:
    return word.lower().endswith(_OTHER_ROLES)
