"""Make the world in which the reference cluster (Reprise's own Raft store) runs in real time: local
processes, Docker containers or hosts over SSH. Also build the Docker image of its nodes.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, Final

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.linux.machine_speed import slowdown
from reprise.cluster.worlds.reference.docker.image import node_image
from reprise.cluster.worlds.reference.docker.world import DockerOptions, DockerWorld
from reprise.cluster.worlds.reference.local.world import LocalOptions, LocalWorld
from reprise.cluster.worlds.reference.processes.world import ProcessWorld
from reprise.cluster.worlds.reference.ssh.world import SshOptions, SshWorld
from reprise.commands.campaign.reference.guarantees import prefers_mounted_disks
from reprise.commands.campaign.reference.plan import Plan
from reprise.commands.campaign.run.real_worlds import (
    Say,
    ignore,
    image_builder,
    reach_from_environment,
)
from reprise.harness.generator import SECOND_NS


def make_world(plan: Plan, directory: Path, reach: SshAccess | None = None) -> ProcessWorld:
    """Return a world for `plan` with its files in `directory`; nothing is started. Raises
    WorldFailed.
    """
    scenario = plan.scenario
    compat = scenario.compat if plan.node.encryption else ""
    options: dict[str, Any] = {
        "power_disk": scenario.options.get("disk") == "mounted",
        "wall_clocks": "realtime" in plan.needs,
        "slowdown": slowdown_in(scenario.world),
    }
    if prefers_mounted_disks(scenario):
        options["try_power_disk"] = True
    if timeout_s := scenario.options.get("ready_timeout_s"):
        options["start_timeout_ns"] = round(timeout_s * SECOND_NS)
    if plan.surroundings.kek:
        options["kek"] = plan.surroundings.kek
    if scenario.bug or compat:
        options["parts"] = (
            "reprise.cluster.reference.bugs.catalogue",
            "node_parts",
            scenario.bug,
            compat,
        )
    reach = reach or reach_from_environment(os.environ)
    return _WORLDS[scenario.world](plan, directory, reach, options)


def slowdown_in(world: str) -> int:
    """Return `ProcessOptions.slowdown`; the speed of other hosts is not known."""
    return slowdown() if world in ("local", "docker") else 1


def prepared_image(say: Say) -> str:
    """Return the tag of the nodes' image; build it if it is missing or outdated. Raises
    WorldMissing and WorldFailed.
    """
    with image_builder() as (client, base):
        return node_image(client, base, say)


def _local(plan: Plan, directory: Path, _reach: SshAccess, given: dict[str, Any]) -> ProcessWorld:
    options = LocalOptions(**given)
    return LocalWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


def _docker(plan: Plan, directory: Path, _reach: SshAccess, given: dict[str, Any]) -> ProcessWorld:
    options = DockerOptions(image=prepared_image(ignore), seed=plan.scenario.seed, **given)
    return DockerWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


def _ssh(plan: Plan, directory: Path, reach: SshAccess, given: dict[str, Any]) -> ProcessWorld:
    options = SshOptions(reach=reach, seed=plan.scenario.seed, **given)
    return SshWorld(plan.test.nodes, directory=directory, config=plan.node, options=options)


_WORLDS: Final = {"local": _local, "docker": _docker, "ssh": _ssh}
