"""The encryption keys that tests of the reference cluster use, and client values in which a leak of
cleartext shows.

The keys are computed, not stored: worlds give the key-encryption key to their nodes, clients wrap
data keys with it, and checkers decrypt entries, but no run folder contains a key.

A client of a run with data keys sends `hidden` values. The history names the values themselves, so
a hidden one that is found in a run folder was stored by a node in cleartext.
"""

from hashlib import blake2b
from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.aes_gcm import KEY_BYTES, NONCE_BYTES, decrypt, encrypt
from reprise.cluster.reference.encryption.errors import EncryptionApplyError
from reprise.cluster.reference.encryption.key_wrapping import unwrap_key, wrap_key


def _derived(what: str, size: int) -> bytes:
    return blake2b(f"reprise test run: {what}".encode(), digest_size=size).digest()


KEK = _derived("key-encryption key", KEY_BYTES)

_VALUE_KEY: Final = _derived("values of clients", KEY_BYTES)
_HIDDEN: Final = "hidden:"
"""What hidden values begin with."""


def data_key(key_id: int) -> bytes:
    """Return the data key with that id."""
    return _derived(f"data key {key_id}", KEY_BYTES)


def wrapped_data_key(key_id: int) -> bytes:
    """Return the data key with that id, wrapped by `KEK`."""
    return wrap_key(KEK, _derived(f"nonce of data key {key_id}", NONCE_BYTES), data_key(key_id))


def is_wrapped_key(wrapped: bytes) -> bool:
    """Return whether `wrapped` is a data key wrapped by `KEK`."""
    try:
        unwrap_key(KEK, wrapped)
    except EncryptionApplyError:
        return False
    return True


def hidden(value: Any) -> str | None:
    """Return the text that a client sends for `value`, always the same one; None stays None."""
    if value is None:
        return None
    plain = msgspec.json.encode(value)
    nonce = blake2b(plain, digest_size=NONCE_BYTES, key=_VALUE_KEY).digest()
    return _HIDDEN + (nonce + encrypt(_VALUE_KEY, nonce, plain)).hex()


def revealed(sent: Any) -> Any:
    """Return the value of which `sent` is the hidden text; anything else is returned as it is."""
    if not isinstance(sent, str) or not sent.startswith(_HIDDEN):
        return sent
    try:
        data = bytes.fromhex(sent.removeprefix(_HIDDEN))
        return msgspec.json.decode(decrypt(_VALUE_KEY, data[:NONCE_BYTES], data[NONCE_BYTES:]))
    except (ValueError, EncryptionApplyError):
        return sent
