"""Questions about single files, for deciding which belong to the user's program and must be kept
with a run: whether one can be read, whether it is installed software or a cache, and its hash.
"""

from __future__ import annotations

import os
import sys
import time
from functools import cache
from hashlib import file_digest
from pathlib import Path
from typing import Final

from reprise.cluster.python_path import IN_CHECKOUT, ROOT

_SUBPACKAGES: Final = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
OUR_PARTS: Final = (*_SUBPACKAGES, "reprise", "src/reprise") if IN_CHECKOUT else _SUBPACKAGES
"""What belongs to Reprise in `ROOT`."""
_OURS: Final = tuple(f"{ROOT / name}/" for name in OUR_PARTS)
_OF_THE_MACHINE: Final = (
    *("/bin/", "/sbin/", "/lib/", "/lib32/", "/lib64/", "/usr/", "/etc/", "/var/lib/"),
    *("/dev/", "/proc/", "/sys/", "/nix/", "/snap/"),
)
_SOURCES: Final = ("/usr/src/", "/usr/local/src/")
"""Container images often have their project here."""
PACKAGE_FOLDERS: Final = frozenset({"site-packages", "dist-packages"})


def is_readable(path: Path) -> bool:
    """Return whether `path` is a file that this user can read.

    Unlike `Path.is_file` it does not raise in another user's folder, or for a name that is too
    long.
    """
    return os.path.isfile(path) and os.access(path, os.R_OK)  # noqa: PTH113 - see above


def is_ours(path: Path) -> bool:
    """Return whether `path` is a part of Reprise. A user's project may lie in its checkout."""
    return f"{path}/".startswith(_OURS)


def is_installed(path: Path, project: Path) -> bool:
    """Return whether `path` belongs to the machine, to an environment of Python or conda, or to
    Reprise. `project` is a folder that is known to be the user's.
    """
    if is_ours(path) or not PACKAGE_FOLDERS.isdisjoint(path.parts):
        return True
    home = os.path.expanduser("~")  # noqa: PTH111 - does not raise for a user without a home
    if _is_in_environment(path.parent, project, home):
        return True
    of_the_machine = str(path).startswith(_OF_THE_MACHINE) and not str(path).startswith(_SOURCES)
    return of_the_machine and (project == Path("/") or not path.is_relative_to(project))


@cache
def _is_in_environment(folder: Path, project: Path, home: str) -> bool:
    """Hidden folders of the user count as environments; those around the project do not."""
    if project.is_relative_to(folder) or folder == folder.parent:
        return False
    marks = (folder / "pyvenv.cfg", folder / "conda-meta")
    return (
        str(folder) == sys.base_prefix
        or any(map(os.path.exists, marks))
        or (folder.parent == Path(home) and folder.name.startswith("."))
        or _is_in_environment(folder.parent, project, home)
    )


def source_of(path: Path) -> Path:
    """Return the source of a module that Python has compiled, and any other file as it is.

    Python opens only one of the two, depending on whether it has imported the module before.
    """
    if path.parent.name == "__pycache__" and path.suffix == ".pyc":
        return path.parent.with_name(path.name.partition(".")[0] + ".py")
    return path


def is_cache(name: Path) -> bool:
    """Return whether a file is one that tools keep for themselves. `name` begins at its project."""
    return any(
        part in ("__pycache__", ".git") or (part.startswith(".") and part.endswith("cache"))
        for part in name.parts
    )


def was_written(path: Path, since_ns: int) -> bool:
    """Return whether a file, or the list of a folder, has changed since then, unless that is 0."""
    try:
        return 0 < since_ns <= path.stat().st_mtime_ns <= time.time_ns()
    except (OSError, ValueError):
        return False


def hash_of(path: Path) -> str:
    """Return the beginning of the SHA-256 of a file; ``""`` if it cannot be read."""
    try:
        found = path.stat()
        return _hash(path, (found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns))
    except (OSError, ValueError):
        return ""


@cache
def _hash(path: Path, _version: tuple[int, ...]) -> str:
    if not path.is_file():
        return ""
    with path.open("rb") as file:
        return file_digest(file, "sha256").hexdigest()[:12]
