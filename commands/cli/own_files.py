"""Files that Reprise writes into folders of the user. It replaces or deletes only its own.

A file is its own while it has the content that Reprise wrote. The hashes are kept in the user's
cache, so that the folder gets no further file. Without a home that can be written, they are in a
temporary folder.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from hashlib import file_digest, sha256
from pathlib import Path

from reprise.cluster.user_cache import cache_folder
from reprise.harness.errors import UserMistake


def is_own(file: Path) -> bool:
    """Return whether Reprise has written `file`, and nobody has changed it since."""
    for note in _notes_of(file):
        with suppress(OSError):
            if not file.is_symlink() and note.read_text("ascii") == _hash(file):
                return True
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
    for note in _notes_of(file, makes_folder=True):
        with suppress(OSError):  # without a note, the next command asks the user to remove the file
            note.write_text(_hash(file), "ascii")
            return


def _notes_of(file: Path, *, makes_folder: bool = False) -> Iterator[Path]:
    """Yield the paths for the hash of `file`, the best one first."""
    name = sha256(os.fsencode(file.resolve())).hexdigest()
    for folder_of in (_in_cache, _in_temporary_folder):
        with suppress(OSError, RuntimeError):  # the second: this user has no home
            folder = folder_of()
            if makes_folder:
                folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            if folder.lstat().st_uid == os.geteuid():  # anybody can make a temporary folder
                yield folder / name


def _in_cache() -> Path:
    return cache_folder() / "written"


def _in_temporary_folder() -> Path:
    return Path(tempfile.gettempdir(), f"reprise-{os.geteuid()}-written")


def _hash(file: Path) -> str:
    with file.open("rb") as content:
        return file_digest(content, "sha256").hexdigest()
