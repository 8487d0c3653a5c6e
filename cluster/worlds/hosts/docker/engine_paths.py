"""Translates paths of this process into those under which Docker's engine finds the same files, for
bind mounts. They differ only if Reprise itself runs in a container, the *control container*.

They are our own, except in the control container. The engine sees neither that container's files
nor the disks that are mounted in it, so these are mounted again in a volume that shares its mounts.
That asks nothing of the file system of the user's folder. The project itself never goes there:
whoever removed the volume after a killed run would delete it.
"""

from __future__ import annotations

import json
import os
import secrets
import threading
from pathlib import Path

from reprise.cluster.worlds.control_container import FOLDERS, STATE, VOLUME
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.linux.programs import LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange, changes_directory


class EnginePaths:
    """The paths of one run. Its methods raise WorldFailed."""

    def __init__(self) -> None:
        self._volume = os.environ.get(VOLUME, "")
        self._shared: list[str] = json.loads(os.environ.get(FOLDERS, "[]"))
        self._shown: dict[Path, Path] = {}
        self._changes: ChangeLog | None = None
        self._lock = threading.RLock()

    def with_disks(self, path: Path) -> str:
        """Return where the engine finds `path`, and the disks that are or will be mounted in it."""
        if not self._volume:
            return str(path)
        name = f"mount-{secrets.token_hex(8)}"
        mount_point, path = Path(STATE, name), path.resolve()
        with self._lock:
            self._changes = self._changes or ChangeLog(changes_directory(), name)
            self._changes.open(HostChange("bind-mount", str(mount_point)))
            if path.is_dir():
                mount_point.mkdir()
            else:
                mount_point.touch()
            LocalRunner()(["mount", "--rbind", str(path), str(mount_point)])
            self._shown[path] = Path(self._volume, name)
            return str(self._shown[path])

    def of(self, path: Path | str) -> str:
        """Return where the engine finds `path`. If that is on a disk, `with_disks` comes first."""
        if not self._volume:
            return str(path)
        path = Path(path).resolve()
        with self._lock:
            for folder, mount_point in self._shown.items():
                if path.is_relative_to(folder):
                    return str(mount_point / path.relative_to(folder))
            if any(map(path.is_relative_to, self._shared)):
                return str(path)
            if any(Path(folder).is_relative_to(path) for folder in (*self._shared, STATE)):
                raise WorldMissing(
                    f"the control container does not see all of {path}, which a container mounts; "
                    "add --share FOLDER after the word control"
                )
            return self.with_disks(path)

    def close(self) -> None:
        """Undo the mounts. Close the disks first: they would be unmounted too."""
        with self._lock:
            self._shown.clear()
            if self._changes is not None:
                self._changes.close()
