"""Add workloads and nemeses of users to the catalogues.

They are named by a file (``run ./ids.py``, ``--nemesis ./slow.py``), or registered by an installed
package as entry points of the groups ``reprise.workloads`` (a module) and ``reprise.nemeses`` (a
function). Both look like those that ship: a module with a function ``workload(options)``, and a
function that returns a `nemesis.package.Package`, in a file called ``nemesis``.

``METHODS`` of a workload lists the methods that it needs of a system's client. A module with a
`reprise.Promise` needs neither that nor the function.
"""

from __future__ import annotations

import inspect
import sys
import tomllib
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from types import MappingProxyType, ModuleType
from typing import Any

import msgspec

from reprise.cluster.systems.system import System
from reprise.commands.campaign.project import systems
from reprise.commands.campaign.project.files import is_readable
from reprise.commands.campaign.project.masked_copies import copy_beside
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Scenario, workloads_in
from reprise.harness.store import RunFolder
from reprise.harness.user_files import load_module, missing_file
from reprise.nemesis.catalogue import NEMESES
from reprise.nemesis.package import Package
from reprise.workloads.catalogue import WORKLOADS, entry_of
from reprise.workloads.on_systems import ANY_METHODS, ON_SYSTEMS
from reprise.workloads.promise.base import Promise
from reprise.workloads.promise.definition import define

_FILES: dict[str, str] = {}
"""Name -> where the file is, if that is not where its name says: beside a scenario, or in a stored
run.
"""


_PROJECT: list[str] = []
_PROJECT_FILE = "python-path.txt"


def add_project(folders: Iterable[str]) -> None:
    """Let the files of the user import from `folders` too; a stored run keeps them for
    its replays.
    """
    _PROJECT[:] = folders
    sys.path += [folder for folder in _PROJECT if folder not in sys.path]


def _file(name: str) -> Path:
    return Path(_FILES.get(name, name))


def is_file(name: str) -> bool:
    """Return whether `name` is a Python file rather than a name of the catalogues."""
    return name.endswith(".py")


@cache
def installed_in(*_python_path: str) -> tuple[Iterable[EntryPoint], Iterable[EntryPoint]]:
    """Return the workloads and the nemeses of packages. That reads files of every package."""
    found = entry_points()
    return found.select(group="reprise.workloads"), found.select(group="reprise.nemeses")


def register(workloads: Iterable[str], nemeses: Iterable[str], folder: Path | None = None) -> None:
    """Add what packages have registered, and the files among these names. Raises UserMistake.

    `folder` is that of the file with these names; it is searched first.
    """
    workloads = [part for name in workloads for part in workloads_in(name)]
    nemeses = [*nemeses]
    if folder is not None:
        for name in filter(is_file, [*workloads, *nemeses]):
            if (folder / name).is_file():
                _FILES[name] = str((folder / name).absolute())
    workload_entries, nemesis_entries = installed_in(*sys.path)
    for entry_point in workload_entries:
        if entry_point.name not in WORKLOADS:
            _add_workload(entry_point.name, _with_promise(entry_point.load()))
    for entry_point in nemesis_entries:
        NEMESES.setdefault(entry_point.name, entry_point.load())
    for name in filter(is_file, workloads):
        if name not in WORKLOADS:
            _add_workload(name, _module(name, "workload", folder))
    for name in filter(is_file, nemeses):
        if name not in NEMESES:
            NEMESES[name] = _module(name, "nemesis", folder).nemesis


def register_named(kind: type[System], system: str) -> list[str]:
    """Add the `workloads` of a system with this name or file, and return them. Raises
    UserMistake.
    """
    if not kind.workloads:
        return []
    folder = Path(system if systems.is_file(system) else inspect.getfile(kind)).absolute().parent
    names = [part for name in kind.workloads for part in workloads_in(name)]
    for name in filter(is_file, names):
        WORKLOADS.pop(name, None)  # another system may have a file of that name
        _FILES.pop(name, None)
    register(names, [], folder)
    for name in names:
        if name not in ON_SYSTEMS:
            hint = allowed_names(name, ON_SYSTEMS)
            raise UserMistake(f"{system}: workloads: {name!r} is unknown; {hint}, or a .py file")
    return [*kind.workloads]


def register_stored(
    run: RunFolder,
    files: Mapping[str, Path] = MappingProxyType({}),
    moved: Callable[[str], str] = str,
) -> None:
    """Add the workload and the nemeses that a stored run had from files. Raises UserMistake.

    Each is loaded from its place in `files`, else from its copy in the run's folder, else from
    where it was. `moved` returns where a folder of the user's project is now.
    """
    if (run.path / _PROJECT_FILE).is_file():
        folders = (run.path / _PROJECT_FILE).read_text(errors="replace").splitlines()
        add_project(map(moved, folders))
    for name in _files_of(run):
        copy = run.path / Path(name).name
        found = next(filter(is_readable, (files.get(name, copy), copy, Path(name))), None)
        if found is None:
            raise UserMistake(
                f"{run.path}: its file {name} is gone, and there is no copy in the folder"
            )
        _FILES[name] = str(found.absolute())
        module = _load(found)
        if hasattr(module, "nemesis"):
            NEMESES[name] = module.nemesis
        if hasattr(module, "workload"):
            _add_workload(name, module)


