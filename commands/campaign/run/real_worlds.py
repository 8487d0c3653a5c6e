"""The worlds in which nodes run in real time (local processes, Docker, SSH): what each needs of
this machine or of its hosts, and how its hosts and images are made before a run.

`REAL_WORLDS` has one row for each world; add a row for a new one. What is missing is reported
before a run begins, with its remedy; `reprise doctor` reports the same.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import all_nodes
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.docker.daemon import connect, require_daemon_here, require_host
from reprise.cluster.worlds.hosts.docker.resumed_hosts import ResumedContainerHosts
from reprise.cluster.worlds.hosts.docker.system_hosts import ContainerHosts
from reprise.cluster.worlds.hosts.docker.system_image import ImageSource, system_image
from reprise.cluster.worlds.hosts.namespaces.hosts import IsolatedHosts
from reprise.cluster.worlds.hosts.namespaces.unprivileged import require_isolation
from reprise.cluster.worlds.hosts.ssh.abilities import CHECKS
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.hosts.ssh.agent_pool import examine, link_fault_obstacle
from reprise.cluster.worlds.hosts.ssh.system_hosts import RemoteHosts
from reprise.cluster.worlds.platforms import require_linux
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.commands.campaign.run.cleanup import clean_up_killed_runs
from reprise.commands.campaign.run.images import files_of, image_sources
from reprise.commands.campaign.run.shared_plan import node_names
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

if TYPE_CHECKING:
    from docker import DockerClient

PORT_MAX = 65535

Say = Callable[[str], None]
"""Called with a line of text when a step takes long."""


def ignore(*_given: object) -> None:
    """Do nothing: the callback of those who want no report."""


class WorldNeeds(msgspec.Struct, frozen=True, kw_only=True):
    """What a run needs of its world."""

    nodes: int
    image: Callable[[Say], object]
    """Builds the images of its containers."""
    links: list[tuple[str, str]]
    """What hosts must do to links (`link_fault_obstacle`), each with the start of its error
    message.
    """
    abilities: frozenset[str]
    """What else hosts must have (`cluster.worlds.hosts.ssh.abilities`)."""
    root: bool = False


class RealWorldKind(msgspec.Struct, frozen=True):
    """One kind of world. Its functions raise WorldMissing and WorldFailed."""

    nodes_are: str
    """What its nodes are, in the plural."""
    prepare: Callable[[WorldNeeds, SshAccess, Say], object]
    make_hosts: Callable[[Scenario, System, Path, SshAccess, Mapping[str, Any]], SystemHosts]
    """Makes hosts that run any program."""
    makes_containers: bool = False


def prepare_real_world(
    world: str, needs: WorldNeeds, say: Say, reach: SshAccess | None = None
) -> None:
    """Make `world` ready: build what it needs, remove what killed runs left, and report both to
    `say`.

    Without `reach` the environment says how to reach the hosts. Raises RunFailed, and UserMistake
    with the remedy.
    """
    real_world = REAL_WORLDS[world]
    with world_errors(f"the world {world} cannot run here: "):
        real_world.prepare(needs, reach or reach_from_environment(os.environ), say)
        for line in clean_up_killed_runs(containers=real_world.makes_containers):
            say(line)


def make_hosts(
    scenario: Scenario, system: System, directory: Path, reach: SshAccess | None, **options: Any
) -> SystemHosts:
    """Return hosts for the nodes of `system`, with their files in `directory`; nothing
    is started.
    """
    reach = reach or reach_from_environment(os.environ)
    return REAL_WORLDS[scenario.world].make_hosts(scenario, system, directory, reach, options)


_images: dict[ImageSource, str] = {}
"""The images of systems that this process has built."""
_image_ids: dict[ImageSource, str] = {}


def prepared_image_ids() -> dict[ImageSource, str]:
    """Return the ids of these images. A tag stays the same when its image changes."""
    return dict(_image_ids)


@contextmanager
def image_builder() -> Iterator[tuple[DockerClient, str]]:
    """Yield a client of this machine's Docker daemon, and the base image if the user names one."""
    require_host()
    with closing(connect()) as client:
        require_daemon_here(client)
        yield client, os.environ.get("REPRISE_BASE_IMAGE", "")


def _prepared_image(say: Say, source: ImageSource) -> str:
    with image_builder() as (client, base):
        _images[source] = system_image(client, source, base, say)
        _image_ids[source] = str(client.images.get(_images[source]).id)
        return _images[source]


