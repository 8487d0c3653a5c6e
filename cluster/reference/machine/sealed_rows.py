"""`SealedRows`: encryption at rest for the state machine. It wraps the store, encrypts (*seals*)
the values of clients when they are written, and decrypts them when they are read.

An encrypted value is an *envelope*: key id, nonce, ciphertext and tag. In a store with versions it
stands behind the version's header, which tells whether it is encrypted, and is bound to header, key
and timestamp. Other rows have no header and begin with `SEALED`.
"""

from collections.abc import Iterable, Sequence

from reprise.cluster.reference.encryption.envelope import decode_envelope
from reprise.cluster.reference.encryption.errors import EncryptionApplyError
from reprise.cluster.reference.encryption.node_keys import SEALED, NodeKeys, is_sealed
from reprise.cluster.reference.encryption.stored_values import HEADER_BYTES, is_envelope
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, USER_PREFIX, VERSION_PREFIX
from reprise.cluster.reference.storage.state_store import StateStore, StoreFailed

_CLIENTS = (USER_PREFIX, SESSION_PREFIX)
"""Only these rows are encrypted."""


def is_encrypted(key: bytes, stored: bytes) -> bool:
    """Return whether the value of a stored row is in an envelope."""
    if key.startswith(VERSION_PREFIX):
        return is_envelope(stored)
    return is_sealed(stored) and key.startswith(_CLIENTS)


def key_of(stored: bytes) -> int:
    """Return the id of the data key that encrypts a stored value."""
    return decode_envelope(stored[len(SEALED) * is_sealed(stored) + HEADER_BYTES :]).key_id


def has_keys_of(rows: Iterable[tuple[bytes, bytes]], keys: NodeKeys) -> bool:
    """Return whether the node has every data key that encrypts one of these stored `rows`."""
    known = keys.keystore.ids()
    return all(key_of(stored) in known for key, stored in rows if is_encrypted(key, stored))


class SealedRows:
    """The rows of clients in a `StateStore`: written as `NodeKeys.seal` says, read in cleartext.

    A value that cannot be encrypted or decrypted is a failure of this replica's store.
    """

    def __init__(self, store: StateStore, keys: NodeKeys) -> None:
        self.durable_rows = store.durable_rows
        self._store = store
        self._keys = keys
        self.load = store.load
        self.applied_index = store.applied_index
        self.abandon = store.abandon
        self.close = store.close

    def batch(
        self,
        puts: Sequence[tuple[bytes, bytes]],
        deletes: Sequence[bytes] = (),
        *,
        applied_index: int | None = None,
        sync: bool,
        crash_point: str = "",
    ) -> None:
        try:
            sealed = [(key, self._seal(key, value)) for key, value in puts]
        except (EncryptionApplyError, OSError) as error:
            raise StoreFailed(f"a value cannot be encrypted: {error}") from error
        self._store.batch(
            sealed, deletes, applied_index=applied_index, sync=sync, crash_point=crash_point
        )

    def get(self, key: bytes) -> bytes | None:
        stored = self._store.get(key)
        return None if stored is None else self._open(key, stored)

    def scan(self, prefix: bytes) -> list[tuple[bytes, bytes]]:
        return [(key, self._open(key, stored)) for key, stored in self._store.scan(prefix)]

    def _seal(self, key: bytes, value: bytes) -> bytes:
        if key.startswith(VERSION_PREFIX):
            return self._keys.seal_version(key[len(VERSION_PREFIX) :], value)
        return self._keys.seal(key, value) if key.startswith(_CLIENTS) else value

    def _open(self, key: bytes, stored: bytes) -> bytes:
        try:
            if key.startswith(VERSION_PREFIX):
                return self._keys.open_version(key[len(VERSION_PREFIX) :], stored)
            if not is_encrypted(key, stored):
                return stored
            return self._keys.open(key, stored)
        except EncryptionApplyError as error:
            raise StoreFailed(f"the value of {key!r} cannot be decrypted: {error}") from error
