"""Find out who starts the control container, the privileged Docker container in which ``reprise
control`` runs a command: a user's shell, or the service ``chaos`` of docker-compose.yml. That
decides who owns the new files, and which folder is shared.

That service is root in a container, and has the checkout at another path than Docker's engine.
"""

from __future__ import annotations

import json
import os
import platform
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.command_name import CALLED
from reprise.cluster.python_path import ROOT
from reprise.cluster.systems.compose.engine import inspected, output_of

IN_COMPOSE: Final = "REPRISE_IN_COMPOSE"
"""The variable that the image of the service sets."""


class ContainerCaller(NamedTuple):
    """The user who gets the new files, and the folder that the container shares."""

    command: str
    """The words that start a control container."""
    user: int
    group: int
    project: Path
    project_of_engine: Path
    how_to_share: str
    variables: dict[str, str]
    """Those that the user has set."""

    def engine_path(self, path: Path | str) -> Path:
        """Return the path, without links, under which the engine has a file of this process."""
        found = Path(os.path.realpath(path))
        if found.is_relative_to(self.project):
            return self.project_of_engine / found.relative_to(self.project)
        return found


def find_caller() -> ContainerCaller:
    """Return the caller of this process. Raises ValueError if Docker fails."""
    if IN_COMPOSE in os.environ:
        return _compose_service()
    project, advice = _project(), "add --share FOLDER after the word control"
    return ContainerCaller(
        f"{CALLED} control", os.getuid(), os.getgid(), project, project, advice, {**os.environ}
    )


def _project() -> Path:
    """Return the top of the git repository that the user is in, or else the current folder."""
    here = Path.cwd()
    # A repository at home holds settings, and is no project.
    above = [folder for folder in (here, *here.parents) if not Path.home().is_relative_to(folder)]
    return next((folder for folder in above if (folder / ".git").exists()), here)


def _compose_service() -> ContainerCaller:
    """Compose does not say who has called it, so the owner of the checkout stands for the user."""
    # Docker names the host of a container after its id.
    [own] = json.loads(output_of(["docker", "container", "inspect", platform.node()]))
    sources = {mount["Destination"]: mount["Source"] for mount in own["Mounts"]}
    is_first = own["Config"]["Labels"].get("com.docker.compose.version", "").startswith("1.")
    owner = ROOT.stat()
    return ContainerCaller(
        f"{'docker-compose' if is_first else 'docker compose'} run --rm chaos",
        owner.st_uid,
        owner.st_gid,
        ROOT,
        Path(sources[str(ROOT)]),
        "put your files there",
        _variables_beyond(own["Image"]),
    )


def _variables_beyond(image: str) -> dict[str, str]:
    """Return the variables of this container, without those that `image` or Docker has set."""
    of_image = (inspected(image) or {}).get("Config", {}).get("Env") or ()
    preset = {*of_image, f"HOSTNAME={platform.node()}"}
    return {name: value for name, value in os.environ.items() if f"{name}={value}" not in preset}
