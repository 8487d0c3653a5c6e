"""Applies file damage, such as flipped bits or a stale copy, to the data directories of stopped
nodes on this machine. `cluster.worlds.damage` selects what is damaged.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from reprise.cluster.worlds.damage import Damager
from reprise.cluster.worlds.disks.directory_tree import DirectoryTree, swap_directories
from reprise.cluster.worlds.world import FileDamage


class DataDirectories:
    """The data directories of a world's nodes, by name; saved copies are beside them, in ``kept``.

    Methods block.
    """

    def __init__(self, folders: Mapping[str, Path]) -> None:
        """`folders` maps each node to its folder in the run; its data is in ``data`` there."""
        self._data = {name: folder / "data" for name, folder in folders.items()}
        self._damagers = {
            name: Damager(DirectoryTree(folder / "data", folder / "kept"))
            for name, folder in folders.items()
        }
        self._current = {
            name: DirectoryTree(folder / "data", folder / "kept" / "%current")
            for name, folder in folders.items()
        }

    def keep_current(self, node: str) -> None:
        """Save the disk of a stopped node beside the copies that `damage` keeps."""
        self._current[node].keep("")

    def restore_current(self, node: str) -> None:
        """Give a stopped node the disk back that `keep_current` has saved."""
        self._current[node].restore("")

    def damage(self, hit: list[str], damage: FileDamage) -> dict[str, Any]:
        """Damage the disks of the stopped nodes in `hit`; return what was done.

        Raises DamageImpossible.
        """
        for name in hit:
            self._data[name].mkdir(exist_ok=True)
        if damage.kind == "swap":
            swap_directories(*(self._data[name] for name in hit))
            return {"kind": "swap", "nodes": hit}
        return self._damagers[hit[0]].damage(damage)
