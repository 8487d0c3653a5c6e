"""Make the failing run of another system ready to be repeated, for ``replay`` and ``shrink``."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from cluster.worlds.ssh.addresses import SshAccess
    from commands.campaign.systems.repeats import Failure
    from harness.store import RunFolder

__all__ = ["failure_to_repeat"]


def failure_to_repeat(run: RunFolder, reach: SshAccess) -> Failure:
    """Return the failure of `run` after preparing its world; `reach` says how to reach the hosts of ssh.

    Raises UserMistake if there is no failure, or the world cannot run here.
    """
    from commands.campaign.run.world_factory import prepare
    from commands.campaign.systems.repeats import recorded_failure
    from commands.cli.isolation import ensure_isolation
    from commands.cli.options import known_in

    failure = recorded_failure(run, known_in(run), reach)
    if failure.scenario.world == "local":
        ensure_isolation()
    prepare(failure.scenario, lambda line: click.echo(f"reprise: {line}", err=True), reach)
    return failure
