"""The image in which a system runs: the user's own, or a base with the packages of the system.

The tag of an image with packages is a hash of the base and of the command that installs them, so it
is built once.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.engine import CommandFailed, build_from, build_image
from reprise.cluster.systems.compose.image_content import content_hash
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.docker.base import base_image, has_image
from reprise.cluster.worlds.hosts.docker.wheels import IMAGE

if TYPE_CHECKING:
    from docker import DockerClient


NAME = "reprise-system"
_LABEL = "--label=reprise=system-image"
_LOG_LINES = 30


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
        return _own_build(Path(source.dockerfile))
    base = base_image(client, base, say)
    return _with_packages(client, base, source.install, say) if source.install else base


def _own_build(dockerfile: Path) -> str:
    """Build the user's Dockerfile. Docker's cache makes that quick if nothing has changed."""
    if not dockerfile.is_file():
        raise WorldMissing(f"there is no Dockerfile {dockerfile}")
    hashed = hashlib.sha256(str(dockerfile).encode()).hexdigest()[:12]
    tag = f"{NAME}:own-{hashed}"
    with _building(tag):
        build_image(str(dockerfile.parent), tag, [f"--file={dockerfile}", _LABEL])
    return tag


def _with_packages(
    client: DockerClient, base: str, install: str, say: Callable[[str], None]
) -> str:
    file = IMAGE / "Dockerfile.system"
    content = "\0".join([content_hash(client.images.get(base).attrs), file.read_text(), install])
    tag = f"{NAME}:{hashlib.sha256(content.encode()).hexdigest()[:12]}"
    if not has_image(client, tag):
        say(f"building {tag} ({install})")
        arguments = [f"--build-arg=BASE_IMAGE={base}", f"--build-arg=INSTALL={install}"]
        with _building(tag):
            build_from({"Dockerfile": file.read_bytes()}, tag, [_LABEL, *arguments])
    return tag


@contextmanager
def _building(tag: str) -> Iterator[None]:
    try:
        with named_wait(f"Docker to build {tag}"):
            yield
    except CommandFailed as error:
        log = "\n".join(error.printed.splitlines()[-_LOG_LINES:])
        raise WorldFailed(f"the image {tag} could not be built:\n{log}") from None
    except ValueError as error:
        raise WorldFailed(f"the image {tag} could not be built: {error}") from None
