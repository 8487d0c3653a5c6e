"""The wait between healing all faults and the final reads, until every running node has caught up.

After a fault is undone the cluster still needs time, for an election or to send a snapshot.
``catch-up`` ends as soon as the leader of each Raft group has committed its whole log and every
running member has applied it; at once if no quorum runs, because waiting is then useless; and
after `LIMIT_NS` in any case. A log may go on to grow, for example by leases; then it is enough if
everybody has what it held at the last look. It changes nothing in the cluster. Whether a node may
stay behind is checked by `harness.checkers.reference.raft.liveness`.
"""

from typing import ClassVar

from reprise.cluster.reference.raft.quorum import agreed_value
from reprise.cluster.worlds.world import World, groups_of
from reprise.harness.checkers.run.availability import CATCH_UP, RECOVERY_LIMIT_NS
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, FaultKind
from reprise.nemesis.package import ListedNemesis
from reprise.nemesis.reference.configuration import configuration_of

_MS = 1_000_000
_POLL_NS = 100 * _MS

LIMIT_NS = RECOVERY_LIMIT_NS
"""The longest wait: as long as the cluster may take to recover."""


Ends = dict[int, tuple[int, int]]
"""Group -> term and last log index of its leader at the last look."""


class CatchUpNemesis(ListedNemesis):
    """Wait until the running members have caught up."""

    faults: ClassVar = {CATCH_UP: FaultKind({"inspect"}, untargeted=Arguments)}

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Wait; the completion lists the nodes that are still ``behind``."""
        end_ns = world.now_ns() + LIMIT_NS
        seen: Ends = {}
        behind = await _behind(world, seen)
        while behind and world.now_ns() < end_ns:
            await world.sleep(_POLL_NS)
            behind = await _behind(world, seen)
        return operation.completed("info", {"behind": behind})


async def _behind(world: World, seen: Ends) -> list[str]:
    """Return the running members that lack a part of a leader's log, in any group."""
    behind: dict[str, None] = {}
    for group in range(groups_of(world)):
        behind |= dict.fromkeys(await _behind_in(world, group, seen))
    return list(behind)


async def _behind_in(world: World, group: int, seen: Ends) -> list[str]:
    """Return the running members that lack a part of the log of `group`, and note its end in
    `seen`.

    Without a leader these are all; without a quorum the list is empty.
    """
    configuration = await configuration_of(world, group)
    members = [name for name in configuration.members if world.running(name)]
    runs = {name: int(name in members) for name in configuration.members}
    if not agreed_value(configuration, runs):
        return []
    states = {name: await world.inspect(name, group) for name in members}
    leaders = [state for state in states.values() if state and state["role"] == "leader"]
    leader = max(leaders, key=lambda state: state["term"], default=None)
    if leader is None:
        return members
    end = (leader["term"], leader["last_index"])
    term, needed = seen.get(group, end)
    seen[group] = end
    if term != leader["term"]:
        needed = leader["last_index"]
    if leader["commit"] < needed:
        return members
    return [name for name, state in states.items() if state is None or state["applied"] < needed]
