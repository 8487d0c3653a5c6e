"""The events with which a Raft store tells what it does: one line of JSON each, in its output.

The field ``raft`` has the kind, as in ``{"raft":"leader","term":3}``. Each kind is optional, and so
is each field with a default. docs/raft-events.md says when a store prints them.

Index 0 and term 0 are values. Where a node can have *nothing*, such as an empty log, that is None,
and a field that the store has left out is `UNSET`. In the other fields, that is None.
"""

from typing import Annotated, Final, get_args

import msgspec
from msgspec import UNSET, UnsetType

Index = Annotated[int, msgspec.Meta(ge=0)]
Term = Annotated[int, msgspec.Meta(ge=0)]
Name = int | str
"""Of a node or a Raft group, in the store's own terms. Names are compared as text."""
Hash = int | str

BATCH_MAX: Final = 1_000_000
"""How many entries one event may stand for."""


class _Event(msgspec.Struct, frozen=True, tag_field="raft", omit_defaults=True, kw_only=True):
    group: Name = 0


class NodeStarted(_Event, frozen=True, tag="started", kw_only=True, gc=False):
    """A node has read its disk, and has not applied an entry yet.

    It has found its `term`, its `vote` in that term (None: it has not voted), a log that ends with
    `last_index` of `last_term`, and a `state` that has all entries up to `applied`.
    """

    term: Term | UnsetType | None = UNSET
    vote: Name | UnsetType | None = UNSET
    last_index: Index | UnsetType | None = UNSET
    last_term: Term | UnsetType | None = UNSET
    applied: Index | UnsetType | None = UNSET
    state: Hash | None = None


class VoteGiven(_Event, frozen=True, tag="voted", kw_only=True, gc=False):
    """A node gives its vote in `term` to `candidate`, who may be itself. Pre-votes are no votes.

    Its own log ends with `last_index` of `last_term`, that of the candidate with `candidate_index`
    of `candidate_term`. A vote that is not `synced` yet may be lost in a crash.
    """

    term: Term
    candidate: Name
    last_index: Index | UnsetType | None = UNSET
    last_term: Term | UnsetType | None = UNSET
    candidate_index: Index | UnsetType | None = UNSET
    candidate_term: Term | UnsetType | None = UNSET
    synced: bool = True


class BecameLeader(_Event, frozen=True, tag="leader", kw_only=True, gc=False):
    """A node has won the election of `term`, `by` the votes of these among all `voters`."""

    term: Term
    last_index: Index | UnsetType | None = UNSET
    last_term: Term | UnsetType | None = UNSET
    by: tuple[Name, ...] = ()
    voters: tuple[Name, ...] = ()


class EntriesAppended(_Event, frozen=True, tag="appended", kw_only=True, gc=False):
    """A node in `term` has put the entries from `first` to `index`, all of `entry_term`, at the end
    of its log. The entry before them has `previous_term`, and the last of them this `hash`.
    """

    index: Index
    entry_term: Term
    first: Index | None = None
    previous_term: Term | None = None
    hash: Hash | None = None
    term: Term | None = None

    def __post_init__(self) -> None:
        _check_batch(self.first, self.index)


class EntriesAcknowledged(_Event, frozen=True, tag="acknowledged", kw_only=True, gc=False):
    """A node tells the leader of `term` that it has the leader's log up to `index` on its disk."""

    term: Term
    index: Index | None


class EntriesCommitted(_Event, frozen=True, tag="committed", kw_only=True, gc=False):
    """A node in `term` knows that the log is committed up to `index`, an entry of `entry_term`.

    A leader that has found this out by counting names those `by` whom it is stored, among all
    `voters`.
    """

    index: Index | None
    term: Term | None = None
    entry_term: Term | None = None
    by: tuple[Name, ...] = ()
    voters: tuple[Name, ...] = ()


class EntriesApplied(_Event, frozen=True, tag="applied", kw_only=True, gc=False):
    """A node has applied the entries from `first` to `index`, and has this `state` now. The last
    of them has `entry_term` and `hash`. Without `first`, it may leave out entries.
    """

    index: Index
    first: Index | None = None
    entry_term: Term | None = None
    hash: Hash | None = None
    state: Hash | None = None

    def __post_init__(self) -> None:
        _check_batch(self.first, self.index)


class SnapshotSaved(_Event, frozen=True, tag="snapshot", kw_only=True, gc=False):
    """A node has saved a snapshot with the `state` after the entry `index`."""

    index: Index | None
    state: Hash | None = None


class SnapshotInstalled(_Event, frozen=True, tag="installed", kw_only=True, gc=False):
    """A node has replaced its state by a snapshot from a peer, and has this `state` now."""

    index: Index | None = None
    state: Hash | None = None


class ReadServed(_Event, frozen=True, tag="read", kw_only=True, gc=False):
    """A node answers a linearizable read from its state after the entry `index`. The leader of
    `term` has allowed that from `read_index` on.
    """

    index: Index | None
    term: Term | None = None
    read_index: Index | None = None


RaftEvent = (
    NodeStarted
    | VoteGiven
    | BecameLeader
    | EntriesAppended
    | EntriesAcknowledged
    | EntriesCommitted
    | EntriesApplied
    | SnapshotSaved
    | SnapshotInstalled
    | ReadServed
)
KINDS: Final[dict[str, type[RaftEvent]]] = {
    kind.__struct_config__.tag: kind for kind in get_args(RaftEvent)
}
"""By the value of the field ``raft``."""


class UnreadLine(_Event, frozen=True, tag="unread", kw_only=True, gc=False):
    """A `line` that may have been an event. No store prints this kind.

    A line that was cut, or mixed with other output, has no `error`. Otherwise it is whole, and the
    store has made that mistake in it. `named` is its value of ``raft``. One that `is_doubtful` may
    just as well be a line of the log that has another use for this field.
    """

    line: str
    error: str = ""
    named: str = ""
    is_doubtful: bool = False


UNMATCHED_MAP: Final = UnreadLine(
    line="",
    error="no line of the log has matched the map in raft_events, so Raft's rules saw nothing of "
    "it; check its patterns and the level of the log, and map a line that each run logs",
)
"""Stands after the events of a run, for a service whose log map has found none."""


def kind_of(event: RaftEvent | UnreadLine) -> str:
    """Return the value of the field ``raft``."""
    return str(event.__struct_config__.tag)


def is_below(number: int | None, other: int | None) -> bool:
    """Compare two indexes or two terms. Nothing is below each of them, also below 0."""
    return other is not None and (number is None or number < other)


def first_of(batch: EntriesAppended | EntriesApplied) -> int:
    """Return the first entry that an event is known to stand for."""
    return batch.index if batch.first is None else batch.first


def last_held(start: NodeStarted) -> int | None:
    """Return the last entry that a node has found in its log or in its state, if any."""
    return max((end for end in (start.last_index, start.applied) if type(end) is int), default=None)


def _check_batch(first: int | None, index: int) -> None:
    if first is not None and not index - BATCH_MAX < first <= index:
        raise ValueError(f"`first` must be one of the {BATCH_MAX:,} entries up to `index`")
