"""Reads each compose file once in a process."""

from __future__ import annotations

import os
import re
from pathlib import Path

from cluster.systems.compose.deployment import Deployment
from cluster.systems.compose.engine import images_of, resolved
from cluster.systems.compose.reader import check, deployment_of

_read: dict[Path, tuple[object, Deployment]] = {}
"""Each with the text and the variables from which it was made."""
_given: list[Deployment] = []


def use_only(deployment: Deployment | None) -> None:
    """Let `deployment` stand for every file: inside a simulation Docker cannot be asked."""
    _given[:] = [deployment] if deployment else []


def load_deployment(path: Path) -> Deployment:
    """Return what the file at an absolute `path` means. Raises ValueError and OSError."""
    if _given:
        return _given[0]
    text = path.read_text(errors="replace")
    names = re.findall(r"\$\{?(\w+)", text.replace("$$", ""))
    state = (text, {name: os.environ.get(name) for name in names})
    if path not in _read or _read[path][0] != state:
        project = resolved(path)
        check(project)
        _read[path] = (state, deployment_of(project, images_of(project)))
    return _read[path][1]
