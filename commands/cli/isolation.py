"""Before a command runs real nodes: get the right to create Linux namespaces, which may start the
command again in a user namespace, and prepare the world of each scenario, for example by building
its Docker image.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.commands.campaign.run.isolation import ensure_isolation
from reprise.commands.cli.client_watch import watch_client
from reprise.commands.cli.output import print_notice
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

if TYPE_CHECKING:
    from reprise.commands.campaign.subjects.interface import Subject


def prepare_worlds(
    *scenarios: Scenario, reach: SshAccess | None = None, subject: Subject | None = None
) -> None:
    """Make the worlds of `scenarios` ready; see `ensure_isolation` and
    `commands.campaign.subjects.single_run.prepare`.
    """
    from reprise.commands.campaign.project.systems import is_python_file
    from reprise.commands.campaign.subjects.single_run import isolate, prepare

    for scenario in scenarios:
        isolate(scenario)
    for scenario in scenarios:
        if not scenario.simulated and is_python_file(scenario.system):
            watch_client(scenario.system)
    for scenario in scenarios:
        prepare(scenario, print_notice, reach, subject=subject)


def seek_mounted_disks(scenarios: Sequence[Scenario]) -> None:
    """Start this command again in a user namespace, if only there the main job can mount disks."""
    from reprise.cluster.worlds.hosts.namespaces.unprivileged import mounts_only_in_namespace
    from reprise.commands.campaign.subjects.catalogue import subject_of

    # From a user namespace, neither containers nor other hosts can be reached.
    stays_here = {scenario.world for scenario in scenarios} <= {"sim", "local"}
    wanted = (subject_of(scenario.system).prefers_mounted_disks(scenario) for scenario in scenarios)
    if stays_here and any(wanted) and mounts_only_in_namespace():
        ensure_isolation()


def prepare_first_start(scheduler: str, scenario: Scenario) -> None:
    """`prepare_worlds` for the start that tells a search which workloads a client supports."""
    from reprise.commands.campaign.search.dask_pool import LOCAL
    from reprise.commands.campaign.subjects.catalogue import subject_of

    isolates = subject_of(scenario.system).needs_namespaces(scenario.world)
    if scheduler not in ("", LOCAL) and isolates and os.geteuid() != 0:
        # From a user namespace no scheduler can be reached.
        raise UserMistake(
            "without root, a search on the workers of a scheduler cannot start the system here to "
            f"see what its client supports; name a workload, or try: {CONTROL_INSTEAD}"
        )
    prepare_worlds(scenario)
