"""``reprise fetch``. The script `reprise` has done the work when this runs."""

import click

from commands.campaign.extras import require
from commands.cli.help_page import Command


@click.command(name="fetch", cls=Command, example="fetch")
def command() -> None:
    """Install every library that some command needs, and the tools of the tests."""
    for library in ("aiormq", "distributed", "numba", "pyarrow"):
        require(library, "all", "work without a network")
    click.echo("nothing is left to fetch")
