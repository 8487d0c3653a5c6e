"""Finds on this machine the file behind a path of a container: in its unpacked image, or in a bind
mount from the host.
"""

from __future__ import annotations

import os

from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.worlds.linux.entering import without_links


class GivenFiles:
    """The files of a container before it has changed any. Its image is unpacked at `root`."""

    def __init__(self, container: Container, root: str) -> None:
        self.binds = {
            mount.target: mount.source for mount in container.mounts if mount.kind == "bind"
        }
        self._root = root

    def host_path_of(self, path: str) -> str:
        """Return where the file is that `path` leads to in the container."""
        return self._host_path_without_following(self.without_links(path))

    def without_links(self, path: str) -> str:
        """Return the path in the container that `path` leads to."""
        return without_links(path, self._host_path_without_following)

    def _host_path_without_following(self, path: str) -> str:
        for target in reversed(self.binds):
            if f"{path}/".startswith(f"{target}/"):
                return os.path.realpath(self.binds[target]) + path.removeprefix(target)
        return self._root + path
