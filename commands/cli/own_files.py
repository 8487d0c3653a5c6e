"""Files that Reprise writes into folders of the user. It replaces or deletes only its own.

A file is its own while it has the content that Reprise wrote. The hashes are kept in the user's
cache, so that the folder gets no further file.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from hashlib import file_digest, sha256
from pathlib import Path

from cluster.user_cache import cache_folder
from harness.errors import UserMistake


def is_own(file: Path) -> bool:
    """Return whether Reprise has written `file`, and nobody has changed it since."""
    try:
        return not file.is_symlink() and _note_of(file).read_text("ascii") == _hash(file)
    except OSError:
        return False


def require_replaceable(files: Iterable[Path]) -> None:
    """Raise UserMistake if one of `files` exists and is not Reprise's own."""
    for file in files:
        if os.path.lexists(file) and not is_own(file):
            raise UserMistake(
                f"{file} exists, and is not as Reprise wrote it; remove it, or give another --out"
            )


def note_as_own(file: Path) -> None:
    """Record that Reprise has just written `file`."""
    with suppress(OSError):  # without a cache, the next command asks the user to remove the file
        note = _note_of(file)
        note.parent.mkdir(parents=True, exist_ok=True)
        note.write_text(_hash(file), "ascii")


def _note_of(file: Path) -> Path:
    return cache_folder() / "written" / sha256(os.fsencode(file.resolve())).hexdigest()


def _hash(file: Path) -> str:
    with file.open("rb") as content:
        return file_digest(content, "sha256").hexdigest()
