"""Ask the nodes of the reference cluster, Reprise's own Raft store, for the current voters and
learners of a Raft group. Nemeses use that to change members and to wait for them.
"""

from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.worlds.world import World
from reprise.nemesis.members import members_of


async def configuration_of(world: World, group: int = 0) -> Configuration:
    """Return the configuration of `group`; see `members_of`."""
    members = await members_of(world, group)
    return Configuration(members.voters, members.outgoing, members.learners, members.index)
