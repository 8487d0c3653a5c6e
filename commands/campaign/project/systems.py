"""Find a system by name or file, and check its options.

The names are in `cluster.systems.catalogue`. A file is Python with a subclass of `System`, TOML
(`cluster.systems.described`) or a compose file (`cluster.systems.compose`).
"""

from __future__ import annotations

import inspect
import os
import re
from abc import ABCMeta
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec

from reprise.cluster.node_names import name_services
from reprise.cluster.systems.attributes import check_attributes
from reprise.cluster.systems.catalogue import GROUP, SHIPPED, registered_systems
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.loading import load_deployment
from reprise.cluster.systems.compose.settings import python_client
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.described import Description, described
from reprise.cluster.systems.missing_library import with_remedy
from reprise.cluster.systems.option_paths import with_folder
from reprise.cluster.systems.services import named_groups, services_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.images.command_files import with_test_commands
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
from reprise.commands.campaign.extras import require_client
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.scenario import REFERENCE, Scenario
from reprise.harness.text_files import read_bytes
from reprise.harness.toml_locations import located
from reprise.harness.toml_reader import BYTES_MAX, read_toml, read_toml_text
from reprise.harness.typed_values import converted
from reprise.harness.user_files import describe_error, load_module, missing_file

_KEY_MAX = 60
_MESSAGE_MAX = 300
_YAML = (".yml", ".yaml")
_SUFFIXES = (".py", ".toml", *_YAML)
_PYTHON = re.compile(
    rb"^(?:\xef\xbb\xbf)?(?:class \w+\(|import \w|from [\w.]+ import )", re.MULTILINE
)
_PYTHON_CLIENT = re.compile(rb"\bclient\W*: *[^\s\[]+\.py\b")
_COMPOSE = re.compile(rb"^(?:\xef\xbb\xbf)?services:|^\s*\"services\"\s*:", re.MULTILINE)


def system_names() -> list[str]:
    """Return the names for ``--system``, the reference cluster first."""
    return [REFERENCE, *sorted(registered_systems())]


def full_name(name: str) -> str:
    """Return `name`, a file with its whole path: scenarios are run again from other folders."""
    return str(Path(name).absolute()) if is_file(name) else name


def absolute_paths(options: Any, folder: Path) -> Any:
    """Return the options of a system with whole paths for those that begin with ``./`` or ``../``.

    They are relative to `folder`: programs start in other folders, and scenarios are run again from
    others.
    """
    if isinstance(options, dict):
        return {name: absolute_paths(value, folder) for name, value in options.items()}
    if isinstance(options, list):
        return [absolute_paths(value, folder) for value in options]
    if not isinstance(options, str):
        return options
    return with_folder(options, folder)


def is_file(name: str, folder: Path = Path()) -> bool:
    """Return whether `name` is the path of a file, perhaps in `folder`, rather than a registered
    name.
    """
    if name.lower().endswith(_SUFFIXES) or "/" in name:
        return True
    return os.path.isfile(folder / name) and name not in system_names()  # noqa: PTH113 - never raises


def is_python_file(name: str) -> bool:
    """Return whether `name` may be a file with a client in Python, which runs in our process."""
    if name.lower().endswith(_YAML):
        with suppress(OSError):  # loading it reports that
            return bool(_PYTHON_CLIENT.search(read_bytes(Path(name), BYTES_MAX)))
    return is_file(name) and not name.lower().endswith((".toml", *_YAML))


class SystemLoader:
    """Loads the class of a system once for a command, and once more for each further run.

    Two runs never share a class, because the user's module may keep state in its variables.
    """

    def __init__(self) -> None:
        self._loaded: dict[str, type[System]] = {}
        self._has_run = False

    def kind(self, name: str) -> type[System]:
        """Return the class of the system `name`, to plan or check runs. Raises UserMistake."""
        if name not in self._loaded:
            self._loaded[name] = load_system(name)
        return self._loaded[name]

    def kind_to_run(self, scenario: Scenario) -> type[System]:
        """Return a class for `scenario` that no run has had. Raises UserMistake."""
        if self._has_run:
            self._loaded.clear()
        self._has_run = True
        return self.kind(scenario.system)


