"""Speed up the checks of ``reprise explore``, each of which runs in a forked process: find the
modules that libraries import only when they are used, such as pandas in DuckDB, and import them
before the fork.

A forked check would import them again each time, which can take a hundred times as long as the
check. What the user's own code imports in a function stays there: it may not survive a fork.
"""

from __future__ import annotations

import dis
import importlib
import re
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from types import FrameType
from typing import Any

_INSTALLED = re.compile(r"^<|/(site|dist)-packages/|/lib/python[\d.]+/")


def noting_imports(function: Callable[..., Any], file: Path) -> Callable[..., Any]:
    """Return `function`, which now writes the names of such modules to `file`."""

    def noting(*arguments: Any) -> Any:
        names: list[str] = []

        def note(event: str, about: tuple[Any, ...]) -> None:
            if event == "import" and not _in_own_import(sys._getframe(1)):  # noqa: SLF001
                names.append(about[0])

        sys.addaudithook(note)
        result = function(*arguments)
        files = {name: getattr(sys.modules.get(name), "__file__", None) for name in [*names]}
        file.write_text(" ".join(name for name in files if _is_installed(files[name] or "")))
        return result

    step = partial(noting)
    vars(step).update(getattr(function, "__dict__", {}))
    return step


def import_all(names: Iterable[str]) -> None:
    """Import what can be imported of these modules."""
    for name in names:
        with suppress(Exception):
            importlib.import_module(name)


def _is_installed(file: str) -> bool:
    return bool(_INSTALLED.search(file)) or file.startswith(_target_folders(tuple(sys.path)))


@cache
def _target_folders(path: tuple[str, ...]) -> tuple[str, ...]:
    """Return the folders of `path` that ``pip install --target`` has filled."""
    return tuple(f"{folder}/" for folder in path if any(Path(folder).glob("*.dist-info")))


def _in_own_import(frame: FrameType | None) -> bool:
    """Return whether an ``import`` statement of the user's own code is being carried out."""
    while frame is not None:
        code = frame.f_code
        is_import = code.co_code[frame.f_lasti] == dis.opmap["IMPORT_NAME"]
        if is_import and not _is_installed(code.co_filename):
            return True
        frame = frame.f_back
    return False
