"""Collect Reprise's own files and its list of dependencies, from a checkout or an installed
package, for the image of the container in which ``reprise control`` runs a command.

They are copied into the image, because Docker's engine may not see where Reprise is installed.
"""

from __future__ import annotations

import importlib.metadata
import tomllib
from typing import Any, Final

from reprise.cluster.python_path import IN_CHECKOUT, ROOT
from reprise.harness.version import VERSION

_NAME: Final = "reprise-harness"
_NOT_SOURCE: Final = frozenset({"__pycache__", "store", "target", ".venv"})
"""What somebody who tries the examples leaves among them."""


def program_files() -> dict[str, bytes]:
    """Return the content of each file by its path below ``site-packages``."""
    if IN_CHECKOUT:
        included = _configuration()["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"]
        origins = {target: ROOT / source for source, target in included.items()}
    else:
        origins = {"reprise": ROOT}
    return {
        (target / file.relative_to(origin)).as_posix(): file.read_bytes()
        for target, origin in origins.items()
        for file in (origin.rglob("*") if origin.is_dir() else [origin])
        if file.is_file() and _NOT_SOURCE.isdisjoint(file.relative_to(origin).parts)
    }


def library_files() -> dict[str, bytes]:
    """Return the files that tell pip what Reprise depends on, and a checkout's versions."""
    if IN_CHECKOUT:
        project = _configuration()["project"]
        extras = project["optional-dependencies"]
        required = project["dependencies"] + [
            _for_extra(requirement, extra) for extra in extras for requirement in extras[extra]
        ]
        constraints = (ROOT / "requirements-dev.lock").read_bytes()
    else:
        extras = importlib.metadata.metadata(_NAME).get_all("Provides-Extra", [])
        required = importlib.metadata.requires(_NAME)
        constraints = b""  # the installed versions may not exist for the image's Python
    lines = ["Metadata-Version: 2.1", f"Name: {_NAME}", f"Version: {VERSION}"]
    lines += [f"Provides-Extra: {extra}" for extra in extras]
    lines += [f"Requires-Dist: {requirement}" for requirement in required]
    return {
        f"reprise_harness-{VERSION}.dist-info/METADATA": "\n".join([*lines, ""]).encode(),
        "constraints.txt": constraints,
    }


def _for_extra(requirement: str, extra: str) -> str:
    library, _, marker = requirement.partition(";")
    condition = f"({marker.strip()}) and " if marker else ""
    return f"{library}; {condition}extra == '{extra}'"


def _configuration() -> dict[str, Any]:
    return tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
