"""Wall clocks of real nodes that can be set wrong; see `cluster.worlds.linux.clock_library`.

Each node's folder contains its clock file ``clock`` and a copy of the library, ``clock.so``, so
that the node finds both whatever path its folder has for it.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.cleanup import lists_directory
from reprise.cluster.worlds.linux.clock_library import ClockFile, built_library, environment


class NodeWallClocks:
    """The wall clocks of a world's nodes, by name."""

    def __init__(self) -> None:
        self._files: dict[str, ClockFile] = {}

    def open(self, folders: Mapping[str, Path]) -> None:
        """Create a correct clock in every folder. Raises WorldMissing without a C compiler."""
        library = built_library(lists_directory() / "libraries")
        for name, folder in folders.items():
            self._files[name] = ClockFile(folder / "clock")
            shutil.copy(library, folder / "clock.so")
            for file, mode in (("clock", 0o644), ("clock.so", 0o755)):
                (folder / file).chmod(mode)

    @staticmethod
    def environment(home: str) -> dict[str, str]:
        """Return the environment variables for a node that sees its folder as `home`."""
        return environment(f"{home}/clock.so", f"{home}/clock")

    def set(self, node: str, offset_ns: int, drift_ppm: int) -> None:
        """See `ClockFile.set`. Raises WorldFailed if the world was started without wall clocks."""
        if node not in self._files:
            raise WorldFailed(
                f"the wall clock of {node} cannot be set: the world was started without wall clocks"
            )
        self._files[node].set(offset_ns, drift_ppm)

    def close(self) -> None:
        """Close the files; a second call does nothing."""
        while self._files:
            self._files.popitem()[1].close()
