"""The commands of the agent, for the one node on its host.

For a new command add a method and a row in `acts`. They call the modules of the local world
(`cluster.worlds.local.site`, `cluster.worlds.process.same_host`) and of `cluster.worlds.host`.
Every change of the host is recorded before it is made; if the agent is killed, its guard undoes the
changes (`cluster.worlds.host.guard`), or the next agent does.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import socket
import tarfile
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from zlib import crc32

import msgspec

from cluster.reference.node.process_config import ProcessConfig
from cluster.worlds.errors import WorldFailed
from cluster.worlds.host import sparse_files
from cluster.worlds.host.control_group import ControlGroup
from cluster.worlds.host.files import DirectoryTree
from cluster.worlds.host.guard import Guard
from cluster.worlds.host.limits import limit_open_files
from cluster.worlds.host.repair_journal import ChangeLog, changes_directory, repair
from cluster.worlds.local.cleanup import start_ticks
from cluster.worlds.local.process import NodeProcess
from cluster.worlds.local.site import LocalSite
from cluster.worlds.process.data_directories import DataDirectories
from cluster.worlds.process.host import Host
from cluster.worlds.process.same_host import DisksAndClocks, SameHostOptions
from cluster.worlds.ssh.abilities import missing_abilities
from cluster.worlds.ssh.agent_messages import (
    FileChunk,
    HostAbilities,
    NodeExit,
    OpenedNode,
    OpenOrder,
    ToHarness,
)
from cluster.worlds.ssh.file_follower import FileFollower
from cluster.worlds.ssh.local_links import LocalLinks
from cluster.worlds.world import DiskFault, FileDamage, Limits

__all__ = ["DISK", "HOME", "AgentCommands", "boot", "make_folder", "remove_dead_runs"]

HOME = Path("~/.reprise").expanduser()
"""Folder on the remote host, with ``bundles`` (programs) and ``runs`` (folders of nodes)."""
DISK = "disk.tar.gz"
"""File name under which a node's disk is transferred."""

_AGENT_FILE = "keeper"
"""File in a node's folder with the agent's process id.

It has the name of the first release, whose leftovers are removed too.
"""
_FOLLOW_EVERY_S = 0.02
_REACH_TIMEOUT_S = 3.0
_PIECE_BYTES = 1 << 20

Send = Callable[[ToHarness], Awaitable[None]]