def keep_files(run: RunFolder, *, copies: bool = True) -> None:
    """Write what `register_stored` needs to the folder of a run whose scenario is written: the
    folders of the user's project, and `copies` of workloads and nemeses.
    """
    if _PROJECT:
        (run.path / _PROJECT_FILE).write_text("\n".join(_PROJECT), errors="replace")
    for name in _files_of(run) if copies else ():
        if _file(name).is_file():
            copy_beside(_file(name), run.path / Path(name).name, run.scenario)


def extension_files(scenario: Scenario) -> dict[str, Path]:
    """Return the files of the workload and the nemeses of `scenario`, by their names in it."""
    names = [*workloads_in(scenario.workload), *scenario.nemesis]
    return {name: _file(name) for name in filter(is_file, names)}


def project_folders() -> list[str]:
    """Return what `add_project` was given, for the same call in another process."""
    return [*_PROJECT]


def files_in(scenario: Mapping[str, Any]) -> tuple[list[str], list[str]]:
    """Return the names of the workload and of the nemeses in a scenario that are
    files, unchecked.
    """
    nemeses = scenario.get("nemesis")
    given = (
        workloads_in(str(scenario.get("workload"))),
        nemeses if isinstance(nemeses, list) else [],
    )
    workloads, nemeses = (
        [name for name in names if isinstance(name, str) and is_file(name)] for names in given
    )
    return workloads, nemeses


def _files_of(run: RunFolder) -> list[str]:
    """Return the names of the workload and the nemeses of a stored run that are files."""
    try:
        workloads, nemeses = files_in(tomllib.loads(run.read_scenario()))
    except tomllib.TOMLDecodeError:
        return []  # `load_scenario` reports the mistake
    return [*workloads, *nemeses]


def registered_files() -> tuple[list[str], list[str], dict[str, str]]:
    """Return the workloads and nemeses that files have added, for `reload` in another process, and
    the files of those that are not where their names say.
    """
    return list(filter(is_file, WORKLOADS)), list(filter(is_file, NEMESES)), _FILES


def reload(
    workloads: Iterable[str],
    nemeses: Iterable[str],
    files: Mapping[str, str] = MappingProxyType({}),
) -> None:
    """Add what `register` adds, but read files again that this process has already read."""
    _FILES.update(files)
    for name in workloads:
        WORKLOADS.pop(name, None)
    for name in nemeses:
        NEMESES.pop(name, None)
    register(workloads, nemeses)


def _add_workload(name: str, module: ModuleType) -> None:
    WORKLOADS[name] = entry_of(module)
    methods = tuple(getattr(module, "METHODS", ()))
    reads = getattr(module, "READS", ())
    reads = (reads,) if isinstance(reads, str) else tuple(reads)
    ON_SYSTEMS[name] = (msgspec.structs.replace(ANY_METHODS, methods=methods, reads=reads),)


def _with_promise(module: ModuleType) -> ModuleType:
    """Give a module with a promise what other workloads spell out. Raises UserMistake."""
    classes = {value for value in vars(module).values() if isinstance(value, type)}
    own = {
        defined
        for defined in classes
        if issubclass(defined, Promise) and defined.__module__ == module.__name__
    }
    promises = own - {base for promise in own for base in promise.__bases__}
    if len(promises) == 1:
        [promise] = promises
        vars(module).setdefault("workload", lambda _options: promise.workload())
        vars(module).setdefault("METHODS", tuple(define(promise).actions))
    elif promises and not hasattr(module, "workload"):
        names = ", ".join(sorted(promise.__name__ for promise in promises))
        raise UserMistake(
            f"{module.__file__} has several promises ({names}); keep one in each file"
        )
    return module


def _load(file: Path) -> ModuleType:
    """Import a file; its functions raise UserMistake if they return something else than
    they must.
    """
    module = _with_promise(load_module(file))
    for name, kind in (("workload", Workload), ("nemesis", Package)):
        if callable(function := getattr(module, name, None)):
            setattr(module, name, _returns(kind, function, file))
    return module


def _returns(kind: type, function: Callable[[Any], Any], file: Path) -> Callable[[Any], Any]:
    def checked(options: Any) -> Any:
        made = function(options)
        if not isinstance(made, kind):
            raise UserMistake(
                f"{file}: {function.__name__}(options) returned {made!r}, "
                f"not a reprise.{kind.__name__}"
            )
        return made

    return checked


def _module(name: str, function: str, folder: Path | None) -> ModuleType:
    if not _file(name).is_file():
        raise missing_file(name, folder or Path())
    module = _load(_file(name))
    if not callable(getattr(module, function, None)):
        other = ", and no class derived from reprise.Promise" if function == "workload" else ""
        raise UserMistake(f"{name} has no function {function}(options){other}")
    return module
