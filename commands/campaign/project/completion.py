"""A failing run keeps a copy of the user's files for its replay, but leaves out some, such as
private ones. This module completes that copy with the missing files, from the current or the
original folder.

They may be secret, and a store gets uploaded. So the complete copy is a temporary folder.
"""

from __future__ import annotations

import atexit
import os
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from reprise.commands.campaign.project.files import hash_of, is_readable
from reprise.harness.records.project import COPIES, Project, write_project
from reprise.harness.store import RunFolder


def found_around(project: Project, missing: Sequence[str]) -> dict[str, Path]:
    """Return those of the `missing` files that are in the current folder or in the original one.

    A file that is as in the run comes first.
    """
    here = Path.cwd()
    folders = (here / project.place, here, Path(project.root))
    found = {}
    for name in missing:
        files = [folder / name for folder in folders if is_readable(folder / name)]
        same = [file for file in files if hash_of(file) == project.files[name]]
        if files:
            found[name] = (same or files)[0]
    return found


def completed(
    kept: Path, project: Project, found: Mapping[str, Path], stand_ins: Mapping[str, str]
) -> Path:
    """Return a folder with the files in `kept`, those `found`, and `stand_ins` with their texts."""
    top = Path(tempfile.mkdtemp(prefix="reprise-copy-")).resolve()
    atexit.register(_remove, top, os.getpid())
    # Laid out as a run, so that a regression test gets the place of the original.
    write_project(top, project)
    RunFolder(top).write_scenario("")
    root = shutil.copytree(kept, top / COPIES, symlinks=True)
    for folder, _, _ in os.walk(root):
        Path(folder).chmod(0o755)  # the store may be read-only
    for name in (*found, *stand_ins):
        if (file := root / name).resolve().is_relative_to(root):
            file.parent.mkdir(parents=True, exist_ok=True)
            if name in found:
                shutil.copy2(found[name], file)
            else:
                file.write_text(stand_ins[name], "utf-8", "surrogateescape")
    return root


def _remove(folder: Path, owner: int) -> None:
    if os.getpid() == owner:  # forked workers end sooner
        shutil.rmtree(folder, ignore_errors=True)
