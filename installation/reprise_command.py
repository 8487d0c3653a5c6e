"""The installed command ``reprise``, and the search path of its packages.

An installation keeps the six packages below ``reprise/packages``, so that other distributions may
hold packages of the same names (PyPI has a `cluster`). `reprise_imports` says how other
programs find them.
"""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path

from reprise_imports import FOLDER, PACKAGES, name_taken, share_namespaces

__all__ = ["import_packages", "main"]


def import_packages() -> None:
    """Import the six packages from their own folder. Raises ImportError where others of these names
    are in use.
    """
    for name in PACKAGES:
        file = getattr(sys.modules.get(name), "__file__", None)
        if file and not Path(file).resolve().is_relative_to(Path(FOLDER).resolve()):
            raise name_taken(name, file)
    sys.path.insert(0, FOLDER)
    try:
        share_namespaces()
        for name in PACKAGES:
            import_module(name)
    finally:
        sys.path.remove(FOLDER)


def main() -> int:
    """Run the command line with its own packages first on the path."""
    sys.path.insert(0, FOLDER)
    from commands.cli.__main__ import main as command_line  # noqa: PLC0415 - found only now

    return command_line()
