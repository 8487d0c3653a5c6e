"""Finds the base of the Docker image in which nodes run: the official Python image, or one made on
this machine.

The official image is pulled from the registry. If that fails, mmdebstrap makes a small Debian with
Python from the package sources of this machine, once: the image's name has a hash of its content.
Do not publish that image, because it contains the machine's sources file.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from reprise.cluster.command_name import CALLED
from reprise.cluster.systems.compose.engine import IMAGE_S, NO_PULL
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.docker.waits import await_image
from reprise.cluster.worlds.hosts.docker.wheels import IMAGE
from reprise.cluster.worlds.waits import lock_within, run_within

if TYPE_CHECKING:
    from docker import DockerClient


OFFICIAL = "python:3.11-slim-bookworm"
"""The default of the Dockerfile; any image with glibc and Python 3.11 or later works."""

SOURCES = (Path("/etc/apt/sources.list.d/debian.sources"), Path("/etc/apt/sources.list"))
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
LABEL = "reprise=base"
CHANGES = (f"ENV {PATH}", f"LABEL {LABEL}")
"""The settings of a base that is made here."""


def has_image(client: DockerClient, reference: str) -> bool:
    """Return whether the daemon has this image."""
    from docker.errors import ImageNotFound  # noqa: PLC0415 - an extra

    try:
        client.images.get(reference)
    except ImageNotFound:
        return False
    return True


def known_base(client: DockerClient, wanted: str) -> str | None:
    """Return the reference of an existing base image, or None: `wanted`, or with ``""`` any."""
    references = [wanted] if wanted else [OFFICIAL, bootstrap_tag()]
    return next((reference for reference in references if has_image(client, reference)), None)


def base_image(client: DockerClient, wanted: str, say: Callable[[str], None]) -> str:
    """Return the reference of a base image; pull or make one if none exists.

    Raises WorldMissing and WorldFailed.
    """
    from docker.errors import APIError  # noqa: PLC0415 - an extra

    known = known_base(client, wanted)
    if known is not None:
        return known
    if os.environ.get(NO_PULL):
        if wanted:
            raise WorldMissing(f"the image {wanted} does not exist, and {NO_PULL} is set")
        return _bootstrap(client, say)
    reference = wanted or OFFICIAL
    say(f"pulling {reference}")
    try:
        await_image(f"pull {reference}", partial(client.images.pull, reference))
    except APIError as error:
        if wanted:
            raise WorldMissing(
                f"the image {wanted} does not exist and cannot be pulled: {error.explanation}"
            ) from None
        say(f"cannot pull it ({error.explanation})")
        return _bootstrap(client, say)
    return reference


def bootstrap_tag() -> str:
    """Return the name of the base image that is made here; it has a hash of the content."""
    content = "\n".join([_suite(), *_packages(), *_arguments()])
    return f"reprise-base:{hashlib.sha256(content.encode()).hexdigest()[:12]}"


def _bootstrap(client: DockerClient, say: Callable[[str], None]) -> str:
    def load(archive: Path, tag: str) -> None:
        call = partial(client.api.import_image_from_file, changes=[*CHANGES])
        await_image(f"import {tag}", partial(call, str(archive), *tag.split(":")))

    return bootstrap(partial(has_image, client), load, say)


def bootstrap(
    exists: Callable[[str], bool], load: Callable[[Path, str], None], say: Callable[[str], None]
) -> str:
    """Make the base from Debian's packages, and return its tag; `load` gives Docker the archive.

    Raises WorldMissing and WorldFailed.
    """
    program = shutil.which("mmdebstrap")
    if program is None:
        raise WorldMissing(
            f"{OFFICIAL} cannot be pulled, and mmdebstrap, which makes a replacement, is missing",
            "apt-get install -y mmdebstrap",
        )
    sources = next((path for path in SOURCES if path.exists()), None)
    if sources is None:
        raise WorldMissing(
            f"{OFFICIAL} cannot be pulled, and there are no Debian sources to make a replacement",
            f"{CALLED} image --base IMAGE",
        )
    tag = bootstrap_tag()
    say(f"making {tag} from the packages in {sources} (half a minute, once)")
    with tempfile.TemporaryDirectory(prefix="reprise-base-") as scratch, sources.open("rb") as file:
        # One at a time: a second base would take the name, and outdate the images made of the
        # first.
        lock_within(IMAGE_S, f"the making of {tag}", file)
        if exists(tag):
            return tag
        archive = Path(scratch) / "base.tar"
        command = [program, *_arguments(), _suite(), str(archive), "-"]
        done = run_within(IMAGE_S, "mmdebstrap", command, stdin=file)
        if done.returncode != 0:
            raise WorldFailed(
                f"mmdebstrap cannot make a base from {sources}:\n{done.stderr.strip()[-2000:]}"
            )
        load(archive, tag)
    return tag


def _suite() -> str:
    """Return this machine's Debian release; ``stable`` if it is unknown."""
    release = Path("/etc/os-release")
    lines = release.read_text().splitlines() if release.exists() else []
    fields = dict(line.split("=", 1) for line in lines if "=" in line)
    return fields.get("VERSION_CODENAME", "stable").strip('"')


def _packages() -> list[str]:
    return (IMAGE / "base-packages.txt").read_text().split()


def _arguments() -> list[str]:
    """Return the options of mmdebstrap.

    Expired package lists are accepted, because many machines use a snapshot.
    """
    return [
        "--quiet",
        "--variant=minbase",
        f"--include={','.join(_packages())}",
        '--aptopt=APT::Install-Recommends "false"',
        '--aptopt=Acquire::Check-Valid-Until "false"',
        "--dpkgopt=path-exclude=/usr/share/man/*",
        "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*",
    ]
