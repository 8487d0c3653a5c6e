"""What the events that a Raft store prints tell about its replicas, for the replica chart. Pure.

No event says that a node steps down. It is taken for a follower once it acts in a later term.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from reprise.cluster.raft_events import (
    BecameLeader,
    EntriesAcknowledged,
    EntriesAppended,
    EntriesApplied,
    EntriesCommitted,
    NodeStarted,
    RaftEvent,
    SnapshotInstalled,
    UnreadLine,
    VoteGiven,
)
from reprise.cluster.trace import Event, Reported

GROUPS_MAX: Final = 6
"""A store may have thousands of Raft groups, and the chart has a lane for each replica."""


class ReportedReplica(NamedTuple):
    """One group at one node. `name` is what the store calls the node. Its group `has_leaders` and
    `has_applies` if any node prints these kinds.
    """

    name: str
    has_leaders: bool
    has_applies: bool


def reported_groups(trace: Sequence[Event]) -> list[str]:
    """Return the Raft groups of the printed events, those with most events first."""
    counts = Counter(str(body.group) for _, body in _bodies(trace))
    return [group for group, _ in counts.most_common()]


def reported_replicas(
    trace: Sequence[Event], wanted: Collection[str] = ()
) -> dict[str, dict[str, ReportedReplica]]:
    """Return the replicas by node and group. Of too many groups, the `wanted` ones are kept."""
    groups = sorted(reported_groups(trace), key=lambda group: group not in wanted)[:GROUPS_MAX]
    kinds: dict[str, set[type]] = {group: set() for group in sorted(groups, key=_natural)}
    names: dict[str, str] = {}
    votes: dict[tuple[str, str], VoteGiven] = {}
    hosted: dict[str, set[str]] = {}
    for node, body in _bodies(trace):
        if (group := str(body.group)) not in kinds:
            continue
        kinds[group].add(type(body))
        hosted.setdefault(node, set()).add(group)
        if isinstance(body, VoteGiven):
            votes[node, group] = body
        elif isinstance(body, BecameLeader) and (vote := votes.get((node, group))):
            # A winner has voted for itself, which tells its name.
            names |= {node: str(vote.candidate)} if vote.term == body.term else {}
    return {
        node: {
            group: ReportedReplica(
                names.get(node, node), BecameLeader in printed, EntriesApplied in printed
            )
            for group, printed in kinds.items()
            if group in own
        }
        for node, own in hosted.items()
    }


def role_after(body: RaftEvent | UnreadLine, name: str, role: str, term: int) -> tuple[str, int]:
    """Return role and term of the node with this `name`, which had `role` in `term`."""
    match body:
        case BecameLeader():
            return "leader", body.term
        case VoteGiven() if body.term > term or role != "leader":
            return "candidate" if str(body.candidate) == name else "follower", body.term
        case NodeStarted():
            return "follower", body.term or 0
        case EntriesAppended() | EntriesAcknowledged() | EntriesCommitted() if (
            body.term is not None
        ):
            if body.term > term or (body.term == term and role == "candidate"):
                return "follower", body.term
    return role, term


def applied_after(body: RaftEvent | UnreadLine) -> int | None:
    """Return the applied index that an event tells, if any."""
    if isinstance(body, NodeStarted):
        return body.applied if isinstance(body.applied, int) else None
    return body.index if isinstance(body, EntriesApplied | SnapshotInstalled) else None


def _bodies(trace: Sequence[Event]) -> list[tuple[str, RaftEvent]]:
    return [
        (event.node, event.body)
        for event in trace
        if type(event) is Reported and not isinstance(event.body, UnreadLine)
    ]


def _natural(group: str) -> tuple[int, str]:
    return len(group), group
