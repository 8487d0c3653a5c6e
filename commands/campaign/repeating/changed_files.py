"""Save what the user has added or edited in the folders that ``replay`` and ``shrink`` replace.

Each such folder has a list of the hashes that Reprise has left there, so the list travels with a
copy of the run. In a folder without one, any file may be the user's.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from hashlib import file_digest
from itertools import count
from pathlib import Path
from typing import Final, Literal

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.worlds.file_tree import entries_below, is_folder
from reprise.commands.campaign.systems.repeats import OTHERWISE, PASSED, REPLAYED
from reprise.harness.errors import UserMistake
from reprise.harness.records.shrunk import SHRUNK
from reprise.harness.store import hide_from_pytest

Replacer = Literal["replay", "shrink"]

_FOLDERS: Final = {
    "replay": (REPLAYED, PASSED, OTHERWISE, "until-*s"),
    "shrink": (SHRUNK, f"{SHRUNK}-[0-9]*"),
}
_HASHES: Final = ".written.json"
_CACHES: Final = frozenset({"__pycache__", ".pytest_cache"})


@contextmanager
def saving_changed_files(
    run: Path, command: Replacer, say: Callable[[str], None]
) -> Iterator[None]:
    """Keep the user's files that the block replaces or deletes in ``saved-N`` of the `run`.

    Raises UserMistake before the block if they cannot be copied.
    """
    if not os.access(run, os.W_OK):
        yield
        return
    copies = run / f".saving-for-{command}"
    _keep_copies_of_lost_files(copies, say)  # an earlier command was killed, or has restarted
    changed: dict[Path, str] = {}
    for folder in _folders(run, command):
        hashes = _hashes_below(folder)
        written = _written_below(folder)
        changed |= {file: found for file, found in hashes.items() if written.get(file) != found}
    for file in changed:
        _copy(file, copies)
    try:
        yield
    finally:
        _keep_copies_of_lost_files(copies, say)
        for folder in _folders(run, command):
            _note_written(folder, changed)


def _folders(run: Path, command: Replacer) -> list[Path]:
    return [path for name in _FOLDERS[command] for path in run.glob(name) if is_folder(path)]


def _hashes_below(folder: Path) -> dict[Path, str]:
    return {
        path: found
        for path, _ in entries_below(folder)
        if path.name != _HASHES
        and _CACHES.isdisjoint(path.relative_to(folder).parts)
        and (found := _hash(path))
    }


def _hash(path: Path) -> str:
    """Return what tells the content of a file or a link; nothing if there is none to read."""
    with suppress(OSError):
        mode = path.lstat().st_mode
        if stat.S_ISLNK(mode):
            return f"link {os.fsencode(path.readlink()).hex()}"
        if stat.S_ISREG(mode):
            with path.open("rb") as content:
                return file_digest(content, "sha256").hexdigest()
    return ""


def _written_below(folder: Path) -> dict[Path, str]:
    """Return the hashes in all lists below `folder`: a shrunk run can be replayed in turn."""
    written: dict[Path, str] = {}
    for path, status in entries_below(folder):
        if path.name == _HASHES and stat.S_ISREG(status.st_mode):
            with suppress(OSError, ValueError, msgspec.MsgspecError):
                hashes = msgspec.json.decode(path.read_bytes(), type=dict[str, str])
                written |= {path.parent / name: found for name, found in hashes.items()}
    return written


def _note_written(folder: Path, changed: dict[Path, str]) -> None:
    """List the files of `folder`, except those that are still as the user has `changed` them."""
    hashes = {
        name: found
        for file, found in _hashes_below(folder).items()
        if changed.get(file) != found and (name := str(file.relative_to(folder))).isprintable()
    }
    with suppress(OSError):  # without a list, the next command saves all that it replaces
        write_atomically(folder / _HASHES, msgspec.json.encode(hashes))


def _copy(file: Path, copies: Path) -> None:
    copy = copies / file.relative_to(copies.parent)
    try:
        copies.mkdir(mode=0o700, exist_ok=True)  # the file may be in a private folder
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(file, copy, follow_symlinks=False)
    except OSError as error:
        raise UserMistake(
            f"{file} may be yours, and cannot be saved: {error.strerror}; move it away"
        ) from None


def _keep_copies_of_lost_files(copies: Path, say: Callable[[str], None]) -> None:
    """Delete the `copies` whose originals are as they were, and give the rest a lasting name."""
    if not is_folder(copies):
        return
    run = copies.parent
    for copy, status in reversed([*entries_below(copies)]):
        if stat.S_ISDIR(status.st_mode):
            with suppress(OSError):  # it is not empty
                copy.rmdir()
        elif _hash(copy) == _hash(run / copy.relative_to(copies)):
            copy.unlink()
    if not any(copies.iterdir()):
        copies.rmdir()
        return
    names = (run / f"saved-{number}" for number in count(1))
    saved = copies.rename(next(name for name in names if not os.path.lexists(name)))
    hide_from_pytest(saved)
    say(f"files that you may have added or edited were in the way; they are now in {saved}")
