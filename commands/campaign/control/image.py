"""Build the Docker image of the *control container*, the privileged container in which ``reprise
control`` runs a command, when it is missing or outdated.

It has the base of the nodes' image, and on that three stages: tools and libraries, what the user
installs, and Reprise. The tag of each is a hash of what went into it, so what changes least is
built once. Failures of Docker raise ValueError.
"""

from __future__ import annotations

import hashlib
import json
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from reprise.cluster.systems.compose.engine import (
    IMAGE_S,
    NO_PULL,
    build_from,
    inspected,
    output_of,
)
from reprise.cluster.systems.compose.image_content import content_hash
from reprise.cluster.worlds.hosts.docker.base import CHANGES, OFFICIAL, bootstrap, bootstrap_tag
from reprise.cluster.worlds.hosts.docker.wheels import IMAGE
from reprise.commands.campaign.control.own_files import library_files, program_files

Say = Callable[[str], None]

_NAME: Final = "reprise-control"
_CLIENT: Final = "docker:28-cli"
_KEPT_MAX: Final = 8
"""So many images of each stage stay."""
_INDEXES: Final = ("PIP_INDEX_URL", "PIP_EXTRA_INDEX_URL", "PIP_TRUSTED_HOST")
_PROXIES: Final = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
_CARRIER: Final = "FTP_PROXY"
"""An image records its build arguments, except those for proxies, and the old builder has no
secrets. So this one brings pip's settings, which may hold credentials, to the user's commands.
"""
_CERTIFICATES: Final = ("PIP_CERT", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE")
_ADD_PROGRAM: Final = """
COPY program /opt/reprise/site/
RUN cd /opt/reprise/site && chmod -R a+rX reprise* && python -m compileall -qq -j 0 reprise*
"""


def control_base(say: Say) -> str:
    """Return the base that the nodes' image would get; pull or make it. Raises WorldFailed too."""
    if wanted := os.environ.get("REPRISE_BASE_IMAGE"):
        if not _obtain(wanted, say):
            raise ValueError(f"REPRISE_BASE_IMAGE: the image {wanted} is missing; build or pull it")
        return wanted
    if known := next(filter(_exists, (OFFICIAL, bootstrap_tag())), None):
        return known
    return OFFICIAL if _obtain(OFFICIAL, say) else bootstrap(_exists, _import, say)


def control_image(base: str, installs: Sequence[str], requirements: bytes, say: Say) -> str:
    """Return the image in which the commands `installs` have run, and pip has installed the lines
    `requirements`.

    Without a registry it gets Debian's Docker client, which may be too old for the user's engine.
    """
    # A base that was made here shows that there is no registry.
    client = _CLIENT if base != bootstrap_tag() and _obtain(_CLIENT, say) else base
    libraries = {**library_files(), "certificates.pem": _certificates()}
    files = {f"libraries/{name}": content for name, content in libraries.items()}
    recipe = (IMAGE / "Dockerfile.control").read_text("utf-8")
    image = _stage("tools", recipe, files, {"BASE_IMAGE": base, "CLIENT_IMAGE": client}, say)
    if installs or requirements:
        recipe = install_recipe(image, installs, has_requirements=bool(requirements))
        image = _stage("installed", recipe, {"requirements.txt": requirements}, {}, say)
    files = {f"program/{name}": content for name, content in program_files().items()}
    return _stage("program", f"FROM {image}{_ADD_PROGRAM}", files, {}, say)


def install_recipe(image: str, installs: Sequence[str], *, has_requirements: bool) -> str:
    """Return a Dockerfile that adds to `image` what the user has asked for."""
    lines = [f"FROM {image}"]
    for install in installs:
        script = f"apt-get update -qq && {install}" if "apt" in install else install
        lines.append(_step(script))
    if has_requirements:
        lines.append("COPY requirements.txt /opt/reprise/")
        lines.append(_step("pip install --quiet --no-cache-dir -r /opt/reprise/requirements.txt"))
    return "\n".join(lines)


def _step(script: str) -> str:
    with_settings = f'eval "${_CARRIER}"; unset {_CARRIER}; {script}'
    return f"RUN {json.dumps(['sh', '-ec', with_settings])}"


def _exports() -> str:
    """Return the commands with which a shell gets the user's settings of pip."""
    names = [name for name in _INDEXES if name in os.environ]
    return "; ".join(f"export {name}={shlex.quote(os.environ[name])}" for name in names)


def _stage(
    stage: str, recipe: str, files: Mapping[str, bytes], bases: Mapping[str, str], say: Say
) -> str:
    """Return the tag of a stage, and build it if it is missing. `bases` are build arguments."""
    context = {**files, "Dockerfile": recipe.encode()}
    digest = hashlib.sha256()
    for base in bases.values():
        digest.update(content_hash(inspected(base) or {}).encode())
    for name, content in sorted(context.items()):
        digest.update(f"{name}\0{len(content)}\0".encode() + content)
    tag = f"{_NAME}:{stage}-{digest.hexdigest()[:12]}"
    if _exists(tag):
        return tag
    say(f"building {tag} (once)")
    arguments = [f"{name}={base}" for name, base in bases.items()]
    arguments += [name for name in (*_INDEXES, *_PROXIES) if name in os.environ]
    variables = {_CARRIER: _exports()} if _CARRIER in recipe else {}
    arguments += variables
    # With --quiet the old builder too prints the output of a failed step as an error.
    options = ["--quiet", *(f"--build-arg={argument}" for argument in arguments)]
    try:
        build_from(context, tag, options, variables)
    except ValueError as error:
        raise ValueError(f"{tag} could not be built: {error}") from None
    _remove_old(stage)
    return tag


def _remove_old(stage: str) -> None:
    listing = ["docker", "images", "--format", "{{.Repository}}:{{.Tag}}", f"{_NAME}:{stage}-*"]
    if old := output_of(listing).split()[_KEPT_MAX:]:
        with suppress(ValueError):  # Docker keeps the image of a container
            output_of(["docker", "rmi", *old])


def _certificates() -> bytes:
    """Return the authorities that the user has told pip to trust, as a company's mirror needs."""
    named = [Path(os.environ.get(name, "")) for name in _CERTIFICATES]
    return next((file.read_bytes() for file in named if file.is_file()), b"")


def _exists(image: str) -> bool:
    return inspected(image) is not None


def _obtain(image: str, say: Say) -> bool:
    """Pull `image` if it is missing and that is allowed; return whether Docker has it."""
    if not _exists(image) and not os.environ.get(NO_PULL):
        say(f"pulling {image}")
        try:
            output_of(["docker", "pull", "--quiet", "--", image], IMAGE_S)
        except ValueError as error:
            say(f"cannot pull it ({error})")
    return _exists(image)


def _import(archive: Path, tag: str) -> None:
    changes = [f"--change={change}" for change in CHANGES]
    with archive.open("rb") as content:  # Docker as a snap cannot see the file
        output_of(["docker", "import", *changes, "-", tag], IMAGE_S, content)
