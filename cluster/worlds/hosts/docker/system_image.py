"""The image in which a system runs: the user's own, or a base with the packages of the system.

The tag of an image with packages is a hash of the base and of the command that installs them, so it
is built once.
"""

from __future__ import annotations

import hashlib
import shutil
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from cluster.worlds.errors import WorldFailed, WorldMissing
from cluster.worlds.hosts.docker.base import base_image, has_image
from cluster.worlds.hosts.docker.waits import await_image
from cluster.worlds.hosts.docker.wheels import IMAGE

if TYPE_CHECKING:
    from docker import DockerClient


NAME = "reprise-system"
_LABELS = {"reprise": "system-image"}
_LOG_CHARACTERS = 2000


class ImageSource(msgspec.Struct, frozen=True, kw_only=True):
    """Where the image of a system comes from: the first of these that is set."""

    image: str = ""
    """An image of the user."""
    dockerfile: str = ""
    """A Dockerfile of the user; its folder is the context of the build."""
    install: str = ""
    """A command that installs the program in the base image; ``""``: the base has all it needs."""


def system_image(
    client: DockerClient, source: ImageSource, base: str, say: Callable[[str], None]
) -> str:
    """Return the image for `source`; pull or build it if it is missing.

    `base` is that of the node image (``""``: any); `say` gets a line for each step. Raises
    WorldMissing and WorldFailed.
    """
    if source.image:
        return base_image(client, source.image, say)
    if source.dockerfile:
        say(f"building {source.dockerfile}")
        return _own_build(client, Path(source.dockerfile))
    base = base_image(client, base, say)
    return _with_packages(client, base, source.install, say) if source.install else base


def _own_build(client: DockerClient, dockerfile: Path) -> str:
    """Build the user's Dockerfile. Docker's cache makes that quick if nothing has changed."""
    if not dockerfile.is_file():
        raise WorldMissing(f"there is no Dockerfile {dockerfile}")
    hashed = hashlib.sha256(str(dockerfile).encode()).hexdigest()[:12]
    tag = f"{NAME}:own-{hashed}"
    _build(client, dockerfile.parent, dockerfile.name, tag, {})
    return tag


def _with_packages(
    client: DockerClient, base: str, install: str, say: Callable[[str], None]
) -> str:
    file = IMAGE / "Dockerfile.system"
    content = "\0".join([str(client.images.get(base).id), file.read_text(), install])
    tag = f"{NAME}:{hashlib.sha256(content.encode()).hexdigest()[:12]}"
    if not has_image(client, tag):
        say(f"building {tag} ({install})")
        with tempfile.TemporaryDirectory(prefix="reprise-image-") as scratch:
            shutil.copy(file, Path(scratch, "Dockerfile"))
            arguments = {"BASE_IMAGE": base, "INSTALL": install}
            _build(client, Path(scratch), "Dockerfile", tag, arguments)
    return tag


def _build(
    client: DockerClient, context: Path, dockerfile: str, tag: str, arguments: dict[str, str]
) -> None:
    from docker.errors import APIError, BuildError  # noqa: PLC0415 - an extra

    try:
        build = partial(
            client.images.build,
            path=str(context),
            dockerfile=dockerfile,
            tag=tag,
            buildargs=arguments,
            labels=_LABELS,
            rm=True,
            forcerm=True,
        )
        await_image(f"build {tag}", build)
    except (APIError, BuildError) as error:
        lines = getattr(error, "build_log", ())
        log = "".join(line.get("stream", "") for line in lines)[-_LOG_CHARACTERS:]
        raise WorldFailed(f"the image {tag} could not be built: {error}\n{log}".strip()) from None
