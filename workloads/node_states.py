"""The last operation on a system whose client has `local_state`: write, then ask each node what it
holds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

from cluster.requests import BAD_REPLY
from cluster.worlds.world import World
from harness.checkers.run.node_agreement import differences
from harness.checkers.run.rejoin import broken_at
from harness.generator import SECOND_NS
from harness.runner.client import WrongAnswer

if TYPE_CHECKING:
    from cluster.worlds.system.connection import SystemConnection


_AGAIN_NS = SECOND_NS // 5


def client_nodes(world: World) -> Sequence[str]:
    """Return the nodes to which clients go: not those of a service without a client."""
    return getattr(world, "client_nodes", world.nodes)


def given_up(world: World) -> list[str]:
    """Return the nodes for which the run waits no more; the checker ``rejoin`` judges that."""
    is_given_up = getattr(world, "is_given_up", None)
    return [node for node in world.nodes if is_given_up and is_given_up(node)]


async def compare_nodes(world: World, limit_ns: int, *, writes: bool) -> dict[str, Any]:
    """Ask until all nodes answer and agree, at most for `limit_ns`; return the last `differences`,
    and the errors of the nodes that were ``silent``.

    Nodes whose disks were broken or that were given up are left out, and so is one that answers
    None. With `writes` a write comes first: some nodes learn only from the next one what is
    committed.
    """
    left_out = [*broken_at(world.trace()), *given_up(world)]
    nodes = [node for node in client_nodes(world) if node not in left_out]
    lines = {node: cast("SystemConnection", world.connect(node)) for node in nodes}
    end_ns = world.now_ns() + limit_ns
    try:
        while True:
            is_last = world.now_ns() >= end_ns
            if writes and nodes and not is_last:
                writes = (
                    await lines[nodes[0]].invoke("write", ("last", 1), limit_ns)
                ).status != "ok"
            replies = {
                node: await lines[node].invoke("local_state", (), limit_ns) for node in nodes
            }
            for reply in replies.values():
                if reply.code == BAD_REPLY:
                    raise WrongAnswer(reply.message)
            silent = {node: one.message for node, one in replies.items() if one.status != "ok"}
            told = [
                node for node in nodes if node not in silent and replies[node].value is not None
            ]
            found = differences({node: replies[node].value for node in told})
            if is_last or not (silent or found["differing"]):
                return {**found, "silent": silent}
            await world.sleep(_AGAIN_NS)
    finally:
        for line in lines.values():
            line.close()
