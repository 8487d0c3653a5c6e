"""Calls Docker Compose to resolve a compose file, and Docker to build, pull and inspect its images.
Failures raise ValueError.

Compose never starts or builds anything, so it cannot touch the user's project or its images' names.
"""

from __future__ import annotations

import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import IO

from reprise.cluster.command_name import CALLED
from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.host_files import BuildContext, versions_in
from reprise.cluster.systems.compose.keys import Keys, builder_of, builder_of_image, passed_over
from reprise.cluster.systems.compose.left_out import LEAVE_OUT, how_to_leave_out
from reprise.cluster.systems.compose.recipes import (
    SERVICE,
    further_folders,
    options_of,
    with_images,
)
from reprise.cluster.systems.compose.surroundings import Surroundings
from reprise.cluster.systems.compose.versions import completed, restore_types

ANSWER_S = 120
"""How long Docker or Compose may take to answer."""
IMAGE_S = 3600
"""How long it may take to build, pull or export an image."""
NO_PULL = "REPRISE_NO_PULL"
"""If this variable is set, a missing image is not pulled."""
_BUILT_NAME = "reprise-built:"
_BUILDS_MAX = 50
"""So many images of earlier builds stay."""
_NAMES_IMAGES = re.compile(r"^\s*(?:FROM|ARG)\s+\S.*|\bfrom=\S+", re.IGNORECASE | re.MULTILINE)
"""The parts of a Dockerfile in which a word may be the name of an image."""
_LINES_SHOWN = 4
_DAEMON_OBSTACLES = {
    "permission denied while trying to connect to the docker": (
        "this user may not connect to the Docker daemon; "
        f"try: sudo {CALLED} ..., or join the group docker"
    ),
    "(cannot|failed to) connect to the docker": (
        "the Docker daemon does not answer; try: systemctl start docker, or start Docker Desktop"
    ),
}
"""What versions of Docker's command print -> the obstacle and its remedy."""


class NoDocker(ValueError):
    """Docker is not installed, or its daemon cannot be asked."""


class CommandFailed(ValueError):
    """A command of Docker or Compose failed. The text has the last lines that it `printed`."""

    printed = ""


def output_of(
    command: Sequence[str],
    timeout_s: float = ANSWER_S,
    given: IO[bytes] | None = None,
    variables: Mapping[str, str] = {},
) -> str:
    """Return what a command of Docker or Compose prints; the file `given` is its input."""
    try:
        done = subprocess.run(
            command,
            stdin=given or subprocess.DEVNULL,
            env={**os.environ, **variables},
            capture_output=True,
            errors="replace",
            check=False,
            timeout=timeout_s,
        )
    except subprocess.TimeoutExpired:
        raise ValueError(
            f"{command[0]} has not answered within {timeout_s:g} s; see whether `docker info` works"
        ) from None
    except FileNotFoundError:
        raise ValueError("Docker is not installed: apt-get install -y docker.io") from None
    if done.returncode:
        for pattern, obstacle in _DAEMON_OBSTACLES.items():
            if re.search(pattern, done.stderr, re.IGNORECASE):
                raise ValueError(obstacle)
        lines = (done.stderr or done.stdout).strip().splitlines()
        lines = [line for line in lines if " level=warning " not in line]
        failure = CommandFailed(" ".join(" ".join(lines[-_LINES_SHOWN:]).split()))
        failure.printed = done.stdout + done.stderr
        raise failure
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


def resolved(around: Surroundings) -> Keys:
    """Return a compose file with its variables, anchors and other files filled in."""
    from reprise.cluster.systems.compose.printed_yaml import read_printed  # noqa: PLC0415 - loads PyYAML

    files = [f"--file={file}" for file in around.merged]
    try:
        with named_wait(f"Compose to read {around.parts[0].name}"):
            text = output_of([*compose_command(), "-p", around.project, *files, "config"])
    except ValueError as error:
        raise ValueError(f"Compose cannot read it: {error}") from None
    project = read_printed(text)
    project.setdefault("services", {})
    if "name" not in project:  # only Compose 1 leaves it out
        project = {**completed(project, around), "name": around.project}
    restore_types(project)
    return project


def images_of(project: Keys) -> dict[str, Keys]:
    """Return what Docker says about the image of each service; build or pull what is missing."""
    services = project["services"]
    tagged = _tagged_images() if any("build" in service for service in services.values()) else {}
    _remove_old_builds(tagged)
    builds = _Builds({**project, "services": services | project.get(LEAVE_OUT, {})}, tagged)
    found: dict[str, Keys] = {}
    images = {}
    for name, service in services.items():
        try:
            with named_wait(f"the image of {name}"):
                builder = builder_of(name, project)
                image = builds.tag_of(builder) if builder else service["image"]
                if image not in found:
                    found[image] = inspected(image) or _pulled(image)
        except NoDocker:
            raise
        except ValueError as error:
            raise ValueError(f"service {name}: {error}; {how_to_leave_out(name)}") from None
        images[name] = found[image]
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


def build_image(context: str, tag: str, options: Sequence[str]) -> None:
    """Build with Docker's command, which uses BuildKit where it can; its Python library cannot."""
    output_of(["docker", "build", "--force-rm", "--tag", tag, *options, "--", context], IMAGE_S)


