"""Choose which files of today's checkout are laid over an older commit while a bisection tests it.
The *rules* are the user's files that define the test, such as promises and workloads. Pure.

Rules are often younger than their bug, so they come from today. The program, its commands and its
client must be the commit's own, or every commit would have the bug.
"""

from __future__ import annotations

import ast
import re
import warnings
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import PurePosixPath
from typing import NamedTuple

from reprise.harness.records.project import Project


class TodaysFiles(NamedTuple):
    """The files that a commit gets from today. Paths are relative to the root of the project."""

    rules: dict[str, str]
    """Today's file -> its path in the clone, whatever the commit has there."""
    if_missing: set[str]


def todays_files(
    project: Project, texts: Mapping[str, str], scenario: str, tracked: Collection[str]
) -> TodaysFiles:
    """Divide the files of `project`, which have these `texts` today. Git knows the `tracked`."""
    imports = _imports_among(texts)
    extensions = {*project.extensions.values()}
    of_rules = _reached(extensions, imports)
    # For a system that ships, the main file may be that of the rules.
    has_python_system = re.search(r"^system *=.*\.py\b", scenario, re.MULTILINE)
    system = {project.main} if has_python_system else {project.main} - extensions
    commands = "\n".join([*(texts.get(name, "") for name in system), scenario])
    started = {name for name in of_rules - extensions if _is_started(name, commands)}
    of_program = _reached((texts.keys() - of_rules) | started | system, imports)
    rules = {name: name for name in of_rules - of_program}
    # A file with both rules and a client is needed twice.
    rules |= {name: f"{name.removesuffix('.py')}_of_today.py" for name in extensions & of_program}
    in_no_commit = imports.keys() - tracked
    client_keys = "\n".join(re.findall(r"\bclient\W*[:=].*", commands))
    clients = {name for name in imports if _is_started(name, client_keys)}
    needed = _reached(system | clients | extensions, imports) | in_no_commit | {*project.private}
    built = {*project.executable} - imports.keys()
    return TodaysFiles(rules, needed - built)


def _is_started(file: str, commands: str) -> bool:
    """Return whether a module is named as in ``api.py``, ``shop.api:app`` or ``-m shop.api``."""
    name = re.escape(PurePosixPath(file).stem)
    return bool(re.search(rf"\b{name}(\.py\b|:\w)|-m\W+(\w+\.)*{name}\b", commands))


def _reached(first: Iterable[str], imports: Mapping[str, set[str]]) -> set[str]:
    found: set[str] = set()
    new = {*first}
    while new:
        found |= new
        new = {other for name in new for other in imports.get(name, ())} - found
    return found


def _imports_among(texts: Mapping[str, str]) -> dict[str, set[str]]:
    """Return the files that each module may import. Any folder may be on Python's path."""
    modules = [name for name in texts if name.endswith(".py")]
    by_name: dict[tuple[str, ...], set[str]] = {}
    for file in modules:
        parts = tuple(file.removesuffix(".py").removesuffix("/__init__").split("/"))
        for first in range(len(parts)):
            by_name.setdefault(parts[first:], set()).add(file)
    return {
        file: {other for name in _imported(file, texts[file]) for other in by_name.get(name, ())}
        for file in modules
    }


def _imported(file: str, text: str) -> Iterator[tuple[str, ...]]:
    """Yield the parts of each name that `file` imports, and those of its packages."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        if not isinstance(node, ast.Import | ast.ImportFrom):
            continue
        package = []
        if isinstance(node, ast.ImportFrom):
            package = file.split("/")[: -node.level] if node.level else []
            package += node.module.split(".") if node.module else []
        for alias in node.names:
            parts = (*package, *alias.name.split("."))
            yield from (parts[: last + 1] for last in range(len(parts)))
