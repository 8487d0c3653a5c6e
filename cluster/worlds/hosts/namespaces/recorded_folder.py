"""Mounts the folder of a node as a second FUSE disk, so that its file operations can be recorded.

Beside its data disk, each node has a folder in which programs keep their configuration, or further
data. To rebuild the state after a crash at some moment, Reprise needs these files as they were
then. This disk never loses power, like the plain folder of any other run.
"""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.log_times import LOG

MOUNTS: Final = "folders"
"""In the folder of a run, while it lasts: where these disks are mounted."""
PASSED_ON: Final = ("data", LOG)
"""The entries that only lead to those of the real folder."""
_BIND, _DETACH = 0x1000, 2


class RecordedFolder:
    """Stands for the folder `real` at `mount`, and leaves its files there at the end."""

    passed_on = PASSED_ON

    def __init__(self, real: Path, mount: Path) -> None:
        self._real = real
        self.disk = PowerDisk(real / "disk" / "folder", mount)

    def start(self) -> None:
        """Mount it, once the node's disk is mounted. Raises WorldMissing and WorldFailed."""
        self.disk.start()
        mount = self.disk.mount
        mount.chmod(stat.S_IMODE(self._real.stat().st_mode))
        (mount / LOG).symlink_to(self._real / LOG)
        (mount / "data").mkdir()
        # If the harness is killed, this mount ends with the one around it.
        entering.mount(str(self._real / "data"), str(mount / "data"), flags=_BIND)

    def close(self) -> None:
        """Undo `start`, as far as that has come. A second call does nothing."""
        with suppress(OSError):
            entering.call("umount2", os.fsencode(self.disk.mount / "data"), _DETACH)
        self.disk.close()
        for entry in self.disk.source.glob("files/*"):
            if not os.path.lexists(self._real / entry.name):
                entry.rename(self._real / entry.name)
        with suppress(OSError):  # the last node removes the folder around
            self.disk.mount.rmdir()
            self.disk.mount.parent.rmdir()
