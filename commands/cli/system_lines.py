"""Add the line number to an error message about the user's description of a system: a Python file,
or the key ``x-reprise`` of a compose file.

Such a message begins with the file, perhaps a service, and the attribute or key: ``app.py: service
cache: port: 'x' is not allowed; ...``. For TOML see `harness.toml_locations`. Every mistake passes
through here, so the modules of systems are loaded only for such a message.
"""

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from reprise.harness.errors import UserMistake
from reprise.harness.text_files import read_bytes
from reprise.harness.toml_reader import BYTES_MAX

_Place = tuple[Path, int]

_MISTAKE: Final = re.compile(
    r"(?:^|(?<=: ))(?P<file>[^:\n]+\.(?:py|ya?ml)): "
    r"(?:(?:the )?service (?P<service>[\w.-]+): )?"
    r"(?P<settings>x-reprise(?P<top> at the top)?(?: has no key '|:? ))?"
    r"(?P<key>[\w-]+)"
)


def with_system_line(message: str) -> str:
    """Return `message` with the line, and with the file that has it: it may be inherited."""
    if named := _MISTAKE.search(message):
        given = Path(named["file"])
        find = _in_python if given.suffix == ".py" else _in_compose
        # The mistake itself must be told even if its file can no longer be read.
        with suppress(ImportError, OSError, RecursionError, SyntaxError, ValueError, UserMistake):
            for file, line in find(given.absolute(), named):
                shown = named["file"] if file.samefile(given) else file
                start, end = named.span("file")
                return f"{message[:start]}{shown}: line {line}{message[end:]}"
    return message


def _in_python(file: Path, named: re.Match[str]) -> Iterator[_Place]:
    """Yield where the attribute is set; for a service that lacks it, where that is listed."""
    from reprise.cluster.systems.system import System

    systems = [
        value
        for name, module in [*sys.modules.items()]
        if _file_of(name) == file.resolve()
        for value in vars(module).values()
        if inspect.isclass(value) and issubclass(value, System) and value.__module__ == name
    ]
    for system in systems[-1:]:  # any other is a base
        if named["service"]:
            yield from _definitions(system.services.get(named["service"]), named["key"])
        yield from _definitions(system, "services" if named["service"] else named["key"])


def _file_of(module: str) -> Path | None:
    """Return the file of a loaded module, if it is the user's."""
    from reprise.cluster.systems.user_code import UserLoader

    loader = inspect.getattr_static(sys.modules.get(module), "__loader__", None)
    return Path(loader.path) if isinstance(loader, UserLoader) else None


def _definitions(kind: object, name: str) -> Iterator[_Place]:
    owner = next((base for base in getattr(kind, "__mro__", ()) if name in vars(base)), None)
    if owner and (file := _file_of(owner.__module__)):
        for node in ast.walk(ast.parse(read_bytes(file, BYTES_MAX))):
            if isinstance(node, ast.ClassDef) and node.name == owner.__name__:
                yield from (
                    (file, statement.lineno)
                    for statement in reversed(node.body)
                    if _sets(statement, name)
                )


def _sets(statement: ast.stmt, name: str) -> bool:
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return statement.name == name
    names = (node for node in ast.walk(statement) if isinstance(node, ast.Name))
    return any(name_node.id == name and isinstance(name_node.ctx, ast.Store) for name_node in names)


def _in_compose(file: Path, named: re.Match[str]) -> Iterator[_Place]:
    """Yield where the key is set; if it is nowhere, the ``x-reprise`` that the message names."""
    import yaml

    from reprise.cluster.systems.compose.keys import SETTINGS
    from reprise.cluster.systems.compose.surroundings import Surroundings, text_of

    try:
        trees = {
            merged: yaml.compose(text_of(merged)) for merged in reversed(Surroundings(file).merged)
        }
    except yaml.YAMLError:
        return
    tables = [[SETTINGS]]
    if node := named["service"]:  # the nodes of a service with replicas have numbers
        tables = [["services", service, SETTINGS] for service in (node, re.sub(r"-\d+$", "", node))]
    ways = [[*table, named["key"]] for table in tables]
    if not node and not named["top"]:  # the system also has the keys of its own nodes
        ways.append(["services", "*", SETTINGS, named["key"]])
    found = [
        (part, key, value)
        for way in ways + (tables if named["settings"] else [])
        for part, tree in trees.items()
        for key, value in _entries(tree, way)
    ]
    # Lists of several files are merged, so the place with the quoted value comes first.
    if quoted := re.match(r"[^;']*('[^']*')", named.string[named.end() :]):
        found.sort(key=lambda match: quoted[1] not in repr(match[2]) or match[1].value == SETTINGS)
    yield from ((part, key.start_mark.line + 1) for part, key, _ in found)


def _entries(table: Any, way: list[str]) -> Iterator[tuple[Any, Any]]:
    """Yield the YAML nodes of key and value at the end of `way`, also through ``<<``."""
    pairs = table.value if table and table.id == "mapping" else []
    for key, value in pairs:
        if way[0] in (key.value, "*"):
            yield from _entries(value, way[1:]) if way[1:] else [(key, value)]
    for key, value in pairs:
        if key.value == "<<":
            for merged in value.value if value.id == "sequence" else [value]:
                yield from _entries(merged, way)