def prepare_images(scenario: Scenario, system: System, say: Say) -> None:
    """Build the images of `system` that are missing or outdated. Raises WorldMissing and
    WorldFailed.
    """
    for source in dict.fromkeys(image_sources(scenario, system).values()):
        _prepared_image(say, source)


def reach_from_environment(environment: Mapping[str, str]) -> SshAccess:
    """Return how to reach the hosts according to environment variables. Raises UserMistake.

    The variables are REPRISE_HOSTS, REPRISE_SSH_KEY, REPRISE_KNOWN_HOSTS and REPRISE_NODE_PORT.
    """
    port = environment.get("REPRISE_NODE_PORT", "0")
    if not port.isdecimal() or int(port) > PORT_MAX:
        raise UserMistake(f"REPRISE_NODE_PORT: {port!r} is not a port")
    return SshAccess(
        hosts=tuple(filter(None, environment.get("REPRISE_HOSTS", "").split(","))),
        key=environment.get("REPRISE_SSH_KEY", ""),
        known_hosts=environment.get("REPRISE_KNOWN_HOSTS", ""),
        node_port=int(port),
    )


def _namespaces(
    scenario: Scenario,
    system: System,
    directory: Path,
    _reach: SshAccess,
    given: Mapping[str, Any],
) -> SystemHosts:
    nodes = all_nodes(system, scenario.nodes)
    return IsolatedHosts(nodes, directory, containers=containers_of(system), **given)


def _containers(
    scenario: Scenario, system: System, directory: Path, _reach: SshAccess, given: Mapping[str, Any]
) -> SystemHosts:
    images = {
        service: _images.get(source) or _prepared_image(ignore, source)
        for service, source in image_sources(scenario, system).items()
    }
    kind = ResumedContainerHosts if "home" in given else ContainerHosts
    return kind(
        all_nodes(system, scenario.nodes),
        directory,
        image=images.pop(OWN),
        service_images=images,
        containers=containers_of(system),
        files=files_of(scenario, system),
        **given,
    )


def _remote_hosts(
    scenario: Scenario, system: System, directory: Path, reach: SshAccess, given: Mapping[str, Any]
) -> SystemHosts:
    return RemoteHosts(
        [*node_names(scenario.nodes)],
        directory,
        reach=reach,
        port=system.port,
        install=system.install,
        files=files_of(scenario, system),
        **given,
    )


def _prepare_local(needs: WorldNeeds, _reach: SshAccess, _say: Say) -> None:
    require_linux()
    if needs.root:
        require_isolation()
    _require_abilities(needs)


def _prepare_docker(needs: WorldNeeds, _reach: SshAccess, say: Say) -> None:
    require_host()
    _require_abilities(needs)
    needs.image(say)


def _require_abilities(needs: WorldNeeds) -> None:
    """Raise WorldMissing unless this machine has what the disks and clocks of the run need."""
    for ability in sorted(needs.abilities & {"disk", "realtime"}):
        CHECKS[ability]()


def _check_hosts(needs: WorldNeeds, reach: SshAccess, say: Say) -> None:
    """Connect to every host, copy the program there, and check that the host has what the run
    needs.
    """
    count = needs.nodes
    if not reach.hosts:
        raise UserMistake("the world ssh needs hosts: --hosts user@host:port,... or REPRISE_HOSTS")
    if len(reach.hosts) < count:
        raise UserMistake(
            f"{count} nodes need {count} hosts, but --hosts names {len(reach.hosts)}; try: --nodes"
        )
    say(f"reaching {count} hosts")
    found = dict(zip(node_names(count), examine(reach, count, as_root=needs.root), strict=True))
    for word, prefix in needs.links:
        reason, remedy = link_fault_obstacle(found, word)
        if reason:
            raise WorldMissing(f"{prefix}{reason}", remedy)
    for node, host in found.items():
        for word in sorted(needs.abilities.intersection(host.missing)):
            reason, remedy = host.missing[word]
            raise WorldMissing(f"on the host of {node}, {reason}", remedy)


REAL_WORLDS: dict[str, RealWorldKind] = {
    "local": RealWorldKind("real processes", _prepare_local, _namespaces),
    "docker": RealWorldKind("containers", _prepare_docker, _containers, makes_containers=True),
    "ssh": RealWorldKind("hosts", _check_hosts, _remote_hosts),
}
