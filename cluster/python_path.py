"""Where Reprise is imported from, and how the Pythons that it starts find it.

The user's PYTHONPATH is for the programs under test, and may hide libraries that Reprise needs. So
the script `reprise` starts Python with the value under another name, and `restore_python_path` puts
it back once Python has read its path.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType

_NAME, _HIDDEN = "PYTHONPATH", "REPRISE_HIDDEN_PYTHONPATH"


def _import_folder(root: Path) -> Path:
    return root / "src" if (root / "src/reprise").is_dir() else root.parent


ROOT = Path(__file__).resolve().parents[1]
"""The folder that holds the subpackages and the manual: a checkout, or the installed package."""
IN_CHECKOUT = (ROOT / "reprise").is_file()
IMPORT_FOLDER = _import_folder(ROOT)
"""The entry of `sys.path` in which Python finds the package `reprise`."""


def restore_python_path() -> None:
    """Give the children of this process the PYTHONPATH that was hidden from it, if any."""
    if _HIDDEN in os.environ:
        os.environ[_NAME] = os.environ.pop(_HIDDEN)


def module_path(package: ModuleType | None = None) -> str:
    """Return a PYTHONPATH with which another Python finds this copy of Reprise. Of the present one
    it has only the folders from which this process imports.

    A `package` in ``cluster`` chooses another copy: a bisection imports that of a commit.
    """
    folders = filter(None, os.environ.get(_NAME, "").split(os.pathsep))
    # Python makes these folders absolute without following links, as `Path.resolve` would.
    used = [folder for folder in folders if os.path.abspath(folder) in sys.path]  # noqa: PTH100
    root = Path(package.__path__[0]).parents[1] if package else ROOT
    return os.pathsep.join([str(_import_folder(root)), *used])


@contextmanager
def hidden_python_path() -> Iterator[None]:
    """Let a Python that is started meanwhile import as this one does. If it starts programs under
    test, it must call `restore_python_path`.
    """
    if _NAME in os.environ:
        os.environ[_HIDDEN] = os.environ[_NAME]
        os.environ[_NAME] = module_path()
    try:
        yield
    finally:
        restore_python_path()
