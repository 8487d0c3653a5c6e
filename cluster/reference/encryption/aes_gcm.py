"""AES-256-GCM with the library `cryptography`, which the extra ``encryption`` installs."""

from typing import Final

from reprise.cluster.reference.encryption.errors import BadKeySize, IntegrityError

KEY_BYTES: Final = 32
NONCE_BYTES: Final = 12
TAG_BYTES: Final = 16


def check_key(key: bytes) -> None:
    """Raise BadKeySize unless `key` has 32 bytes."""
    if len(key) != KEY_BYTES:
        raise BadKeySize(f"a key of {len(key)} bytes; it must have {KEY_BYTES}")


def encrypt(key: bytes, nonce: bytes, plaintext: bytes, associated: bytes = b"") -> bytes:
    """Return ciphertext and tag. A nonce must never be used twice with one key."""
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415 - an extra

    check_key(key)
    return AESGCM(key).encrypt(nonce, plaintext, associated)


def decrypt(key: bytes, nonce: bytes, sealed: bytes, associated: bytes = b"") -> bytes:
    """Return the plaintext of ciphertext and tag. Raise IntegrityError if the tag does
    not match.
    """
    from cryptography.exceptions import InvalidTag  # noqa: PLC0415 - an extra
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415 - an extra

    check_key(key)
    try:
        return AESGCM(key).decrypt(nonce, sealed, associated)
    except InvalidTag:
        raise IntegrityError("the tag does not fit: other bytes, another key or place") from None
