"""Membership of a raft group at a log index, and its quorums, from the trace.

Checkers use this instead of counting the nodes of a run, because some nodes may not have joined yet
and others may have left. If a trace has no configurations, every node of the run is a voter.
"""

from collections.abc import Collection, Sequence

import msgspec

from reprise.cluster.trace import Event, Reconfigured
from reprise.harness.checkers.trace_views import once_per_trace, rare_events


class TracedMembers(msgspec.Struct, frozen=True):
    """A configuration: its `voters` and, while it is joint, the `outgoing` voters. `index` is its
    log entry.
    """

    index: int
    voters: tuple[str, ...]
    outgoing: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()

    @property
    def words(self) -> str:
        """The members by role, for findings."""
        roles = (("", self.voters), ("before: ", self.outgoing), ("learning: ", self.learners))
        return f"({'; '.join(role + ', '.join(names) for role, names in roles if names)})"

    def has(self, names: Collection[str]) -> bool:
        """Return whether `names` contain a majority of the voters and, if there are any, of the
        outgoing ones.
        """
        return all(is_quorum(names, half) for half in (self.voters, self.outgoing) if half)

    def has_without(self, gone: Collection[str]) -> bool:
        """Return whether the group still has a quorum without the nodes in `gone`."""
        return self.has([name for name in (*self.voters, *self.outgoing) if name not in gone])


def is_quorum(names: Collection[str], voters: Collection[str]) -> bool:
    """Return whether `names` contain more than half of `voters`."""
    return 2 * sum(name in names for name in voters) > len(voters)


def members_of(event: Reconfigured) -> TracedMembers:
    """Return the configuration in `event`."""
    return TracedMembers(event.index, event.voters, event.outgoing, event.learners)


@once_per_trace
def _applied_configurations(trace: Sequence[Event]) -> dict[int, dict[int, TracedMembers]]:
    """Return group -> index -> the configuration applied there; index 0 is the initial one."""
    found: dict[int, dict[int, TracedMembers]] = {}
    for event in rare_events(trace):
        if type(event) is Reconfigured and event.voters and (event.applied or not event.index):
            found.setdefault(event.group, {}).setdefault(event.index, members_of(event))
    return found


def members_at(
    trace: Sequence[Event], group: int, index: int, nodes: Sequence[str]
) -> TracedMembers:
    """Return the configuration of `group` after entry `index`; `nodes` are all nodes of the run."""
    known = _applied_configurations(trace).get(group, {})
    newest = max((at for at in known if at <= index), default=-1)
    return known[newest] if newest >= 0 else TracedMembers(0, tuple(nodes))


@once_per_trace
def joined_by_change(trace: Sequence[Event]) -> dict[tuple[str, int], None]:
    """Return the (node, group) that were not members yet when they first reported their
    configuration.
    """
    first: dict[tuple[str, int], Reconfigured] = {}
    for event in rare_events(trace):
        if type(event) is Reconfigured:
            first.setdefault((event.node, event.group), event)
    return {replica: None for replica, event in first.items() if not event.voters}
