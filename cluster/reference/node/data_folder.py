"""Read the data folder of a stopped node into memory, without writing to it.

`real_disk` opens files for writing and creates what is missing, so it is not used here.
"""

import fcntl
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from reprise.cluster.power_loss import UNDO_DIRECTORY
from reprise.cluster.reference.node.dump import disk_with
from reprise.cluster.reference.storage.sim_disk import SimDisk

_GROUP: Final = re.compile(r"g\d+", re.ASCII)
_PARTS: Final = ("peers.json", "wal", "snap", "store")
_LOCK: Final = "LOCK"
_DEPTH_MAX: Final = 3
"""``g0/store/db``; a link to a parent folder would otherwise never end."""


class FolderRefused(ValueError):
    """The folder is not the data folder of a stopped node; the message is one line."""


def read_data_folder(folder: Path) -> SimDisk:
    """Return a copy of all files of a node. Raise FolderRefused, or OSError for
    unreadable files.
    """
    if _is_of_run_without_disks(folder):
        raise FolderRefused(
            f"{folder}: the run kept no disks; a run on real nodes keeps them if it does not pass, "
            "or with --keep-disks"
        )
    if not folder.exists():
        raise FolderRefused(f"{folder} does not exist")
    if not folder.is_dir():
        raise FolderRefused(f"{folder} is a file; the data folder of a node is needed")
    if not _is_data_folder(folder):
        near = (folder / "data", folder / "disk/files", folder.parent / "disk/files")
        meant = [at for at in near if at.is_dir() and _is_data_folder(at)]
        hint = f"; did you mean {meant[0]}?" if meant else ""
        raise FolderRefused(f"{folder} is not the data folder of a node{hint}")
    if _is_in_use(folder / _LOCK):
        raise FolderRefused(f"a node is running on {folder}; stop it first")
    return disk_with(_files(folder, "", 1))


def _is_of_run_without_disks(folder: Path) -> bool:
    """Whether `folder` is a run, or leads to one of its nodes, and no node has a disk there."""
    path = folder.absolute()
    runs = [path, *(at.parent for at in (path, *path.parents) if at.name == "nodes")]
    run = next((at for at in runs if (at / "results.json").is_file()), None)
    return run is not None and not any(run.glob("nodes/*/data"))


def _is_data_folder(folder: Path) -> bool:
    groups = [at for at in folder.iterdir() if _GROUP.fullmatch(at.name) and at.is_dir()]
    locked = (folder / _LOCK).is_file()
    return any(locked or (group / part).exists() for group in groups for part in _PARTS)


def _is_in_use(lock: Path) -> bool:
    """Whether a process holds the lock of the folder."""
    if not lock.is_file():
        return False
    with lock.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _files(folder: Path, parent: str, depth: int) -> Iterator[tuple[str, bytes | None]]:
    """Yield what `disk_with` takes. Pipes, sockets and devices are left out: a read could block."""
    for entry in sorted(folder.iterdir()):
        path = f"{parent}{entry.name}"
        if path == UNDO_DIRECTORY:
            continue
        if entry.is_file():
            yield path, entry.read_bytes()
        elif entry.is_dir():
            yield f"{path}/", None
            if depth < _DEPTH_MAX:
                yield from _files(entry, f"{path}/", depth + 1)
