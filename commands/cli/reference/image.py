"""``reprise image``: build the Docker image for nodes."""

from __future__ import annotations

import time

import click

from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.help_page import Command


@click.command(name="image", cls=Command, example="image")
@click.option(
    "--base",
    metavar="IMAGE",
    envvar="REPRISE_BASE_IMAGE",
    default="",
    help="Base image with Python (default: the official one; if no registry can be reached, one "
    "made "
    "from Debian packages). [env: REPRISE_BASE_IMAGE]",
)
def command(base: str) -> int:
    """Build the image for nodes, unless it is up to date, and print its name."""
    from reprise.cluster.worlds.hosts.docker.daemon import connect
    from reprise.cluster.worlds.reference.docker.image import node_image

    started_s = time.monotonic()
    built = []

    def say(line: str) -> None:
        built.append(line)
        click.echo(f"reprise: {line}", err=True)

    with world_errors():
        tag = node_image(connect(), base, say)
    took_s = time.monotonic() - started_s
    click.echo(f"{tag} {'built' if built else 'is up to date'} ({took_s:.1f} s)")
    return Exit.VALID