def load_system(name: str, instead: str = "name another system") -> type[System]:
    """Return the class of the system with this name or in this file. Raises UserMistake; for the
    reference cluster, which has no such class, with what to do `instead`.
    """
    if name == REFERENCE:
        raise UserMistake(instead)
    kind = _found(name)
    if _names_compose_file(kind):
        file = Path(name if is_file(name) else inspect.getfile(kind))
        kind = _in_compose_file(file.parent / kind.compose, kind)
    name_services(named_groups(kind))
    return kind


def _names_compose_file(kind: type[System]) -> bool:
    """A class may use that name for a method of its own."""
    named: object = kind.compose
    return isinstance(named, str | Path) and bool(named)


def _found(name: str) -> type[System]:
    if is_file(name):
        path = Path(name)
        if not os.path.isfile(path):  # noqa: PTH113 - also for a name that is too long
            raise missing_file(name, Path())
        return _in_file(path)
    # To look for the systems of other packages reads the metadata of all that are installed.
    shipped = {entry.name: entry for entry in SHIPPED if entry.name == name}
    registered = shipped or registered_systems()
    if name not in registered:
        hint = allowed_names(name, system_names())
        raise UserMistake(f"--system: {name!r} is unknown; {hint}, or a file: ./{name}.py")
    try:
        with with_remedy():
            found = registered[name].load()
    except Exception as error:
        raise UserMistake(
            f"the system {name} cannot be imported: {describe_error(error)}"
        ) from error
    return _checked(found, name)


def _require_clients(kind: type[System]) -> None:
    require_client(kind, name_of(kind))
    for service in services_of(kind).values():
        if issubclass(service, Dependency):  # its ready check needs the client
            require_client(service.shipped, name_of(service.shipped))
        else:
            require_client(service, name_of(kind))


def with_options(kind: type[System], given: Mapping[str, Any]) -> System:
    """Return the system with these options. Raises UserMistake for an unknown one or a
    wrong value.
    """
    _require_clients(kind)
    checked = {name: _option(kind, name, value) for name, value in given.items()}
    for name, declared in kind.options.items():
        if isinstance(declared, type) and not given.get(name):
            raise UserMistake(f"{name_of(kind)} needs the option {name}: -o {name}=...")
    return kind(**checked)


def _option(kind: type[System], name: str, value: Any) -> Any:
    """Return the value of an option as the system declares it. Raises UserMistake."""
    if name not in kind.options:
        hint = allowed_names(name, kind.options)
        raise UserMistake(f"{name_of(kind)} has no option {name!r}; {hint}")
    allowed = kind.options[name]
    if isinstance(allowed, tuple):
        by_text = {str(choice): choice for choice in allowed}  # `-o` makes a number of "1"
        if str(value) not in by_text:
            choices = ", ".join(by_text)
            raise UserMistake(f"option {name}: {value!r} is not allowed; allowed: {choices}")
        return by_text[str(value)]
    form = allowed if isinstance(allowed, type) else type(allowed)
    try:
        msgspec.convert(value, form)
    except msgspec.ValidationError:
        like = form.__name__ if form is allowed else f"a value like {allowed!r}"
        raise UserMistake(f"option {name}: {value!r} is not allowed; allowed: {like}") from None
    return value


def _drawable(kind: type[System]) -> type[System]:
    """Return `kind`. Raises ValueError if a search would draw something that a run refuses."""
    if kind.nodes == 1 < max(kind.sizes, default=1):
        raise ValueError(
            "sizes: with nodes = 1 the program is no cluster; set nodes to one of them"
        )
    try:
        for name, values in kind.draws.items():
            for value in values:
                _option(kind, name, value)
    except UserMistake as mistake:
        raise ValueError(f"draws: {mistake}") from None
    return kind


