"""Keeps the user's PYTHONPATH for the programs under test, and out of Reprise's own imports.

A folder named `harness` on it would be taken for ours. So the script `reprise` starts Python with
the value under another name, and `restore_python_path` puts it back once Python has read its path.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType

_NAME, _HIDDEN = "PYTHONPATH", "REPRISE_HIDDEN_PYTHONPATH"


def restore_python_path() -> None:
    """Give the children of this process the PYTHONPATH that was hidden from it, if any."""
    if _HIDDEN in os.environ:
        os.environ[_NAME] = os.environ.pop(_HIDDEN)


def module_path(package: ModuleType | None = None) -> str:
    """Return a PYTHONPATH with which ``python -m cluster...`` finds these packages, not others of
    their names. Of the present one it has only the folders from which this process imports.

    A `package` in ``cluster`` chooses the copy of them: a bisection imports that of a commit.
    """
    folders = filter(None, os.environ.get(_NAME, "").split(os.pathsep))
    # Python makes these folders absolute without following links, as `Path.resolve` would.
    used = [folder for folder in folders if os.path.abspath(folder) in sys.path]  # noqa: PTH100
    in_cluster = Path(package.__path__[0] if package else __file__)
    return os.pathsep.join([str(in_cluster.parent.parent), *used])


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
