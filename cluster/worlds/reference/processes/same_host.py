"""The base of the worlds in which the nodes of the reference cluster run on this machine, in
containers or not. It has the faults that are applied directly from here.

These are damage to files, faults of mounted disks, wrong wall clocks and process limits.
`DisksAndClocks` holds the disks and clocks, which must exist before a node starts; the world's site
opens and closes it.
"""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.ledger import LedgerPart, LedgerRecord
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.key_file import KEY_VARIABLE
from reprise.cluster.trace import LIMIT_LIFTED
from reprise.cluster.worlds.damage import require_stopped
from reprise.cluster.worlds.disks.data_directories import DataDirectories
from reprise.cluster.worlds.disks.failing_disks import FailingDisks
from reprise.cluster.worlds.linux.limits import limit_open_files
from reprise.cluster.worlds.reference.processes.disks import MountedDisks, NodeDisk
from reprise.cluster.worlds.reference.processes.host import ProcessHandle, Site
from reprise.cluster.worlds.reference.processes.wall_clocks import NodeWallClocks
from reprise.cluster.worlds.reference.processes.world import ProcessOptions, ProcessWorld
from reprise.cluster.worlds.world import DiskFault, FileDamage, Limits


class SameHostOptions(ProcessOptions, frozen=True, kw_only=True):
    """Options of worlds whose nodes run on this machine."""

    power_disk: bool = False
    """Whether each node has a mounted disk that simulates power losses and faults; needs FUSE."""
    try_power_disk: bool = False
    """Whether nodes get such disks where they can be mounted, and else plain folders."""
    wall_clocks: bool = False
    """Whether the nodes' wall clocks can be set wrong; needs a C compiler at the first use."""
    kek: bytes = b""
    """The key-encryption key of nodes with data keys. They get it in their environment, so that no
    file has it."""


class DisksAndClocks:
    """The mounted disks and wall clocks of a run's nodes, if the options enable them."""

    def __init__(self, options: SameHostOptions, owner: tuple[int, int] | None = None) -> None:
        """`owner` (user, group) runs the nodes, if that is not the owner of this process."""
        self.disks = MountedDisks(owner)
        self.clocks = NodeWallClocks()
        self.has_mounted_disks = options.power_disk
        self._options = options

    async def open(self, folders: Mapping[str, Path]) -> None:
        """Create disks and clocks in the nodes' folders. Raises WorldMissing and WorldFailed."""
        if self._options.power_disk:
            await self.disks.open(folders)
        elif self._options.try_power_disk:
            self.has_mounted_disks = await self.disks.try_open(folders)
        if self._options.wall_clocks:
            self.clocks.open(folders)

    def close(self) -> None:
        """Release everything; the nodes must have ended. A second call does nothing."""
        self.clocks.close()
        self.disks.close()

    def disk(self, node: str, folder: Path) -> NodeDisk:
        """Return the disk of a node with the folder `folder`."""
        return NodeDisk(node, folder / "data", self.disks if self.has_mounted_disks else None)

    def environment(self, home: str) -> dict[str, str]:
        """Return the environment variables for a node that sees its folder as `home`."""
        clocks = NodeWallClocks.environment(home) if self._options.wall_clocks else {}
        kek = self._options.kek
        return {**clocks, **({KEY_VARIABLE: b64encode(kek).decode()} if kek else {})}


class SameHostWorld(ProcessWorld):
    """A `ProcessWorld` with `FileFaults` and `FileLimits`.

    Options add `DiskFaults`, `DiskLimits` and `RealtimeFaults`.
    """

    def __init__(
        self,
        nodes: Sequence[str],
        *,
        directory: Path,
        config: NodeConfig,
        options: SameHostOptions,
        site: Site,
        surroundings: DisksAndClocks,
    ) -> None:
        """`surroundings` must be the object that `site` opens and closes."""
        super().__init__(nodes, directory=directory, config=config, options=options, site=site)
        self._surroundings = surroundings
        self._limits: dict[str, Limits] = {}
        self._failing_disks = FailingDisks()
        self._directories = DataDirectories({n.name: n.directory for n in self._nodes.values()})
        self.capabilities |= {"file-faults", "limit-files"}
        if options.wall_clocks:
            self.capabilities |= {"realtime"}
        if options.power_disk:
            self.capabilities |= {"power", "disk-faults", "limit-disk"}

    async def start(self, node: str, **changes: Any) -> None:
        """See `World`. Limits apply to the new process too, once it serves."""
        await super().start(node, **changes)
        self._limit(node)

    async def set_realtime(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `RealtimeFaults`. Needs `SameHostOptions.wall_clocks`."""
        self._surroundings.clocks.set(node, offset_ns, drift_ppm // self.slowdown)
        self._fault("clock-set" if offset_ns or drift_ppm else "clock-right", node)

    async def damage(self, node: str, damage: FileDamage) -> dict[str, Any]:
        affected = require_stopped(self, node, damage)
        if self._surroundings.has_mounted_disks:
            for name in affected:
                self._surroundings.disks.power_on(name)
        done = await asyncio.to_thread(self._directories.damage, affected, damage)
        if damage.kind != "keep":
            for name in affected:
                self._fault(f"disk-{damage.kind}", name)
        return done

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        """See `DiskFaults`. Needs `SameHostOptions.power_disk`."""
        slowed = msgspec.structs.replace(fault, extra_ns=fault.extra_ns * self.slowdown)
        errors = self._disk_errors(node)
        self._surroundings.disks.fault(node, slowed)
        self._failing_disks.begin(self._fault(f"disk-{fault.kind}", node), errors)

    async def disk_heal(self, node: str) -> None:
        self._surroundings.disks.of(node).heal()
        self.unmet_faults += self._failing_disks.end(node, self._disk_errors(node))
        self._fault("disk-heal", node)

    def _disk_errors(self, node: str) -> int:
        return self._surroundings.disks.of(node).status().errors

    def ledger(self, node: str) -> list[LedgerRecord]:
        """Return all writes, syncs, renames and crash points of a node's mounted disk.

        See `cluster.worlds.disks.mounted.recorder`.
        """
        return self._surroundings.disks.of(node).ledger()

    def ledgers(self) -> Mapping[str, Iterable[LedgerPart]]:
        """See `ProcessWorld.ledgers`. Mounted disks have one."""
        return self._surroundings.disks.ledgers

    async def limit_files(self, node: str, open_files: int) -> None:
        limits = self._limits.get(node, Limits())
        self._limits[node] = msgspec.structs.replace(limits, open_files=open_files)
        self._limit(node)
        self._fault("limit-files" if open_files else LIMIT_LIFTED, node)

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        """See `DiskLimits`. Needs `SameHostOptions.power_disk`."""
        errors = self._disk_errors(node)
        self._surroundings.disks.of(node).limit(disk_bytes)
        if disk_bytes:
            self._failing_disks.begin(self._fault("disk-small", node), errors)
        else:
            self.unmet_faults += self._failing_disks.end(node, errors, ["disk-small"])
            self._fault("disk-heal", node)

    def _limit(self, node: str) -> None:
        """Apply a node's limits, if it is running; otherwise its next start does."""
        process = self._nodes[node].process
        if process is not None and node in self._limits:
            self._apply_limits(node, process, self._limits[node])

    def _apply_limits(self, node: str, process: ProcessHandle, limits: Limits) -> None:
        limit_open_files(process.pid, limits.open_files)
