"""``reprise control``: run another command in the control container."""

from __future__ import annotations

from pathlib import Path

import click

from reprise.cluster.command_name import IN_CONTROL_CONTAINER
from reprise.commands.cli.help_page import Command
from reprise.harness.errors import UserMistake

_ONLY_OUTSIDE = ("control", "fetch", "test")


@click.command(
    name="control",
    cls=Command,
    example="control run",
    context_settings={"allow_interspersed_args": False},
)
@click.option(
    "--share",
    "shares",
    metavar="FOLDER",
    multiple=True,
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Let the container read and write this folder too; can be repeated.",
)
@click.option(
    "--install",
    "installs",
    metavar="COMMAND",
    multiple=True,
    help="Run this once in the container's image, such as 'apt-get install redis-server'; can be "
    "repeated.",
)
@click.option(
    "--requirements",
    metavar="FILE",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Install the Python libraries of this file in the container's image.",
)
@click.argument("arguments", metavar="COMMAND...", nargs=-1, required=True)
def command(
    shares: tuple[Path, ...],
    installs: tuple[str, ...],
    requirements: Path | None,
    arguments: tuple[str, ...],
) -> int:
    """Run another command in a privileged container, for which you need only Docker.

    The command is root on the machine of Docker's engine. It sees your git repository, or else the
    current folder, and the files that it writes become yours.
    """
    from reprise.commands.campaign.control.launch import run_in_container
    from reprise.commands.campaign.run.world_errors import world_errors

    if IN_CONTROL_CONTAINER:
        raise UserMistake("this is the control container already; leave out the word control")
    if arguments[0] in _ONLY_OUTSIDE:
        raise UserMistake(f"{arguments[0]} does not run in the control container; run it outside")
    root = click.get_current_context().find_root()
    assert isinstance(root.command, click.Group)
    if arguments[0] not in root.command.list_commands(root):
        root.command.get_command(root, arguments[0])  # refuses it before an image is built
    words: list[str] = []
    for folder in shares:
        words += ["--share", str(folder)]
    for install in installs:
        words += ["--install", install]
    if requirements:
        words += ["--requirements", str(requirements)]
    with world_errors():
        return run_in_container(
            arguments,
            options=words,
            shares=shares,
            installs=installs,
            requirements=requirements.read_bytes() if requirements else b"",
            say=lambda line: click.echo(f"reprise: {line}", err=True),
        )
