"""A plain sentence for each event that a Raft store prints, without its node and time.

Most fields are optional, so each sentence has only the parts that its event gives.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from msgspec import UNSET, UnsetType

from reprise.cluster.raft_events import (
    UNMATCHED_MAP,
    BecameLeader,
    EntriesAcknowledged,
    EntriesAppended,
    EntriesApplied,
    EntriesCommitted,
    Name,
    NodeStarted,
    ReadServed,
    SnapshotInstalled,
    SnapshotSaved,
    UnreadLine,
    VoteGiven,
)
from reprise.cluster.trace import Reported


def reported_phrase(event: Reported) -> str:
    """Return the sentence, with the Raft group unless that is the default one."""
    body = event.body
    phrase = _PHRASES[type(body)](body)
    return phrase if str(body.group) == "0" else f"{phrase} (group {body.group})"


def _part(text: str, value: object) -> str:
    """Return `text` with `value` in its braces; nothing without a value."""
    return "" if value is None or value is UNSET else text.format(value)


def _entries(first: int | None, last: int) -> str:
    return f"entry {last:,}" if first in (None, last) else f"entries {first:,} to {last:,}"


def _log_up_to(index: int | None) -> str:
    return "no entry" if index is None else f"the log up to entry {index:,}"


def _log_end(log: str, index: int | UnsetType | None, term: int | UnsetType | None) -> str:
    if index is UNSET:
        return ""
    if index is None:
        return f"{log} is empty"
    return f"{log} ends at {index:,}{_part(' of term {:,}', term)}"


def _quorum(text: str, by: Sequence[Name], voters: Sequence[Name]) -> str:
    among = f" ({len(by)} of {len(voters)})" if voters else ""
    return f"{text} {', '.join(map(str, by))}{among}" if by else ""


def _started(body: NodeStarted) -> str:
    found = (
        "no term" if body.term is None else _part("term {:,}", body.term),
        "" if body.vote is UNSET else _part("a vote for {}", body.vote) or "no vote",
        _log_end("a log that", body.last_index, body.last_term),
        "nothing applied" if body.applied is None else _part("applied index {:,}", body.applied),
        _part("state {}", body.state),
    )
    return f"found on its disk: {', '.join(filter(None, found))}" if any(found) else "read its disk"


def _voted(body: VoteGiven) -> str:
    return (
        f"voted for {body.candidate} in term {body.term:,}"
        + ("" if body.synced else ", before the fsync")
        + _log_end("; its log", body.last_index, body.last_term)
        + _log_end("; the candidate's log", body.candidate_index, body.candidate_term)
    )


def _leader(body: BecameLeader) -> str:
    return (
        f"became leader of term {body.term:,}"
        + _quorum(" with the votes of", body.by, body.voters)
        + _log_end("; its log", body.last_index, body.last_term)
    )


def _committed(body: EntriesCommitted) -> str:
    return (
        f"committed {_log_up_to(body.index)}"
        + _part(" of term {:,}", body.entry_term)
        + _part(", in term {:,}", None if body.term == body.entry_term else body.term)
        + _quorum(", counting the copies of", body.by, body.voters)
    )


def _applied(body: EntriesApplied) -> str:
    is_single = body.first in (None, body.index)
    return (
        f"applied {_entries(body.first, body.index)}"
        + _part(" of term {:,}" if is_single else ", the last of term {:,}", body.entry_term)
        + _part(", and has state {}", body.state)
    )


def _saved(body: SnapshotSaved) -> str:
    at = _part(" at entry {:,}", body.index) or " without any entry"
    return f"saved a snapshot{at}{_part(', with state {}', body.state)}"


def _installed(body: SnapshotInstalled) -> str:
    at = _part(" at entry {:,}", body.index)
    return f"installed a snapshot{at}{_part(', and has state {}', body.state)}"


def _read(body: ReadServed) -> str:
    return (
        "answered a read from its state"
        + (_part(" after entry {:,}", body.index) or " before the first entry")
        + _part(", with read index {:,}", body.read_index)
        + _part(", by leave of the leader of term {:,}", body.term)
    )


def _unread(body: UnreadLine) -> str:
    if body == UNMATCHED_MAP:
        return "logged no line that matches the map in raft_events"
    if body.error:
        return f"printed a malformed event ({body.error}): {body.line}"
    return f"printed a line that was cut, or mixed with other output: {body.line}"


_PHRASES: Final[dict[type, Callable[[Any], str]]] = {
    NodeStarted: _started,
    VoteGiven: _voted,
    BecameLeader: _leader,
    EntriesAppended: lambda body: (
        f"appended {_entries(body.first, body.index)} of term {body.entry_term:,} to its log"
    ),
    EntriesAcknowledged: lambda body: (
        f"acknowledged {_log_up_to(body.index)}, in term {body.term:,}"
    ),
    EntriesCommitted: _committed,
    EntriesApplied: _applied,
    SnapshotSaved: _saved,
    SnapshotInstalled: _installed,
    ReadServed: _read,
    UnreadLine: _unread,
}
