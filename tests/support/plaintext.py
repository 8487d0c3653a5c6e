"""Finds secrets in files, however the files encode them."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterable, Iterator
from pathlib import Path

from reprise.harness.checkers.reference.run_keys import KEK, data_key, hidden
from reprise.harness.history.operation import Operation

__all__ = ["KEYS", "files_of", "late_values", "readable"]

KEYS = (KEK, *map(data_key, range(1, 12)), data_key(203))
"""The keys of a run: data keys are numbered from 1, and the last rotation installs number 203."""


def _encodings(secret: bytes) -> Iterator[bytes]:
    """The secret itself, as Python and JSON write it, in hexadecimal, and in base64 at
    any offset.
    """
    yield secret
    yield repr(secret)[2:-1].encode()
    yield secret.hex().encode()
    for offset in range(3):
        encoded = b64encode(bytes(offset) + secret)
        yield encoded[4 if offset else 0 : -4]


def readable(files: Iterable[tuple[str, bytes]], secrets: Iterable[bytes]) -> list[str]:
    """The names of the files that hold one of the secrets."""
    wanted = {encoded for secret in secrets for encoded in _encodings(secret)}
    return [name for name, content in files if any(secret in content for secret in wanted)]


def files_of(folder: Path) -> list[tuple[str, bytes]]:
    """Every file below `folder`."""
    found = [path for path in sorted(folder.rglob("*")) if path.is_file()]
    return [(str(path.relative_to(folder)), path.read_bytes()) for path in found]


def late_values(history: Iterable[Operation]) -> list[bytes]:
    """What clients sent after log and values were encrypted; at most twenty of them."""
    late, sent = False, []
    for operation in history:
        late |= operation.f == "enable-raft" and operation.type == "ok"
        if late and operation.f == "write" and operation.type == "invoke":
            sent.append(str(hidden(operation.value[1])).encode())
    return sent[-20:]
