"""The record of the user's own files that took part in a run, such as the description of the system
and its client. With it, a failure can be replayed after these files have changed or moved.

    RUN/
        project.json    where they were, and their hashes
        project/        copies of them, if the run did not pass
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Final

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.systems.compose.record import DeploymentRecord
from reprise.harness.migration.formats import decode_stored
from reprise.harness.migration.runs import migrated_project
from reprise.harness.store import NotARunFolder

COPIES: Final = "project"
_RECORD: Final = "project.json"


class Project(msgspec.Struct, frozen=True, kw_only=True):
    """The content of ``project.json``. All paths but the first two are relative to `root`."""

    root: str
    """The innermost folder that had all the files."""
    place: str = "."
    """The way to `root` from the top of its repository, or from the folder of the command."""
    main: str
    """The file by which another copy is recognised: that of the system, if it has one."""
    files: dict[str, str]
    """File -> its hash."""
    private: list[str] = []
    """The files that were not copied because they may hold a secret."""
    masked: list[str] = []
    """The files whose copies have a stand-in for a password."""
    executable: list[str] = []
    """The files that could be executed."""
    extensions: dict[str, str] = {}
    """The name of a workload or nemesis in the scenario -> its file."""
    python_path: list[str] = []
    """The folders from which modules were imported only because they were on Python's path."""
    deployment: DeploymentRecord | None = None
    """Of a compose file."""
    is_observed: bool = False
    """Whether all that nodes have opened is known."""
    only_watched: list[str] = []
    """The `files` that nothing names, but that nodes in real time have opened."""
    listed: list[str] = []
    """The folders that nodes have opened."""
    written: list[str] = []
    """The files that have changed during the run."""
    installed: list[str] = []
    """The absolute paths of the packages, executables and libraries that nodes have opened."""


def read_project(run: Path) -> Project | None:
    """Return the project of the run in this folder; None if it has none. Raises NotARunFolder if
    the record is damaged.
    """
    file = run / _RECORD
    try:
        migrate = partial(migrated_project, head_of=partial(_head_of, run / COPIES))
        project = decode_stored(file.read_bytes(), Project, run, migrate)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, msgspec.MsgspecError) as error:
        raise NotARunFolder(f"{file} cannot be read: {error}") from None
    files = (project.main, *project.files, *project.executable)
    for name in (*files, *project.extensions.values(), *project.python_path):
        if name.startswith("/") or ".." in PurePosixPath(name).parts:
            raise NotARunFolder(f"{file} is damaged: {name} is outside the project")
    return project


def _head_of(copies: Path, name: str) -> bytes:
    """Return the first bytes of a file among the `copies`; none if it cannot be read."""
    with suppress(OSError):
        if (copies / name).is_file():
            with (copies / name).open("rb") as content:
                return content.read(4)
    return b""


def write_project(run: Path, project: Project) -> None:
    """Write the record of `project` to the folder of a run; `RunFolder.sync` syncs it."""
    content = msgspec.json.format(msgspec.json.encode(project)) + b"\n"
    write_atomically(run / _RECORD, content, is_synced=False)


def has_project(run: Path) -> bool:
    """Return whether `run` is the folder of a run with such a record."""
    return (run / _RECORD).exists() and (run / "scenario.toml").exists()
