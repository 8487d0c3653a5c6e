"""Let a Python file of the user import the modules and packages beside it.

Its folder is not put on `sys.path`: Reprise would then take a ``numba.py`` there for the library,
and the next system of a night would get the ``client.py`` of this one. Only imports that the
user's code makes look there, and whatever is installed comes first.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Sequence
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path
from types import CodeType, FrameType, ModuleType

from reprise.cluster.systems.user_code import UserLoader
from reprise.harness.text_files import read_bytes

_BYTES_MAX = 16 << 20


class UserSource(UserLoader):
    """Loads a file of the user, also one in UTF-16; its imports look in `folder`."""

    def __init__(self, name: str, path: Path, folder: Path) -> None:
        super().__init__(name, str(path))
        self.folder = folder
        self._content = b""

    def get_code(self, fullname: str) -> CodeType:
        """Compile the file. With a ``__pycache__``, a simulated run would make other system calls
        than its replay, and an edit within the same second could go unnoticed.
        """
        self._content = read_bytes(Path(self.path), _BYTES_MAX)
        return compile(self._content, self.path, "exec", dont_inherit=True)

    def has_changed(self) -> bool:
        """Return whether the file is no longer as it was loaded."""
        try:
            return read_bytes(Path(self.path), _BYTES_MAX) != self._content
        except OSError:
            return True


class _Finder:
    """Finds modules in the folder of the innermost file of the user that is being executed."""

    def __init__(self) -> None:
        self.found: dict[str, Path] = {}
        """Name of a module -> the folder in which it was found."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        importer = _importer()
        if importer is None or name.partition(".")[0] in sys.stdlib_module_names:
            return None
        own = _place_of(name, importer.folder)
        # A system called redis.py that imports redis means the library.
        if own is None or str(own) == importer.path:
            return None
        other = self._ask_others(name, path, str(importer.folder.joinpath(*name.split(".")[:-1])))
        if other is not None and other.loader is not None:
            return other
        self.found[name] = importer.folder
        if own.is_dir():
            spec = ModuleSpec(name, None, is_package=True)
            elsewhere = other.submodule_search_locations if other else None
            spec.submodule_search_locations = [str(own), *(elsewhere or ())]
            return spec
        loader = UserSource(name, own, importer.folder) if own.suffix == ".py" else None
        return spec_from_file_location(name, own, loader=loader)

    def _ask_others(self, name: str, path: Sequence[str] | None, own: str) -> ModuleSpec | None:
        rest = None if path is None else [folder for folder in path if folder != own]
        specs = (finder.find_spec(name, rest) for finder in sys.meta_path if finder is not self)
        return next(filter(None, specs), None)


_FINDER = _Finder()


def allow_imports_from(folder: Path) -> None:
    """Prepare for loading a file in `folder`: forget the modules of users if one was edited, or if
    `folder` has another of the same name.
    """
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)
    found = dict(_FINDER.found)
    if any(_is_outdated(name, location, folder) for name, location in found.items()):
        _FINDER.found.clear()
        for name in found:
            module = sys.modules.pop(name, None)
            parent, _, last = name.rpartition(".")
            if module is not None and parent in sys.modules:
                vars(sys.modules[parent]).pop(last, None)


def source_of(frame: FrameType) -> UserSource | None:
    """Return the loader of the user's file that `frame` executes; None for any other code."""
    loader = frame.f_globals.get("__loader__")
    return loader if isinstance(loader, UserSource) else None


def importable_beside(file: Path) -> list[Path]:
    """Return the modules and packages beside `file`."""
    folder = file.resolve().parent
    imported = [
        folder / name for name, location in _FINDER.found.copy().items() if location == folder
    ]
    try:
        entries = sorted(folder.iterdir())
    except OSError:
        return []
    return [
        entry
        for entry in entries
        if entry.suffix in (".py", ".so") or entry in imported or _is_file(entry / "__init__.py")
    ]


def hidden_module(name: str, source: UserSource) -> Path | None:
    """Return the file beside `source` that an import of `name` did not get, if there is one."""
    own = _place_of(name, source.folder)
    module = sys.modules.get(name)
    if own is None or module is None or own.is_dir() or str(own) == source.path:
        return None
    return None if getattr(module, "__file__", "") == str(own) else own


def _is_outdated(name: str, location: Path, folder: Path) -> bool:
    loader = getattr(sys.modules.get(name), "__loader__", None)
    if isinstance(loader, UserSource) and loader.has_changed():
        return True
    return location != folder and _place_of(name, folder) is not None


def _importer() -> UserSource | None:
    frame = inspect.currentframe()
    while frame is not None and source_of(frame) is None:
        frame = frame.f_back
    return None if frame is None else source_of(frame)


def _place_of(name: str, folder: Path) -> Path | None:
    """Return the file of the module `name` in `folder`, or the folder of a namespace package."""
    base = folder.joinpath(*name.split("."))
    files = [Path(f"{base}{suffix}") for suffix in (*EXTENSION_SUFFIXES, ".py")]
    found = next(filter(_is_file, [base / "__init__.py", *files]), None)
    return found or (base if base.is_dir() else None)


def _is_file(path: Path) -> bool:
    try:
        return path.is_file()
    except OSError:  # in a folder of another user
        return False
