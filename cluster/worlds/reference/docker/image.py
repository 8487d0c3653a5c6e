"""The Docker image of a node of the reference cluster, built when it is missing or out of date.

Its tag is a hash of the node's program, the Dockerfile, the versions of the dependencies and the
base image, so an old image is never found by mistake. ``reprise-node:latest`` is the newest one,
for docker-compose.yml.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.python_path import ROOT
from reprise.cluster.systems.compose.image_content import content_hash
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.docker.base import base_image, has_image, known_base
from reprise.cluster.worlds.hosts.docker.command_output import output_of
from reprise.cluster.worlds.hosts.docker.waits import await_image
from reprise.cluster.worlds.hosts.docker.wheels import (
    IMAGE,
    ImagePython,
    make_wheels,
    pins,
    program_sources,
)

if TYPE_CHECKING:
    from docker import DockerClient


NAME = "reprise-node"
USER_ID = 10001
"""The user that nodes run as; the Dockerfile has the same number."""

_LABEL = "reprise=image"

_PYTHON_VERSION = (
    "import sys, platform; print('%d.%d' % sys.version_info[:2], platform.machine(),"
    " platform.libc_ver()[1].partition('.')[2] or 0)"
)


def node_image(client: DockerClient, base: str, say: Callable[[str], None]) -> str:
    """Return the tag of the node image on `base` (``""``: any); build what is missing.

    `say` gets a line for each step. Raises WorldMissing and WorldFailed.
    """
    tag = present_image(client, base)
    if tag is not None:
        return tag
    base = base_image(client, base, say)
    tag = _tag(client, base)
    say(f"building {tag}")
    with tempfile.TemporaryDirectory(prefix="reprise-image-") as scratch:
        make_wheels(Path(scratch), _python_of(client, base))
        _build(client, Path(scratch), base, tag)
    client.images.get(tag).tag(NAME, "latest")
    _remove_old(client, tag)
    return tag


def present_image(client: DockerClient, base: str = "") -> str | None:
    """Return the tag of the node image on `base` (``""``: any), or None if there is no
    current one.
    """
    known = known_base(client, base)
    return _existing(client, known) if known else None


def program_files() -> list[Path]:
    """Return the files of a node's program, as listed in the build configuration, in a
    fixed order.
    """
    return sorted(
        path
        for root in program_sources()
        for path in ([root] if root.is_file() else root.rglob("*"))
        if path.is_file() and "__pycache__" not in path.parts
    )


def _remove_old(client: DockerClient, newest: str) -> None:
    """Remove node images that are older than a day, out of date, and not used by a container."""
    from docker.errors import APIError  # noqa: PLC0415 - an extra

    yesterday = datetime.now(UTC) - timedelta(days=1)
    for image in client.images.list(NAME, filters={"label": _LABEL}):
        created = datetime.fromisoformat(image.attrs["Created"][:19] + "+00:00")
        for tag in image.tags:
            if created < yesterday and tag not in (newest, f"{NAME}:latest"):
                with suppress(APIError):  # a container uses it
                    client.images.remove(tag)


def _existing(client: DockerClient, base: str) -> str | None:
    tag = _tag(client, base)
    return tag if has_image(client, tag) else None


def _tag(client: DockerClient, base: str) -> str:
    inputs = [IMAGE / "Dockerfile", IMAGE / "pyproject.toml", *program_files()]
    words = [content_hash(client.images.get(base).attrs), *pins()]
    return f"{NAME}:{_hash_of(inputs, words)}"


def _hash_of(files: Iterable[Path], words: Iterable[str]) -> str:
    digest = hashlib.sha256()
    for path in files:
        content = path.read_bytes()
        digest.update(f"{path.relative_to(ROOT)}\0{len(content)}\0".encode() + content)
    for word in words:
        digest.update(f"{word}\0".encode())
    return digest.hexdigest()[:12]


def _python_of(client: DockerClient, base: str) -> ImagePython:
    command = ["python3", "-c", _PYTHON_VERSION]
    try:
        output = output_of(client, base, f"image-{os.getpid()}", stderr=False, command=command)
        version, machine, glibc = output.split()
    except (WorldFailed, ValueError) as error:
        raise WorldFailed(f"{base} has no Python that can run a node: {error}") from None
    if int(glibc) == 0:
        raise WorldFailed(f"{base} has no glibc; use a base such as Debian or Ubuntu")
    return ImagePython(version, machine, int(glibc))


def _build(client: DockerClient, context: Path, base: str, tag: str) -> None:
    from docker.errors import BuildError  # noqa: PLC0415 - an extra

    shutil.copy(IMAGE / "Dockerfile", context / "Dockerfile")
    try:
        build = partial(
            client.images.build,
            path=str(context),
            tag=tag,
            buildargs={"BASE_IMAGE": base},
            labels=dict([_LABEL.split("=")]),
            rm=True,
            forcerm=True,
        )
        await_image(f"build {tag}", build)
    except BuildError as error:
        log = "".join(line.get("stream", "") for line in error.build_log)
        raise WorldFailed(f"{tag} could not be built: {error}\n{log[-2000:]}") from None
