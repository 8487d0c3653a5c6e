"""Reads the files that a container has changed outside its mounts (Docker's writable layer), and
copies them into a new container. So a restart on a rebuilt disk finds these files too.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.worlds.disks.container_changes import ContainerChanges
from reprise.cluster.worlds.disks.crash_images.image_files import read_image
from reprise.cluster.worlds.hosts.docker.waits import waiting_for_docker

if TYPE_CHECKING:
    from docker.models.containers import Container

_REMOVED = 2
"""The kind of such a change in Docker's list."""


def changes_of(container: Container, pid: int, mounted: Sequence[str]) -> ContainerChanges:
    """Return the changes of a running `container`, without the paths that are `mounted`."""
    with waiting_for_docker("list the changed files of a container"):
        kinds = {str(change["Path"]): change["Kind"] for change in container.diff() or ()}

    def is_mount_point(path: str) -> bool:
        """The folders on the way to one count too, since Docker makes them."""
        within = (f"{path}/".startswith(f"{target}/") for target in mounted)
        return any(within) or any(target.startswith(f"{path}/") for target in mounted)

    own = {path[1:]: kind for path, kind in kinds.items() if not is_mount_point(path)}
    present = [path for path, kind in own.items() if kind != _REMOVED]
    above = {str(folder) for path in present for folder in Path(path).parents[:-1]}
    files = read_image(f"/proc/{pid}/root", only={*present, *above})
    return ContainerChanges(files, sorted(own.keys() - {*present}))


def put_changes(container: Container, folder: Path) -> None:
    """Copy what is in `folder`, if anything, to the root of a `container` that has not started."""
    if entries := sorted(folder.glob("*")):
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for entry in entries:
                archive.add(entry, entry.name)
        container.put_archive("/", packed.getvalue())