def changed_options(kind: type[System], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options of the system among `given` whose values are not the defaults."""
    usual = {
        name: declared[0] if isinstance(declared, tuple) else declared
        for name, declared in kind.options.items()
    }
    return {
        name: value
        for name, value in given.items()
        if name in usual and value != usual[name] and str(value) != str(usual[name])
    }


def name_of(kind: type[System]) -> str:
    """Return the name of a system in results."""
    return kind.name or kind.__name__.lower()


def _in_file(path: Path) -> type[System]:
    """Return the system in a file; if its name does not tell the language, its content does."""
    suffix = path.suffix.lower()
    try:
        content = b"" if suffix == ".py" else read_bytes(path, BYTES_MAX)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    if suffix == ".py" or (
        suffix != ".toml" and _PYTHON.search(content) and b"[system]" not in content
    ):
        return _checked(_in_module(load_module(path), str(path)), str(path))
    if b"[system]" not in content and (suffix in _YAML or _COMPOSE.search(content)):
        return _in_compose_file(path)
    return _in_toml(path)


def _in_compose_file(path: Path, base: type[System] = System) -> type[System]:
    try:
        deployment = with_test_commands(load_deployment(path.absolute()))
        containers = deployment.containers.values()
        files = {python_client(container.settings) for container in containers} - {""}
        clients = {file: _client_in(path.absolute().parent / file) for file in sorted(files)}
        return composed(deployment, path.absolute(), base, clients=clients)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    except (ValueError, WorldFailed) as error:
        if obstacle := linux_obstacle():  # to install or start Docker would not help
            raise UserMistake(f"{path}: {obstacle}; try: {CONTROL_INSTEAD}") from None
        raise UserMistake(f"{path}: {error}") from None


def _client_in(file: Path) -> type:
    client = getattr(load_module(file), "Client", None)
    if not inspect.isclass(client):
        raise UserMistake(f"{file} needs a class Client, which is called with a node")
    return client


def _in_module(module: ModuleType, name: str) -> type[System]:
    found = [
        value
        for value in vars(module).values()
        if inspect.isclass(value)
        and issubclass(value, System)
        and value.__module__ == module.__name__
        and (_names_compose_file(value) or not inspect.isabstract(value))
    ]
    if len(found) == 1:
        return found[0]
    if found:
        names = ", ".join(kind.__name__ for kind in found)
        raise UserMistake(f"{name} has several systems ({names}); keep one in each file")
    unfinished = [
        f"{value.__name__} has no {' and no '.join(sorted(value.__abstractmethods__))}"
        for value in vars(module).values()
        if isinstance(value, ABCMeta)
        and value.__module__ == module.__name__
        and inspect.isabstract(value)
    ]
    reason = "; ".join(unfinished) or "it needs a class derived from reprise.System"
    raise UserMistake(f"{name} has no complete system: {reason}")


def _in_toml(path: Path) -> type[System]:
    tables = read_toml(path)
    keys = tables.get("system")
    if not isinstance(keys, dict):
        other = (
            "; give a scenario with --scenario"
            if "workload" in tables
            else " (see docs/systems.md)"
        )
        raise UserMistake(f"{path} has no table [system]{other}")
    text = read_toml_text(path)
    for key in keys:
        if key not in Description.__struct_fields__:
            hint = allowed_names(key[:_KEY_MAX], Description.__struct_fields__)
            message = f"[system] has no key {key[:_KEY_MAX]!r}; {hint}"
            raise UserMistake(located(message, path, text))
    try:
        return _drawable(described(text, path, convert=converted))
    except ValueError as error:
        message = " ".join(str(error).split())[:_MESSAGE_MAX]
        raise UserMistake(located(message, path, text)) from None


def _checked(found: object, name: str) -> type[System]:
    if not inspect.isclass(found) or not issubclass(found, System):
        raise UserMistake(
            f"the entry point {name!r} of {GROUP} is not a class derived from reprise.System"
        )
    try:
        check_attributes(found)
        return _drawable(found)
    except ValueError as error:
        raise UserMistake(f"{name}: {error}") from None
