"""The steps ``save-backup`` and ``restore-backup`` of episodes (scripts of faults and waits).

The first saves a backup at one node under load, with the system's own hook, and notes which
acknowledged writes that backup must contain. The second kills and wipes all nodes, restores the
backup, and tells the clients to forget their later writes. The nemesis that executes episodes calls
both; checkers judge the restored data after the run. ``restore-to-new-nodes`` is the second with
new names and addresses.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple, Protocol, cast

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.run_signals import outage, signals_of
from reprise.harness.checkers.run.episode_facts import RESTORES
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.replica_steps import ReplicaSteps
from reprise.nemesis.episodes.waits import ClientProgress, wait_until
from reprise.nemesis.episodes.work_steps import WorkSteps

BESIDE_THE_BACKUP: Final = 30
"""So many operations are hurried when it begins: a small store is saved within milliseconds."""


class RunnerWaits(Protocol):
    """The steps of the runner that these need."""

    async def await_calm(self) -> None:
        """Undo all faults, and wait until clients succeed again."""

    async def await_ready(self, nodes: list[str]) -> None:
        """Wait until the nodes serve."""


class _Backup(NamedTuple):
    """Its `node` had applied all that was acknowledged until `applied_ns`; 0: nothing tells. The
    functions let clients forget their later writes.
    """

    node: str
    applied_ns: int
    ways_back: Sequence[Callable[[], None]]


class BackupSteps:
    """Executes the steps ``save-backup`` and ``restore-backup``."""

    def __init__(
        self,
        faults: Faults,
        clients: ClientProgress,
        episode: EpisodeState,
        replicas: ReplicaSteps,
        waits: RunnerWaits,
    ) -> None:
        self._faults, self._clients, self._episode = faults, clients, episode
        self._replicas, self._waits = replicas, waits
        self._work = WorkSteps(faults, clients, episode)
        self._world = cast("Any", faults.world)
        self._backup: _Backup | None = None

    async def save_backup(self, nodes: Sequence[str]) -> None:
        """Find out what the first node has applied, and save a backup there under load."""
        node, world, self._backup = nodes[0], self._world, None
        backup = _Backup(node, world.now_ns(), self._checkpoints(is_kept=True))
        if not await self._has_applied_all(node):
            backup = _Backup(node, 0, self._checkpoints(is_kept=False))
        if self._episode.is_stuck():
            return
        await self._faults.release()
        world.spawn(self._work.hurry(BESIDE_THE_BACKUP))
        error = await world.save_backup(node, world.failover_ns)
        if not error:
            self._backup = backup
            self._episode.saw(f"{node} has saved a backup")
        elif self._faults.is_calm():
            self._give_up(WorldFailed(error))
        else:
            self._episode.failed_at([node], error)

    async def restore_backup(self, *, as_new: bool = False) -> None:
        """Wipe all nodes, and restore the last backup. Afterwards clients may only read."""
        faults, backup = self._faults, self._backup
        if backup is None:
            self._episode.step.cannot_work("no step save-backup has worked before it")
            return
        if not faults.is_calm():
            await self._waits.await_calm()
        if self._episode.is_stuck():
            return
        await faults.hold_clients()
        await faults.kill(faults.members)
        try:
            restoring = self._world.restore_backup(backup.node, backup.applied_ns, as_new=as_new)
            await outage(self._world, restoring)
        except WorldFailed as failure:
            self._give_up(failure)
            return
        signals_of(self._world).restores += 1
        for go_back in backup.ways_back:
            go_back()
        self._episode.saw(f"all nodes have the backup of {backup.node}", RESTORES)
        await faults.restore(faults.members)
        await self._waits.await_ready(faults.members)
        if not self._episode.is_stuck():
            await self._replicas.await_agreement()
        faults.release_reads()

    async def restore_to_new_nodes(self) -> None:
        """As `restore_backup`, but each node gets a new name and a new address first."""
        await self.restore_backup(as_new=True)

    def _checkpoints(self, *, is_kept: bool) -> list[Callable[[], None]]:
        return [memory.checkpoint(is_kept=is_kept) for memory in signals_of(self._world).memories]

    async def _has_applied_all(self, node: str) -> bool:
        """Return whether `node` has applied all that was acknowledged before this call.

        Equal replicas show that. So does a further write at the leader of all shards; a follower
        may pass one on.
        """
        faults, world, clients = self._faults, self._world, self._clients
        if node not in faults.serving():
            return False
        if self._replicas.compares(node) and faults.is_calm():
            await self._replicas.await_agreement()
            return self._replicas.compares(node)
        if len(faults.members) > 1 and (await faults.leader() != node or faults.other_leaders):
            return False
        clients.count_from(world.now_ns())
        await faults.release()
        return await wait_until(world, lambda: node in clients.written_at, world.failover_ns)

    def _give_up(self, failure: WorldFailed) -> None:
        """End the run without a verdict: only the user can tell a wrong hook from a wrong store."""
        self._episode.done["is_overdue"] = True
        self._world.end_early(failure)
