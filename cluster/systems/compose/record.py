"""What a stored run remembers of its deployment, and how a later one differs."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

import msgspec

from cluster.systems.compose.deployment import BUILT, Deployment
from cluster.systems.compose.engine import NoDocker, inspected
from cluster.systems.compose.loading import load_deployment

_NOT_STORED = re.compile(r"PASS|SECRET|TOKEN|KEY|^(HOME|PATH|PWD|USER)$", re.IGNORECASE)
"""Variables that may be secret, or that each shell has its own of."""


class DeploymentRecord(msgspec.Struct, frozen=True):
    """The part of a deployment that is not in its files."""

    file: str
    """The compose file, relative to the folder of the system's file; ``""``: it is that file."""
    images: dict[str, str]
    """Name -> id."""
    variables: dict[str, str | None]


def record_of(deployment: Deployment, system: Path) -> DeploymentRecord:
    """Return the record for a run of the file `system`."""
    file = os.path.relpath(deployment.files[0], system.parent)
    variables = deployment.variables
    return DeploymentRecord(
        "" if file == system.name else file,
        {one.image: one.image_id for one in deployment.containers.values()},
        {name: variables[name] for name in variables if not _NOT_STORED.search(name)},
    )


def restore(record: DeploymentRecord, system: Path) -> list[str]:
    """Give this process the variables of a run, unless it has its own; return what differs from
    the run. Raises ValueError, also for an image that is missing, and OSError.
    """
    file = system.parent / record.file if record.file else system
    if not file.is_file() or file.suffix in (".py", ".toml"):
        return []  # the run is repeated with another kind of system
    text = file.read_text(errors="replace")
    for name, value in record.variables.items():
        if value is not None and (name in text or name == "COMPOSE_PROFILES"):
            os.environ.setdefault(name, value)
    for name, image_id in record.images.items():
        with suppress(NoDocker):  # loading tells whether it is needed
            if not name.startswith(BUILT) and name in text.split() and not inspected(name):
                raise ValueError(
                    f"the image {name} of this run is missing ({_short(image_id)}); "
                    "build, load or pull it"
                )
    now = record_of(load_deployment(file), system)
    changed = [
        f"the image {name} (was {_short(was)}, is {_short(now.images[name])})"
        for name, was in record.images.items()
        if now.images.get(name, was) != was
    ]
    variables = record.variables.items()
    return changed + [f"${name}" for name, was in variables if now.variables.get(name, was) != was]


def _short(image_id: str) -> str:
    return image_id.rpartition(":")[2][:12]
