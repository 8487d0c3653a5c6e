"""The disks of the reference cluster's nodes on this machine: plain folders with an undo log, or
*mounted* FUSE disks. Both simulate power losses.

While the world is up, a mounted disk is mounted at ``DIRECTORY/nodes/<node>/data``, and its files
are in ``<node>/disk``. At the end the files move to ``data``, so that a run folder looks the same
for both kinds of disks. The disk's ledger is saved beside it
(`cluster.worlds.reference.processes.ledgers`).
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.dump import dump_disk
from reprise.cluster.reference.node.process_config import ProcessConfig
from reprise.cluster.reference.storage.real_disk import RealDisk
from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.reference.processes.ledgers import LedgerFile
from reprise.cluster.worlds.world import DiskFault


class MountedDisks:
    """The mounted disks of a world's nodes, by name.

    Methods block for about a millisecond, except `open`.
    """

    def __init__(self, owner: tuple[int, int] | None = None) -> None:
        """`owner` (user, group) runs the nodes, if that is not the owner of this process."""
        self._owner = owner
        self._disks: dict[str, PowerDisk] = {}
        self.ledgers: dict[str, LedgerFile] = {}
        """The saved ledgers, by node."""

    async def open(self, folders: Mapping[str, Path]) -> None:
        """Mount a disk in every folder. Raises WorldFailed on a machine without FUSE."""
        for name, folder in folders.items():
            self._disks[name] = PowerDisk(folder / "disk", folder / "data", owner=self._owner)
            self.ledgers[name] = LedgerFile(folder / "ledger.jsonl")
        starts = [asyncio.to_thread(disk.start) for disk in self._disks.values()]
        for outcome in await asyncio.gather(*starts, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome

    async def try_open(self, folders: Mapping[str, Path]) -> bool:
        """Mount a disk in every folder, or else in none; return whether they are mounted."""
        try:
            await self.open(folders)
        except WorldFailed:
            self.ledgers.clear()
            while self._disks:
                _, disk = self._disks.popitem()
                disk.close()
                shutil.rmtree(disk.source, ignore_errors=True)
            return False
        return True

    def of(self, node: str) -> PowerDisk:
        """Return a node's disk. Raises WorldFailed if the world is not up."""
        if node not in self._disks:
            raise WorldFailed(f"{node} has no disk: the world is not up")
        return self._disks[node]

    def power_on(self, node: str) -> None:
        """Restore power to a stopped node's disk, after saving its ledger and content."""
        disk = self.of(node)
        self.ledgers[node].put_aside(disk)
        disk.power_on()

    def power_loss(self, node: str) -> None:
        """Let a stopped node's disk lose its unsynced data, and save its ledger and content."""
        disk = self.of(node)
        disk.power_loss()
        self.ledgers[node].put_aside(disk)

    def fault(self, node: str, fault: DiskFault) -> None:
        self.of(node).fault(DeviceFault(fault.kind, fault.path, fault.extra_ns))

    def close(self) -> None:
        """Unmount everything; the nodes must have ended. A second call does nothing.

        Tries all disks before it raises the first failure.
        """
        failures: list[WorldFailed] = []
        while self._disks:
            node, disk = self._disks.popitem()
            try:
                if disk.failure is None:  # the run reports that
                    self.ledgers[node].put_aside(disk)
            except WorldFailed as failure:
                failures.append(failure)
            try:
                disk.close()
            except WorldFailed as failure:
                failures.append(failure)
                continue
            files = disk.source / "files"
            if files.exists():
                disk.mount.rmdir()
                files.rename(disk.mount)
                shutil.rmtree(disk.source)
        if failures:
            raise failures[0]


class NodeDisk:
    """One node's disk as its host uses it. Methods block."""

    def __init__(self, node: str, data: Path, mounted: MountedDisks | None) -> None:
        """`data` is the data directory on this machine.

        `mounted` are the disks of which one is mounted there; None: `data` is a plain folder.
        """
        self._node = node
        self._data = data
        self._mounted = mounted

    def power_on(self, config: ProcessConfig) -> ProcessConfig:
        """Prepare the disk for a start; return `config` with the settings for this disk."""
        if self._mounted is None:
            return config
        self._mounted.power_on(self._node)
        self._mounted.ledgers[self._node].incarnation = config.node.incarnation
        return msgspec.structs.replace(config, undo_log=False, mounted=True)

    def lose_power(self) -> None:
        if self._mounted is None:
            RealDisk.recover_power_loss(self._data, None)
        else:
            self._mounted.power_loss(self._node)

    def dump(self) -> dict[str, Any]:
        if self._mounted is not None:
            self._mounted.power_on(self._node)
        return dump_disk(RealDisk(self._data))
