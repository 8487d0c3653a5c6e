"""``reprise export``: write operations, faults and events of a run as Parquet or CSV."""

from __future__ import annotations

from pathlib import Path

import click

from commands.cli.find_run import find_run_path

__all__ = ["command"]


@click.command(name="export")
@click.argument("run", type=click.Path(path_type=Path), default=Path("store/latest"))
@click.option(
    "--to",
    "kind",
    type=click.Choice(["parquet", "csv"]),
    default="parquet",
    show_default=True,
    help="Type of the files.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Folder for the files (default: RUN/frames).",
)
def command(run: Path, kind: str, out: Path | None) -> int:
    """Write the frames of the run in the folder RUN (default: store/latest) and print their paths.

    operations has one row per client operation, faults one per injected fault, events one per trace
    event.
    """
    from reports.results.export import export
    from reports.results.run_data import load, needs_analysis

    needs_analysis()
    loaded = load(find_run_path(run))
    for path in export(loaded, kind, out or loaded.folder / "frames"):
        click.echo(str(path))
    return 0
