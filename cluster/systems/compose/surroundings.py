"""Reads what a compose file takes from the shell, from ``.env`` and from each ``env_file``.

Compose fills all that in without saying where it came from, so the files are read here again. What
runs is always what Compose says.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any
from zlib import crc32

from reprise.cluster.systems.compose.bounds import check_bounds
from reprise.cluster.systems.compose.keys import SETTINGS

DOT_ENV = ".env"
PROJECT_NAME = "COMPOSE_PROJECT_NAME"
CHOOSE_SERVICES = ("COMPOSE_PROFILES", "COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR")
_USUAL_NAME = re.compile(r"(docker-)?compose\.ya?ml")
_OVERRIDES = (
    *("compose.override.yml", "compose.override.yaml"),
    *("docker-compose.override.yml", "docker-compose.override.yaml"),
)
"""Compose reads the first of these that exists."""
_SERVICES_MAX, _FILES_MAX = 500, 100
"""Also those that do not run. Compose 1 needs minutes for thousands."""
_OF_EACH_SHELL = ("HOME", "PATH", "PWD", "USER")
_NAMED = re.compile(r"\$\{?([A-Za-z_]\w*)")
_FILLED = re.compile(r"\$\$|\$(\w+)|\$\{(\w+)(?:(:?)([-?+])((?:[^{}]|\{[^{}]*\})*))?\}")
_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*(?:$|([=:])[ \t]*"""
    r"""(?:'((?:\\.|[^'\\])*)'|"((?:\\.|[^"\\])*)"|(.*?)(?:[ \t]+\#.*|[ \t]*)$))""",
    re.MULTILINE,
)
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t", "$": "$$"}


class Surroundings:
    """The variables and files around the compose file at `path`. Files that are missing or damaged
    count as empty. Raises ValueError for files that are too large.

    Raises ValueError for files that are too large.
    """

    def __init__(self, path: Path) -> None:
        self.folder = path.parent
        self.names = {*CHOOSE_SERVICES}
        """The variables that are filled in, or handed on to a container or a build."""
        self.parts: list[Path] = []
        """The compose file, and those that are merged with it, extended or included."""
        self.env_files: dict[str, dict[str, str]] = {}
        """Each ``env_file``, by the way to it from `folder` -> its variables."""
        self.secret_files: list[Path] = []
        """Also of secrets that no active service uses, which Compose may leave out."""
        self.dot_env: dict[str, str] = {}
        for name in (DOT_ENV, *filter(None, os.getenv("COMPOSE_ENV_FILES", "").split(","))):
            self.dot_env |= self._variables_in(self.folder / name)
        self.merged = self._merged_with(Path(os.path.normpath(path)))
        """The files that Compose is given, in their order."""
        self._trees: dict[Path, Any] = {}
        for file in (path, *self.merged):
            self._read(file)
        self.names.difference_update(_OF_EACH_SHELL)
        self.project = self._project_name(path)
        self.names.discard(PROJECT_NAME)  # a run stores `project`, wherever that came from

    def variables(self) -> dict[str, str]:
        """Return the variables that Compose fills in."""
        return {**self.dot_env, **os.environ}

    def value_of(self, name: str) -> str:
        """Return one of the variables that control Compose itself."""
        return self.variables().get(name, "")

    def named_in_settings(self) -> Iterator[tuple[str, str]]:
        """Yield each key of an ``x-reprise`` with each variable that its value names."""
        for outer, settings in _entries([*self._trees.values()]):
            if outer == SETTINGS and isinstance(settings, dict):
                for key, value in settings.items():
                    yield from (
                        (key, variable) for variable in _NAMED.findall(str(value).replace("$$", ""))
                    )

    def written_in(self, file: Path) -> Iterator[tuple[str, str]]:
        """Yield the variables whose values stand in one of `parts`, also of inactive services."""
        for key, table in _entries(self._trees.get(file)):
            if key in ("environment", "args"):
                lines = table if isinstance(table, list) else ()
                pairs = [*_entries(table), *(str(line).partition("=")[::2] for line in lines)]
                yield from (
                    (name, str(value)) for name, value in pairs if not _NAMED.search(str(value))
                )

    def _merged_with(self, path: Path) -> list[Path]:
        names = self.value_of("COMPOSE_FILE").split(self.value_of("COMPOSE_PATH_SEPARATOR") or ":")
        listed = [Path(os.path.normpath(self.folder / name)) for name in names if name]
        if path in listed:
            return listed
        overrides = [*filter(Path.is_file, map(path.with_name, _OVERRIDES))]
        return [path, *overrides[:1]] if _USUAL_NAME.fullmatch(path.name) else [path]

    def _project_name(self, path: Path) -> str:
        trees = [self._trees.get(file) for file in reversed(self.merged)]
        written = next(
            (tree["name"] for tree in trees if isinstance(tree, dict) and "name" in tree), ""
        )
        name = (
            self.value_of(PROJECT_NAME)
            or filled_in(str(written), self.variables())
            or os.environ.get(_variable_for(path), self.merged[0].parent.name)
        )
        return re.sub(r"[^a-z0-9_-]", "", name.lower()).lstrip("_-") or "default"

    def _read(self, file: Path) -> None:
        file = Path(os.path.normpath(file))
        if file in self.parts:
            return
        self.parts.append(file)
        self._trees[file] = tree = _tree_of(text_of(file))
        services = [tree.get("services") for tree in self._trees.values() if isinstance(tree, dict)]
        names = {name for table in services if isinstance(table, dict) for name in table}
        if len(names) > _SERVICES_MAX or len(self.parts) > _FILES_MAX:
            raise ValueError(
                f"it has more than {_SERVICES_MAX} services or {_FILES_MAX} files; "
                "write a compose file with only those that are tested"
            )
        folder = self.merged[0].parent if file in self.merged else file.parent
        self.names.update(_NAMED.findall(str(tree).replace("$$", "")))
        for key, value in _entries(tree):
            if key in ("environment", "args"):
                self.names.update(_handed_on(value))
            elif key == "env_file":
                for name in self._paths(value):
                    self._read_env_file(folder, name)
            elif key == "secrets":
                named = [name for its_key, name in _entries(value) if its_key == "file"]
                self.secret_files += [folder / name for name in self._paths(named)]
            elif key == "extends" and isinstance(value, dict):
                for name in self._paths(value.get("file")):
                    self._read(folder / name)
        for name in self._paths(tree.get("include") if isinstance(tree, dict) else None):
            self._read(included := folder / name)
            if included.with_name(DOT_ENV).is_file():
                self._read_env_file(included.parent, DOT_ENV)

    def _read_env_file(self, folder: Path, name: str) -> None:
        way = name if name.startswith("/") else os.path.relpath(folder / name, self.folder)
        self.env_files[way] = self._variables_in(folder / name)

    def _paths(self, given: Any) -> list[str]:
        if isinstance(given, list):
            return [path for item in given for path in self._paths(item)]
        if isinstance(given, dict):
            return self._paths(given.get("path"))
        filled = filled_in(given or "", self.variables())
        return [os.path.expanduser(filled)] if filled else []  # noqa: PTH111 - never raises

    def _variables_in(self, file: Path) -> dict[str, str]:
        return variables_in(file, self.dot_env, self.names)


