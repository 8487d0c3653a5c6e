"""The commands with which the harness runs a node of the reference cluster on a remote host, and
injects its faults. Reprise's *agent* on that host carries them out.

They call the modules of the local world (`cluster.worlds.reference.local.site`,
`cluster.worlds.reference.processes.same_host`) and of `cluster.worlds.linux`.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import tarfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.reference.node.process_config import ProcessConfig
from reprise.cluster.worlds.disks.data_directories import DataDirectories
from reprise.cluster.worlds.disks.directory_tree import DirectoryTree
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.agent_messages import (
    FileChunk,
    NodeExit,
    OpenedNode,
    OpenOrder,
)
from reprise.cluster.worlds.hosts.ssh.file_follower import FileFollower
from reprise.cluster.worlds.hosts.ssh.host_commands import HostCommands
from reprise.cluster.worlds.hosts.ssh.node_commands import (
    DISK,
    NodeCommands,
    Send,
    opened,
    repair_host,
)
from reprise.cluster.worlds.linux.archives import unpack
from reprise.cluster.worlds.linux.control_group import ControlGroup
from reprise.cluster.worlds.linux.guard import Guard
from reprise.cluster.worlds.linux.limits import limit_open_files
from reprise.cluster.worlds.reference.local.process import NodeProcess
from reprise.cluster.worlds.reference.local.site import LocalSite
from reprise.cluster.worlds.reference.processes.host import Host
from reprise.cluster.worlds.reference.processes.same_host import DisksAndClocks, SameHostOptions
from reprise.cluster.worlds.world import DiskFault, FileDamage, Limits


class AgentCommands(NodeCommands, HostCommands):
    """The commands for a node of the reference cluster, and those that examine the host."""

    NAMES = (
        *NodeCommands.NAMES,
        *HostCommands.NAMES,
        *("dump", "lose_power", "signal", "start", "stop_listening", "unpack"),
        *("clock", "damage", "disk_fault", "disk_heal", "limit"),
    )

    def __init__(self, send: Send) -> None:
        super().__init__(send)
        self._node = ""
        self._site: LocalSite | None = None
        self._host: Host | None = None
        self._surroundings: DisksAndClocks | None = None
        self._directories: DataDirectories | None = None
        self._process: NodeProcess | None = None
        self._placeholder: asyncio.Server | None = None
        self._group: ControlGroup | None = None
        self._guard: Guard | None = None
        self._mounted = False

    # -- before and after a run --------------------------------------------------------------------

    async def open(self, **order: Any) -> OpenedNode:
        """Undo what killed agents left, and make the node's folder and reserve its port."""
        wanted = msgspec.convert(order, OpenOrder)
        repair_host()
        changes = self._prepare(wanted.cluster, wanted.node, wanted.seed)
        self._node = wanted.node
        self._followers.append(FileFollower(self._folder / "trace.jsonl", lines=True))
        self._mounted = wanted.power_disk
        self._surroundings = DisksAndClocks(
            SameHostOptions(
                power_disk=wanted.power_disk, wall_clocks=wanted.wall_clocks, kek=wanted.kek
            )
        )
        listen = (_bindable(wanted.address), wanted.port)
        self._site = LocalSite(self._surroundings, listen=listen)
        folders = {wanted.node: self._folder}
        try:
            self._host = (await self._site.open(self._folder.name, folders))[wanted.node]
        except OSError as error:
            raise WorldFailed(
                f"cannot listen at port {wanted.port} of {wanted.address}: {error}"
            ) from error
        self._placeholder = await asyncio.start_server(_close_connection, *self._host.address)
        self._directories = DataDirectories(folders)
        self._port = self._host.address[1]
        self._group = ControlGroup(f"reprise_{self._rule_name}", changes)
        self._guard = Guard()
        return OpenedNode(home=str(self._folder), listen=self._host.address, pid=os.getpid())

    async def stop_listening(self) -> None:
        """Stop listening at the node's address.

        Connections are refused until the node listens there.
        """
        if self._placeholder is not None:
            self._placeholder.close()
            self._placeholder = None

    async def close(self) -> None:
        """End the node and undo all changes, even if a part fails. May be called in any state."""
        await self.stop_listening()
        with ExitStack() as steps:
            if self._site is not None:
                steps.callback(self._site.close)
            steps.callback(self._undo.close)
            self._mounted = False
        if self._guard is not None:
            self._guard.dismiss()

    # -- the node ----------------------------------------------------------------------------------

    async def start(self, config: dict[str, Any]) -> int:
        """Start the node; return its process id."""
        process = await opened(self._host).start(
            msgspec.convert(config, ProcessConfig), self._on_exit
        )
        assert isinstance(process, NodeProcess)
        self._process = process
        return process.pid

    async def signal(self, number: int) -> None:
        """Send a signal to the node's process."""
        if self._process is not None:
            await self._process.signal(signal.Signals(number))

    async def lose_power(self) -> None:
        await opened(self._host).lose_power()

    async def dump(self) -> dict[str, Any]:
        return await opened(self._host).dump()

    def _on_exit(self, exit_code: int, ended_ns: int) -> None:
        self._report_exit(NodeExit(exit_code, ended_ns))

    # -- faults ------------------------------------------------------------------------------------

    async def clock(self, offset_ns: int, drift_ppm: int) -> None:
        """Set the error of the node's wall clock."""
        opened(self._surroundings).clocks.set(self._node, offset_ns, drift_ppm)

    async def limit(self, **limits: Any) -> None:
        """Limit the running process: open files, and processor and memory if this user may."""
        wanted = msgspec.convert(limits, Limits)
        if self._process is not None and self._process.exit_code is None:
            limit_open_files(self._process.pid, wanted.open_files)
            await asyncio.to_thread(opened(self._group).apply, self._process.pid, wanted)

    async def damage(self, **damage: Any) -> dict[str, Any]:
        """Damage the node's disk in any way but a swap. The node must be down."""
        self._power_on()
        wanted = msgspec.convert(damage, FileDamage)
        return await asyncio.to_thread(opened(self._directories).damage, [self._node], wanted)

    async def disk_fault(self, **fault: Any) -> None:
        opened(self._surroundings).disks.fault(self._node, msgspec.convert(fault, DiskFault))

    async def disk_heal(self) -> None:
        opened(self._surroundings).disks.of(self._node).heal()

    # -- transfer of the disk ----------------------------------------------------------------------

    async def pack(self) -> None:
        self._power_on()
        await super().pack()

    async def unpack(self) -> None:
        """Replace the node's disk by the received file `DISK`."""
        self._power_on()
        await asyncio.to_thread(_unpack, self._folder / DISK, self._folder / "data")

    def take(self, piece: FileChunk) -> None:
        """Append a received chunk to the file `DISK`."""
        if piece.name == DISK:
            with (self._folder / DISK).open("ab") as file:
                file.write(piece.data)

    def _power_on(self) -> None:
        if self._mounted:
            opened(self._surroundings).disks.of(self._node).power_on()


def _bindable(address: str) -> str:
    """Return `address` if this host has it.

    Otherwise it is behind NAT, and the node listens on the own address that leads there.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            probe.connect((address, 1))  # sends nothing, but chooses the route
        return str(probe.getsockname()[0])


async def _close_connection(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


def _unpack(packed: Path, directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    tree = DirectoryTree(directory, directory.parent / "kept")
    tree.remove("")
    with tarfile.open(packed) as tar:
        unpack(tar, directory)
    packed.unlink()
    tree.files()
