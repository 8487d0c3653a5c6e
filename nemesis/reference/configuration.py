"""The current Raft configuration of the reference cluster."""

from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.worlds.world import World
from reprise.nemesis.members import members_of


async def configuration_of(world: World, group: int = 0) -> Configuration:
    """Return the configuration of `group`; see `members_of`."""
    members = await members_of(world, group)
    return Configuration(members.voters, members.outgoing, members.learners, members.index)
