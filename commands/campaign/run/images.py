"""Decide where the container image of each service of a system comes from. The system's description
says that, and an option of the scenario can replace it.
"""

from __future__ import annotations

import inspect
from pathlib import Path

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.services import make_services
from reprise.cluster.systems.system import Service, System
from reprise.cluster.worlds.hosts.docker.system_image import ImageSource
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

IMAGE_OPTIONS = ("image", "dockerfile")
"""The options that replace the system's attributes of these names."""


def image_source(scenario: Scenario, system: System) -> ImageSource:
    """Return where the image comes from; an option replaces both attributes of the system."""
    given = {name: scenario.options.get(name, "") for name in IMAGE_OPTIONS}
    if all(given.values()):
        raise UserMistake("give -o image or -o dockerfile, not both")
    if given["dockerfile"]:
        return ImageSource(dockerfile=str(Path(given["dockerfile"]).absolute()))
    if given["image"]:
        return ImageSource(image=given["image"])
    return _stated(system, files_of(scenario, system))


def image_sources(scenario: Scenario, system: System) -> dict[str, ImageSource]:
    """Return the source for each service; one that states none has that of the system."""
    own, folder = image_source(scenario, system), files_of(scenario, system)
    stated = {name: _stated(service, folder) for name, service in make_services(system).items()}
    return {
        name: own if name == OWN or source == ImageSource() else source
        for name, source in stated.items()
    }


def _stated(service: Service, folder: Path) -> ImageSource:
    dockerfile = str((folder / service.dockerfile).absolute()) if service.dockerfile else ""
    return ImageSource(image=service.image, dockerfile=dockerfile, install=service.install)


def files_of(scenario: Scenario, system: System) -> Path:
    """Return the folder of the system's file, which may have files that its command names."""
    given = Path(scenario.system)
    file = given if given.is_file() else Path(inspect.getfile(type(system)))
    return file.absolute().parent
