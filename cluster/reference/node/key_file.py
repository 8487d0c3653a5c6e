"""Read the key-encryption key from its file, or from an environment variable.

Both hold the key itself, or the key as a key service has encrypted it (`key_service`).
"""

import os
from base64 import b64decode
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from reprise.cluster.reference.encryption.aes_gcm import KEY_BYTES, check_key
from reprise.cluster.reference.encryption.errors import BadKeySize
from reprise.cluster.reference.encryption.key_wrapping import check_key_file_mode
from reprise.cluster.reference.node.key_service import unwrap_text

KEY_VARIABLE: Final = "REPRISE_NODE_KEY"
"""Its value is the key in base64."""

_FILE_BYTES_MAX: Final = 4096


def key_source(file: str, environment: Mapping[str, str]) -> Callable[[], bytes] | None:
    """Return a function that reads the key: from `file`, or if that is empty from the environment.

    None if neither has one. The function raises as `read_key_file`.
    """
    if file:
        return lambda: read_key_file(Path(file), environment)
    if KEY_VARIABLE in environment:
        return lambda: _read_variable(environment)
    return None


def _read_variable(environment: Mapping[str, str]) -> bytes:
    text = environment[KEY_VARIABLE]
    key = unwrap_text(text, environment)
    if key is not None:
        return key
    try:
        key = b64decode(text, validate=True)
    except ValueError:
        raise BadKeySize(f"{KEY_VARIABLE} is not base64") from None
    check_key(key)
    return key


def read_key_file(path: Path, environment: Mapping[str, str] | None = None) -> bytes:
    """Return the 32 bytes of the key. Raise InsecureKekFile, BadKeySize, KeyServiceFailed or
    OSError.

    `environment` says where the key service is, if it has encrypted the key.

    The opened file is checked, not its name, which could change in between. Without blocking: a
    pipe must not hang the start.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        check_key_file_mode(str(path), os.fstat(descriptor).st_mode)
        key = os.read(descriptor, _FILE_BYTES_MAX)
    finally:
        os.close(descriptor)
    if len(key) > KEY_BYTES:
        unwrapped = unwrap_text(key.decode("ascii", "replace"), environment or {})
        if unwrapped is not None:
            return unwrapped
    if len(key) != KEY_BYTES:
        size = f"{len(key)} bytes" if len(key) < KEY_BYTES else f"more than {KEY_BYTES} bytes"
        raise BadKeySize(f"the key file {path} has {size}; it must have exactly {KEY_BYTES}")
    return key
