"""`StoreDirectory`: the directory of a state store, and the replacement of the whole store.

A replacement fills ``<path>.tmp`` and syncs it, renames the live directory to ``<path>.backup`` and
the new one to ``<path>``, syncs the parent, and removes the backup. After a crash at any step,
either the live directory or the backup is a complete store, and `open` uses that one.
"""

from collections.abc import Iterable

from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.directories import make_directories, parent_of
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.sqlite_store import SqliteStore
from reprise.cluster.reference.storage.state_store import StoreFailed, StoreRefused


class StoreDirectory:
    """The store at `path`. Only the `SqliteStore` returned last may be used."""

    def __init__(self, disk: Disk, path: str, probe: Probe) -> None:
        self._disk = disk
        self._path = path
        self._parent = parent_of(path)
        self._temporary = f"{path}.tmp"
        self._backup = f"{path}.backup"
        self._probe = probe
        self._store: SqliteStore | None = None

    def open(self) -> SqliteStore:
        """Open the store; first finish an interrupted replacement, or create a missing directory.

        Raise StoreRefused if the store is damaged or has several backups (an operator must then
        choose one), and StoreFailed if the disk fails.
        """
        try:
            if self._parent:
                make_directories(self._disk, self._parent)
            self._repair()
            make_directories(self._disk, self._path)
        except OSError as error:
            raise StoreFailed(f"{self._path}: {error}") from error
        return self._open_live()

    def replace(self, pairs: Iterable[tuple[bytes, bytes]]) -> SqliteStore:
        """Replace the store by one with exactly `pairs`; the old store is closed.

        Raise StoreFailed if the disk fails. The node must then stop; the next `open` returns the
        old or the new store.
        """
        probe = self._probe
        probe.reach("inst.before_restore")
        try:
            self._fill_temporary(pairs)
            probe.reach("inst.temp_store_filled")
            if self._store is not None:
                self._store.close()
            self._disk.rename(self._path, self._backup)
            probe.reach("inst.live_renamed_to_backup")
            self._disk.rename(self._temporary, self._path)
            probe.reach("inst.temp_renamed_to_live")
            self._disk.fsync_dir(self._parent)
            probe.claim("D9", self._path)
            self._remove(self._backup)
            self._disk.fsync_dir(self._parent)
        except OSError as error:
            raise StoreFailed(f"{self._path}: swapping the store failed: {error}") from error
        store = self._open_live()
        probe.claim("D9", self._path)
        return store

    def abandon(self) -> None:
        if self._store is not None:
            self._store.abandon()

    def _open_live(self) -> SqliteStore:
        self._store = SqliteStore.open(self._disk, self._path, self._probe)
        return self._store

    def _fill_temporary(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        self._remove(self._temporary)
        make_directories(self._disk, self._temporary)
        store = SqliteStore.open(self._disk, self._temporary, self._probe)
        try:
            store.load(pairs)
        except BaseException:
            store.abandon()
            raise
        store.close()

    def _repair(self) -> None:
        """Finish or undo an interrupted replacement, so that at most the live directory is left."""
        disk = self._disk
        stem = self._path.rpartition("/")[2] + ".backup"
        names = [name for name in disk.list(self._parent) if name.startswith(stem)]
        backups = [f"{self._parent}/{name}" if self._parent else name for name in names]
        if len(backups) > 1:
            raise StoreRefused(f"{self._path}: more than one backup: {', '.join(backups)}")
        if backups:
            if disk.exists(self._path):
                disk.fsync_dir(self._parent)
                self._remove(backups[0])
            else:
                disk.rename(backups[0], self._path)
        self._remove(self._temporary)
        disk.fsync_dir(self._parent)

    def _remove(self, path: str) -> None:
        """Remove a directory and its files, if it exists."""
        if self._disk.exists(path):
            for name in self._disk.list(path):
                self._disk.unlink(f"{path}/{name}")
            self._disk.rmdir(path)
