"""Find the terms of Raft that have ended with a *tail*: entries at whose indexes a later leader has
put its own. This shows that a fault which is aimed at an old leader has met such a log.

It needs no order among the events, which only those of one node have.
"""

from collections.abc import Iterable
from math import inf

from msgspec import UNSET

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAppended,
    NodeStarted,
    VoteGiven,
    first_of,
)
from reprise.cluster.trace import Reported


def tails_in(events: Iterable[Reported]) -> int:
    """Return how many terms have a tail, as far as `events` show it."""
    first: dict[tuple[str, int], float] = {}
    last: dict[tuple[str, int], int] = {}

    def begins(group: str, term: int, index: int) -> None:
        first[group, term] = min(index, first.get((group, term), inf))

    def has(group: str, term: int, index: int) -> None:
        begins(group, term, index)
        last[group, term] = max(index, last.get((group, term), index))

    for event in events:
        body, group = event.body, str(event.body.group)
        if isinstance(body, EntriesAppended):
            has(group, body.entry_term, body.index)
            begins(group, body.entry_term, first_of(body))
        elif isinstance(body, NodeStarted | VoteGiven | BecameLeader):
            end, end_term = body.last_index, body.last_term
            # Entry 0 of term 0 may stand for an empty log, and no later leader replaces a real one.
            if isinstance(end, int) and isinstance(end_term, int) and (end, end_term) != (0, 0):
                has(group, end_term, end)
            if isinstance(body, BecameLeader) and end is not UNSET:
                begins(group, body.term, 0 if end is None else end + 1)
    return sum(
        any(other == group and later > term and at <= end for (other, later), at in first.items())
        for (group, term), end in last.items()
    )
