"""Where the image of a system's containers comes from."""

from __future__ import annotations

import inspect
from pathlib import Path

from cluster.systems.system import System
from cluster.worlds.docker.system_image import ImageSource
from harness.errors import UserMistake
from harness.scenario import Scenario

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
    folder = files_of(scenario, system)
    dockerfile = str((folder / system.dockerfile).absolute()) if system.dockerfile else ""
    return ImageSource(image=system.image, dockerfile=dockerfile, install=system.install)


def files_of(scenario: Scenario, system: System) -> Path:
    """Return the folder of the system's file, which may have files that its command names."""
    given = Path(scenario.system)
    file = given if given.is_file() else Path(inspect.getfile(type(system)))
    return file.absolute().parent
