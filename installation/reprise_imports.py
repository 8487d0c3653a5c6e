"""Lets an installation's six packages be imported without hiding anybody's of the same names.

``reprise.pth`` puts their folder on the path, where type checkers look. Python would prefer them to
a project's folder without ``__init__.py``, and to all that is added later. So `install` makes that
entry inert, and adds a finder that offers them only where an import would otherwise fail.

Every Python of the environment loads this at its start, so it imports next to nothing.
That is before pytest, which would warn about it but for this word: PYTEST_DONT_REWRITE
"""

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType

PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
_BELOW_SITE = os.sep + os.path.join("reprise", "packages")
FOLDER = os.path.dirname(__file__) + _BELOW_SITE


def install() -> None:
    """Add the path hook and the finder. A second call does nothing."""
    if _PathEntry not in sys.path_hooks:
        sys.path_hooks.insert(0, _PathEntry)
        sys.meta_path.insert(0, _Finder())
        sys.path_importer_cache.pop(FOLDER, None)


def share_namespaces() -> None:
    """Load our package in place of each namespace package of its name, whose modules `_Finder`
    still finds. Raises ImportError if one of them is loaded and has the name of one of ours.
    """
    from importlib.util import find_spec, module_from_spec

    for name in PACKAGES:
        module = sys.modules.get(name)
        if not _is_namespace(getattr(module, "__spec__", None) if module else find_spec(name)):
            continue
        for loaded in [*sys.modules]:
            if loaded.rpartition(".")[0] == name and _find_in(FOLDER, loaded):
                raise name_taken(loaded, sys.modules[loaded].__file__)
        spec = _find_in(FOLDER, name)
        assert spec is not None
        assert spec.loader is not None
        ours = module_from_spec(spec)
        module = sys.modules.setdefault(name, ours)
        vars(module).update(vars(ours))  # the program may hold the object
        spec.loader.exec_module(module)


def name_taken(name: str, place: object) -> ImportError:
    """Return the error for a module at `place` that was imported under one of our names."""
    return ImportError(
        f"reprise needs its own {name!r}, but this process has imported {place}; "
        "use separate processes"
    )


class _PathEntry:
    """Our folder on `sys.path`. It counts only before its ``site-packages``, where our own
    processes put it.
    """

    def __init__(self, folder: str) -> None:
        if not folder.endswith(_BELOW_SITE):
            raise ImportError(folder)  # the next hook is asked
        self._folder = folder

    def find_spec(self, name: str, target: "ModuleType | None" = None) -> "ModuleSpec | None":
        site = self._folder.removesuffix(_BELOW_SITE)
        is_first = site not in sys.path or self._folder in sys.path[: sys.path.index(site)]
        return _find_in(self._folder, name) if name in PACKAGES and is_first else None


class _Finder:
    """Finds the six packages and the modules directly in them, if no other finder does."""

    def find_spec(
        self, name: str, path: "Sequence[str] | None" = None, target: "ModuleType | None" = None
    ) -> "ModuleSpec | None":
        package, _, module = name.partition(".")
        if package not in PACKAGES or "." in module:
            return None
        later = sys.meta_path[sys.meta_path.index(self) + 1 :]
        specs = (one.find_spec(name, path, target) for one in later if hasattr(one, "find_spec"))
        other = next(filter(None, specs), None)
        if not module:
            return other or _our_package(name)
        if os.path.join(FOLDER, package) in (path or ()):
            return other or _in_shared_namespace(name)
        parent = getattr(sys.modules.get(package), "__spec__", None)
        if _is_namespace(parent) and not _has_code(other) and _is_our_module(name):
            from importlib.util import find_spec

            share_namespaces()
            return find_spec(name)
        return other


def _our_package(name: str) -> "ModuleSpec | None":
    """Return the spec of a package that, once loaded, finds the other five."""
    spec = _find_in(FOLDER, name)
    if spec is None or spec.loader is None:
        return None
    execute = spec.loader.exec_module

    def exec_module(module: "ModuleType") -> None:
        share_namespaces()
        execute(module)

    vars(spec.loader)["exec_module"] = exec_module
    return spec


def _in_shared_namespace(name: str) -> "ModuleSpec | None":
    """Find a module in the folders without ``__init__.py`` that have the name of its package."""
    from importlib.machinery import PathFinder

    folders = [os.path.abspath(os.path.join(one, name.partition(".")[0])) for one in sys.path]
    plain = [one for one in folders if not os.path.exists(os.path.join(one, "__init__.py"))]
    return PathFinder.find_spec(name, plain)


def _find_in(top: str, name: str) -> "ModuleSpec | None":
    from importlib.machinery import FileFinder, SourceFileLoader

    folder = os.path.join(top, *name.split(".")[:-1])
    return FileFinder(folder, (SourceFileLoader, [".py"])).find_spec(name)


def _is_our_module(name: str) -> bool:
    """Return whether we have a module of this name, or had one in an earlier release."""
    from runpy import run_path

    if _find_in(FOLDER, name):
        return True
    moved = run_path(os.path.join(FOLDER, "cluster", "moved_names.py"))
    return name in moved["PACKAGES"] or name in moved["MODULES"]


def _is_namespace(spec: "ModuleSpec | None") -> bool:
    return spec is not None and spec.origin is None and spec.submodule_search_locations is not None


def _has_code(spec: "ModuleSpec | None") -> bool:
    """Return whether `spec` is more than a folder of data, such as ``reports/results``."""
    if spec is None or not _is_namespace(spec):
        return spec is not None
    return any(
        file.endswith((".py", ".so"))
        for folder in spec.submodule_search_locations or ()
        for _, _, files in os.walk(folder)
        for file in files
    )
