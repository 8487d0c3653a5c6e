"""A world that records its disks, and all else that a later start of its nodes needs."""

from __future__ import annotations

import asyncio
import json
import tempfile
import time
from collections.abc import Coroutine, Sequence
from contextlib import ExitStack, suppress
from typing import IO, Any

import msgspec

from cluster.ledger import legible
from cluster.systems.system import System
from cluster.worlds.disks.crash_images.image_files import differences, read_image
from cluster.worlds.disks.crash_images.losses import CrashState, Image, image_of
from cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from cluster.worlds.disks.mounted.stream import Streamed, read_stream
from cluster.worlds.disks.mounted.writeback import Writeback
from cluster.worlds.disks.written_files import OURS
from cluster.worlds.system.world import SystemWorld


class Setup(msgspec.Struct, frozen=True):
    """What the nodes have beside their disks from `at_ns` (CLOCK_MONOTONIC) on."""

    at_ns: int
    folders: dict[str, Image]
    """The prepared files of each node."""
    attributes: dict[str, Any]
    """What the hooks of the system have noted in it, such as the key that `setup` got."""


class RecordedWorld(SystemWorld):
    """Records from the end of `System.setup` on. Only for the world ``local``."""

    def __init__(self, *arguments: Any, **more: Any) -> None:
        super().__init__(*arguments, **more)
        self.home = ""
        """Where the nodes see their folders."""
        self.boot_ids: dict[str, str] = {}
        self.setups: list[Setup] = []
        self.disks: dict[str, Streamed] = {}
        """Empty until the run is over."""
        self.obstacle = ""
        """Why no true state can be built from these."""
        self.writeback = Writeback(self.system.files_without_data)
        self._streams: dict[str, IO[bytes]] = {}
        self._first_attributes = _plain_attributes(self.system)

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        # These files have no names, so not even ``kill -9`` leaves them behind.
        with ExitStack() as files:
            for node in self.nodes:
                self._streams[node] = files.enter_context(tempfile.TemporaryFile())
            super().run(main)

    async def up(self) -> None:
        await super().up()
        for node, host in self._hosts.hosts.items():
            await asyncio.to_thread(self.writeback.record, host.disk, self._streams[node])
            self.boot_ids[node] = str(host.boot_id)
            self.home = str(host.folder.parent)
            if host.folder == host.log.parent:
                self.obstacle = "the folders of the nodes cannot get a link in /tmp"
        self.writeback.begin()
        self._note_setup()

    async def launch(self, nodes: Sequence[str], **changes: Any) -> None:
        if self.setups and any(self._slots[node].is_joining for node in nodes):
            self._note_setup()  # it was prepared again
        await super().launch(nodes, **changes)

    async def down(self) -> None:
        await asyncio.to_thread(self.writeback.end)
        has_ended = bool(self.effects.complete)
        for node in self.nodes if has_ended else ():
            if outside := (await self._hosts.hosts[node].written_files()).outside:
                self.obstacle = f"{node} writes {outside[0]}, which is not on its disk"
        await super().down()
        for node in self.nodes if has_ended else ():
            self.disks[node] = read_stream(self._streams[node])
            if wrong := self._wrong_files(node):
                self.obstacle = f"the recording differs from the file {legible(wrong[0])} of {node}"

    def _note_setup(self) -> None:
        folders = {
            node: read_image(str(slot.host.folder), OURS) for node, slot in self._slots.items()
        }
        attributes = {
            name: value
            for name, value in _plain_attributes(self.system).items()
            if value != self._first_attributes.get(name)
        }
        self.setups.append(Setup(time.monotonic_ns(), folders, attributes))

    def _wrong_files(self, node: str) -> list[str]:
        """Compare the last state with what the run has left, which checks the whole recording."""
        streamed = self.disks[node]
        if streamed.cut.reason:
            return []
        disk = ReplayedDisk(streamed.recording, streamed.read, ext4=True)
        last = image_of(disk, CrashState(len(disk.operations)))
        return differences(last, str(self._slots[node].host.data), [])


def _plain_attributes(system: System) -> dict[str, Any]:
    """Return copies of the attributes that JSON can hold."""
    plain = {}
    for name, value in vars(system).items():
        with suppress(TypeError, ValueError, RecursionError):
            if (copy := json.loads(json.dumps(value))) == value:
                plain[name] = copy
    return plain
