"""Check that the *store*, the folder that gets the results of runs, can be written, before any work
is done.
"""

from __future__ import annotations

import errno
import tempfile
from pathlib import Path
from typing import Final

from reprise.harness.errors import UserMistake

_PROBE_BYTES: Final = 1 << 16
"""Written to a store before a run, and removed: a small part of what a run writes."""
_NOT_PERMITTED: Final = frozenset({errno.EACCES, errno.EPERM, errno.EROFS})


def write_probe(folder: Path) -> None:
    """Write a file without a name to `folder`. Raises OSError."""
    with tempfile.TemporaryFile(dir=folder) as file:
        file.write(bytes(_PROBE_BYTES))
        file.flush()


def check_store(store: Path) -> None:
    """Raise UserMistake if run folders cannot be written below `store`, before any work is done.

    Missing folders are created later.
    """
    from reprise.harness.store import Store  # noqa: PLC0415 - the help of a command does not need it

    existing = store.absolute()
    try:
        while not existing.exists() and existing != existing.parent:
            existing = existing.parent
        if not existing.is_dir():
            raise UserMistake(f"cannot write runs to {store}: {existing} is not a folder")
        write_probe(existing)
        Store(store).require_own_latest()
    except OSError as error:
        reason = "is not writable" if error.errno in _NOT_PERMITTED else f"fails: {error.strerror}"
        raise UserMistake(f"cannot write runs to {store}: {existing} {reason}") from None
