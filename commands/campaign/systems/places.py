"""Where the nodes of a system run: one row in `PLACES` for each world, with what it needs first."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from cluster.systems.system import System
from cluster.worlds.docker.daemon import connect, require_daemon_here, require_host
from cluster.worlds.docker.system_hosts import ContainerHosts
from cluster.worlds.docker.system_image import ImageSource, system_image
from cluster.worlds.errors import WorldMissing
from cluster.worlds.isolated.hosts import IsolatedHosts
from cluster.worlds.platforms import require_linux
from cluster.worlds.ssh.agent_pool import examine, link_fault_obstacle
from cluster.worlds.ssh.system_hosts import RemoteHosts
from cluster.worlds.system.hosts import SystemHosts
from harness.errors import UserMistake
from harness.scenario import Scenario

if TYPE_CHECKING:
    from cluster.worlds.ssh.addresses import SshAccess

__all__ = ["IMAGE_OPTIONS", "PLACES", "Place", "Run", "Say", "image_source"]

IMAGE_OPTIONS = ("image", "dockerfile")
"""The options that replace the system's attributes of these names."""

Say = Callable[[str], None]
"""Called with a line of text when a step takes long."""


class Run(msgspec.Struct, frozen=True):
    """What a place knows of a run."""

    scenario: Scenario
    system: System
    reach: SshAccess
    needs: frozenset[str] = frozenset()
    """What its faults need of the world."""


class Place(msgspec.Struct, frozen=True):
    """How to prepare a world for a system, and how to make the hosts of its nodes.

    Both raise WorldMissing and WorldFailed.
    """

    prepare: Callable[[Run, Say], object]
    make: Callable[[Run, list[str], Path, Mapping[str, Any]], SystemHosts]
    """Run, names of the nodes, folder of the run, and further options for the hosts."""


_images: dict[ImageSource, str] = {}
"""The images that `prepare` has made in this process."""


def _prepare_image(run: Run, say: Say) -> None:
    require_host()
    source = image_source(run)
    client = connect()
    try:
        require_daemon_here(client)
        base = os.environ.get("REPRISE_BASE_IMAGE", "")
        _images[source] = system_image(client, source, base, say)
    finally:
        client.close()


def image_source(run: Run) -> ImageSource:
    """Return where the image comes from; an option replaces both attributes of the system."""
    given = {name: run.scenario.options.get(name, "") for name in IMAGE_OPTIONS}
    if all(given.values()):
        raise UserMistake("give -o image or -o dockerfile, not both")
    if given["dockerfile"]:
        return ImageSource(dockerfile=str(Path(given["dockerfile"]).absolute()))
    if given["image"]:
        return ImageSource(image=given["image"])
    system, folder = run.system, _folder(run)
    dockerfile = str((folder / system.dockerfile).absolute()) if system.dockerfile else ""
    return ImageSource(image=system.image, dockerfile=dockerfile, install=system.install)


def _folder(run: Run) -> Path:
    """Return the folder of the system's file, which may have files that its command names."""
    given = Path(run.scenario.system)
    file = given if given.is_file() else Path(inspect.getfile(type(run.system)))
    return file.absolute().parent


def _containers(
    run: Run, nodes: list[str], folder: Path, options: Mapping[str, Any]
) -> ContainerHosts:
    source = image_source(run)
    if source not in _images:
        _prepare_image(run, lambda _line: None)
    return ContainerHosts(nodes, folder, image=_images[source], files=_folder(run), **options)


def _check_hosts(run: Run, say: Say) -> None:
    """Connect to every host, copy the program there, and check that it can have the run's faults."""
    nodes, hosts = run.scenario.nodes, run.reach.hosts
    if not hosts:
        raise UserMistake("the world ssh needs hosts: --hosts user@host:port,... or REPRISE_HOSTS")
    if len(hosts) < nodes:
        raise UserMistake(f"{nodes} nodes need {nodes} hosts, but --hosts names {len(hosts)}")
    say(f"reaching {nodes} hosts")
    found = {
        f"n{number}": host for number, host in enumerate(examine(run.reach, nodes, as_root=True), 1)
    }
    for need, word in _HOST_ABILITIES.items():
        if need in run.needs:
            reason, remedy = link_fault_obstacle(found, word)
            if reason:
                raise WorldMissing(reason, remedy)
    for node, host in found.items():
        if "disk" in host.missing:
            reason, remedy = host.missing["disk"]
            raise WorldMissing(f"on the host of {node}, {reason}", remedy)


_HOST_ABILITIES = {
    "cut": "cut",
    "cut-clients": "cut",
    "limits": "limits",
    "link-faults": "link-faults",
}
"""What a fault needs -> what the agent calls it (`cluster.worlds.ssh.abilities`)."""


def _remote(run: Run, nodes: list[str], folder: Path, options: Mapping[str, Any]) -> RemoteHosts:
    system = run.system
    return RemoteHosts(
        nodes,
        folder,
        reach=run.reach,
        port=system.port,
        install=system.install,
        files=_folder(run),
        **options,
    )


PLACES: dict[str, Place] = {
    "local": Place(
        prepare=lambda *_given: require_linux(),
        make=lambda _run, nodes, folder, options: IsolatedHosts(nodes, folder, **options),
    ),
    "docker": Place(prepare=_prepare_image, make=_containers),
    "ssh": Place(prepare=_check_hosts, make=_remote),
}
