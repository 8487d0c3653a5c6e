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

from cluster.systems.compose.keys import Keys, builder_of
from cluster.systems.compose.reader import SETTINGS

_NOT_BUILT_FROM = {".git", ".venv", "__pycache__", "store"}
"""Folders that change with each run; they are no reason to build an image again."""
_LINES_SHOWN = 4
_HASHED_BYTES_MAX = 1 << 20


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
    found: dict[tuple[str, str], Keys] = {}
    images = {}
    for name, service in services.items():
        builder = builder_of(name, project)
        key = (builder, "" if builder else service["image"])
        if key not in found:
            found[key] = _built(builder, services[builder]["build"]) if builder else _pulled(key[1])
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


def _built(name: str, build: Keys) -> Keys:
    """Build under a name of our own, which changes with the files."""
    context, inline = build["context"], build.get("dockerfile_inline", "")
    file = Path(context, build.get("dockerfile", "Dockerfile"))
    words = [f"--{key}={build[key]}" for key in ("target", "network") if key in build]
    for key, value in build.get("args", {}).items():
        words += [f"--build-arg={key}={value}"] if value is not None else []
    versions = [(os.path.relpath(one, context), _version(one)) for one in files_in(context)]
    state = ascii((words, inline or _version(file) or context, sorted(versions)))
    words += ["--file", "-" if inline else str(file)] if inline or file.exists() else []
    tag = f"reprise-built:{sha256(state.encode()).hexdigest()[:16]}"
    if found := inspected(tag):
        return found
    sys.stderr.write(f"building the image of {name}\n")
    try:
        output_of(["docker", "build", "--force-rm", "--tag", tag, *words, "--", context], inline)
    except ValueError as error:
        raise ValueError(f"service {name}: build has failed: {error}") from None
    return inspected(tag) or {}


def files_in(place: str) -> Iterator[Path]:
    """Yield the user's files in a folder, or the file that `place` is."""
    if Path(place).is_file():
        yield Path(place)
    for folder, below, names in os.walk(place):
        below[:] = {*below} - _NOT_BUILT_FROM
        yield from (Path(folder, name) for name in names)


def _version(file: Path) -> str:
    """Return what changes with a file. It is the same for a copy, unless the file is large."""
    with suppress(OSError):
        found = file.stat()
        if found.st_size > _HASHED_BYTES_MAX or not file.is_file():
            return str(found.st_ctime_ns)
        return f"{found.st_mode & 0o100} {sha256(file.read_bytes()).hexdigest()}"
    return ""
