"""The store keys of replicated rows: user data, its versions, and sessions.

The prefix of a key tells the kind of row. The keys of the writer registry are in
`cluster.reference.encryption.registry_rows`.
"""

from typing import Final

USER_PREFIX = b"kv|"
SESSION_PREFIX = b"!session|"

VERSION_PREFIX: Final = b"version|"
"""Comes before the key of `encryption.stored_values.version_key`. These rows are the last ones of a
store, because no other prefix sorts after it."""


def user_key(key: str) -> bytes:
    """Return the store key of a client's key."""
    return USER_PREFIX + key.encode()


def session_key(client: str) -> bytes:
    """Return the store key of a client's session."""
    return SESSION_PREFIX + client.encode()
