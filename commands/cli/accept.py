"""``reprise accept``: let a bug of the nightly runs no longer fail them."""

from __future__ import annotations

from pathlib import Path

import click

from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import store_option


@click.command(name="accept", cls=Command, example="accept shy-eagle --ticket DB-412")
@click.argument("name")
@click.option("--ticket", metavar="TEXT", default="", help="Shown on the card of the bug.")
@click.option(
    "--plan",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="The file of the plan (default: that of the last night).",
)
@store_option
def command(name: str, ticket: str, plan: Path | None, store: Path) -> int:
    """Accept the bug NAME: add all its symptoms to the plan's file of accepted causes.

    The next night calls it accepted, and does not fail for it.
    """
    from reprise.commands.campaign.named_bugs.accepting import accept_bug
    from reprise.commands.campaign.named_bugs.lookup import bug_named, store_of_bug
    from reprise.commands.cli.fitting import from_here
    from reprise.harness.history.shown import printable

    store = store_of_bug(store, name)
    for file, lines in accept_bug(bug_named(store, name), store, plan, ticket).items():
        heading = f"added to {file}:" if lines else f"{file} has accepted {name} already"
        click.echo(printable("\n  ".join([from_here(heading), *lines])))
    return 0
