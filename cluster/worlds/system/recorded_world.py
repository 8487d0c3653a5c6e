"""`RecordedWorld` is a `SystemWorld` that records every file operation of its nodes, and all else
that a later start of them needs.

From such a *recording*, Reprise builds the disks that a crash at any moment could have left, and
tests the recovery from each (`resumed_world`).
"""

from __future__ import annotations

import asyncio
import json
import tempfile
import time
from collections.abc import Collection, Coroutine, Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, Any

import msgspec
from msgspec.structs import replace

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.container_changes import ContainerChanges, not_rebuilt
from reprise.cluster.worlds.disks.crash_images.image_files import differences, read_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage, CrashState, image_of
from reprise.cluster.worlds.disks.crash_images.old_files import OldFiles, old_files_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.stream import Streamed, StreamEnd, read_stream
from reprise.cluster.worlds.disks.mounted.writeback import Writeback
from reprise.cluster.worlds.disks.shared_store import SharedStore
from reprise.cluster.worlds.disks.written_files import IN_FOLDER, WrittenFiles
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.world import SystemWorld


class Setup(msgspec.Struct, frozen=True):
    """What a start of the nodes needs beside the recordings, from `at_ns` (CLOCK_MONOTONIC) on."""

    at_ns: int
    folders: dict[str, CrashImage]
    """The `ContainerChanges` of each container, which has no folder."""
    attributes: dict[str, Any]
    """What the hooks of the system have noted in it, such as the key that `setup` got."""
    addresses: dict[str, str] = {}
    given: dict[str, dict[str, int]] = {}
    """Of each container: the files that it was given and has never changed, with their numbers."""


class RecordedWorld(SystemWorld):
    """Records from the end of `System.setup` on. For hosts on this machine, in real time."""

    def __init__(self, store: SharedStore | None, *arguments: Any, **more: Any) -> None:
        """The `store` gets the files that the nodes begin with; without one they stay in memory."""
        super().__init__(*arguments, **more)
        self._store = store
        self.home = ""
        """Where the nodes see their folders."""
        self.boot_ids: dict[str, str] = {}
        self.setups: list[Setup] = []
        self.disks: dict[str, Streamed] = {}
        self.folders: dict[str, Streamed] = {}
        """Both are empty until the run is over."""
        self.old_of_disks: dict[str, OldFiles] = {}
        self.old_of_folders: dict[str, OldFiles] = {}
        """What they began with, if there is a store."""
        self.obstacle = ""
        """Why no true state can be built from these."""
        self.writeback = Writeback(self.system.files_without_data)
        self._files = ExitStack()
        self._streams: dict[PowerDisk, IO[bytes]] = {}
        self._first_attributes = _plain_attributes(self.system)
        self._filled: dict[str, dict[str, object]] = {}
        """Of each container: the digests of the files on its disk before its first start."""
        self._changes: dict[str, ContainerChanges] = {}
        self._cuts: dict[str, StreamEnd] = {}
        self._outside: dict[str, WrittenFiles] = {}
        """Not in the world ``docker``, where all but the disk is new at each start."""

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        with self._files:
            super().run(main)

    async def up(self) -> None:
        await super().up()
        for node, host in self._hosts.hosts.items():
            await self._record_disk(host.disk)
            if host.recorded_folder:
                await self._record_disk(host.recorded_folder.disk)
            if host.files and (changes := await asyncio.to_thread(host.container_changes)):
                self._changes[node] = changes
            if self.name == "local" and not host.files:
                self._outside[node] = WrittenFiles(host.folder, host.processes())
            self.boot_ids[node] = str(host.boot_id)
            self.home = str(host.folder.parent)
            if not host.folder.parent.is_symlink():
                self.obstacle = "the folders of the nodes cannot get a link in /tmp"
        self.writeback.begin()
        self._note_setup()

    def _before_launch(self, nodes: Sequence[str]) -> Sequence[str]:
        if self.setups and any(self.slots[node].is_joining for node in nodes):
            self._note_setup()  # it was prepared again
        return nodes

    async def remove_member(self, node: str, timeout_ns: int, *, as_new: bool = False) -> bool:
        host = self._hosts.hosts[node]
        if host.files and node not in self._cuts:  # its wiped disk is filled behind the mount
            self._cuts[node] = StreamEnd(
                time.monotonic_ns(), "got a new container, which is not recorded"
            )
            await asyncio.to_thread(host.disk.end_recording)
            await self._check_beside(node)
        return await super().remove_member(node, timeout_ns, as_new=as_new)

    async def down(self) -> None:
        await asyncio.to_thread(self.writeback.end)
        ended = self.nodes if self.effects.complete else ()
        for node in ended:
            if node not in self._cuts:
                await self._check_beside(node)
        await super().down()
        for node in ended:
            self._read_streams(node)
        given = {
            node: _unchanged(
                self.disks[node], self.old_of_disks.get(node), self._filled.get(node, {})
            )
            for node in ended
        }
        for node, files in given.items():
            if files:
                self.old_of_disks |= self._old_files(node, self.disks[node], apart=files)
        self.setups = [replace(setup, given=given) for setup in self.setups]

    async def _prepare(self, slots: Sequence[NodeSlot]) -> None:
        for name in (slot.name for slot in slots if slot.container):
            image = await asyncio.to_thread(read_image, str(self._hosts.hosts[name].real_files))
            self._filled[name] = {path: file[2].digest for path, file in image.files.items()}
        await super()._prepare(slots)

    async def _record_disk(self, disk: PowerDisk) -> None:
        # These files have no names, so not even ``kill -9`` leaves them behind.
        self._streams[disk] = self._files.enter_context(tempfile.TemporaryFile())  # noqa: SIM115 - `run` closes it
        await asyncio.to_thread(self.writeback.record, disk, self._streams[disk])

    def _note_setup(self) -> None:
        hosts = self._hosts.hosts
        folders = {node: changes.files for node, changes in self._changes.items()}
        attributes = {
            name: value
            for name, value in _plain_attributes(self.system).items()
            if value != self._first_attributes.get(name)
        }
        addresses = {node: host.address for node, host in hosts.items()}
        self.setups.append(Setup(time.monotonic_ns(), folders, attributes, addresses))

    async def _check_beside(self, node: str) -> None:
        """Note an obstacle if a running node has changed files that no recording has."""
        host = self._hosts.hosts[node]
        if host.files:
            first, last = self._changes.get(node), await asyncio.to_thread(host.container_changes)
            if first is None:
                self.obstacle = f"{node} was not running when the recording began"
            elif paths := not_rebuilt(first, last or first):
                self.obstacle = (
                    f"{node} changes {masked(legible(paths[0]))}, which is not on its disk; "
                    "put it into a volume"
                )
        elif node in self._outside:
            paths = await asyncio.to_thread(self._outside[node].changed, host.processes())
            if paths:
                self.obstacle = (
                    f"{node} writes {paths[0]}, which is not on its disk; "
                    "keep it in the node's data or folder"
                )

    def _old_files(
        self, node: str, streamed: Streamed, apart: Collection[str] = ()
    ) -> dict[str, OldFiles]:
        store = self._store
        return {node: old_files_of(streamed.recording, store.read, apart)} if store else {}

    def _read(self, disk: PowerDisk) -> Streamed:
        return read_stream(self._streams[disk], self._store.add if self._store else None)

    def _read_streams(self, node: str) -> None:
        host = self._hosts.hosts[node]
        disk = self._read(host.disk)
        cut = self._cuts.get(node, disk.cut)
        self.old_of_disks |= self._old_files(node, disk)
        old = self.old_of_disks.get(node)
        wrong = _wrong_files(replace(disk, cut=cut), old, host.data, is_pruned=bool(host.files))
        if host.recorded_folder:
            self.folders[node] = folder = self._read(host.recorded_folder.disk)
            self.old_of_folders |= self._old_files(node, folder, host.recorded_folder.passed_on)
            wrong += _wrong_files(
                folder, self.old_of_folders.get(node), host.folder, is_pruned=True
            )
            if folder.cut.reason and folder.cut.at_ns < cut.at_ns:
                cut = StreamEnd(folder.cut.at_ns, f"{folder.cut.reason} in its folder")
            if (written := _first_write(folder)) and not _first_write(disk):
                self.obstacle = (
                    f"{node} writes {IN_FOLDER}{written}, which is not on its disk, "
                    "and nothing there; keep its data in the node's data"
                )
        if wrong:
            self.obstacle = f"the recording differs from the file {legible(wrong[0])} of {node}"
        self.disks[node] = replace(
            disk, cut=min(cut, disk.cut, key=lambda candidate: candidate.at_ns)
        )


