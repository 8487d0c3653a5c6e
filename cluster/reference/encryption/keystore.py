"""`Keystore`: the unwrapped data keys of a node, in memory only."""

import hmac

from reprise.cluster.reference.encryption.aes_gcm import check_key
from reprise.cluster.reference.encryption.errors import KeyConflict, ReservedKeyId, UnknownKeyId


class Keystore:
    """Maps key ids to keys. A key is never replaced or removed."""

    def __init__(self) -> None:
        self._keys: dict[int, bytes] = {}

    def put_once(self, key_id: int, key: bytes) -> None:
        """Store a key; the same one again is no error.

        Raise ReservedKeyId, BadKeySize, or KeyConflict if the id has another key.
        """
        _check_id(key_id)
        check_key(key)
        present = self._keys.get(key_id)
        if present is not None and not hmac.compare_digest(present, key):
            raise KeyConflict(f"data key {key_id} is already loaded with other bytes")
        # A new dictionary, so that a reader in another thread never sees one that changes.
        self._keys = {**self._keys, key_id: bytes(key)}

    def get(self, key_id: int) -> bytes:
        """Return a key. Raise ReservedKeyId or UnknownKeyId."""
        _check_id(key_id)
        try:
            return self._keys[key_id]
        except KeyError:
            raise UnknownKeyId(f"data key {key_id} is not loaded") from None

    def ids(self) -> tuple[int, ...]:
        """Return the ids of all keys in ascending order."""
        return tuple(sorted(self._keys))


def _check_id(key_id: int) -> None:
    if key_id == 0:
        raise ReservedKeyId("data key id 0 is reserved")
