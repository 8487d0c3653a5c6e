"""The nemesis of the disk control, see `harness.checkers.run.disk_control`."""

from __future__ import annotations

from typing import Any, Final, cast

from cluster.worlds.run_signals import signals_of
from cluster.worlds.world import World
from harness.checkers.run.disk_control import KEEP_DISKS, PUT_DISKS_BACK
from harness.generator import SECOND_NS
from harness.history.operation import Operation
from harness.history.writes import may_have_written
from harness.runner.client import IdleNemesis
from nemesis.process import at_once, start_all
from nemesis.ready import until

AWAIT_WRITES: Final = "await-writes"
_LOAD_NS: Final = SECOND_NS // 2
"""How long the load goes on after its first acknowledged write."""


class DiskControlNemesis(IdleNemesis):
    """Copies all disks, waits for writes, and starts the nodes again on the copies."""

    fs = frozenset({KEEP_DISKS, AWAIT_WRITES, PUT_DISKS_BACK})

    def __init__(self) -> None:
        self.watchers = (self._see,)
        self._has_written = False

    def _see(self, event: Operation) -> None:
        self._has_written |= may_have_written(event)

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """See `Nemesis`."""
        if operation.f == KEEP_DISKS:
            await _keep_disks(world)
        elif operation.f == PUT_DISKS_BACK:
            await _put_disks_back(world)
        elif await until(world, lambda: self._has_written):
            await world.sleep(_LOAD_NS)
        return operation.completed("info")


async def _keep_disks(world: World) -> None:
    await at_once(world, world.pause, world.nodes)
    try:
        await cast("Any", world).keep_disks()
    finally:
        await at_once(world, world.resume, world.nodes)


async def _put_disks_back(world: World) -> None:
    await at_once(world, world.kill, world.nodes)
    await cast("Any", world).put_disks_back()
    # As after a restore, clients connect anew, and wait for none of their earlier writes.
    signals = signals_of(world)
    signals.restores += 1
    for memory in signals.memories:
        memory.checkpoint(is_kept=False)()
    await start_all(world, world.nodes)
