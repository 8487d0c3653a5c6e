"""The nemesis of the *disk control*, a short run which shows that a system keeps its data on the
disks that Reprise controls.

It copies the nodes' files before the load, waits for acknowledged writes, kills all nodes, and
restarts them on the old copies. The data must then be gone; otherwise power losses would test
nothing. It can also put back the nodes' other folders in place of their disks.
`harness.checkers.run.disk_control` judges the reads.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final, cast

from reprise.cluster.ledger import legible
from reprise.cluster.worlds.disks.beside_disk import FilesBesideDisk
from reprise.cluster.worlds.disks.control_copies import Copies
from reprise.cluster.worlds.run_signals import signals_of
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.run.disk_control import (
    CHANGED_ELSEWHERE,
    CHANGED_IN_FOLDERS,
    KEEP_FILES,
    PUT_DISKS_BACK,
    PUT_FOLDERS_BACK,
)
from reprise.harness.history.operation import Operation
from reprise.harness.history.writes import may_have_written
from reprise.harness.runner.client import IdleNemesis
from reprise.nemesis.process import at_once, start_all
from reprise.nemesis.ready import until

AWAIT_WRITES: Final = "await-writes"
RESTART: Final = "restart-on-own-files"


class DiskControlNemesis(IdleNemesis):
    """Copies the files of all nodes, waits for writes, and starts the nodes again on the copies."""

    fs = frozenset({KEEP_FILES, AWAIT_WRITES, RESTART, PUT_DISKS_BACK, PUT_FOLDERS_BACK})

    def __init__(self, load_ns: int) -> None:
        """The load goes on for `load_ns` after its first acknowledged write."""
        self._load_ns = load_ns
        self.history: list[Operation] = []
        """That of the run so far."""
        self.watchers = (self.history.append,)
        self._changed: dict[str, list[str]] = {}
        """Node -> the files that the load has changed in its folder."""
        self._beside_disks: list[FilesBesideDisk] = []
        self._recall_load: list[Callable[[], None]] = []
        """Each lets a client expect the writes of the load again."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """See `Nemesis`."""
        if operation.f == KEEP_FILES:
            await at_once(world, world.pause, world.nodes)
            await cast("Any", world).node_disks.use_control_copies(lambda _, copies: copies.keep())
            beside = cast("Any", world).slots.files_beside_disks(is_local=world.name == "local")
            self._beside_disks = [*beside.values()]
            await at_once(world, world.resume, world.nodes)
        elif operation.f == RESTART:
            await at_once(world, world.kill, world.nodes)
            await start_all(world, world.nodes)
        elif operation.f == PUT_DISKS_BACK:
            return operation.completed("info", await self._start_on_first_disks(world))
        elif operation.f == PUT_FOLDERS_BACK:
            await _restart_after(world, self._put_folder_back, self._recall_load)
        elif await until(world, lambda: any(map(may_have_written, self.history))):
            await world.sleep(self._load_ns)
        return operation.completed("info")

    async def _start_on_first_disks(self, world: World) -> dict[str, list[str]]:
        """Return the files that the load has changed beside the disks."""
        elsewhere = {name for node in self._beside_disks for name in node.changed_outside_folder()}
        memories = signals_of(world).memories
        self._recall_load = [memory.checkpoint(is_kept=True) for memory in memories]
        forget_load = [memory.checkpoint(is_kept=False) for memory in memories]
        await _restart_after(world, self._put_disk_back, forget_load)
        in_folders = {legible(name) for names in self._changed.values() for name in names}
        return {CHANGED_IN_FOLDERS: sorted(in_folders), CHANGED_ELSEWHERE: sorted(elsewhere)}

    def _put_disk_back(self, node: str, copies: Copies) -> None:
        self._changed[node] = copies.put_disk_back()

    def _put_folder_back(self, node: str, copies: Copies) -> None:
        copies.put_folder_back(self._changed[node])


async def _restart_after(
    world: World,
    change_files: Callable[[str, Copies], None],
    tell_clients: Iterable[Callable[[], None]],
) -> None:
    await at_once(world, world.kill, world.nodes)
    await cast("Any", world).node_disks.use_control_copies(change_files)
    # As after a restore, clients connect anew, and wait only for the writes that the files have.
    signals_of(world).restores += 1
    for tell in tell_clients:
        tell()
    await start_all(world, world.nodes)
