"""``reprise fetch``. The script `reprise` has done the work when this runs."""

import click

from reprise.commands.cli.help_page import Command
from reprise.harness.fetching import require


@click.command(name="fetch", cls=Command, example="fetch")
def command() -> None:
    """Install every library that some command needs, and the tools of the tests."""
    require("distributed", "numba", "pyarrow", extra="all", purpose="work without a network")
    click.echo("nothing is left to fetch")
