"""Finds the files that a node has open for writing outside its disk and its folder, and whether
they change during a run.

The recording of a run's file operations has none of them. So a restart on the disks of an earlier
moment (a *crash state*) would meet them as the end of the run left them.
`cluster.worlds.disks.file_roles` says which of these files a start can do without.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from zlib import crc32

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked
from reprise.cluster.worlds.disks.file_roles import (
    SAMPLE_BYTES,
    is_diagnostic,
    is_named_as_no_data,
)
from reprise.cluster.worlds.file_tree import files_below

_OUTPUTS = ("node.log", "assertions.jsonl")
IN_FOLDER = "{folder}/"
"""How the names begin of the files in the folder of a node."""
OURS = (*_OUTPUTS, "data", "disk", "kept", "node.times", "command.txt", "version.txt")
"""What the harness keeps in the folder of a node."""
_NO_STORAGE = ("/dev/", "/proc/", "/run/", "/sys/")
_COMPARED_BYTES = 1 << 24
_MARKER_BYTES = 64
"""A smaller file beside the disk is taken for a process id, a heartbeat or the like."""


class WrittenFiles:
    """Compares the open files of a node at two times. They may come and go meanwhile."""

    def __init__(self, folder: Path, pids: Iterable[int]) -> None:
        """Note the files as they are. `pids` are the processes of the node."""
        self._folder = folder
        self._before = {_content(link, status) for link, status in self._open_outside(pids)}

    def changed(self, pids: Iterable[int], least_bytes: int = _MARKER_BYTES) -> list[str]:
        """Return the names of those that have changed since, and have at least this size."""
        in_folder = {status.st_ino for _, status in files_below(self._folder, OURS)}
        names = set()
        for link, status in self._open_outside(pids):
            with suppress(OSError):
                name = str(link.readlink())
                if (
                    status.st_ino not in in_folder
                    and status.st_size >= least_bytes
                    and not (is_named_as_no_data(name) or _is_diagnostic(link, name))
                    and _content(link, status) not in self._before
                ):
                    names.add(masked(legible(name)))
        return sorted(names)

    def _open_outside(self, pids: Iterable[int]) -> Iterator[tuple[Path, os.stat_result]]:
        """Yield the links in /proc to files that are open for writing, and have a name."""
        disk = (self._folder / "data").stat().st_dev
        links: list[Path] = []
        for pid in pids:
            with suppress(OSError):
                links += Path(f"/proc/{pid}/fd").iterdir()
        for link in links:
            with suppress(OSError):
                target = link.readlink()
                is_output = link.name in ("1", "2") or target.name in _OUTPUTS
                if is_output or not target.is_absolute() or str(target).startswith(_NO_STORAGE):
                    continue
                status, is_written = link.stat(), link.lstat().st_mode & stat.S_IWUSR
                is_file = stat.S_ISREG(status.st_mode) and status.st_nlink
                if is_file and is_written and status.st_dev != disk:
                    yield link, status


def folder_contents(folder: Path, left_out: Container[Path]) -> set[tuple[int, ...]]:
    """Return the size and the checksum of each file in the folder of a node, but for markers."""
    files = ((path, status) for path, status in files_below(folder, OURS) if path not in left_out)
    return {_content(path, status) for path, status in files if status.st_size >= _MARKER_BYTES}


def _content(path: Path, status: os.stat_result) -> tuple[int, ...]:
    """A time says little: each start may write the same configuration again."""
    with suppress(OSError), path.open("rb") as file:
        return status.st_size, crc32(file.read(_COMPARED_BYTES))
    return (status.st_size,)


def _is_diagnostic(path: Path, name: str) -> bool:
    try:
        with path.open("rb") as file:
            return is_diagnostic(name, file.read(SAMPLE_BYTES))
    except OSError:
        return False
