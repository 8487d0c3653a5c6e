"""``reprise shrink``: find the smallest scenario that still fails, and write it as a file, a test
and a page.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from reprise.commands.cli.find_run import StoredPath, cause_option, chosen_run
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import (
    copy_option,
    host_options,
    jobs_option,
    output_options,
    store_option,
)
from reprise.commands.cli.parameter_types import DURATION


@click.command(name="shrink", cls=Command, example="shrink store/latest", common="--budget --cause")
@click.argument("run", type=StoredPath(path_type=Path))
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    help="How long to try (default: 60s, or 5m for a system). Run the command again to continue.",
)
@cause_option
@copy_option
@jobs_option
@store_option
@host_options
@output_options
def command(
    run: Path, budget_s: float | None, jobs: int, json: bool, quiet: bool, **values: Any
) -> int:
    """Reduce the failing run in the folder RUN to a smaller one that fails for the same cause.

    Write scenario.toml, test_shrunk.py and a page to RUN/shrunk. A run in real time is
    shrunk by repeating it, several runs at a time.

    \b
    The exit code says whether shrinking worked, not whether the run is valid:
      0    the smaller run fails reliably
      2    it does not, or the budget was too short to show that (in real time)
      254  there is nothing to shrink, or nothing smaller was found
      255  its replays differ (in simulation)
    """  # noqa: D301 - click needs the backspace itself
    from reprise.commands.campaign.subjects.catalogue import subject_of_run
    from reprise.commands.cli.stored_run import carry_out, job_for
    from reprise.harness.store import open_run

    run, _, values["cause"], _ = chosen_run(run, values["store"], values["cause"])
    job = job_for(open_run(run), values, quiet=quiet)
    subject = subject_of_run(job.run)
    results = job.run.read_results()
    is_default = click.get_current_context().get_parameter_source("jobs") is ParameterSource.DEFAULT
    if is_default and results.system and results.world != "sim":
        jobs = 0  # such runs mostly wait, so the load of the machine decides
    return carry_out(
        job, "shrink", lambda: subject.repeating.shrink(job, budget_s, jobs), json=json, quiet=quiet
    )
