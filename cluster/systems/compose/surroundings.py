"""Reads what a compose file takes from the shell, from ``.env`` and from each ``env_file``.

Compose fills all that in without saying where it came from, so the files are read here again. What
runs is always what Compose says.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

DOT_ENV = ".env"
_OF_EACH_SHELL = ("HOME", "PATH", "PWD", "USER")
_NAMED = re.compile(r"\$\{?([A-Za-z_]\w*)")
_FILLED = re.compile(r"\$\$|\$(\w+)|\$\{(\w+)(?::?([-?])((?:[^{}]|\{[^{}]*\})*))?\}")
_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*(?:$|([=:])[ \t]*"""
    r"""(?:'((?:\\.|[^'\\])*)'|"((?:\\.|[^"\\])*)"|(.*?)(?:[ \t]+\#.*|[ \t]*)$))""",
    re.MULTILINE,
)
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t", "$": "$$"}


class Surroundings:
    """Those of the compose file at `path`. Files that are missing or damaged count as empty."""

    def __init__(self, path: Path) -> None:
        self.folder = path.parent
        self.names = {"COMPOSE_PROFILES"}
        """The variables that are filled in, or handed on to a container or a build."""
        self.parts: list[Path] = []
        """The compose file, and those that it extends or includes."""
        self.env_files: dict[str, dict[str, str]] = {}
        """Each ``env_file``, by the way to it from `folder` -> its variables."""
        self.secret_files: list[Path] = []
        """Also of secrets that no active service uses, which Compose may leave out."""
        self.dot_env: dict[str, str] = {}
        for name in (DOT_ENV, *filter(None, os.getenv("COMPOSE_ENV_FILES", "").split(","))):
            self.dot_env |= self._variables_in(self.folder / name)
        self._read(path)
        self.names.difference_update(_OF_EACH_SHELL)

    def _read(self, file: Path) -> None:
        import yaml  # noqa: PLC0415 - other systems start faster without it

        file = Path(os.path.normpath(file))
        if file in self.parts:
            return
        self.parts.append(file)
        try:
            tree = yaml.load(text_of(file), yaml.BaseLoader)  # noqa: S506 - it makes only strings
        except yaml.YAMLError:
            return  # Compose says what is wrong
        self.names.update(_NAMED.findall(str(tree).replace("$$", "")))
        for key, value in _entries(tree):
            if key in ("environment", "args"):
                self.names.update(_handed_on(value))
            elif key == "env_file":
                for name in self._paths(value):
                    self._read_env_file(file.parent, name)
            elif key == "secrets":
                named = [name for its_key, name in _entries(value) if its_key == "file"]
                self.secret_files += [file.parent / name for name in self._paths(named)]
            elif key == "extends" and isinstance(value, dict):
                for name in self._paths(value.get("file")):
                    self._read(file.parent / name)
        for name in self._paths(tree.get("include") if isinstance(tree, dict) else None):
            self._read(included := file.parent / name)
            if included.with_name(DOT_ENV).is_file():
                self._read_env_file(included.parent, DOT_ENV)

    def _read_env_file(self, folder: Path, name: str) -> None:
        way = name if name.startswith("/") else os.path.relpath(folder / name, self.folder)
        self.env_files[way] = self._variables_in(folder / name)

    def _paths(self, given: Any) -> list[str]:
        if isinstance(given, list):
            return [path for one in given for path in self._paths(one)]
        if isinstance(given, dict):
            return self._paths(given.get("path"))
        filled = _filled(given or "", {**self.dot_env, **os.environ})
        return [os.path.expanduser(filled)] if filled else []  # noqa: PTH111 - never raises

    def _variables_in(self, file: Path) -> dict[str, str]:
        found: dict[str, str] = {}
        for name, sign, literal, quoted, bare in _ASSIGNMENT.findall(text_of(file)):
            text = bare or re.sub(r'\\([nrt$"\\])', lambda at: _ESCAPES.get(at[1], at[1]), quoted)
            if sign:
                # Names are stored, and what follows a dollar may be the rest of a password.
                self.names.update(one for one in _NAMED.findall(text) if one in os.environ)
                known = {**self.dot_env, **found, **os.environ}
                found[name] = literal.replace("\\'", "'") or _filled(text, known)
            elif name in os.environ:
                self.names.add(name)
        return found


def text_of(file: Path) -> str:
    """Return the text of a file; none if it cannot be read, or is a pipe."""
    try:
        return file.read_text("utf-8-sig", "surrogateescape") if file.is_file() else ""
    except OSError:
        return ""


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
        return [one for one in variables if isinstance(one, str) and one.isidentifier()]
    return [name for name, value in _entries(variables) if value in ("", "null", "~")]


def _filled(text: str, variables: Mapping[str, str]) -> str:
    def value(named: re.Match[str]) -> str:
        bare, braced, sign, default = named.groups()
        if not braced:
            return variables.get(bare, named[0]) if bare else "$"
        return variables.get(braced) or (_filled(default, variables) if sign == "-" else "")

    return _FILLED.sub(value, text)