def build_from(
    files: Mapping[str, bytes], tag: str, options: Sequence[str], variables: Mapping[str, str] = {}
) -> None:
    """Build from a context with these files. It is sent as input, because Docker as a snap cannot
    see our temporary folders.
    """
    with tempfile.TemporaryFile() as context:
        with tarfile.open(fileobj=context, mode="w") as archive:
            for name, content in files.items():
                entry = tarfile.TarInfo(name)
                entry.size, entry.mode = len(content), 0o755 if content[:2] == b"#!" else 0o644
                # BuildKit takes a file for one of an earlier build if it has that size and time.
                entry.mtime = int(time.time())
                archive.addfile(entry, io.BytesIO(content))
        context.seek(0)
        command = ["docker", "build", "--force-rm", "--tag", tag, *options, "-"]
        output_of(command, IMAGE_S, context, variables)


def images_made_since(began_s: float) -> frozenset[str]:
    """Return the ids of the images that were built since then. A pulled one is older."""
    listed = output_of(["docker", "images", "--no-trunc", "--format", "{{.ID}} {{.CreatedAt}}"])
    return frozenset(
        image
        for image, day, clock, zone, *_ in map(str.split, listed.splitlines())
        if datetime.fromisoformat(f"{day}T{clock}{zone}").timestamp() >= int(began_s)
    )


def _pulled(image: str) -> Keys:
    if os.environ.get(NO_PULL):
        raise ValueError(f"the image {image} is missing; build or pull it ({NO_PULL} is set)")
    try:
        output_of(["docker", "pull", "--quiet", "--", image], IMAGE_S)
    except ValueError as error:
        raise ValueError(f"the image {image} is missing; build or pull it ({error})") from None
    return inspected(image) or {}


class _Builds:
    """Builds under names of our own, which change with the files and the base images.

    The user's names stay with the user's images. So a Dockerfile that begins with the image of
    another service is given our name for that.
    """

    def __init__(self, project: Keys, tagged: Mapping[str, str]) -> None:
        self._project = project
        self._theirs = {tag: tagged[tag] for tag in tagged if not tag.startswith(_BUILT_NAME)}
        self._tags: dict[str, str] = {}

    def tag_of(self, name: str, waiting: tuple[str, ...] = ()) -> str:
        """Return today's build of a service; the builds of the `waiting` ones need it."""
        name = builder_of(name, self._project)
        if name in waiting:
            raise ValueError(f"build: the images of {', '.join(waiting)} need each other")
        if name not in self._tags:
            self._tags[name] = self._build(name, (*waiting, name))
        return self._tags[name]

    def _in_place_of(self, image: str, waiting: tuple[str, ...]) -> str:
        services = self._project["services"]
        if image.startswith(SERVICE) and "build" in services.get(image.removeprefix(SERVICE), {}):
            return self.tag_of(image.removeprefix(SERVICE), waiting)
        builder = builder_of_image(image, self._project)
        # A service may add to the public image whose name it takes.
        if not builder or services[builder]["build"] == services[waiting[-1]]["build"]:
            return image
        return self.tag_of(builder, waiting)

    def _build(self, name: str, waiting: tuple[str, ...]) -> str:
        build = self._project["services"][name]["build"]
        file, _, ignore_file = BuildContext(build).recipes
        written = file.read_text("utf-8-sig", "replace") if file.is_file() else ""
        recipe = build.get("dockerfile_inline") or written
        recipe = with_images(recipe, build, lambda image: self._in_place_of(image, waiting))
        options = options_of(build, self._project)
        tag = self._tag_for(build, recipe or build["context"], options)
        if inspected(tag):
            return tag
        sys.stderr.write(f"building the image of {name}\n")
        with tempfile.TemporaryDirectory(prefix="reprise-build-") as folder:
            if recipe != written:
                file = Path(folder, "Dockerfile")
                file.write_text(recipe, "utf-8")
                if ignore_file.is_file():
                    shutil.copy(ignore_file, f"{file}.dockerignore")
            if Path(build["context"]).is_dir() or recipe:
                options += ["--file", str(file)]
            elif "dockerfile" in build:  # the context is a URL
                options += ["--file", build["dockerfile"]]
            try:
                build_image(build["context"], tag, options)
            except ValueError as error:
                notes = passed_over({"services": {name: {"build": build}}})
                reasons = "; ".join([str(error), *notes])
                raise ValueError(f"the build of {name} has failed: {reasons}") from None
        return tag

    def _tag_for(self, build: Keys, recipe: str, options: list[str]) -> str:
        instructions = _NAMES_IMAGES.findall(recipe.replace("\\\n", " "))
        named = re.findall(r"\w[\w.-]*", " ".join([*instructions, *options]))
        theirs = self._theirs
        bases = {theirs[tag] for tag in theirs if Path(tag).name.partition(":")[0] in named}
        uses_git = "git" in re.findall(r"\w+", recipe)
        versions = versions_in(BuildContext(build), uses_git=uses_git)
        for folder in further_folders(build).values():
            versions += versions_in(BuildContext({"context": folder}), uses_git=uses_git)
        state = ascii((options, recipe, sorted(bases), versions))
        return _BUILT_NAME + sha256(state.encode()).hexdigest()[:16]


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