class AgentCommands:
    """The commands for one node. Arguments and results can be encoded as MessagePack.

    They raise WorldFailed and WorldMissing.
    """

    def __init__(self, send: Send) -> None:
        """`send` sends a message to the harness."""
        self._send = send
        self._node = ""
        self._folder = Path()
        self._site: LocalSite | None = None
        self._host: Host | None = None
        self._surroundings: DisksAndClocks | None = None
        self._directories: DataDirectories | None = None
        self._process: NodeProcess | None = None
        self._placeholder: asyncio.Server | None = None
        self._changes: ChangeLog | None = None
        self._links: LocalLinks | None = None
        self._group: ControlGroup | None = None
        self._guard: Guard | None = None
        self._mounted = False
        self._followers: list[FileFollower] = []
        self._sending = asyncio.Lock()
        self._exit_tasks: set[asyncio.Task[None]] = set()
        self.acts: dict[str, Callable[..., Awaitable[Any]]] = {
            "clock": self.clock,
            "close": self.close,
            "cut_clients": self.cut_clients,
            "damage": self.damage,
            "disk_fault": self.disk_fault,
            "disk_heal": self.disk_heal,
            "drops": self.drops,
            "dump": self.dump,
            "examine": self.examine,
            "forget": self.forget,
            "limit": self.limit,
            "links": self.links,
            "lose_power": self.lose_power,
            "open": self.open,
            "pack": self.pack,
            "reach": self.reach,
            "read_clock": self.read_clock,
            "shut_door": self.shut_door,
            "signal": self.signal,
            "start": self.start,
            "unpack": self.unpack,
        }
        """Name of a command -> method."""

    # -- before and after a run --------------------------------------------------------------------

    async def read_clock(self) -> int:
        """Return CLOCK_MONOTONIC of this host. Each call also renews the lease."""
        return time.monotonic_ns()

    async def examine(self) -> HostAbilities:
        """Return what this host can do. Changes nothing, but may build a library."""
        return HostAbilities(
            boot=boot(),
            client=os.environ.get("SSH_CONNECTION", "").partition(" ")[0],
            missing=await asyncio.to_thread(missing_abilities),
        )

    async def open(self, **order: Any) -> OpenedNode:
        """Undo what killed agents left, and make the node's folder and reserve its port."""
        wanted = msgspec.convert(order, OpenOrder)
        repair(changes_directory())
        remove_dead_runs()
        self._node = wanted.node
        self._folder = make_folder(f"{wanted.cluster}-{wanted.node}")
        self._followers = [
            FileFollower(self._folder / "node.log", lines=False),
            FileFollower(self._folder / "trace.jsonl", lines=True),
        ]
        self._mounted = wanted.power_disk
        self._surroundings = DisksAndClocks(
            SameHostOptions(
                power_disk=wanted.power_disk, wall_clocks=wanted.wall_clocks, kek=wanted.kek
            )
        )
        listen = (_bindable(wanted.address), wanted.port)
        self._site = LocalSite(self._surroundings, listen=listen)
        folders = {wanted.node: self._folder}
        label = f"{wanted.cluster}-{wanted.node}"
        try:
            self._host = (await self._site.open(label, folders))[wanted.node]
        except OSError as error:
            raise WorldFailed(
                f"cannot listen at port {wanted.port} of {wanted.address}: {error}"
            ) from error
        self._placeholder = await asyncio.start_server(_close_connection, *self._host.address)
        self._directories = DataDirectories(folders)
        self._changes = ChangeLog(changes_directory(), label)
        short = f"{crc32(label.encode()):08x}"
        self._links = LocalLinks(wanted.node, short, self._changes, seed=wanted.seed)
        self._group = ControlGroup(f"reprise_{short}", self._changes)
        self._guard = Guard()
        return OpenedNode(home=str(self._folder), listen=self._host.address, pid=os.getpid())

    async def reach(self, addresses: list[tuple[str, int]]) -> list[str]:
        """Try to connect to `addresses`; return those that cannot be reached, with the reason.

        Until the nodes start, their agents listen there.
        """
        problems = await asyncio.gather(*(_unreached(host, port) for host, port in addresses))
        return [problem for problem in problems if problem]

    async def shut_door(self) -> None:
        """Stop listening at the node's address.

        Connections are refused until the node listens there.
        """
        if self._placeholder is not None:
            self._placeholder.close()
            self._placeholder = None

    async def close(self) -> None:
        """End the node and undo all changes, even if a part fails. May be called in any state."""
        await self.shut_door()
        with ExitStack() as steps:
            if self._site is not None:
                steps.callback(self._site.close)
            if self._changes is not None:
                steps.callback(self._changes.close)
            if self._links is not None:
                steps.callback(self._links.close)
            self._mounted = False
        if self._guard is not None:
            self._guard.dismiss()

    async def forget(self) -> None:
        """Remove the node's folder; call `close` first."""
        if self._host is not None:
            await asyncio.to_thread(shutil.rmtree, self._folder)

    # -- the node ----------------------------------------------------------------------------------

    async def start(self, config: dict[str, Any]) -> int:
        """Start the node; return its process id."""
        process = await self._opened_host.start(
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
        """See `Host`."""
        await self._opened_host.lose_power()

    async def dump(self) -> dict[str, Any]:
        """See `Host`."""
        return await self._opened_host.dump()

    def _on_exit(self, exit_code: int, ended_ns: int) -> None:
        task = asyncio.get_running_loop().create_task(self._send_exit(exit_code, ended_ns))
        self._exit_tasks.add(task)
        task.add_done_callback(self._exit_tasks.discard)

    async def _send_exit(self, exit_code: int, ended_ns: int) -> None:
        await self.tell_news()
        await self._send(NodeExit(exit_code, ended_ns))

    async def follow(self) -> None:
        """Send log and trace of the node to the harness until this task is cancelled."""
        while True:
            await self.tell_news()
            await asyncio.sleep(_FOLLOW_EVERY_S)

    async def tell_news(self) -> None:
        """Send what the node has written since the last call."""
        async with self._sending:
            for follower in self._followers:
                for piece in follower.news():
                    await self._send(piece)

    # -- faults ------------------------------------------------------------------------------------

    async def links(
        self,
        addresses: dict[str, str],
        cut: list[tuple[str, str]],
        faults: list[tuple[str, str, dict[str, Any]]],
    ) -> None:
        """Cut the links in `cut` and make those in `faults` bad; replaces earlier faults of links."""
        assert self._links is not None
        await asyncio.to_thread(self._links.apply_message, addresses, cut, faults)

    async def drops(self) -> int:
        """Return how many packets were dropped on links."""
        assert self._links is not None
        return await asyncio.to_thread(self._links.drops)

    async def cut_clients(self, nodes: list[str], *, shut: bool) -> None:
        """With `shut`, drop packets between the node's port and all addresses but `nodes`.

        Without `shut`, undo that.
        """
        assert self._links is not None
        await asyncio.to_thread(
            self._links.cut_clients, nodes, self._opened_host.address[1], shut=shut
        )

    async def clock(self, offset_ns: int, drift_ppm: int) -> None:
        """Set the error of the node's wall clock."""
        self._opened_surroundings.clocks.set(self._node, offset_ns, drift_ppm)

    async def limit(self, **limits: Any) -> None:
        """Limit the running process: open files, and processor and memory if this user may."""
        assert self._group is not None
        wanted = msgspec.convert(limits, Limits)
        if self._process is not None and self._process.exit_code is None:
            limit_open_files(self._process.pid, wanted.open_files)
            await asyncio.to_thread(self._group.apply, self._process.pid, wanted)

    async def damage(self, **damage: Any) -> dict[str, Any]:
        """Damage the node's disk in any way but a swap. The node must be down."""
        assert self._directories is not None
        self._power_on()
        wanted = msgspec.convert(damage, FileDamage)
        return await asyncio.to_thread(self._directories.damage, [self._node], wanted)

    async def disk_fault(self, **fault: Any) -> None:
        """Add a fault of the mounted disk."""
        self._opened_surroundings.disks.fault(self._node, msgspec.convert(fault, DiskFault))

    async def disk_heal(self) -> None:
        """Remove all faults of the mounted disk."""
        self._opened_surroundings.disks.of(self._node).heal()

    # -- transfer of the disk ----------------------------------------------------------------------

    async def pack(self) -> None:
        """Send the node's disk as pieces of the file `DISK`. The node must be down."""
        if not (self._folder / "data").exists():
            return
        self._power_on()
        packed = self._folder / DISK
        await asyncio.to_thread(sparse_files.pack, self._folder / "data", packed)
        with packed.open("rb") as file:
            while data := file.read(_PIECE_BYTES):
                await self._send(FileChunk(DISK, data))
        packed.unlink()

    async def unpack(self) -> None:
        """Replace the node's disk by the received file `DISK`."""
        self._power_on()
        await asyncio.to_thread(_unpack, self._folder / DISK, self._folder / "data")

    def take(self, piece: FileChunk) -> None:
        """Append a received piece to the file `DISK`."""
        if piece.name == DISK:
            with (self._folder / DISK).open("ab") as file:
                file.write(piece.data)

    def _power_on(self) -> None:
        if self._mounted:
            self._opened_surroundings.disks.of(self._node).power_on()

    @property
    def _opened_host(self) -> Host:
        if self._host is None:
            raise WorldFailed("the node was not opened on this host")
        return self._host

    @property
    def _opened_surroundings(self) -> DisksAndClocks:
        if self._surroundings is None:
            raise WorldFailed("the node was not opened on this host")
        return self._surroundings


def boot() -> str:
    """Return an id of this machine's monotonic clock.

    It consists of the boot id and the time namespace, if there is one.
    """
    namespace = Path("/proc/self/ns/time")
    clocks = str(namespace.readlink()) if namespace.is_symlink() else ""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip() + clocks


def _bindable(address: str) -> str:
    """Return `address` if this host has it.

    Otherwise it is behind NAT, and the node listens on all addresses.
    """
    with socket.socket() as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return "0.0.0.0"  # noqa: S104 - otherwise the node cannot be reached
    return address


async def _close_connection(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


async def _unreached(host: str, port: int) -> str:
    try:
        async with asyncio.timeout(_REACH_TIMEOUT_S):
            _, writer = await asyncio.open_connection(host, port)
    except (OSError, TimeoutError) as error:
        return f"{host}:{port} ({str(error) or 'no answer'})"
    writer.close()
    return ""


def make_folder(label: str) -> Path:
    """Make the folder of a node, with the process id of this agent in it."""
    folder = HOME / "runs" / label
    folder.mkdir(parents=True, mode=0o700)
    (folder / _AGENT_FILE).write_text(f"{os.getpid()} {start_ticks(os.getpid())}")
    return folder


def remove_dead_runs() -> None:
    """Remove the folders of killed agents.

    They are kept until the next run, so that people can look at them.
    """
    for file in (HOME / "runs").glob(f"*/{_AGENT_FILE}"):
        pid, started = map(int, file.read_text().split())
        if start_ticks(pid) != started:
            shutil.rmtree(file.parent)


def _unpack(packed: Path, directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    tree = DirectoryTree(directory, directory.parent / "kept")
    tree.remove("")
    with tarfile.open(packed) as tar:
        tar.extractall(directory)  # noqa: S202 - packed by another node of this run
    packed.unlink()
    tree.files()
