"""Store the equal files of the programs that runs have kept only once, as hard links.

Only what nobody edits is shared, such as binaries, and it becomes read-only. The memory shares no
file with the other runs, so whatever happens to those, it keeps its reproducers.
"""

from __future__ import annotations

import filecmp
import os
import stat
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.atomic_files import sync
from reprise.harness.errors import HarnessError
from reprise.harness.records.project import COPIES, read_project
from reprise.harness.records.run_copies import is_editable

_WRITE: Final = 0o222


class _Kind(NamedTuple):
    """What two files must have in common to become one."""

    recorded_hash: str
    is_in_memory: bool
    size: int
    rights: int
    owner: tuple[int, int]


def share_equal_files(store: Path) -> None:
    """Do that for all runs in `store`. A file that cannot be linked stays as it is."""
    alike: dict[_Kind, list[tuple[int, int, Path]]] = defaultdict(list)
    for file, recorded_hash in _kept_files(store):
        with suppress(OSError):  # it was not kept
            found = file.lstat()
            if stat.S_ISREG(found.st_mode) and file.resolve().is_relative_to(store.resolve()):
                is_in_memory = file.is_relative_to(store / "memory")
                rights, owner = found.st_mode & ~_WRITE, (found.st_uid, found.st_gid)
                kind = _Kind(recorded_hash, is_in_memory, found.st_size, rights, owner)
                alike[kind].append((found.st_mtime_ns, -found.st_nlink, file))
    for files in alike.values():
        # The oldest stays: ``keep`` takes a file that is newer than its night for the user's.
        originals: list[Path] = []
        for *_, file in sorted(files):
            with suppress(OSError):
                if originals and is_editable(file):
                    break
                _share(file, originals)


def _share(file: Path, originals: list[Path]) -> None:
    """The hash is that of the user's file. A copy may have been masked or replaced since."""
    if any(map(file.samefile, originals)):
        return
    equal = (other for other in originals if filecmp.cmp(other, file, shallow=False))
    if (original := next(equal, None)) is None:
        originals.append(file)
        return
    sync(original)  # it replaces a file that may be on the disk already
    original.chmod(original.stat().st_mode & ~_WRITE)
    link = file.with_name(f".{file.name}.link")
    link.unlink(missing_ok=True)  # a night that was killed may have left it
    link.hardlink_to(original)
    link.replace(file)


def _kept_files(store: Path) -> Iterator[tuple[Path, str]]:
    """Yield each file that a run may have kept, with its hash; none to which its program writes."""
    for parent, folders, files in os.walk(store):
        if "project.json" not in files:
            continue
        with suppress(HarnessError):  # a command that opens that run reports the damage
            if COPIES in folders and (project := read_project(Path(parent))):
                for name in project.files.keys() - project.written:
                    yield Path(parent, COPIES, name), project.files[name]
        folders[:] = {*folders} - {COPIES, "nodes"}
