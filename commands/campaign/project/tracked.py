"""The files that git tracks. They stand for a program whose own files cannot be observed."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Final

_DOCUMENT_ENDINGS: Final = (".md", ".markdown", ".rst", ".adoc", ".pdf")
_DOCUMENT_NAMES: Final = ("README", "LICENSE", "COPYING", "NOTICE", "CHANGELOG", "AUTHORS")
_DOCUMENT_FOLDERS: Final = ("doc", "docs")


def is_document(name: Path) -> bool:
    """Return whether a file is only for people. `name` begins at the top of its project."""
    return (
        name.suffix.lower() in _DOCUMENT_ENDINGS
        or name.stem in _DOCUMENT_NAMES
        or name.parts[0] in _DOCUMENT_FOLDERS
    )


def tracked_files(folder: Path) -> dict[str, Path]:
    """Return the files of the repository around `folder` by their names there, except documents.

    There are none if git tracks nothing in `folder`.
    """
    try:
        if not _git(folder, "ls-files"):
            return {}
        top = Path(_git(folder, "rev-parse", "--show-toplevel").removesuffix("\n"))
        names = _git(top, "ls-files", "-z", "--recurse-submodules").split("\0")
    except (OSError, subprocess.CalledProcessError):
        return {}
    return {name: top / name for name in names if name and not is_document(Path(name))}


def _git(folder: Path, *arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=folder, capture_output=True, check=True)
    return os.fsdecode(done.stdout)
