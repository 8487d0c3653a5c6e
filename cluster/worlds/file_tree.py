"""Walks a folder that a program under test has written, without following any link in it.

`os.walk` and `Path.rglob` do not descend into a link, but they ask what it leads to. That may be a
mounted disk, whose daemon would then wait for itself.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

_UNREADABLE = (FileNotFoundError, NotADirectoryError, PermissionError)


def entries_below(
    folder: str | Path, without: Collection[str] = ()
) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield all below `folder` with its own status, by name, and each folder before its content.

    The entries of `folder` in `without` are left out, and so is what vanishes or may not be read.
    """
    pending = [path for path in _children(Path(folder)) if path.name not in without]
    while pending:
        path = pending.pop()
        try:
            status = path.lstat()
        except _UNREADABLE:
            continue
        yield path, status
        if stat.S_ISDIR(status.st_mode):
            pending += _children(path)


def files_below(
    folder: str | Path, without: Collection[str] = ()
) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the regular files among `entries_below`."""
    return (entry for entry in entries_below(folder, without) if stat.S_ISREG(entry[1].st_mode))


def has_bytes(folder: str | Path) -> bool:
    """Return whether one of the `files_below` is not empty, without a list of them all."""
    pending = [folder]
    while pending:
        with suppress(*_UNREADABLE), os.scandir(pending.pop()) as entries:
            for entry in entries:
                with suppress(*_UNREADABLE):
                    status = entry.stat(follow_symlinks=False)
                    if stat.S_ISREG(status.st_mode) and status.st_size:
                        return True
                    pending += [entry.path] if stat.S_ISDIR(status.st_mode) else []
    return False


def is_folder(path: Path) -> bool:
    """Return whether `path` is a folder, and no link to one."""
    return not path.is_symlink() and path.is_dir()


def _children(folder: Path) -> list[Path]:
    with suppress(*_UNREADABLE):
        return sorted(folder.iterdir(), reverse=True)
    return []
