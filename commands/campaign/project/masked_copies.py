"""Copy a file of the user's program into the folder of a failing run, for its replay. Passwords in
it are masked, and the copy is never readable by more users than the original, because stores of
runs get uploaded.
"""

from __future__ import annotations

import shutil
import stat
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from reprise.cluster.masking.written import (
    count_passwords,
    keys_among,
    passwords_written_in,
    with_stand_ins,
)
from reprise.commands.campaign.project.files import is_readable

BYTES_MAX: Final = 64_000_000
"""A run keeps copies up to this size in all, the smallest files first."""
_SHORT_BYTES_MAX: Final = 1 << 20
_PASSWORDS_MAX: Final = 100
"""Of a longer text. Each password costs one more pass over it."""
_READERS: Final = {stat.S_IRGRP: stat.S_IXGRP, stat.S_IROTH: stat.S_IXOTH}
"""The bit that lets group or others read a file -> that which lets them pass a folder."""


def is_closed(file: Path, root: Path, like: Path) -> bool:
    """Return whether somebody may read the file `like`, but not `file` or its folder in `root`."""
    if not is_readable(file):
        return False
    folders = [folder for folder in file.parents if root in folder.parents]
    return any(
        not file.stat().st_mode & read or not all(path.stat().st_mode & enter for path in folders)
        for read, enter in _READERS.items()
        if like.stat().st_mode & read
    )


def is_full_of_passwords(file: Path) -> bool:
    """Return whether `file` is a long text with too many passwords to mask, such as a dump."""
    return _is_long(file) and count_passwords(text_in(file), str(file)) > _PASSWORDS_MAX


def passwords_in_files(files: Iterable[Path], closed: Sequence[Path] = ()) -> list[str]:
    """Return the passwords in `files`, except in those that are full of them. In a short `closed`
    one, each word that looks generated is one.
    """
    texts = {str(file): text_in(file) for file in files if not is_full_of_passwords(file)}
    keys = [key for file in closed if not _is_long(file) for key in keys_among(text_in(file))]
    return sorted({*passwords_written_in(texts), *keys})


def _is_long(file: Path) -> bool:
    return is_readable(file) and file.stat().st_size > _SHORT_BYTES_MAX


def copy_masked(file: Path, copy: Path, known: Iterable[str] | None = None) -> None:
    """Copy the content of `file` without the passwords that are `known`, or else its own."""
    if text := text_in(file):
        copy.write_bytes(with_stand_ins(text, file.name, known).encode(errors="surrogateescape"))
    else:
        shutil.copyfile(file, copy)


def copy_beside(file: Path, copy: Path, scenario: Path) -> None:
    """Copy a system, a workload or a nemesis next to the stored `scenario`, unless it is closed."""
    if not is_closed(file, file.parent, scenario) and not (copy.exists() and copy.samefile(file)):
        copy_masked(file, copy)


def text_in(file: Path) -> str:
    """Return the text of `file` with its own line ends; none if it is binary or never kept."""
    if not is_readable(file) or file.stat().st_size > BYTES_MAX:
        return ""
    content = file.read_bytes()
    return "" if b"\0" in content else content.decode(errors="surrogateescape")
