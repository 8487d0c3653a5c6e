"""``reprise export``: write operations, faults and events of a run as Parquet or CSV."""

from __future__ import annotations

from pathlib import Path

import click

from reprise.commands.cli.find_run import find_run_path
from reprise.commands.cli.help_page import Command
from reprise.harness.errors import UserMistake
from reprise.harness.fetching import require


@click.command(name="export", cls=Command, example="export store/latest --to csv")
@click.argument("run", type=click.Path(path_type=Path), default=Path("store/latest"))
@click.option(
    "--to",
    "kind",
    type=click.Choice(["parquet", "csv"]),
    help="Type of the files (default: parquet, or csv without pyarrow).",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Folder for the files (default: RUN/frames).",
)
def command(run: Path, kind: str | None, out: Path | None) -> int:
    """Write the frames of the run in the folder RUN (default: store/latest) and print their paths.

    operations has one row per client operation, faults one per injected fault, events one per trace
    event.
    """
    from reprise.commands.cli.own_files import note_as_own, require_replaceable
    from reprise.harness.store import RunFolder, withheld_rights
    from reprise.reports.results.export import export, files_of
    from reprise.reports.results.run_data import load, needs_analysis

    needs_analysis()
    loaded = load(find_run_path(run))
    try:
        if kind != "csv":
            require("pyarrow", extra="analysis", purpose="Parquet")
    except UserMistake as lacking:
        if kind:
            raise
        click.echo(f"reprise: writing CSV: {lacking}", err=True)
        kind = "csv"
    kind = kind or "parquet"
    if out:
        require_replaceable(files_of(kind, out).values())
    for path in export(loaded, kind, out or loaded.folder / "frames"):
        if out:
            path.chmod(path.stat().st_mode & ~withheld_rights(RunFolder(loaded.folder).history))
            note_as_own(path)
        click.echo(str(path))
    return 0
