"""Read the disks of those nodes of the reference cluster whose last process exited with an error,
before their world is taken down. Checkers get them as `Run.refused_disks`.
"""

from __future__ import annotations

from typing import Any

from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.world import World


async def refused_disks(world: World) -> dict[str, dict[str, Any]]:
    """Return `Run.refused_disks`: those of the nodes whose last process ended with an error."""
    down = [node for node in world.nodes if not world.running(node)]
    events = world.trace() if down else ()
    causes = {event.node: event.cause for event in events if type(event) is Stopped}
    return {node: await world.disk_dump(node) for node in down if causes.get(node) == "error"}
