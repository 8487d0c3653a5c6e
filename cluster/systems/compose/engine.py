"""Asks Compose to resolve a file, and Docker for its images. Failures raise ValueError.

Compose never starts or builds anything, so it cannot touch the user's project or its images' names.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any

from cluster.systems.compose.keys import Keys
from cluster.systems.compose.reader import SETTINGS

_NOT_BUILT_FROM = {".git", ".venv", "__pycache__", "store"}
"""Folders that change with each run; they are no reason to build an image again."""
_LINES_SHOWN = 4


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
    builds = {one.get("image"): one["build"] for one in services.values() if "build" in one}
    found: dict[str, Keys] = {}
    images = {}
    for name, service in services.items():
        build = service.get("build") or builds.get(service["image"])
        key = json.dumps(build or service["image"])
        try:
            if key not in found:
                found[key] = _built(name, build) if build else _pulled(service["image"])
        except ValueError as error:
            raise ValueError(f"service {name}: {error}") from None
        images[name] = found[key]
    return images


def inspected(image: str) -> Keys | None:
    """Return what Docker says about an image; None if it does not have it."""
    try:
        found: Keys = json.loads(output_of(["docker", "image", "inspect", "--", image]))[0]
    except ValueError as error:
        if "no such image" in str(error).lower():
            return None
        raise
    return found


def _pulled(image: str) -> Keys:
    if found := inspected(image):
        return found
    try:
        output_of(["docker", "pull", "--quiet", "--", image])
    except ValueError as error:
        raise ValueError(f"the image {image} is missing; build or pull it ({error})") from None
    return inspected(image) or {}


def _built(name: str, build: Keys) -> Keys:
    """Build under a name of our own, which changes with the files."""
    context, inline = build["context"], build.get("dockerfile_inline", "")
    file = Path(context, build.get("dockerfile", "Dockerfile"))
    words = ["--file", "-" if inline else str(file)] if inline or file.exists() else []
    words += [f"--{key}={build[key]}" for key in ("target", "network") if key in build]
    for key, value in build.get("args", {}).items():
        words += [f"--build-arg={key}={value}"] if value is not None else []
    state = ascii((words, context, inline, sorted(_versions(file, context))))
    tag = f"reprise-built:{sha256(state.encode()).hexdigest()[:16]}"
    if found := inspected(tag):
        return found
    sys.stderr.write(f"building the image of {name}\n")
    try:
        output_of(["docker", "build", "--force-rm", "--tag", tag, *words, "--", context], inline)
    except ValueError as error:
        raise ValueError(f"build has failed: {error}") from None
    return inspected(tag) or {}


def _versions(dockerfile: Path, context: str) -> Iterator[tuple[str, int]]:
    """Yield the files of a build, each with the time of its last change."""
    files = [dockerfile]
    for folder, below, names in os.walk(context):
        below[:] = {*below} - _NOT_BUILT_FROM
        files += [Path(folder, name) for name in names]
    for file in files:
        with suppress(OSError):
            yield str(file), file.stat().st_ctime_ns
