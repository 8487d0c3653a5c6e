"""`ImageHost` runs a container of a compose file without Docker, in Linux namespaces of this
machine. The node's disk gets the files of the image, and becomes the root folder of its programs.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE
from reprise.cluster.worlds.disks.container_changes import ContainerChanges
from reprise.cluster.worlds.disks.crash_images.image_files import read_image
from reprise.cluster.worlds.disks.mounted.messages import LostWork
from reprise.cluster.worlds.hosts.namespaces.host import IsolatedHost
from reprise.cluster.worlds.hosts.namespaces.orders import BOOT_ID
from reprise.cluster.worlds.hosts.namespaces.process import IsolatedProgram
from reprise.cluster.worlds.images.node_files import ContainerLayout, NodeFiles, filled

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.namespaces.first import Order


class ImageHost(IsolatedHost):
    """The host of one container. Its disk is the root folder of its programs; call `fill` once that
    is mounted.
    """

    files: NodeFiles
    _program: IsolatedProgram | None

    def fill(self, site: ContainerLayout) -> None:
        """Give the disk the files of the image. Raises WorldFailed."""
        self.files = filled(self.name, site, self.disk.source, self.real_files)

    def container_changes(self) -> ContainerChanges:
        """Return what its container keeps beside the disk."""
        Path(self.files.changed).mkdir(parents=True, exist_ok=True)
        return ContainerChanges(read_image(self.files.changed), self.files.removed_programs())

    def expect_assertions(self) -> Path:
        return Path("/", MOUNTED_FILE)

    async def settle(self) -> None:
        await super().settle()
        await asyncio.to_thread(self.files.settle)

    async def end_first_start(self, *, is_trusted: bool) -> None:
        await super().end_first_start(is_trusted=is_trusted)
        await asyncio.to_thread(self.files.settle)

    async def lost_work(self) -> LostWork:
        files = await asyncio.to_thread(self.files.out_of_reach)
        return replace(await super().lost_work(), out_of_reach=files)

    async def terminate(self) -> None:
        """Send the container's signal to its command alone, as Docker does."""
        async with self._signals:
            if self._program is not None:
                number = self.files.container.stop_signal
                await asyncio.to_thread(self._program.signal_command, number)

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> IsolatedProgram:
        if self._program is not None:
            return self._launch_inside(command, environment, self.log)
        self.files.fill()
        self._write_boot_id()
        # The kernel marks this folder as unfit for a second mount, see `mount_layers`.
        shutil.rmtree(self.disk.source / "image/work", ignore_errors=True)
        with self.log.open("ab") as log:
            return self._start_program(self._order(command, environment, is_hook=is_hook), log)

    def _launch_inside(
        self, command: Sequence[str], environment: Mapping[str, str], output: Path
    ) -> IsolatedProgram:
        order, running = self._order(command, environment, is_hook=True), self._program
        order["beside"] = running.first_pid() if running else -1
        with output.open("ab") as log:
            return self._start_program(order, log)

    def _order(
        self, command: Sequence[str], environment: Mapping[str, str], *, is_hook: bool
    ) -> Order:
        container, entry = self.files.container, self.files.entry()
        binds = [(str(self._boot_file), BOOT_ID)]
        if self.real_files == self.disk.mount:  # only a mount point can become the root folder
            binds.append((entry["root"], entry["root"]))
        return {
            "host": container.names[0],
            "binds": binds,
            "shared_memory": False,
            "short": "",
            "user": None,
            "alias": False,
            "groups": self._group.folders,
            "open_files": self._limits.open_files,
            "directory": "/",
            "passages": [],
            "program": command[0],
            "command": [*command],
            "is_hook": is_hook,
            "environment": {**container.environment, **environment},
            "entry": entry,
        }
