"""Asks Compose to resolve a file, and Docker for its images. Failures raise ValueError.

Compose never starts or builds anything, so it cannot touch the user's project or its images' names.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any

from cluster.systems.compose.host_files import BuildContext, versions_in
from cluster.systems.compose.keys import Keys, builder_of
from cluster.systems.compose.reader import SETTINGS

_BUILT_NAME = "reprise-built:"
_BUILDS_MAX = 50
"""So many images of earlier builds stay."""
_NAMES_IMAGES = re.compile(r"^\s*(?:FROM|ARG)\s+\S.*|\bfrom=\S+", re.IGNORECASE | re.MULTILINE)
"""The parts of a Dockerfile in which a word may be the name of an image."""
_LINES_SHOWN = 4


class NoDocker(ValueError):
    """Docker is not installed, or its daemon cannot be asked."""


def output_of(command: Sequence[str], given: str = "") -> str:
    """Return what a command of Docker or Compose prints; it reads `given`."""
    try:
        done = subprocess.run(
            command, input=given, capture_output=True, errors="replace", check=False
        )
    except FileNotFoundError:
        raise ValueError("Docker is not installed: apt-get install -y docker.io") from None
    if done.returncode:
        lines = (done.stderr or done.stdout).strip().splitlines()
        lines = [line for line in lines if " level=warning " not in line]
        raise ValueError(" ".join(" ".join(lines[-_LINES_SHOWN:]).split()))
    return done.stdout


@cache
def compose_command() -> list[str]:
    """Return the command of the installed Compose."""
    with suppress(ValueError):
        output_of(["docker", "compose", "version"])
        return ["docker", "compose"]
    if shutil.which("docker-compose") is None:
        raise ValueError("Compose is not installed: apt-get install -y docker-compose")
    return ["docker-compose"]


def resolved(path: Path) -> Keys:
    """Return a file with its variables, anchors and other files filled in."""
    import yaml  # noqa: PLC0415 - other systems start faster without it

    try:
        text = output_of([*compose_command(), "-p", "reprise", "-f", str(path), "config"])
    except ValueError as error:
        raise ValueError(f"Compose cannot read it: {error}") from None
    project: dict[str, Any] = yaml.safe_load(text.replace("$$", "$"))  # it escapes them again
    project.setdefault("services", {})
    if "name" not in project:  # Compose 1 drops our keys at the top, and keeps all profiles
        project[SETTINGS] = yaml.safe_load(path.read_bytes()).get(SETTINGS)
        active = {*os.environ.get("COMPOSE_PROFILES", "").split(",")}
        project["services"] = {
            name: service
            for name, service in project["services"].items()
            if active.intersection(service.get("profiles") or active)
        }
    return project


def images_of(project: Keys) -> dict[str, Keys]:
    """Return what Docker says about the image of each service; build or pull what is missing."""
    services = project["services"]
    tagged = _tagged_images() if any("build" in one for one in services.values()) else {}
    _remove_old_builds(tagged)
    found: dict[tuple[str, str], Keys] = {}
    images = {}
    for name, service in services.items():
        builder = builder_of(name, project)
        key = (builder, "" if builder else service["image"])
        if key not in found:
            found[key] = (
                _built(builder, services[builder]["build"], tagged) if builder else _pulled(key[1])
            )
        images[name] = found[key]
    return images


def inspected(image: str) -> Keys | None:
    """Return what Docker says about an image; None if it does not have it."""
    try:
        found: Keys = json.loads(output_of(["docker", "image", "inspect", "--", image]))[0]
    except ValueError as error:
        if "no such image" in str(error).lower():
            return None
        raise NoDocker(f"Docker cannot be asked for the image {image}: {error}") from None
    return found


def _pulled(image: str) -> Keys:
    if found := inspected(image):
        return found
    try:
        output_of(["docker", "pull", "--quiet", "--", image])
    except ValueError as error:
        raise ValueError(f"the image {image} is missing; build or pull it ({error})") from None
    return inspected(image) or {}


def _built(name: str, build: Keys, tagged: Mapping[str, str]) -> Keys:
    """Build under a name of our own, which changes with the files and the base images."""
    context, inline = build["context"], build.get("dockerfile_inline", "")
    file = Path(context, build.get("dockerfile", "Dockerfile"))
    words = [f"--{key}={build[key]}" for key in ("target", "network") if key in build]
    for key, value in build.get("args", {}).items():
        words += [f"--build-arg={key}={value}"] if value is not None else []
    recipe = inline or (file.read_text(errors="replace") if file.is_file() else context)
    instructions = _NAMES_IMAGES.findall(recipe.replace("\\\n", " "))
    named = re.findall(r"\w[\w.-]*", " ".join([*instructions, *words]))
    bases = {tagged[one] for one in tagged if Path(one).name.partition(":")[0] in named}
    versions = versions_in(BuildContext(build), uses_git="git" in re.findall(r"\w+", recipe))
    state = ascii((words, recipe, sorted(bases), versions))
    words += ["--file", "-" if inline else str(file)] if inline or file.exists() else []
    tag = _BUILT_NAME + sha256(state.encode()).hexdigest()[:16]
    if found := inspected(tag):
        return found
    sys.stderr.write(f"building the image of {name}\n")
    try:
        output_of(["docker", "build", "--force-rm", "--tag", tag, *words, "--", context], inline)
    except ValueError as error:
        raise ValueError(f"service {name}: build has failed: {error}") from None
    return inspected(tag) or {}


def _tagged_images() -> dict[str, str]:
    """Return the id of each image that Docker has, by its name; the newest first."""
    try:
        listed = output_of(["docker", "images", "--format", "{{.Repository}}:{{.Tag}} {{.ID}}"])
    except ValueError as error:
        raise NoDocker(f"Docker cannot be asked for its images: {error}") from None
    return dict(line.split() for line in listed.splitlines())


def _remove_old_builds(tagged: Mapping[str, str]) -> None:
    ours = [name for name in tagged if name.startswith(_BUILT_NAME)]
    if old := ours[_BUILDS_MAX:]:
        with suppress(ValueError):  # Docker keeps the image of a container
            output_of(["docker", "rmi", *old])
