"""Make this process and the worlds of scenarios ready for real nodes."""

from __future__ import annotations

from cluster.worlds.ssh.addresses import SshAccess
from commands.campaign.run.world_errors import world_errors
from commands.cli.output import print_notice
from harness.scenario import Scenario


def prepare_worlds(*scenarios: Scenario, reach: SshAccess | None = None) -> None:
    """Make the worlds of `scenarios` ready; see `ensure_isolation` and
    `commands.campaign.run.jobs.prepare`.
    """
    from commands.campaign.run.jobs import prepare
    from commands.campaign.subjects.catalogue import subject_of

    if any(subject_of(one.system).needs_namespaces(one.world) for one in scenarios):
        ensure_isolation()
    for scenario in scenarios:
        prepare(scenario, print_notice, reach)


def ensure_isolation() -> None:
    """Return if this process can isolate nodes; without root, start it again in a user namespace.

    Call it before anything is done. Raises UserMistake with what to install or to allow.
    """
    from cluster.worlds.isolated.unprivileged import enter_user_namespace

    with world_errors("--system cannot run here: "):
        enter_user_namespace()
