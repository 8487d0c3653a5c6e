"""The files of a folder of the store, as a list and as a zip archive.

Nothing outside the store is read: a path with ``..`` or a link that leads out of it does not exist.
"""

import tempfile
import zipfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO, cast

import msgspec

from reprise.harness.history.operation import Operation
from reprise.harness.store import NotARunFolder, RunFolder
from reprise.reports.results.run_data import Result, load

FILES_MAX = 2_000
"""Maximum number of files in a list; the archive has all."""


class StoredFile(msgspec.Struct, frozen=True):
    """A file, with its path relative to the folder."""

    name: str
    size: str


def inside(store: Path, path: str) -> Path | None:
    """Return `path` of the store, or None if it does not exist there."""
    root = store.resolve()
    try:
        found = (root / path).resolve(strict=True)
    except (OSError, ValueError, RuntimeError):
        return None
    return found if found.is_relative_to(root) else None


def load_inside(store: Path, folder: Path) -> Result:
    """Load the run or check in `folder`. Raise NotARunFolder if a file of it leaves the store."""
    run = RunFolder(folder)
    for file in (run.scenario, run.results, run.history, run.trace):
        if file.is_symlink() and inside(store, str(file)) is None:
            raise NotARunFolder(f"{folder.name}/{file.name} is a link that leaves the store")
    return _StoredResult(load(folder).folder, store)


class _StoredResult(Result):
    """A result that has the history of a check unless it lies behind a link that leaves the store.

    A check names the user's own file, which usually is not in the store.
    """

    def __init__(self, folder: Path, store: Path) -> None:
        super().__init__(folder)
        self._store = store

    def _checked_history(self, path: Path) -> Sequence[Operation]:
        root = self._store.resolve()
        in_store = any(folder.resolve() == root for folder in path.absolute().parents)
        files = [path.absolute(), *path.absolute().rglob("*")] if in_store else []
        if any(inside(root, str(file)) is None for file in files):
            return ()
        return super()._checked_history(path)


def stored_files(store: Path, folder: Path) -> list[StoredFile]:
    """Return the files below `folder`, those at its top first."""
    found = sorted(_files(store, folder), key=lambda path: (len(path.parts), path))
    return [
        StoredFile(path.relative_to(folder).as_posix(), _size(path.stat().st_size))
        for path in found[:FILES_MAX]
    ]


def pack(store: Path, folder: Path) -> IO[bytes]:
    """Return a zip archive of `folder`, in a file that disappears when it is closed."""
    archive = tempfile.TemporaryFile()  # noqa: SIM115 - closed with the response
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as packed:
        # The image of a crash may have empty folders.
        folders = [path for path in folder.rglob("*") if path.is_dir() and not path.is_symlink()]
        for path in sorted([*folders, *_files(store, folder)]):
            packed.write(path, f"{folder.name}/{path.relative_to(folder).as_posix()}")
    archive.seek(0)
    return cast("IO[bytes]", archive)


def _files(store: Path, folder: Path) -> list[Path]:
    """Return the regular files below `folder`; links out of the store are left out."""
    root = store.resolve()
    return [
        path for path in folder.rglob("*") if path.is_file() and path.resolve().is_relative_to(root)
    ]


def _size(count: int) -> str:
    size = float(count)
    for unit in ("B", "kB", "MB"):
        if size < 1_000:
            return f"{size:.0f} {unit}" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1_000
    return f"{size:.1f} GB"
