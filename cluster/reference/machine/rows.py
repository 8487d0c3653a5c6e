"""`StagedRows`: the uncommitted changes of consecutive entries, which become durable in one batch.

The key functions are those of `row_keys`; this module exports them too.
"""

from reprise.cluster.reference.machine.row_keys import (
    SESSION_PREFIX,
    USER_PREFIX,
    session_key,
    user_key,
)
from reprise.cluster.reference.machine.state_hash import StateHash
from reprise.cluster.reference.storage.state_store import StateStore

__all__ = ["SESSION_PREFIX", "USER_PREFIX", "StagedRows", "session_key", "user_key"]


class StagedRows:
    """The rows of `store` with uncommitted changes on top; `state_hash` follows each change."""

    def __init__(self, store: StateStore, state_hash: StateHash) -> None:
        self._store = store
        self._state_hash = state_hash
        self._staged: dict[bytes, bytes | None] = {}

    def get(self, key: bytes) -> bytes | None:
        """Return the newest value, staged or stored. Raise StoreFailed if the store fails."""
        if key in self._staged:
            return self._staged[key]
        return self._store.get(key)

    def put(self, key: bytes, value: bytes) -> None:
        self._staged[key] = value
        self._state_hash.note_put(key, value)

    def delete(self, key: bytes) -> None:
        """Stage a deletion; the key may be missing."""
        self._staged[key] = None
        self._state_hash.note_delete(key)

    def changes(self) -> tuple[list[tuple[bytes, bytes]], list[bytes]]:
        """Return (puts, deletes), each in the order in which the keys were first changed."""
        puts: list[tuple[bytes, bytes]] = []
        deletes: list[bytes] = []
        for key, value in self._staged.items():
            if value is None:
                deletes.append(key)
            else:
                puts.append((key, value))
        return puts, deletes

    def clear(self) -> None:
        """Discard the changes, after they were written to the store."""
        self._staged.clear()
