"""Builds the advice on how to install a Python library that a system under test or its client
imports, and that is missing.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

CONTROL_FILE = Path(sys.prefix, "control-command")
"""In the control container: the words that start it. A file, since checkers read no variables."""
_REMEDY = "; to install a package: "


def installing_here(command: str) -> str:
    """Return what the user types so that a `command` of apt or pip installs where Reprise runs."""
    if CONTROL_FILE.exists() and command.startswith(("apt-get ", "apt ", "pip ")):
        return f"{CONTROL_FILE.read_text()} --install {shlex.quote(command)} ..."
    return command


def install_command(requirement: str) -> str:
    """Return the command that installs `requirement` where Reprise is installed."""
    if CONTROL_FILE.exists():
        return installing_here(f"pip install {requirement}")
    is_checkout = Path(sys.prefix, "requirements.lock").exists()
    if is_checkout and requirement.startswith("reprise-harness["):
        return shlex.join([str(Path(sys.prefix).with_name("reprise")), "fetch"])
    pip = [sys.executable, "-m", "pip", "install"]
    if find_spec("pip") is None:  # uv makes environments without it
        pip = ["uv", "pip", "install", "--python", sys.executable]
    return shlex.join([*pip, requirement])


@contextmanager
def with_remedy(package: str = "PACKAGE") -> Iterator[None]:
    """Add to a ModuleNotFoundError how packages are installed where Reprise runs.

    The name of a module does not tell its package: ``yaml`` comes from ``pyyaml``, and a stranger
    may own the package ``yaml``. So only a caller that knows the `package` gives it.
    """
    try:
        yield
    except ModuleNotFoundError as error:
        library = (error.name or "").partition(".")[0]
        # Blocks may be nested.
        if library and find_spec(library) is None and _REMEDY not in error.msg:
            error.msg += _REMEDY + install_command(package)
        raise
