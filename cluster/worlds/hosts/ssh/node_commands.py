"""The commands that Reprise's *agent* on a remote host offers for any node, be it of the reference
cluster or of a system. The harness calls them over SSH.

`NodeCommands` keeps the node's folder, applies the faults of its links, and sends its output, its
exit and its disk to the harness. Every change of the host is recorded before it is made; if the
agent is killed, its guard undoes the changes (`cluster.worlds.linux.guard`), or the next agent
does.
"""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any, TypeVar
from zlib import crc32

import msgspec

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.ssh.agent_messages import FileChunk, ToHarness
from reprise.cluster.worlds.hosts.ssh.file_follower import FileFollower
from reprise.cluster.worlds.hosts.ssh.local_links import LocalLinks, own_equipment
from reprise.cluster.worlds.linux import sparse_files
from reprise.cluster.worlds.linux.cleanup import start_ticks
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, changes_directory, repair
from reprise.cluster.worlds.network.link_plan import Equipment
from reprise.cluster.worlds.world import LinkFault

HOME = Path("~/.reprise").expanduser()
"""Folder on the remote host, with ``bundles`` (programs) and ``runs`` (folders of nodes)."""
DISK = "disk.tar.gz"
"""File name under which a node's disk is transferred."""

_AGENT_FILE = "keeper"
"""File in a node's folder with the agent's process id."""
_FOLLOW_EVERY_S = 0.02
_CHUNK_BYTES = 1 << 20

Send = Callable[[ToHarness], Awaitable[None]]
Part = TypeVar("Part")


class NodeCommands:
    """The commands for one node. Arguments and results can be encoded as MessagePack.

    They raise WorldFailed and WorldMissing. For a new command add a method, and its name to
    `NAMES`.
    """

    NAMES: tuple[str, ...] = (
        *("close", "forget", "open", "pack"),
        *("cut_clients", "drops", "equipment", "links"),
    )

    def __init__(self, send: Send) -> None:
        self._send = send
        self._folder = Path()
        self._port = 0
        self._rule_name = ""
        self._changes: ChangeLog | None = None
        self._links: LocalLinks | None = None
        self._undo = ExitStack()
        self._followers: list[FileFollower] = []
        self._sending = asyncio.Lock()
        self._exits: set[asyncio.Task[None]] = set()
        self.acts: dict[str, Callable[..., Awaitable[Any]]] = {
            name: getattr(self, name) for name in self.NAMES
        }
        """Name of a command -> method."""

    def _prepare(self, cluster: str, node: str, seed: int) -> ChangeLog:
        """Make the node's folder, follow its log, and return the record of changes of the host."""
        label = f"{cluster}-{node}"
        self._folder = HOME / "runs" / label
        self._folder.mkdir(parents=True, mode=0o700)
        (self._folder / _AGENT_FILE).write_text(f"{os.getpid()} {start_ticks(os.getpid())}")
        self._followers = [FileFollower(self._folder / "node.log", lines=False)]
        self._changes = ChangeLog(changes_directory(), label)
        self._undo.callback(self._changes.close)
        self._rule_name = f"{crc32(label.encode()):08x}"
        self._links = LocalLinks(node, self._rule_name, self._changes, seed=seed)
        self._undo.callback(self._links.close)
        return self._changes

    async def equipment(self, address: str) -> Any:
        """Return the `Equipment` of this host, which the others reach at `address`."""
        return msgspec.to_builtins(await asyncio.to_thread(own_equipment, address))

    async def links(
        self,
        addresses: dict[str, str],
        cut: list[tuple[str, str]],
        faults: list[tuple[str, str, dict[str, Any]]],
        equipment: Mapping[str, Any] = {},
    ) -> str:
        """Cut the links in `cut` and make those in `faults` bad; see `LocalLinks.apply`."""
        bad = {
            (source, target): msgspec.convert(fault, LinkFault) for source, target, fault in faults
        }
        pairs = [(source, target) for source, target in cut]
        hosts = {node: msgspec.convert(fields, Equipment) for node, fields in equipment.items()}
        return await asyncio.to_thread(opened(self._links).apply, addresses, pairs, bad, hosts)

    async def drops(self) -> int:
        """Return how many packets were dropped on links."""
        return await asyncio.to_thread(opened(self._links).drops)

    async def cut_clients(self, nodes: list[str], *, shut: bool) -> None:
        """With `shut`, drop packets between the node's port and all addresses but `nodes`.

        Without `shut`, undo that.
        """
        if shut:
            await asyncio.to_thread(opened(self._links).shut_out, nodes, self._port)
        else:
            await asyncio.to_thread(opened(self._links).let_in)

    async def pack(self) -> None:
        """Send the node's disk, if it has one, as chunks of the file `DISK`. The node must
        be down.
        """
        if self._changes is None or not (self._folder / "data").exists():
            return
        packed = self._folder / DISK
        await asyncio.to_thread(sparse_files.pack, self._folder / "data", packed)
        with packed.open("rb") as file:
            while data := file.read(_CHUNK_BYTES):
                await self._send(FileChunk(DISK, data))
        packed.unlink()

    async def forget(self) -> None:
        """Remove the node's folder; call ``close`` first."""
        if self._changes is not None:
            await asyncio.to_thread(shutil.rmtree, self._folder)

    async def follow(self) -> None:
        """Send the node's output to the harness until this task is cancelled."""
        while True:
            await self.send_output()
            await asyncio.sleep(_FOLLOW_EVERY_S)

    async def send_output(self) -> None:
        """Send what the node has written since the last call."""
        async with self._sending:
            for follower in self._followers:
                for chunk in follower.news():
                    await self._send(chunk)

    def _report_exit(self, message: ToHarness) -> None:
        """Send the rest of the node's output, and then `message`."""

        async def report() -> None:
            await self.send_output()
            await self._send(message)

        task = asyncio.get_running_loop().create_task(report())
        self._exits.add(task)
        task.add_done_callback(self._exits.discard)


def opened(part: Part | None) -> Part:
    """Return a part that the command ``open`` makes. Raises WorldFailed before that."""
    if part is None:
        raise WorldFailed("the node was not opened on this host")
    return part


def repair_host() -> None:
    """Undo the changes of killed agents, and remove their folders.

    These are kept until the next run, so that people can look at them.
    """
    repair(changes_directory())
    for file in (HOME / "runs").glob(f"*/{_AGENT_FILE}"):
        pid, started = map(int, file.read_text().split())
        if start_ticks(pid) != started:
            shutil.rmtree(file.parent)
