"""``reprise serve``: browse a store in a web browser on this machine."""

from __future__ import annotations

from pathlib import Path

import click

from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import store_option
from reprise.harness.errors import UserMistake

HOST = "127.0.0.1"


@click.command(name="serve", cls=Command, example="serve", may_be_silent=True)
@store_option
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=8080,
    show_default=True,
    help="Port on 127.0.0.1; 0 takes a free one.",
)
def command(store: Path, port: int) -> int:
    """Show the runs, checks and nightly runs of the store at http://127.0.0.1:PORT, until Ctrl-C.

    Nothing is changed, and other machines and users are refused.
    """
    from reprise.harness.fetching import require

    require("flask", extra="analysis", purpose="serve")
    if not store.is_dir():
        raise UserMistake(f"{store}: there is no such store")
    from reprise.reports.site.server import make_server

    with make_server(store.absolute(), HOST, port) as server:
        click.echo(f"serving {store} at http://{HOST}:{server.port} (Ctrl-C to stop)")
        try:
            server.serve_forever()
        except KeyboardInterrupt:
            click.echo("stopped")
    return 0
