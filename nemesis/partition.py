"""Partitions: links between nodes that are cut, and healed again.

The *grudges* (Jepsen's word) are pure functions from an order of nodes to the directed links to
cut. They are Jepsen's shapes (one node isolated, halves, a minority third, a majorities ring, a
bridge), cuts in one direction only, and two partial partitions that stopped real clusters (Ng et
al., "Omni-Paxos", 2023): one link, and a star.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import permutations
from typing import Any, ClassVar

from reprise.cluster.node_names import beside, by_service, service_of
from reprise.cluster.worlds.world import Programs, World
from reprise.harness.generator import Context, Generatorish, cycle, flip_flop
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, FaultKind, check_word
from reprise.nemesis.members import members_in, members_of
from reprise.nemesis.package import ListedNemesis, Package, random_faults
from reprise.nemesis.targets import leaders_of, shuffled

Links = list[tuple[str, str]]


def between(left: Sequence[str], right: Sequence[str]) -> Links:
    """Return the links between two groups of nodes, in both directions."""
    return [link for a in left for b in right for link in ((a, b), (b, a))]


def isolate_one(order: Sequence[str]) -> Links:
    """Cut the first node off from all others."""
    return between(order[:1], order[1:])


def halves(order: Sequence[str]) -> Links:
    """Cut a minority off from a majority."""
    middle = len(order) // 2
    return between(order[:middle], order[middle:])


def one_way(order: Sequence[str]) -> Links:
    """Drop what the first node sends; it still receives."""
    return [(order[0], node) for node in order[1:]]


def deaf(order: Sequence[str]) -> Links:
    """Drop what is sent to the first node; the others still receive from it."""
    return [(node, order[0]) for node in order[1:]]


def bridge(order: Sequence[str]) -> Links:
    """Leave two halves that are connected only through the first node."""
    rest = order[1:]
    middle = len(rest) // 2
    return between(rest[:middle], rest[middle:])


def majorities_ring(order: Sequence[str]) -> Links:
    """Leave every node connected to a majority, a different one for each node."""
    count = len(order)
    reach = count // 2
    connected = {
        (order[i], order[(i + step) % count])
        for i in range(count)
        for step in [*range(1, reach // 2 + 1), *(-k for k in range(1, reach - reach // 2 + 1))]
    }
    return [link for link in permutations(order, 2) if link not in connected]


def one_link(order: Sequence[str]) -> Links:
    """Cut only the link between the first two nodes."""
    return between(order[:1], order[1:2])


def star(order: Sequence[str]) -> Links:
    """Leave only the links of the first node: no majority is connected without it."""
    return list(permutations(order[1:], 2))


def minority_third(order: Sequence[str]) -> Links:
    """Cut off less than a third of the nodes, but at least one."""
    count = max(1, (len(order) - 1) // 3)
    return between(order[:count], order[count:])


GRUDGES: dict[str, Callable[[Sequence[str]], Links]] = {
    "isolate-one": isolate_one,
    "halves": halves,
    "one-way": one_way,
    "deaf": deaf,
    "bridge": bridge,
    "majorities-ring": majorities_ring,
    "one-link": one_link,
    "star": star,
    "minority-third": minority_third,
}


def links_of(grudge: str, order: Sequence[str], nodes: Sequence[str]) -> Links:
    """Return the links that `grudge` cuts among all `nodes`, for an `order` of one service.

    The other services are where the last node of the order is, which is with the majority. A
    service of one node has the grudge with them.
    """
    rest = [node for node in nodes if service_of(node) not in by_service(order)]
    if len(order) == 1:
        order, rest = [*order, *rest[:1]], rest[1:]
    links = GRUDGES[grudge](order)
    sent = [(source, other) for source, target in links if target == order[-1] for other in rest]
    back = [(other, target) for source, target in links if source == order[-1] for other in rest]
    return [*links, *sent, *back]


def note_if_empty(world: World, links: Links) -> None:
    """Record a partition without `links`, such as a bridge of two nodes, as a fault without effect.

    The world of a system would otherwise take it for a healing.
    """
    if not links and isinstance(world, Programs):
        world.note_empty_cut()


_PARTIAL = ("one-link", "star", "minority-third")
_DRAWN = (*[name for name in GRUDGES if name not in _PARTIAL] * 2, *_PARTIAL)
"""Random schedules draw from these.

Partial partitions change the leader less often, so the others are twice as likely.
"""


class _Grudge(Arguments, kw_only=True):
    grudge: str
    around_leader: bool
    order: list[str]


def _check_grudge(value: Mapping[str, Any], _nodes: Sequence[str]) -> None:
    check_word("start-partition: grudge", value["grudge"], GRUDGES)


class PartitionNemesis(ListedNemesis):
    """Cut links, and heal them."""

    faults: ClassVar = {
        "start-partition": FaultKind({"cut"}, untargeted=_Grudge, check=_check_grudge),
        "stop-partition": FaultKind({"cut"}, untargeted=Arguments),
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Cut the links of the drawn grudge, or heal all.

        With `around_leader` the leader is the first node.
        """
        if operation.f == "stop-partition":
            await world.heal()
            return operation.completed("info", "healed")
        group = operation.value.get("group", 0)
        order = members_in(await members_of(world, group), operation.value["order"])
        if operation.value["around_leader"]:
            leaders = await leaders_of(world, group, beside(order[0], world.nodes))
            leader = next((node for node in order if node in leaders), "")
            order.sort(key=lambda node: node != leader)
        links = links_of(operation.value["grudge"], order, world.nodes)
        note_if_empty(world, links)
        await world.cut(links)
        return operation.completed("info", {**operation.value, "order": order})

    async def undo(self, world: World) -> None:
        """Heal all links."""
        await world.heal()


def partition(options: Mapping[str, Any]) -> Package:
    """Cut and heal random partitions, in turn."""
    nodes = options["nodes"]

    def draw_fault(context: Context) -> Generatorish:
        draw = context.random.below
        return {
            "f": "start-partition",
            "value": {
                "grudge": _DRAWN[draw(len(_DRAWN))],
                "around_leader": draw(2) == 1,
                "order": shuffled(context, nodes),
            },
        }

    cut_and_heal = flip_flop(draw_fault, cycle({"f": "stop-partition"}))
    return random_faults(
        "partition",
        PartitionNemesis(),
        cut_and_heal,
        options,
        needs={"cut"},
        interval_s=2.0,
        final="stop-partition",
    )