def _wrong_files(
    streamed: Streamed, old: OldFiles | None, folder: Path, *, is_pruned: bool
) -> list[str]:
    """Compare the last state with what the run has left, which checks the whole recording.

    If `folder` `is_pruned`, the harness has removed and added files there.
    """
    if streamed.cut.reason:
        return []
    disk = ReplayedDisk(streamed.recording, streamed.read, ext4=True, old=old)
    last = image_of(disk, CrashState(len(disk.operations))).whole()
    wrong = differences(last, str(folder), [])
    if is_pruned:
        return [path for path in wrong if path in last.files and (folder / path).is_file()]
    return wrong


def _first_write(streamed: Streamed) -> str:
    later = streamed.recording.operations[streamed.recording.start :]
    return next(
        (
            legible(operation.path)
            for operation in later
            if operation.kind == "write" and operation.path
        ),
        "",
    )


def _unchanged(
    streamed: Streamed, old: OldFiles | None, filled: Mapping[str, object]
) -> dict[str, int]:
    """Return the files that have kept the digests with which they were `filled`, with numbers."""
    if not filled:
        return {}
    start = streamed.recording.start
    disk = ReplayedDisk(streamed.recording, streamed.read, ext4=True, old=old)
    changed = {
        operation.file
        for operation in disk.operations[start:]
        if operation.kind in ("write", "truncate")
    }
    changed |= {operation.file for operation in disk.operations if operation.kind == "link"}
    return {
        path: number
        for path, (number, _, content) in image_of(disk, CrashState(start)).whole().files.items()
        if number not in changed and path in filled and content.digest == filled[path]
    }


def _plain_attributes(system: System) -> dict[str, Any]:
    """Return copies of the attributes that JSON can hold."""
    plain = {}
    for name, value in vars(system).items():
        with suppress(TypeError, ValueError, RecursionError):
            if (copy := json.loads(json.dumps(value))) == value:
                plain[name] = copy
    return plain
