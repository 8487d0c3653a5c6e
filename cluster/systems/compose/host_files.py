"""Lists the user's files in a folder that a compose file builds from or mounts, without the runs
that Reprise has stored there.

The folder of stored runs (the *store*) may have any name, and may be shared with a package
``store`` of the user. So its parts are recognised by the layout of `harness.store`.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path

from reprise.cluster.systems.compose.dockerignore import DockerIgnore
from reprise.cluster.systems.compose.keys import Keys
from reprise.cluster.systems.compose.surroundings import text_of

_OF_TOOLS = (".git", ".venv", "__pycache__")
"""Folders whose files are neither read nor kept with a run."""
_STORED = re.compile(r"(.*/)?(\d{8}T\d{6}\.\d{3}|(check-|nights/)[^/]+/\d{8}T\d{6})Z(-[^/]+)?")
"""The folder of a run, an exploration, a night or a check is named after its start time."""
_OUR_TITLE, _HEAD_BYTES = "\N{EN DASH} Reprise</title>".encode(), 4096
_HASHED_BYTES_MAX = 1 << 20


class BuildContext:
    """What Docker is sent for a ``build``. Raises ValueError.

    BuildKit prefers an ignore file that is named after the Dockerfile, and the older builder does
    not know that one. So with such a file, a path may be both sent and ignored.
    """

    def __init__(self, build: Keys) -> None:
        self.folder = Path(build["context"])
        dockerfile = Path(os.path.normpath(self.folder / build.get("dockerfile", "Dockerfile")))
        usual, own = self.folder / ".dockerignore", Path(f"{dockerfile}.dockerignore")
        self.recipes = (dockerfile, usual, own)
        """These are sent even if they are ignored."""
        files = [usual, own] if own.is_file() else [usual]
        self._rules = [DockerIgnore(text_of(file)) for file in files]

    def may_send(self, path: Path) -> bool:
        return not all(self._ignoring(path))

    def may_ignore(self, path: Path) -> bool:
        return any(self._ignoring(path))

    def _ignoring(self, path: Path) -> list[bool]:
        name = path.relative_to(self.folder).as_posix()
        return [rules.ignores(name) for rules in self._rules]


def is_stored(path: Path) -> bool:
    """Return whether `path` is a part of a store, or a folder that has nothing else."""
    with suppress(OSError):
        if path.is_symlink():
            return bool(_STORED.fullmatch(str(path.readlink())))
        if path.is_dir():
            if _STORED.fullmatch(str(path)):
                return True
            names = {child.name for child in path.iterdir()}
            if path.parent.name == "memory" and "causes.json" in names:  # of a nightly plan
                return True
            is_renamed_run = {"scenario.toml", "history.jsonl"} <= names
            # A store keeps the folder of a test whose runs were all removed.
            parts = [path / name for name in names if not _tells_nothing(path / name)]
            return is_renamed_run or (bool(parts) and all(map(is_stored, parts)))
        if path.name == "index.html":
            with path.open("rb") as page:
                return _OUR_TITLE in page.read(_HEAD_BYTES)
    return not os.path.lexists(path)  # a run beside this one has just removed it


def _tells_nothing(path: Path) -> bool:
    """Return whether `path` is an empty folder, other than that of a run which has just begun."""
    with suppress(OSError):
        return not any(path.iterdir()) and not _STORED.fullmatch(str(path))
    return False


def paths_in(top: Path) -> Iterator[Path]:
    """Yield `top` and the user's files, links and folders in it, but nothing in `_OF_TOOLS`."""
    yield top
    for folder, below, names in os.walk(top):
        own = {name for name in (*below, *names) if not is_stored(Path(folder, name))}
        below[:] = own.intersection(below).difference(_OF_TOOLS)
        yield from (Path(folder, name) for name in own)


def versions_in(context: BuildContext, *, uses_git: bool) -> list[tuple[str, str]]:
    """Return the name and the version of all that a build can take from its context."""
    versions: dict[Path, str] = {}
    for path in paths_in(context.folder):
        if path.name == ".venv":  # too large to read at each start
            versions |= {file: _time_of(file) for file in paths_in(path) if file.is_file()}
        elif path.name == ".git" and uses_git:  # the rest changes with each `git status`
            refs = [path / "HEAD", path / "packed-refs", *paths_in(path / "refs")]
            versions |= {ref: _version(ref) for ref in refs}
        elif path.is_symlink() or not path.is_dir():
            versions[path] = _version(path)
    sent = filter(context.may_send, versions)
    return sorted((str(path.relative_to(context.folder)), versions[path]) for path in sent)


def _version(path: Path) -> str:
    """Return what changes with a file or a link. It is the same for a copy of a small file."""
    with suppress(OSError):
        if not path.is_file():
            return str(path.readlink())
        found = path.stat()
        if found.st_size > _HASHED_BYTES_MAX:
            return _time_of(path)
        return f"{found.st_mode & 0o100} {sha256(path.read_bytes()).hexdigest()}"
    return ""


def _time_of(file: Path) -> str:
    return str(file.stat().st_ctime_ns)