def variables_in(file: Path, earlier: Mapping[str, str], taken: set[str]) -> dict[str, str]:
    """Return the variables of a file such as ``.env``, which may use `earlier` ones.

    The names of those that it takes from the shell are added to `taken`.
    """
    found: dict[str, str] = {}
    for name, sign, literal, quoted, bare in _ASSIGNMENT.findall(text_of(file)):
        text = bare or re.sub(r'\\([nrt$"\\])', lambda at: _ESCAPES.get(at[1], at[1]), quoted)
        if sign:
            # Names are stored, and what follows a dollar may be the rest of a password.
            taken.update(variable for variable in _NAMED.findall(text) if variable in os.environ)
            known = {**earlier, **found, **os.environ}
            found[name] = literal.replace("\\'", "'") or filled_in(text, known)
        elif name in os.environ:
            taken.add(name)
    return found


def name_copy(path: Path, project: str) -> None:
    """Let the copy of a compose file at `path` have the name of its original's project, and not
    that of its folder. Workers inherit this.
    """
    os.environ[_variable_for(path)] = project


def _variable_for(path: Path) -> str:
    return f"{PROJECT_NAME}_{crc32(os.fsencode(os.path.realpath(path)))}"


def text_of(file: Path) -> str:
    """Return the text of a file; none if it cannot be read, or is a pipe."""
    try:
        return file.read_text("utf-8-sig", "surrogateescape") if file.is_file() else ""
    except OSError:
        return ""


@lru_cache(maxsize=32)
def _tree_of(text: str) -> Any:
    import yaml  # noqa: PLC0415 - other systems start faster without it

    check_bounds(text)
    try:
        return yaml.load(text, yaml.BaseLoader)  # noqa: S506 - it makes only strings
    except yaml.YAMLError:
        return None  # Compose says what is wrong


def _entries(tree: Any) -> Iterator[tuple[str, Any]]:
    """Yield the keys of all tables in `tree` with their values."""
    if isinstance(tree, dict):
        yield from tree.items()
        tree = [*tree.values()]
    for branch in tree if isinstance(tree, list) else ():
        yield from _entries(branch)


def _handed_on(variables: Any) -> list[str]:
    """Return the variables that are listed without a value."""
    if isinstance(variables, list):
        return [
            variable
            for variable in variables
            if isinstance(variable, str) and variable.isidentifier()
        ]
    return [name for name, value in _entries(variables) if value in ("", "null", "~")]


def filled_in(text: str, variables: Mapping[str, str], *, is_strict: bool = False) -> str:
    """Return `text` with its variables. With `is_strict`, as in a compose file, an unknown ``$A``
    is empty and an unknown ``${A?}`` raises ValueError.
    """

    def value(named: re.Match[str]) -> str:
        bare, braced, colon, sign, other = named.groups()
        if not braced:
            return variables.get(bare, "" if is_strict else named[0]) if bare else "$"
        is_set = bool(variables.get(braced)) if colon else braced in variables
        if sign == "?" and is_strict and not is_set:
            raise ValueError(f"the variable {braced} is required; set it")
        if sign == ("+" if is_set else "-"):
            return filled_in(other, variables, is_strict=is_strict)
        return variables.get(braced, "")

    return _FILLED.sub(value, text)
