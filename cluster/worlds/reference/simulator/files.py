"""Lets faults damage the files on the simulated disk of a reference node, such as by flipping bits.
`SimTree` is the `DamageTarget` for `cluster.worlds.damage`.

Damage takes no simulated time, and the disk's active faults do not affect it.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot


class SimTree:
    """The files on the disk that is currently in a node's slot."""

    def __init__(self, slot: SimSlot) -> None:
        self._slot = slot
        self._kept: dict[str, dict[str, bytes | None]] = {}
        """Path -> saved files at and below it: content by path, None for a directory."""

    def files(self) -> dict[str, int]:
        """See `DamageTarget`. Also syncs everything."""
        with self._without_faults() as disk:
            found = contents(disk, "")
            for path, content in {"": None, **found}.items():
                _sync(disk, path, is_file=content is not None)
        return {path: len(content) for path, content in found.items() if content is not None}

    def flip(self, path: str, offset: int, bit: int) -> None:
        self._slot.disk.flip_bit(path, offset, bit)

    def truncate(self, path: str, size: int) -> None:
        with self._without_faults() as disk, closing(disk.open(path)) as file:
            file.truncate(size)
            file.fsync()

    def keep(self, path: str) -> None:
        with self._without_faults() as disk:
            self._kept[path] = _contents_of(disk, path)

    def restore(self, path: str) -> None:
        with self._without_faults() as disk:
            if disk.exists(path):
                _remove(disk, path)
            for parent in _parents(path):
                if not disk.exists(parent):
                    disk.mkdir(parent)
            for saved, content in self._kept[path].items():
                _write(disk, saved, content)
        self.files()

    def remove(self, path: str) -> None:
        """See `DamageTarget`. A directory itself stays."""
        with self._without_faults() as disk:
            _remove(disk, path)
        self.files()

    @contextmanager
    def _without_faults(self) -> Iterator[SimDisk]:
        """Return the disk with faults and clock suspended."""
        disk = self._slot.disk
        rules, disk.rules[:] = disk.rules.copy(), []
        elapsed_ns = disk.elapsed_ns
        try:
            yield disk
        finally:
            disk.rules[:] = rules
            disk.elapsed_ns = elapsed_ns


def contents(disk: SimDisk, path: str) -> dict[str, bytes | None]:
    """Return everything below a directory, parents first; a directory maps to None."""
    found: dict[str, bytes | None] = {}
    for name in disk.list(path):
        child = f"{path}/{name}" if path else name
        found |= _contents_of(disk, child)
    return found


def _contents_of(disk: SimDisk, path: str) -> dict[str, bytes | None]:
    """Return a file, or a directory and everything below it."""
    if path:
        try:
            file = disk.open(path)
        except IsADirectoryError:
            return {path: None, **contents(disk, path)}
        content = file.read(0, file.size())
        file.close()
        return {path: content}
    return contents(disk, "")


def _sync(disk: SimDisk, path: str, *, is_file: bool) -> None:
    if not is_file:
        disk.fsync_dir(path)
        return
    file = disk.open(path)
    file.fsync()
    file.close()


def _write(disk: SimDisk, path: str, content: bytes | None) -> None:
    if content is None:
        if not disk.exists(path):
            disk.mkdir(path)
        return
    file = disk.open(path, create=True)
    file.write(0, content)
    file.close()


def _remove(disk: SimDisk, path: str) -> None:
    for found, content in reversed(_contents_of(disk, path).items()):
        if content is not None:
            disk.unlink(found)
        elif found != path:
            disk.rmdir(found)


def _parents(path: str) -> list[str]:
    names = path.split("/")[:-1]
    return ["/".join(names[: count + 1]) for count in range(len(names))]
