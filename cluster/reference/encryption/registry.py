"""Storage of the *writer registry*, the replicated table of the nodes that encrypt with each data
key, and their epochs: two reads and one durable write.

`WriterRegistryStore` is the interface, `StateStoreRegistry` the implementation on a `StateStore`,
and `writer_registry_for` creates it. `applier` decides what to write. Every failure of the store
becomes `RegistryStorageFailed`, which halts the replica. The crash points ``reg.*_error`` and
``reg.row_corrupt`` inject such failures here.
"""

from typing import Protocol

from reprise.cluster.reference.encryption.errors import (
    RegistryStorageFailed,
    UnsupportedStoreForWriterRegistry,
)
from reprise.cluster.reference.encryption.registry_rows import decode_index, encode_index, index_key
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.state_store import StateStore, StoreFailed

_DAMAGED_ROW_BYTES = 11
_ROW_BYTES = 12


class WriterRegistryStore(Protocol):
    """Storage for registry rows.

    Every method may raise RegistryStorageFailed: the replica then halts.
    """

    row_writes: int
    """The number of durable row writes since the registry was opened."""

    def get_registry_row(self, key: bytes) -> bytes | None:
        """Return the raw value of the row, or None if there is no row."""

    def get_row_index(self, key: bytes) -> int:
        """Return the raft index of the row's last change, or 0 if it is unknown.

        Raise RegistryValueMalformed for a damaged index record.
        """

    def set_registry_row(self, key: bytes, value: bytes, index: int) -> None:
        """Write the row and its raft index in one batch; both are durable on return."""

    def set_rows(self, puts: list[tuple[bytes, bytes]], rows: int) -> None:
        """Write several rows and records in one batch, `rows` of them registry rows."""


class StateStoreRegistry:
    """A `WriterRegistryStore` on a `StateStore`; `path` is where it claims that rows
    are durable.
    """

    def __init__(self, store: StateStore, probe: Probe, path: str) -> None:
        self.row_writes = 0
        self.store = store
        self.probe = probe
        self._path = path

    def get_registry_row(self, key: bytes) -> bytes | None:
        if self.probe.armed("reg.get_error"):
            self.probe.reach("reg.get_error")
            raise RegistryStorageFailed("reading the row failed (injected: reg.get_error)")
        if self.probe.armed("reg.row_corrupt"):
            self.probe.reach("reg.row_corrupt")
            self._damage(key)
        try:
            value = self.store.get(key)
        except StoreFailed as error:
            raise RegistryStorageFailed(f"reading the row failed: {error}") from error
        self.close_read()
        return value

    def get_row_index(self, key: bytes) -> int:
        try:
            value = self.store.get(index_key(key))
        except StoreFailed as error:
            raise RegistryStorageFailed(f"reading the row's index failed: {error}") from error
        return 0 if value is None else decode_index(value)

    def set_registry_row(self, key: bytes, value: bytes, index: int) -> None:
        self.set_rows([(key, value), (index_key(key), encode_index(index))], 1)

    def set_rows(self, puts: list[tuple[bytes, bytes]], rows: int) -> None:
        if self.probe.armed("reg.set_error"):
            self.probe.reach("reg.set_error")
            raise RegistryStorageFailed("writing the row failed (injected: reg.set_error)")
        try:
            self.commit(puts)
        except StoreFailed as error:
            raise RegistryStorageFailed(f"writing the row failed: {error}") from error
        self.row_writes += rows
        self.probe.claim("D1", self._path)

    def close_read(self) -> None:
        """End a read.

        A store may report here that the returned value is invalid; it is then not used.
        """
        if self.probe.armed("reg.close_error"):
            self.probe.reach("reg.close_error")
            raise RegistryStorageFailed("the row read is suspect (injected: reg.close_error)")

    def commit(self, puts: list[tuple[bytes, bytes]]) -> None:
        """Write the row and its index record in one synced batch."""
        self.store.batch(puts, sync=True, crash_point="reg.mid_set")

    def _damage(self, key: bytes) -> None:
        """Remove the last byte of the stored row, to simulate a damaged store."""
        try:
            value = self.store.get(key) or bytes(_ROW_BYTES)
            self.store.batch([(key, value[:_DAMAGED_ROW_BYTES])], sync=True)
        except StoreFailed as error:
            raise RegistryStorageFailed(f"damaging the row failed: {error}") from error


def writer_registry_for(store: StateStore | None, probe: Probe, path: str) -> WriterRegistryStore:
    """Return the registry on `store`, whose files are below `path`.

    Raise UnsupportedStoreForWriterRegistry if `store` is None or does not keep synced rows. The
    first registration would otherwise fail only after it is committed.
    """
    if store is None or getattr(store, "durable_rows", False) is not True:
        raise UnsupportedStoreForWriterRegistry(
            f"the writer registry needs a store that keeps synced rows; got {type(store).__name__}"
        )
    return StateStoreRegistry(store, probe, path)
