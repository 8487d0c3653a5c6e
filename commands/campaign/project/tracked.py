"""List the files of the user's repository that git tracks, without documents. They stand for the
program under test where Reprise cannot observe which files it really opens.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from reprise.commands.campaign.project.references import script_of
from reprise.harness.git import GitFailed, git_bytes

_DOCUMENT_ENDINGS: Final = (".md", ".markdown", ".rst", ".adoc", ".pdf")
_DOCUMENT_NAMES: Final = ("README", "LICENSE", "COPYING", "NOTICE", "CHANGELOG", "AUTHORS")
_DOCUMENT_FOLDERS: Final = ("doc", "docs")
_PLAN: Final = re.compile(rb"^\[\[entries\]\]", re.MULTILINE)


def is_document(name: Path) -> bool:
    """Return whether a file is only for people. `name` begins at the top of its project."""
    return (
        name.suffix.lower() in _DOCUMENT_ENDINGS
        or name.stem in _DOCUMENT_NAMES
        or name.parts[0] in _DOCUMENT_FOLDERS
    )


def tracked_files(folder: Path) -> dict[str, Path]:
    """Return the files of the repository around `folder` by their names there.

    Documents and plans of nights are left out. There are none if git tracks nothing in `folder`.
    """
    try:
        if not _git(folder, "ls-files"):
            return {}
        top = Path(_git(folder, "rev-parse", "--show-toplevel").removesuffix("\n"))
        names = _git(top, "ls-files", "-z", "--recurse-submodules").split("\0")
    except GitFailed:
        return {}
    files = {name: top / name for name in names if name and not is_document(Path(name))}
    return {name: file for name, file in files.items() if not _is_plan(file)}


def _is_plan(file: Path) -> bool:
    """A longer budget is no change of the program, and the options are compared by themselves."""
    text = script_of(file) if file.suffix == ".toml" else b""
    return b"budget" in text and bool(_PLAN.search(text))


def _git(folder: Path, *arguments: str) -> str:
    return os.fsdecode(git_bytes(folder, *arguments))
