"""The ports that a container declares: one that has answered must answer again after a fault.

The others prove nothing. A worker often has the image of a web server, and so its port.
"""

from __future__ import annotations

import asyncio
from typing import Final

from cluster.worlds.system.node import NodeSlot

_CONNECT_S: Final = 2.0
_LOOK_AGAIN_S: Final = 0.25


async def _answers(slot: NodeSlot, port: int) -> bool:
    try:
        async with asyncio.timeout(_CONNECT_S):
            _, writer = await asyncio.open_connection(slot.node.address, port)
    except OSError:
        return False
    writer.close()
    return True


def _silent_ports(slot: NodeSlot) -> list[int]:
    """Return the ports that have not answered yet, unless the node has a better check."""
    container = slot.container
    if container is None or container.health or container.is_job or slot.node.port or slot.is_done:
        return []
    return [port for port in container.ports if port not in slot.open_ports]


async def note_open_ports(slot: NodeSlot) -> None:
    """Add the ports that answer now to `NodeSlot.open_ports`."""
    slot.open_ports += [port for port in _silent_ports(slot) if await _answers(slot, port)]


async def watch_ports(slot: NodeSlot) -> None:
    """Go on noting them: a server may start for long without writing anything."""
    while _silent_ports(slot):
        await asyncio.sleep(_LOOK_AGAIN_S)
        if slot.running:
            await note_open_ports(slot)


async def why_silent(slot: NodeSlot) -> str:
    """Return which port no longer answers; ``""`` if all do."""
    for port in slot.open_ports:
        if not await _answers(slot, port):
            return f"its port {port} no longer answers"
    return ""
