"""Which nodes a fault hits: words for sets of nodes, resolved when the fault happens.

The words are `one`, `minority`, `majority`, `all`, `leader` and `follower`; they mean the members
of one Raft group, which the argument ``group`` of an operation names. A random schedule draws an
order of the nodes and puts it into the operation, so that resolving needs no randomness and a
replay hits the same nodes. A scenario file has a list of node names and such words instead; there
`down` stands for the nodes that do not run.

In a system with services the words mean nodes of one service: that of the first node of the order,
and in a scenario file the system's own. There ``etcd:leader`` means a node of the service ``etcd``,
and ``etcd`` all of them.
"""

from collections.abc import Mapping, Sequence
from typing import Any, cast

from reprise.cluster.node_names import beside, by_service, first_service
from reprise.cluster.worlds.world import Programs, World
from reprise.harness.generator import Context
from reprise.nemesis.members import members_in, members_of, voters_in
from reprise.nemesis.ready import ReadyChecks

TARGETS = ("one", "minority", "majority", "all", "leader", "follower")
DOWN = "down"
LEADER_WAIT_NS = 5_000_000_000


def shuffled(context: Context, nodes: Sequence[str]) -> list[str]:
    """Draw an order of `nodes`."""
    left = list(nodes)
    return [left.pop(context.random.below(len(left))) for _ in nodes]


def service_words(nodes: Sequence[str]) -> list[str]:
    """Return the words for the nodes of the further services among `nodes`."""
    further = [*by_service(nodes)][1:]
    return [*further, *(f"{service}:{target}" for service in further for target in TARGETS)]


def service_word(word: str) -> tuple[str, str]:
    """Return the service and the target in ``etcd:leader``; the service is ``""`` in ``leader``."""
    service, _, target = word.rpartition(":")
    return service, target


async def leader_of(world: World, group: int = 0, among: Sequence[str] | None = None) -> str:
    """Return one of `leaders_of`, or ``""``."""
    return next(iter(await leaders_of(world, group, among)), "")


async def leaders_of(world: World, group: int = 0, among: Sequence[str] | None = None) -> list[str]:
    """Return the running leader of `group` with the highest term, or the leaders that a system
    names; only nodes `among` these are asked.
    """
    among = world.nodes if among is None else among
    if "logs" in world.capabilities:
        return await cast("Programs", world).leaders(among)
    best = ("", -1)
    for node in among:
        if world.running(node):
            state = await world.inspect(node, group)
            if state is not None and state["role"] == "leader" and state["term"] > best[1]:
                best = (node, state["term"])
    return [best[0]] if best[0] else []


async def resolve(world: World, target: str, order: Sequence[str], group: int = 0) -> list[str]:
    """Return the nodes that `target` stands for now; `order` is a drawn order of all nodes.

    Only members are returned, and for `minority` and `majority` only voters. Running nodes come
    before those that are down. Without a leader, `leader` and `follower` stand for the first node;
    in a cluster of one, `follower` is the leader.
    """
    configuration, asked = await members_of(world, group), beside(order[0], world.nodes)
    order = sorted(
        members_in(configuration, first_service(order)), key=lambda node: not world.running(node)
    )
    if target in ("leader", "follower"):
        leaders = await leaders_of(world, group, asked)
        fitting = [node for node in order if (node in leaders) == (target == "leader")]
        return (fitting or (leaders if len(leaders) == 1 else order))[:1]
    if target in ("minority", "majority"):
        order = voters_in(configuration, order)
    count = len(order)
    sizes = {"one": 1, "minority": (count - 1) // 2, "majority": count // 2 + 1, "all": count}
    return list(order[: max(1, sizes[target])])


async def resolve_all(
    world: World, targets: Sequence[str], order: Sequence[str], group: int = 0
) -> list[str]:
    """Return the nodes that `targets` (names and words) stand for, each once, in the
    world's order.
    """
    found: list[str] = []
    services = by_service(world.nodes)
    for target in targets:
        if target in world.nodes:
            found.append(target)
        elif target == DOWN:
            found += [node for node in world.nodes if not world.running(node)]
        elif target in services:
            found += services[target]
        else:
            service, word = service_word(target)
            nodes = services[service] if service else first_service(order)
            if word in ("leader", "follower") and isinstance(world, ReadyChecks):
                await _until_led(world, beside(nodes[0], world.nodes))
            found += await resolve(world, word, nodes, group)
    return [node for node in world.nodes if node in found]


async def _until_led(world: World, nodes: Sequence[str]) -> None:
    """Wait until `nodes` have a leader. Raises LookupError after a while: a fault
    that hits another node would prove nothing.
    """
    end_ns = world.now_ns() + LEADER_WAIT_NS
    while len(nodes) > 1 and not await leader_of(world, among=nodes):
        if world.now_ns() > end_ns:
            raise LookupError("no node said that it leads, so the fault has no target")
        await world.sleep(LEADER_WAIT_NS // 50)


async def targets_of(world: World, value: Mapping[str, Any]) -> list[str]:
    """Return the targets of an operation: those in `targets`, a drawn `target`, or else
    all nodes.
    """
    group = value.get("group", 0)
    if value.get("targets"):
        return await resolve_all(world, value["targets"], world.nodes, group)
    if "target" in value:
        return await resolve(world, value["target"], value["order"], group)
    return list(world.nodes)
