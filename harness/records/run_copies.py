"""Copy a run: into the folder of a search, a job or a night (see `run_names`), or into and out of
the memory of the nights.

What a user may edit is always a real copy, because an edit in place reaches all names of a file.
"""

from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path
from typing import Final

from reprise.cluster.worlds.linux.sparse_files import copy_file
from reprise.harness.records.project import COPIES
from reprise.harness.records.run_names import INCLUDED, name_in_store
from reprise.harness.store import link_or_copy

_EDITED_BYTES_MAX: Final = 1 << 20
"""A longer text was not written by hand."""
_RECORDS: Final = (".jsonl", ".html")
"""Histories, traces and pages make up most of a run."""


def is_editable(file: Path) -> bool:
    """Return whether `file` is a text that a person might edit."""
    return file.stat().st_size <= _EDITED_BYTES_MAX and b"\0" not in file.read_bytes()


def include_run(folder: Path, run: Path) -> None:
    """Give `folder` a copy of another `run`. What nobody edits is a link, which takes no space."""
    copy_run(run, folder / INCLUDED / name_in_store(run), may_link=True)


def copy_run(run: Path, folder: Path, *, may_link: bool = False) -> None:
    """Put the files of a run into `folder`, without those of its nodes, or update them."""
    first_names: dict[int, Path] = {}
    for file in _parts_to_copy(run, folder):
        name = file.relative_to(run)
        copy, found = folder / name, file.lstat()
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file.is_dir() and not file.is_symlink():
            copy.mkdir(exist_ok=True)
            copy.chmod(found.st_mode | 0o700)
            continue
        first = first_names.setdefault(found.st_ino, copy)
        if _is_up_to_date(copy, file):
            continue
        copy.unlink(missing_ok=True)
        if first != copy:
            link_or_copy(first, copy)
        elif may_link and _is_never_edited(file, name):
            link_or_copy(file, copy)
        else:
            copy_file(file, copy)


def _parts_to_copy(run: Path, folder: Path) -> Iterator[Path]:
    for top in sorted(run.glob("*")):
        parts = [top] if top.is_symlink() else [top, *top.rglob("*")]
        if top.name.startswith("cause-"):  # an image needs its links and empty folders
            yield from () if (folder / top.name).exists() else parts
            continue
        for file in parts:
            steps = takewhile(lambda step: step != COPIES, file.relative_to(run).parts)
            if "nodes" not in steps and file.is_file() and not file.is_symlink():
                yield file


def _is_up_to_date(copy: Path, file: Path) -> bool:
    if not copy.exists():
        return False
    old, new = copy.lstat(), file.lstat()
    return (old.st_size, old.st_mtime_ns) == (new.st_size, new.st_mtime_ns)


def _is_never_edited(file: Path, name: Path) -> bool:
    if file.is_symlink() or not file.is_file():
        return False
    return (name.suffix in _RECORDS and COPIES not in name.parts) or not is_editable(file)
