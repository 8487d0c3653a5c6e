"""Create worlds of real processes, and check first what each needs of this machine or of its hosts.

`PLACES` has one row for each world; add a row for a new one. What is missing is reported before a
run begins, with its remedy; `reprise doctor` reports the same.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from cluster.worlds.docker.daemon import connect, require_daemon_here, require_host
from cluster.worlds.docker.image import node_image
from cluster.worlds.docker.world import DockerOptions, DockerWorld
from cluster.worlds.errors import WorldFailed, WorldMissing
from cluster.worlds.local.world import LocalOptions, LocalWorld
from cluster.worlds.platforms import require_linux
from cluster.worlds.process.world import ProcessWorld
from cluster.worlds.ssh.addresses import SshAccess
from cluster.worlds.ssh.agent_pool import examine, link_fault_obstacle
from cluster.worlds.ssh.world import SshOptions, SshWorld
from cluster.worlds.tape import Tape
from commands.campaign.run.cleanup import clean_up_killed_runs
from commands.campaign.run.plan import Plan, make_plan
from commands.campaign.run.ssh_hosts import PORT_MAX, reach_from_environment
from commands.campaign.systems.execution import prepare_system
from harness.errors import RunFailed, UserMistake
from harness.scenario import OWN_SYSTEM, Scenario

__all__ = [
    "PLACES",
    "PORT_MAX",
    "Say",
    "make_world",
    "prepare",
    "prepared_image",
    "reach_from_environment",
]

Say = Callable[[str], None]
"""Called with a line of text when a step takes long."""


class _WorldKind(msgspec.Struct, frozen=True):
    """How to prepare and create one kind of world."""

    nodes_are: str
    """What its nodes are, in the plural."""
    prepare: Callable[[Scenario, SshAccess, Say], object]
    make: Callable[[Plan, Path, SshAccess, dict[str, Any]], ProcessWorld]
    makes_containers: bool = False


def prepare(scenario: Scenario, say: Say, reach: SshAccess | None = None) -> None:
    """Make the world of `scenario` ready: build what it needs, remove what killed runs left, and
    report both to `say`.

    Without `reach` the environment says how to reach the hosts. Raises RunFailed, and UserMistake
    with the remedy.
    """
    world = scenario.world
    kind = PLACES[world]
    reach = reach or reach_from_environment(os.environ)
    try:
        if scenario.system == OWN_SYSTEM:
            kind.prepare(scenario, reach, say)
        else:
            prepare_system(scenario, say, reach)
        for line in clean_up_killed_runs(containers=kind.makes_containers):
            say(line)
    except WorldMissing as missing:
        remedy = f"; try: {missing.remedy}" if missing.remedy else ""
        raise UserMistake(f"the world {world} cannot run here: {missing}{remedy}") from None
    except WorldFailed as failure:
        raise RunFailed(str(failure)) from failure


def make_world(plan: Plan, directory: Path, reach: SshAccess | None = None) -> ProcessWorld:
    """Return a world for `plan` with its files in `directory`; nothing is started. Raises
    WorldFailed.

    `reach` is as for `prepare`.
    """
    scenario = plan.scenario
    compat = scenario.compat if plan.node.encryption else ""
    surroundings: dict[str, Any] = {
        "power_disk": scenario.options.get("disk") == "mounted",
        "wall_clocks": "realtime" in plan.needs,
    }
    if plan.surroundings.kek:
        surroundings["kek"] = plan.surroundings.kek
    if scenario.bug or compat:
        surroundings["parts"] = (
            "cluster.reference.bugs.catalogue",
            "node_parts",
            scenario.bug,
            compat,
        )
    reach = reach or reach_from_environment(os.environ)
    return PLACES[scenario.world].make(plan, directory, reach, surroundings)


def prepared_image(say: Say) -> str:
    """Return the tag of the node image; build the image if it is missing or outdated. Raises
    WorldMissing and WorldFailed.
    """
    require_host()
    client = connect()
    try:
        require_daemon_here(client)
        return node_image(client, os.environ.get("REPRISE_BASE_IMAGE", ""), say)
    finally:
        client.close()


def _local(
    plan: Plan, directory: Path, _reach: SshAccess, surroundings: dict[str, Any]
) -> ProcessWorld:
    options = LocalOptions(**surroundings)
    return LocalWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


def _docker(
    plan: Plan, directory: Path, _reach: SshAccess, surroundings: dict[str, Any]
) -> ProcessWorld:
    options = DockerOptions(
        image=prepared_image(_say_nothing),
        seed=plan.scenario.seed,
        **surroundings,
    )
    return DockerWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


def _ssh(
    plan: Plan, directory: Path, reach: SshAccess, surroundings: dict[str, Any]
) -> ProcessWorld:
    options = SshOptions(reach=reach, seed=plan.scenario.seed, **surroundings)
    return SshWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


_LINK_NEEDS = {
    "cut-clients": ("cut", "clients cannot be cut off"),
    "link-faults": ("link-faults", "links cannot be made bad"),
}
"""What a scenario may need of links -> the hosts' name for it, and the message for hosts without
it.
"""


def _prepare_hosts(scenario: Scenario, reach: SshAccess, say: Say) -> None:
    """Connect to every host, copy the program there, and check that the host supports what the
    scenario needs.
    """
    plan = make_plan(scenario, Tape(scenario.seed))
    nodes = plan.test.nodes
    if not reach.hosts:
        raise UserMistake("the world ssh needs hosts: --hosts user@host:port,... or REPRISE_HOSTS")
    if len(reach.hosts) < len(nodes):
        raise UserMistake(
            f"{len(nodes)} nodes need {len(nodes)} hosts, but --hosts names {len(reach.hosts)}; try: --nodes"
        )
    say(f"reaching {len(nodes)} hosts")
    found = dict(zip(nodes, examine(reach, len(nodes)), strict=True))
    for need, (word, cannot) in _LINK_NEEDS.items():
        why_not, remedy = link_fault_obstacle(found, word)
        if need in plan.needs and why_not:
            raise WorldMissing(f"{cannot}: {why_not}", remedy)
    wanted = {"limits", "realtime"} & plan.needs
    if scenario.options.get("disk") == "mounted":
        wanted |= {"disk"}
    for node, host in found.items():
        for word in sorted(wanted & set(host.missing)):
            reason, remedy = host.missing[word]
            raise WorldMissing(f"on the host of {node}, {reason}", remedy)


def _say_nothing(_line: str) -> None:
    """`prepare` has built the image, and reported that, before."""


PLACES: dict[str, _WorldKind] = {
    "local": _WorldKind("real processes", prepare=lambda *_given: require_linux(), make=_local),
    "docker": _WorldKind(
        "containers",
        prepare=lambda _scenario, _reach, say: prepared_image(say),
        make=_docker,
        makes_containers=True,
    ),
    "ssh": _WorldKind("hosts", prepare=_prepare_hosts, make=_ssh),
}
