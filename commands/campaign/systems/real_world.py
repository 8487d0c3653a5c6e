"""Make the world for a run of a user's system in real time: the hosts, network and disks of its
nodes, as local processes, in containers or over SSH.

The runner of a simulation must not import this: the code for SSH needs a home folder, which a user
without an entry in /etc/passwd lacks there.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.campaign.run.real_worlds import make_hosts
from reprise.commands.campaign.systems.options import name_rule
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.versions import first_versions


def real_world(
    run: ResolvedRun,
    path: Path,
    reach: SshAccess | None = None,
    opened: str = "",
    *,
    make: Callable[..., SystemWorld] = SystemWorld,
    **of_hosts: Any,
) -> SystemWorld:
    """Return the world of `run` in real time. Its nodes list what they open in `opened`.

    `of_hosts` are further arguments of `IsolatedHosts`.
    """
    scenario = run.scenario
    options = {"name_rule": name_rule(scenario), "zeros": scenario.zeros, "seed": scenario.seed}
    if opened:
        options["opened"] = opened
    return make(
        run.system,
        run.nodes,
        hosts=make_hosts(scenario, run.system, path, reach, **options, **of_hosts),
        folder=path,
        name=scenario.world,
        first_versions=first_versions(run.system, scenario),
    )
