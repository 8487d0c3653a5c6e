"""``reprise report``: render the HTML report of a run, or the index of a store."""

from __future__ import annotations

from pathlib import Path

import click

from reprise.commands.cli.find_run import chosen_run, find_run_path
from reprise.commands.cli.help_page import Command


@click.command(name="report", cls=Command, example="report store/latest")
@click.argument("path", type=click.Path(path_type=Path), default=Path("store/latest"))
@click.option(
    "--plots",
    is_flag=True,
    help="Also draw latency-raw.png, latency-quantiles.png and rate.png beside the report.",
)
def command(path: Path, *, plots: bool) -> int:
    """Write the HTML report of the run in PATH (default: store/latest) and print its path.

    If PATH is a store, write an index of its runs.
    """
    from reprise.harness.store import Store, open_run
    from reprise.reports.index_page import write_index
    from reprise.reports.loading import write_report

    path = chosen_run(find_run_path(path), Path("store")).whole
    store = Store(path)
    if not (path / "scenario.toml").exists() and store.runs():
        click.echo(write_index(store))
        return 0
    run = open_run(path)
    write_report(run)
    if plots:
        from reprise.reports.results.plots import write_plots
        from reprise.reports.results.run_data import load

        write_plots(load(run.path))
    click.echo(str(run.report))
    return 0
