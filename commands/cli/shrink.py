"""``reprise shrink``: find the smallest scenario that still fails, and write it as a file, a test
and a page.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from cluster.command_name import CALLED
from commands.cli.find_run import StoredPath
from commands.cli.options import host_options, output_options, store_option
from commands.cli.parameter_types import DURATION

if TYPE_CHECKING:
    from harness.store import RunFolder

__all__ = ["command"]

USUAL_BUDGET_S = 60.0
SYSTEM_BUDGET_S = 300.0
"""Runs of other systems take seconds each."""


@click.command(name="shrink")
@click.argument("run", type=StoredPath(path_type=Path))
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    help="How long to try (default: 60s, or 5m for other systems). Run the command again to continue.",
)
@click.option(
    "--jobs",
    type=click.IntRange(1, 256),
    default=os.cpu_count() or 1,
    metavar="N",
    help="Worker processes (default: one per core).",
)
@store_option
@host_options
@output_options
def command(
    run: Path, budget_s: float | None, jobs: int, json: bool, quiet: bool, **values: Any
) -> int:
    """Reduce the failing run in the folder RUN to a smaller one that fails for the same cause.

    Write scenario.toml, test_shrunk.py and shrink.html to RUN/shrunk. Exit with 255 if replays of
    the result differ.

    The run of another system (run --system) is shrunk by repeating it, one run at a time. Exit with
    2 if the result does not fail reliably.
    """
    from commands.campaign.shrink.job import shrink
    from commands.campaign.shrink.result_folder import ShrunkFolder
    from commands.campaign.systems.repeats import tested_system
    from commands.cli.exit_codes import Exit
    from commands.cli.options import known_in
    from commands.cli.output import print_json
    from commands.cli.progress import progress
    from harness.store import open_run
    from reports.loading import write_report
    from reports.shrink_page import write_shrink_page

    folder = open_run(run)
    if tested_system(folder):
        budget_s = budget_s or SYSTEM_BUDGET_S
        return _shrink_system(folder, budget_s, json=json, quiet=quiet, values=values)
    with progress("shrinking", 0, quiet=quiet) as bar:
        summary = shrink(
            folder,
            known_in(folder),
            budget_s=budget_s or USUAL_BUDGET_S,
            jobs=jobs,
            progress=bar.at,
        )
    shrunk = ShrunkFolder(folder)
    write_report(shrunk.run)
    write_shrink_page(shrunk)
    if summary["passing"]:
        write_report(open_run(Path(summary["passing"])))
    if not (json and quiet):
        click.echo(_describe(summary))
    if json:
        print_json(summary)
    if summary["interrupted"]:
        return Exit.INTERRUPTED
    return Exit.VALID if summary["identical"] == summary["replays"] else Exit.INTERNAL


def _shrink_system(
    folder: RunFolder, budget_s: float, *, json: bool, quiet: bool, values: Mapping[str, Any]
) -> int:
    from commands.campaign.systems.shrink import shrink_system
    from commands.cli.exit_codes import Exit
    from commands.cli.options import known, reach_from
    from commands.cli.output import print_json
    from commands.cli.progress import progress
    from commands.cli.repeated_failure import failure_to_repeat
    from harness.store import open_run
    from reports.loading import write_report

    failure = failure_to_repeat(folder, reach_from(values))
    with progress("shrinking", 0, quiet=quiet) as bar:
        summary = shrink_system(failure, known(), budget_s=budget_s, progress=bar.at)
    write_report(open_run(Path(summary["scenario"]).parent))
    if not (json and quiet):
        click.echo(_describe_system(summary))
    if json:
        print_json(summary)
    return Exit.VALID if summary["proved"] else Exit.UNKNOWN


def _describe_system(summary: Mapping[str, Any]) -> str:
    before = summary["before"]
    sizes = ", ".join(
        f"{name} {value:g} (of {before[name]:g})" for name, value in summary["after"].items()
    )
    if summary["complete"]:
        end = "nothing more can be left out"
    elif summary["proved"]:
        end = "budget used up; run the command again to continue"
    else:
        end = "nothing smaller than the run fails reliably"
    return "\n".join(
        [
            summary["what"],
            f"  {sizes}; {end}",
            f"  {summary['failed']} of {summary['runs']} runs failed",
            f"  scenario:  {summary['scenario']}",
            f"  report:    {summary['report']}",
            f"  run once:  {CALLED} run --scenario {shlex.quote(summary['scenario'])}",
        ]
    )


def _describe(summary: Mapping[str, Any]) -> str:
    before, cause = summary["before"], summary["cause"]
    after = f", after {cause['code_point']}" if cause["code_point"] else ""
    if summary["complete"]:
        end = "nothing more can be removed"
    elif summary["interrupted"]:
        end = "interrupted; run the command again to continue"
    else:
        end = "budget used up; run the command again to continue"
    sizes = ", ".join(
        f"{name} {summary[name]} (of {before[name]})" for name in ("operations", "faults", "nodes")
    )
    lines = [
        f"{cause['checker']}: {cause['anomaly']}{after}",
        f"  {sizes}; {end}",
        f"  {summary['identical']} of {summary['replays']} replays identical byte for byte",
        f"  scenario: {summary['scenario']}",
        f"  test:     {summary['test']}",
        f"  page:     {summary['page']}",
    ]
    return "\n".join(lines)
