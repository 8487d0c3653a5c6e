"""The current members and voters of the cluster, as its nodes report them.

In a world without spare nodes all nodes are members, and no node is asked.
"""

from collections.abc import Sequence
from typing import cast

from cluster.reference.raft.configuration import Configuration
from cluster.worlds.world import SpareNodes, World


def first_members(world: World) -> tuple[str, ...]:
    """Return the members of the first configuration."""
    if "membership" not in world.capabilities:
        return world.nodes
    return cast("SpareNodes", world).members


async def configuration_of(world: World, group: int = 0) -> Configuration:
    """Return the configuration of the leader of `group`.

    Without a leader, return the newest configuration of any running node.
    """
    newest = Configuration(first_members(world))
    best = (-1, -1)
    if len(newest.voters) == len(world.nodes):
        return newest
    for node in world.nodes:
        state = await world.inspect(node, group) if world.running(node) else None
        if state is None:
            continue
        fields = state["configuration"]
        found = Configuration(
            tuple(fields["voters"]),
            tuple(fields["outgoing"]),
            tuple(fields["learners"]),
            fields["index"],
        )
        rank = (state["term"] if state["role"] == "leader" else -1, found.index)
        if rank > best and found.voters:
            newest, best = found, rank
    return newest


def members_in(configuration: Configuration, order: Sequence[str]) -> list[str]:
    """Return the members among `order`."""
    return [node for node in order if node in configuration.members]


def voters_in(configuration: Configuration, order: Sequence[str]) -> list[str]:
    """Return those among `order` that have a vote."""
    return [node for node in order if configuration.has_vote(node)]
