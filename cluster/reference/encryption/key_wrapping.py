"""The key-encryption key: what its file must be like, and data keys wrapped by it.

`cluster.reference.node.key_file` opens the file.
"""

import stat
from typing import Final

from reprise.cluster.reference.encryption.aes_gcm import (
    KEY_BYTES,
    NONCE_BYTES,
    TAG_BYTES,
    check_key,
    decrypt,
    encrypt,
)
from reprise.cluster.reference.encryption.errors import EnvelopeShort, InsecureKekFile

WRAPPED_BYTES: Final = NONCE_BYTES + KEY_BYTES + TAG_BYTES

_OTHERS: Final = stat.S_IRWXG | stat.S_IRWXO


def check_key_file_mode(path: str, mode: int) -> None:
    """Raise InsecureKekFile unless `mode` (of `stat`) is a regular file for its owner only."""
    if not stat.S_ISREG(mode):
        raise InsecureKekFile(f"the key file {path} is not a regular file")
    if mode & _OTHERS:
        raise InsecureKekFile(
            f"the key file {path} has mode {stat.S_IMODE(mode):04o}, which gives others access; "
            f"run: chmod 600 {path}"
        )


def wrap_key(kek: bytes, nonce: bytes, key: bytes) -> bytes:
    """Return the data key `key` encrypted by `kek`. `nonce` must be random."""
    check_key(key)
    return nonce + encrypt(kek, nonce, key)


def unwrap_key(kek: bytes, wrapped: bytes) -> bytes:
    """Return the data key. Raise EnvelopeShort for a wrong length, IntegrityError for
    another KEK.
    """
    if len(wrapped) != WRAPPED_BYTES:
        raise EnvelopeShort(f"a wrapped key of {len(wrapped)} bytes; it must have {WRAPPED_BYTES}")
    return decrypt(kek, wrapped[:NONCE_BYTES], wrapped[NONCE_BYTES:])
