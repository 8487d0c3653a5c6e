"""What happens to the nodes of a system before their first start."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.systems.system import Node, System
from cluster.worlds.errors import WorldFailed
from cluster.worlds.system.calls import CallThread, call
from cluster.worlds.system.hosts import SystemHost, SystemHosts
from cluster.worlds.system.node import NodeSlot
from cluster.worlds.system.programs import note_command

PREPARE_TIMEOUT_S = 120.0


def make_slots(system: System, names: Sequence[str], hosts: SystemHosts) -> dict[str, NodeSlot]:
    """Return the nodes with these names on `hosts`, which are open."""
    slots = {}
    for number, name in enumerate(names, 1):
        host = hosts.hosts[name]
        node = Node(
            name,
            number=number,
            address=host.address,
            port=system.port,
            data=host.data,
            folder=host.folder,
            runs=partial(_run, system, hosts, host),
            writes=host.write,
        )
        slots[name] = NodeSlot(node, host)
    nodes = tuple(slot.node for slot in slots.values())
    for node in nodes:
        node.nodes = nodes
    return slots


def _run(system: System, hosts: SystemHosts, host: SystemHost, command: Sequence[str]) -> None:
    note_command(system, command)
    host.run(hosts.command(command, system.install), user=system.user, timeout_s=PREPARE_TIMEOUT_S)


async def prepare(system: System, slot: NodeSlot, thread: CallThread) -> None:
    """Call `System.prepare` in `thread`, and make its files durable. Raises WorldFailed."""
    try:
        await call(thread, system.prepare, slot.node)
    except WorldFailed:
        raise
    except Exception as error:
        raise WorldFailed(
            f"{slot.node.name}: preparing it raised {type(error).__name__}: {error}"
        ) from error
    await slot.host.settle()
