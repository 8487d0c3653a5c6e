"""Finds the files that a node has written under load, on its disk and beside it.

Beside the disk it sees the node's folder, and what its processes have open for writing.
`cluster.worlds.disks.file_roles` says which of these files hold data.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from zlib import crc32

from cluster.effects import Written
from cluster.ledger import legible
from cluster.masking.in_force import masked
from cluster.worlds.disks.file_roles import (
    SAMPLE_BYTES,
    is_diagnostic,
    is_named_as_data,
    is_named_as_no_data,
)
from cluster.worlds.file_tree import files_below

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
    """Compares the files of a node at two times. They may come and go meanwhile."""

    def __init__(self, folder: Path, disk: Path) -> None:
        """`disk` has the files of ``data`` in the node's `folder`, perhaps behind its mount."""
        self._folder, self._disk = folder, disk
        self._before: set[tuple[int, ...]] = set()

    def begin(self, pids: Iterable[int]) -> None:
        """Note the files as they are. `pids` are the processes of the node."""
        beside = [*files_below(self._folder, OURS), *self._open_outside(pids)]
        self._before = {_version(status) for _, status in files_below(self._disk)}
        self._before |= {_content(path, status) for path, status in beside}

    def since_begin(self, pids: Iterable[int]) -> Written:
        """Return what has changed."""
        on_disk = {path: status for path, status in files_below(self._disk) if status.st_size}
        names = {path: legible(str(path.relative_to(self._disk))) for path in on_disk}
        data = [status for path, status in on_disk.items() if not _is_diagnostic(path, path.name)]
        beside = {
            status.st_ino: (f"{IN_FOLDER}{path.relative_to(self._folder)}", path, status)
            for path, status in files_below(self._folder, OURS)
        }
        opened = set()
        for link, status in self._open_outside(pids):
            with suppress(OSError):
                beside.setdefault(status.st_ino, (str(link.readlink()), link, status))
                opened.add(status.st_ino)
        outside = {
            masked(legible(name)): inode in opened and is_named_as_data(name)
            for inode, (name, path, status) in beside.items()
            if status.st_size >= _MARKER_BYTES
            and not (is_named_as_no_data(name) or _is_diagnostic(path, name))
            and _content(path, status) not in self._before
        }
        return Written(
            data_bytes=sum(status.st_size for status in data if self._has_changed(status)),
            only_diagnostics=None if data else sorted(names.values()),
            outside=sorted(outside),
            databases=sorted(name for name, is_database in outside.items() if is_database),
        )

    def _has_changed(self, status: os.stat_result) -> bool:
        return _version(status) not in self._before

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


def _version(status: os.stat_result) -> tuple[int, ...]:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns


def _content(path: Path, status: os.stat_result) -> tuple[int, ...]:
    """Beside the disk a time says little: a simulation resets it, and each start writes the same
    configuration again.
    """
    with suppress(OSError), path.open("rb") as file:
        return status.st_size, crc32(file.read(_COMPARED_BYTES))
    return (status.st_size,)


def _is_diagnostic(path: Path, name: str) -> bool:
    try:
        with path.open("rb") as file:
            return is_diagnostic(name, file.read(SAMPLE_BYTES))
    except OSError:
        return False
