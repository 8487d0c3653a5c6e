"""Make sure that a library is there before the work that needs it.

The ``.venv`` of a checkout starts without the heavy libraries, and `require` fetches them. In any
other environment it installs nothing, and names the extra that has the library.
"""

from __future__ import annotations

import importlib
import os
import subprocess
import sys
from importlib.machinery import PathFinder
from pathlib import Path

from reprise.cluster.python_path import ROOT
from reprise.cluster.systems.missing_library import install_command
from reprise.harness.errors import UserMistake

_PACKAGES = {"bson": "pymongo", "nats": "nats-py"}
"""Module -> its package, where their names differ."""
_SWITCH = "REPRISE_NO_FETCH"


def is_installed(library: str) -> bool:
    """Return whether there is a module `library`, and not just a folder of this name."""
    spec = PathFinder.find_spec(library)
    return spec is not None and spec.origin is not None


def require(*libraries: str, extra: str, purpose: str) -> None:
    """Return if all `libraries` are installed, or have been fetched at their locked versions.

    Raises UserMistake with what to do. Never call this during a run: its timeouts would go on.
    """
    missing = sorted(library for library in libraries if not is_installed(library))
    if not missing:
        return
    names = ", ".join(missing)
    if not _is_checkout():
        command = install_command(f"reprise-harness[{extra}]")
        which = "which is" if len(missing) == 1 else "which are"
        raise UserMistake(
            f"{purpose} needs {names}, {which} not installed; install the extra: {command}"
        )
    if os.environ.get(_SWITCH):
        raise UserMistake(f"{purpose} needs {names}, which {_SWITCH} forbids to fetch; unset it")
    sys.stderr.write(f"reprise: fetching {names} for {purpose} (once)\n")
    installer = _install([_PACKAGES.get(library, library) for library in missing])
    if installer.returncode != 0:
        raise UserMistake(installer.stderr.strip().removeprefix("reprise: "))
    importlib.invalidate_caches()


def _is_checkout() -> bool:
    return Path(sys.prefix).resolve() == (ROOT / ".venv").resolve()


def _install(packages: list[str]) -> subprocess.CompletedProcess[str]:
    script = ROOT / "commands/cli/environment.py"
    return subprocess.run(
        [sys.executable, "-I", str(script), str(ROOT), "requirements.lock", *packages],
        env={"PIP_RETRIES": "1", **os.environ},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
        check=False,
    )
