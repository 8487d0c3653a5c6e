"""`SharedStore` is the temporary folder that the crash states of one recorded cluster share.

::

    STORE/bytes                  the bytes of all old files; no program gets this file
    STORE/<mark>/<token>/data/   a disk that an earlier state has used, and that is free
    STORE/<mark>/<token>/notes   its `Leftovers`

A state takes a disk out by a rename, so no two states ever have the same. A state that is killed or
kept never gives its disk back, and the next one makes a new one.
"""

from __future__ import annotations

import os
import pickle
import secrets
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from reprise.cluster.worlds.disks.crash_images.image_files import remove
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.crash_images.reused_folder import Leftovers, ReusedFolder
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange, changes_directory

_IN_THIS_PROCESS: weakref.WeakValueDictionary[Path, SharedStore] = weakref.WeakValueDictionary()


class SharedStore:
    """It travels between processes by its path, and lasts until the process `owner` has dropped the
    last recording or state that refers to it. If that is killed, the next run removes it.
    """

    def __init__(self, path: Path, owner: int) -> None:
        self.path, self._owner = path, owner
        self._bytes = os.open(path / "bytes", os.O_RDONLY)
        _IN_THIS_PROCESS[path] = self
        weakref.finalize(self, _drop, path, owner, self._bytes)

    @classmethod
    def new(cls, owner: int) -> SharedStore:
        """Make an empty one."""
        path = Path(tempfile.gettempdir(), f"reprise-shared-{secrets.token_hex(8)}")
        _journal_of(path, owner)
        path.mkdir(mode=0o700)
        (path / "bytes").touch()
        return cls(path, owner)

    def __reduce__(self) -> tuple[Any, ...]:
        return _found, (self.path, self._owner)

    def add(self, data: bytes) -> int:
        """Store `data`, and return its position."""
        with (self.path / "bytes").open("ab") as file:
            position = file.tell()
            file.write(data)
        return position

    def read(self, size: int, position: int) -> bytes:
        """See `Read`."""
        return os.pread(self._bytes, size, position)

    def remove(self) -> None:
        """Remove it now, because its owner will never get it."""
        _remove(self.path, self._owner)

    @contextmanager
    def lent_disk(self, image: CrashImage, folder: Path) -> Iterator[None]:
        """Let the empty `folder` hold `image`, and take back what is still there afterwards. All
        programs must have ended by then.
        """
        assert image.shared is not None
        free = self.path / f"{image.shared.mark:x}"
        with closing(ReusedFolder(str(folder), _take_disk(free, folder))) as disk:
            disk.lay_out(image)
            yield
            if not _is_open_here(folder) and (leftovers := disk.leftovers()):
                _give_back(free, folder, leftovers)


def _found(path: Path, owner: int) -> SharedStore:
    return _IN_THIS_PROCESS.get(path) or SharedStore(path, owner)


def _journal_of(path: Path, owner: int) -> ChangeLog:
    journal = ChangeLog(changes_directory(), path.name, owner)
    journal.open(HostChange("folder", str(path)))
    return journal


def _drop(path: Path, owner: int, descriptor: int) -> None:
    os.close(descriptor)
    if os.getpid() == owner:
        _remove(path, owner)


def _remove(path: Path, owner: int) -> None:
    with suppress(OSError):  # unlike the journal, this opens folders that a program has closed
        remove(str(path))
    _journal_of(path, owner).close()


def _take_disk(free: Path, folder: Path) -> Leftovers | None:
    for disk in free.glob("*"):
        with suppress(OSError):  # another state was faster, or the disk is still on its way back
            (disk / "data").rename(folder)
            leftovers: Leftovers = pickle.loads((disk / "notes").read_bytes())  # noqa: S301 - ours
            remove(str(disk))
            return leftovers
    return None


def _give_back(free: Path, folder: Path, leftovers: Leftovers) -> None:
    """The rename comes last, and makes the disk free."""
    disk = free / secrets.token_hex(8)
    with suppress(OSError):  # the search has ended, or the temporary folder is full
        free.mkdir(exist_ok=True)
        disk.mkdir()
        (disk / "notes").write_bytes(pickle.dumps(leftovers))
        folder.rename(disk / "data")


def _is_open_here(folder: Path) -> bool:
    """A hook may have left a file open, and could still write to it. Hooks reach the folder by
    another path, which has only the same end.
    """
    inside = f"/{folder.parent.name}/{folder.name}/"
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(OSError):  # it is that of the listing
            if inside in f"{descriptor.readlink()}/":
                return True
    return os.fsencode(inside) in Path("/proc/self/maps").read_bytes()
