"""The installed command ``reprise``, and the search path of its packages.

An installation keeps the six packages below ``reprise/packages``, so that other distributions may
hold packages of the same names (PyPI has a `cluster`). ``reprise.pth`` puts that folder at the end
of the path.
"""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path

__all__ = ["import_packages", "main"]

PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
FOLDER = Path(__file__).with_name("reprise") / "packages"


def import_packages() -> None:
    """Import the six packages from their own folder. Raises ImportError where others of these names
    are in use.
    """
    for name in PACKAGES:
        other = sys.modules.get(name)
        place = Path((getattr(other, "__path__", None) or [FOLDER / name])[0])
        if place != FOLDER / name:
            raise ImportError(
                f"reprise needs its own package {name!r}, but this process has imported {place}; "
                "use separate processes"
            )
    sys.path.insert(0, str(FOLDER))
    try:
        for name in PACKAGES:
            import_module(name)
    finally:
        sys.path.remove(str(FOLDER))


def main() -> int:
    """Run the command line with its own packages first on the path."""
    sys.path.insert(0, str(FOLDER))
    from commands.cli.__main__ import main as command_line  # noqa: PLC0415 - found only now

    return command_line()
