"""The current members and voters of the cluster, as its nodes report them.

In a world without spare nodes all nodes are members, and no node is asked.
"""

from collections.abc import Sequence
from typing import cast

import msgspec

from reprise.cluster.worlds.world import SpareNodes, World


class Members(msgspec.Struct, frozen=True):
    """The members by role, as of the log entry `index`. `outgoing` are the old voters during a
    change of several.
    """

    voters: tuple[str, ...]
    outgoing: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    index: int = 0


def first_members(world: World) -> tuple[str, ...]:
    """Return the members of the first configuration."""
    if "membership" not in world.capabilities:
        return world.nodes
    return cast("SpareNodes", world).members


async def members_of(world: World, group: int = 0) -> Members:
    """Return the configuration of the leader of `group`.

    Without a leader, return the newest configuration of any running node.
    """
    newest = Members(first_members(world))
    best = (-1, -1)
    if len(newest.voters) == len(world.nodes):
        return newest
    for node in world.nodes:
        state = await world.inspect(node, group) if world.running(node) else None
        if state is None:
            continue
        fields = state["configuration"]
        reported = Members(
            tuple(fields["voters"]),
            tuple(fields["outgoing"]),
            tuple(fields["learners"]),
            fields["index"],
        )
        rank = (state["term"] if state["role"] == "leader" else -1, reported.index)
        if rank > best and reported.voters:
            newest, best = reported, rank
    return newest


def members_in(configuration: Members, order: Sequence[str]) -> list[str]:
    """Return the members among `order`."""
    members = (*configuration.voters, *configuration.outgoing, *configuration.learners)
    return [node for node in order if node in members]


def voters_in(configuration: Members, order: Sequence[str]) -> list[str]:
    """Return those among `order` that have a vote."""
    return [node for node in order if node in (*configuration.voters, *configuration.outgoing)]
