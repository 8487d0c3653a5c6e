"""Keeps ``import reprise`` from silently taking the name of a package of the user.

One process can have only one package ``reports``. Once ours is loaded, Python gives it to everybody
without asking any finder, so only the import statement itself can notice that another was meant.
"""

import builtins
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any

PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
_HERE = Path(__file__).resolve().parent
_ROOT = _HERE if (_HERE / "reprise").is_file() else _HERE / "reprise" / "packages"
_OURS = (
    *(f"{_ROOT / name}/" for name in PACKAGES),
    f"{_HERE}/reprise/",
    *(str(file) for file in _HERE.glob("reprise*.py")),
)


def guard_names() -> None:
    """Let an import statement of the user fail if one of our packages hides what it asks for."""
    if "cluster.systems.user_code" in sys.modules:  # this is a process of Reprise itself
        return
    plain_import = builtins.__import__

    def guarded_import(
        name: str,
        globals: Mapping[str, Any] | None = None,
        locals: Mapping[str, Any] | None = None,
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> ModuleType:
        if level or name.partition(".")[0] not in PACKAGES or _is_loaded_by_us(globals or {}):
            return plain_import(name, globals, locals, fromlist or (), level)
        _refuse_hidden(name, fromlist or ())
        try:
            return plain_import(name, globals, locals, fromlist or (), level)
        except ModuleNotFoundError as error:
            _explain_missing(str(error.name))
            raise

    # A module's warning names its importer, and skips only frames with such a file name for that.
    filename = f"<{__name__}, beside importlib._bootstrap>"
    guarded_import.__code__ = guarded_import.__code__.replace(co_filename=filename)
    builtins.__import__ = guarded_import


def require_own(package: str) -> None:
    """Raise ImportError if this process has loaded another package with this name of ours."""
    file = getattr(sys.modules.get(package), "__file__", None)
    if package in PACKAGES and file and not _is_ours(file):
        raise _both_needed(package, file) from None


def _refuse_hidden(name: str, wanted: Sequence[str]) -> None:
    package, _, inner = name.partition(".")
    if not _is_ours(getattr(sys.modules.get(package), "__file__", None)):
        return
    if (other := next(_other_packages(package), None)) is None:
        return
    # What only we have cannot be meant for the other package: old programs import such modules.
    modules = [inner.partition(".")[0]] if inner else wanted
    theirs = other.submodule_search_locations or []
    is_theirs = any(PathFinder.find_spec(one, theirs) for one in modules)
    if not inner and Path(str(other.origin)).suffix == ".py":  # it may define these names itself
        words = re.findall(rb"\w+", Path(str(other.origin)).read_bytes())
        is_theirs |= any(one.encode() in words for one in wanted)
    is_ours = all(PathFinder.find_spec(one, [str(_ROOT / package)]) for one in modules)
    if is_theirs or not (inner or (modules and is_ours)):
        raise _both_needed(package, other.origin)


def _explain_missing(name: str) -> None:
    """Only an installation shares its names with folders that have no ``__init__.py``."""
    package, _, module = name.partition(".")
    if package in PACKAGES and _is_ours(getattr(sys.modules.get(package), "__file__", None)):
        folders = [str(Path(one, package)) for one in sys.path]
        if module and (theirs := PathFinder.find_spec(module, folders)):
            raise _both_needed(package, theirs.origin) from None


def _other_packages(package: str) -> Iterator[ModuleSpec]:
    specs = (PathFinder.find_spec(package, [folder]) for folder in sys.path)
    return (one for one in specs if one and one.origin and not _is_ours(one.origin))


def _is_loaded_by_us(importer: Mapping[str, Any]) -> bool:
    """Our loader of a system's file parts the names itself."""
    loader = type(importer.get("__loader__")).__module__
    return loader.partition(".")[0] in PACKAGES or _is_ours(importer.get("__file__"))


def _is_ours(file: object) -> bool:
    if not isinstance(file, str):
        return False
    return file.startswith(_OURS) or str(Path(file).resolve()).startswith(_OURS)


def _both_needed(package: str, other: object) -> ImportError:
    return ImportError(
        f"reprise has a package {package!r} too, and one process cannot import both that and "
        f"{other}; use the fixture chaos or the command reprise in place of `import reprise`"
    )
