"""The import hook that finds packages, modules, names and arguments under their old names.

`cluster.moved_names` has the tables. A package that moved whole is one module under both names;
a module or name that was renamed gives a `DeprecationWarning`. The hook lives in `cluster` because
every package may import that one, and does.
"""

from __future__ import annotations

import functools
import importlib.util
import sys
import warnings
from collections.abc import Callable, Mapping, Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from cluster.moved_names import ARGUMENTS, MODULES, NAMES, PACKAGES

__all__ = ["MODULES", "NAMES", "install", "moved_from", "with_new_names"]

_RENAMED_IN: Final = frozenset(name.partition(":")[0] for name in NAMES)


def moved_from(module: str) -> Callable[[str], Any]:
    """Return a ``__getattr__`` for `module` that finds the names which it had before they moved."""

    def find(name: str) -> Any:
        if f"{module}.{name}" in MODULES or f"{module}.{name}" in PACKAGES:
            return importlib.import_module(f"{module}.{name}")
        if name.startswith("__"):  # every `from module import ...` asks for `__path__`
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        # A module whose package has moved has two names, one `__getattr__`, and rows under both.
        both = (module, *(old for old in sorted(_RENAMED_IN) if _after_move(old) == module))
        row = next((NAMES[f"{one}:{name}"] for one in both if f"{one}:{name}" in NAMES), name)
        elsewhere, _, new_name = row.rpartition(":")
        new_module = elsewhere or MODULES.get(module, _after_move(module))
        if (new_module, new_name) != (_after_move(module), name):
            new = importlib.import_module(new_module)
            if hasattr(new, new_name):
                _warn(f"{module}.{name}", f"{new_module}.{new_name}")
                return getattr(new, new_name)
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


def install() -> None:
    """Let imports of old modules find the new ones."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())


def with_new_names(module: str, keywords: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keyword arguments of a call into `module`, with old names replaced."""
    return {ARGUMENTS[module].get(name, name): value for name, value in keywords.items()}


def _accept_old_arguments(owner: ModuleType | type, module: str) -> None:
    """Let the public functions and methods that `module` defines take the old names
    of arguments.
    """

    def wrapped(function: FunctionType) -> Callable[..., Any]:
        @functools.wraps(function)
        def call(*values: Any, **keywords: Any) -> Any:
            return function(*values, **with_new_names(module, keywords))

        return call

    for name, member in list(vars(owner).items()):
        if getattr(member, "__module__", "") != module or (name[0] == "_" and name != "__init__"):
            continue
        if isinstance(member, type):
            _accept_old_arguments(member, module)
        elif isinstance(member, FunctionType):
            code = member.__code__
            arguments = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
            if any(new in arguments for new in ARGUMENTS[module].values()):
                setattr(owner, name, wrapped(member))


@functools.cache
def _after_move(module: str) -> str:
    """Return the name of `module` after the move of its package; the same if that stayed."""
    if module in PACKAGES:
        return PACKAGES[module]
    package, _, name = module.rpartition(".")
    return f"{_after_move(package)}.{name}" if package else module


def _warn(old: str, new: str) -> None:
    warnings.warn(f"{old} is now {new}", DeprecationWarning, stacklevel=3)


class _Finder(MetaPathFinder):
    """Finds old modules. Comes first in `sys.meta_path`: an old folder with only compiled files
    would pass for a package.
    """

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        new = _after_move(fullname)
        # A module may have been replaced by a package of its name.
        if not MODULES.get(fullname, f"{new}.").startswith(f"{new}."):
            is_package = any(old.startswith(f"{fullname}.") for old in MODULES)
            return ModuleSpec(fullname, _Renamed(MODULES[fullname]), is_package=is_package)
        if new != fullname and (spec := importlib.util.find_spec(new)):
            is_package = spec.submodule_search_locations is not None
            return ModuleSpec(fullname, _Moved(new), is_package=is_package)
        if fullname in _RENAMED_IN or fullname in ARGUMENTS:
            return _with_old_names(PathFinder.find_spec(fullname, path, target))
        return None


def _with_old_names(spec: ModuleSpec | None) -> ModuleSpec | None:
    """Let a module that stayed, and has renamed names, find them by their old ones."""
    if spec is None or spec.loader is None:
        return None
    execute = spec.loader.exec_module

    def exec_module(module: ModuleType) -> None:
        execute(module)
        if module.__name__ in _RENAMED_IN:
            vars(module).setdefault("__getattr__", moved_from(module.__name__))
        if module.__name__ in ARGUMENTS:
            _accept_old_arguments(module, module.__name__)

    vars(spec.loader)["exec_module"] = exec_module
    return spec


class _Moved(Loader):
    """Enters the module `new` under its old name."""

    def __init__(self, new: str) -> None:
        self.new = new

    def exec_module(self, module: ModuleType) -> None:
        new = sys.modules[module.__name__] = importlib.import_module(self.new)
        vars(new).setdefault("__getattr__", moved_from(module.__name__))

    def get_code(self, fullname: str) -> CodeType:
        """Run the new module for ``python -m`` with the old name."""
        call = f"runpy.run_module({self.new!r}, run_name='__main__', alter_sys=True)"
        return compile(f"import runpy; {call}", fullname, "exec")


class _Renamed(_Moved):
    """Makes a module that looks up every name in the module `new`."""

    def exec_module(self, module: ModuleType) -> None:
        old = module.__name__
        module.__file__ = __file__  # by its file, `reprise_child` tells our modules from a user's
        new = importlib.import_module(self.new)
        names = {name.partition(":")[2] for name in NAMES if name.startswith(f"{old}:")}
        public = getattr(new, "__all__", [name for name in vars(new) if not name.startswith("_")])
        vars(module).update(
            __doc__=new.__doc__, __all__=sorted({*public, *names}), __getattr__=moved_from(old)
        )
