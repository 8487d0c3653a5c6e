"""Faults that damage the files of a stopped node: flipped bits, truncated files, stale copies and
wiped folders. This module selects what to damage, for all worlds, and touches no disk itself.

A `DamageTarget` is a node's data directory as its world provides it (`SimTree`, `DirectoryTree`).
Damage hits stable storage: unsynced data is written first, and no later power loss undoes the
damage. Choices are drawn from the damage's own seed, so that a replay hits the same bits of the
same files.
"""

from __future__ import annotations

from fnmatch import fnmatchcase
from itertools import accumulate, pairwise
from typing import Any, Protocol

from reprise.cluster.ledger import legible
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import FileDamage


class DamageImpossible(WorldFailed):
    """The scenario names a file that does not exist, or a copy that was never made."""


class DamageTarget(Protocol):
    """The files of one data directory.

    Paths are relative to it and ``/``-separated; ``""`` is the directory itself.
    """

    def files(self) -> dict[str, int]:
        """Return path and size in bytes of every file."""

    def flip(self, path: str, offset: int, bit: int) -> None:
        """Invert bit number `bit` of the byte at `offset`."""

    def truncate(self, path: str, size: int) -> None:
        """Cut a file to its first `size` bytes."""

    def keep(self, path: str) -> None:
        """Save a copy of a file or directory; it replaces an earlier copy of the same path."""

    def restore(self, path: str) -> None:
        """Replace a file or directory by its saved copy."""

    def remove(self, path: str) -> None:
        """Remove a file, or everything below a directory."""


class Damager:
    """Damages one tree and remembers the saved copies. Swapping two disks is up to the world."""

    def __init__(self, tree: DamageTarget) -> None:
        self._tree = tree
        self._kept: dict[str, str] = {}
        """Pattern -> the file or directory that it matched when the copy was saved."""

    def damage(self, damage: FileDamage) -> dict[str, Any]:
        """Apply `damage` (any kind but ``swap``) and return what was done.

        Raises DamageImpossible.
        """
        done = {
            "flip": self._flip,
            "truncate": self._truncate,
            "keep": self._keep,
            "stale": self._stale,
            "wipe": self._wipe,
        }[damage.kind](damage)
        return {"kind": damage.kind, **done}

    def _flip(self, damage: FileDamage) -> dict[str, Any]:
        """Draw distinct bits from all matching files together, in order of their names."""
        _, sizes = self._matching(damage.path)
        sizes = {path: max(0, size - damage.spared_bytes) for path, size in sizes.items()}
        bits_left = 8 * sum(sizes.values())
        if not bits_left and damage.spared_bytes:
            return {"bits": []}  # the files are no longer than the part to spare
        if bits_left < damage.count:
            raise DamageImpossible(
                f"{damage.path!r} has {bits_left} bits, not {damage.count} to flip"
            )
        draw = Stream("damage", damage.seed)
        chosen: dict[int, None] = {}
        ends = [0, *accumulate(8 * size for size in sizes.values() if size)]
        spans = [*pairwise(ends)] if damage.spread else []
        while len(chosen) < damage.count:
            first, end = spans[draw.below(len(spans))] if spans else (0, bits_left)
            chosen[first + draw.below(end - first)] = None
        flipped = [_locate(sizes, bit) for bit in sorted(chosen)]
        for path, offset, bit in flipped:
            self._tree.flip(path, offset, bit)
        return {"bits": [(legible(path), *position) for path, *position in flipped]}

    def _truncate(self, damage: FileDamage) -> dict[str, Any]:
        """Truncate the last matching file that is not empty."""
        _, sizes = self._matching(damage.path)
        path = next((path for path in reversed(sizes) if sizes[path]), None)
        if path is None:
            raise DamageImpossible(f"{damage.path!r} is empty: nothing to truncate")
        size = max(0, sizes[path] - damage.count)
        self._tree.truncate(path, size)
        return {"path": legible(path), "before_bytes": sizes[path], "after_bytes": size}

    def _keep(self, damage: FileDamage) -> dict[str, Any]:
        root, sizes = self._matching(damage.path)
        self._tree.keep(root)
        self._kept[damage.path] = root
        return {"path": legible(root), "files": len(sizes)}

    def _stale(self, damage: FileDamage) -> dict[str, Any]:
        root = self._kept.get(damage.path)
        if root is None:
            kept = ", ".join(map(repr, self._kept)) or "none"
            raise DamageImpossible(f"no copy of {damage.path!r} was kept; kept copies: {kept}")
        self._tree.restore(root)
        return {"path": legible(root)}

    def _wipe(self, damage: FileDamage) -> dict[str, Any]:
        root, sizes = self._matching(damage.path)
        self._tree.remove(root)
        return {"path": legible(root), "files": len(sizes)}

    def _matching(self, pattern: str) -> tuple[str, dict[str, int]]:
        """Return the file or directory that `pattern` matches, and its files (path -> size)."""
        sizes = dict(sorted(self._tree.files().items()))
        if not pattern:
            return "", sizes
        parts = pattern.split("/")
        for path in sizes:
            names = path.split("/")[: len(parts)]
            if len(names) == len(parts) and all(map(fnmatchcase, names, parts)):
                root = "/".join(names)
                below = f"{root}/"
                return root, {
                    path: size
                    for path, size in sizes.items()
                    if path == root or path.startswith(below)
                }
        existing = ", ".join(map(legible, list(sizes)[:10])) or "none"
        raise DamageImpossible(f"no file matches {pattern!r}; existing files: {existing}")


class _Nodes(Protocol):
    @property
    def nodes(self) -> tuple[str, ...]: ...

    def running(self, node: str) -> bool: ...


def require_stopped(world: _Nodes, node: str, damage: FileDamage) -> list[str]:
    """Return the nodes whose disks `damage` affects.

    Raises WorldFailed if one is running or unknown.
    """
    hit = [node, damage.other] if damage.kind == "swap" else [node]
    for name in hit:
        if name not in world.nodes:
            raise WorldFailed(f"cannot swap disks: no node {name!r}")
        if world.running(name):
            raise WorldFailed(f"{name} is running: kill it before damaging its files")
    return hit


def _locate(sizes: dict[str, int], bit: int) -> tuple[str, int, int]:
    """Return (path, offset, bit of the byte) of bit number `bit` of all files in a row."""
    offset, of_byte = divmod(bit, 8)
    for path, size in sizes.items():
        if offset < size:
            return path, offset, of_byte
        offset -= size
    raise AssertionError("the caller draws below the number of bits")
