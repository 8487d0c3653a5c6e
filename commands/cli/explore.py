"""``reprise explore``: test every case up to a bound, where ``search`` draws at random.

``--run`` checks every crash state of any program, and ``--system`` those of a server. The reference
cluster has the subcommands ``images`` and ``crashes``. All say what they have covered.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import click

from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.help_page import CommandGroup
from reprise.commands.cli.options import (
    key_value_option,
    no_zeros_option,
    output_options,
    store_option,
)
from reprise.commands.cli.parameter_types import DURATION
from reprise.commands.cli.reference.explore import crashes, images
from reprise.harness.errors import UserMistake

PHASES: Final = ("start", "load", "cluster", "rejoin", "life")
OF_A_PROGRAM: Final = (
    *("run", "check", "prepare", "depth", "errors"),
    *("only", "accept", "accept_all", "exempt"),
)
"""The options that only ``--run`` has."""


@click.group(
    name="explore",
    commands=[images, crashes],
    invoke_without_command=True,
    no_args_is_help=True,
    cls=CommandGroup,
    example="explore --run './db load {data}' --check './db verify {data} {output}'",
    common="--run --check --prepare --system --phase --power --budget",
)
@click.option(
    "--run",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="Record this program once. It keeps its files below {data}, and prints a line for each "
    "write that it acknowledges.",
)
@click.option(
    "--check",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="With --run: run this on each crash state in {data}. The file {output} has what --run had "
    "printed until the crash. Any exit code but 0, a signal or a hang is a failure.",
)
@click.option(
    "--prepare",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="With --run: run this first. What it leaves in {data} counts as durable.",
)
@click.option(
    "--depth",
    type=click.IntRange(1, 2),
    metavar="N",
    help="With --run: 2 starts it again on crash states, and crashes that run too.",
)
@click.option(
    "--errors",
    is_flag=True,
    help="With --run: also let each write and sync fail in turn: EIO, ENOSPC or a short write.",
)
@click.option(
    "--only",
    type=click.Choice(["kills"]),
    help="With --run: try no power losses, for a program that promises no more.",
)
@click.option(
    "--accept",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="With --run: the causes in this file are listed, but do not fail.",
)
@click.option("--accept-all", is_flag=True, help="With --accept: write today's causes to its file.")
@click.option(
    "--exempt",
    multiple=True,
    metavar="PATH",
    help="With --run: this file, folder or pattern outside {data} needs no crash test, though "
    "--run writes it and --check reads it; repeatable.",
)
@click.option(
    "--system",
    metavar="NAME|FILE",
    help="Crash a node of this server at every write, fsync and rename, and start it again.",
)
@click.option(
    "--phase",
    type=click.Choice([*PHASES]),
    default="start",
    show_default=True,
    help="With --system: when the node crashes. start: in its first start. load: alone, during "
    "writes. cluster: in a running cluster. rejoin: while it starts again there. life: with all "
    "other nodes, at each kind of moment in a recording of the cluster.",
)
@click.option(
    "--world",
    type=click.Choice(["local", "docker"]),
    help="With --phase life: run the nodes as processes (the default), or in containers.",
)
@click.option("--power", is_flag=True, help="With --system: also drop what was not fsynced.")
@click.option(
    "--at",
    metavar="OPERATION:NUMBER",
    help="With --system: repeat one crash, such as fsync:3, instead of all.",
)
@click.option(
    "--crashes",
    "crashes_max",
    type=click.IntRange(1),
    metavar="N",
    help="With --system: crash at most this often.",
)
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    metavar="TIME",
    help=(
        "Try no further crash after this time, such as 10m. By default 2m with --run, and 5m "
        "in a cluster."
    ),
)
@key_value_option(
    help="Set an option of the system, or names=posix for a disk without the journal of ext4; "
    "repeatable."
)
@no_zeros_option
@store_option
@output_options
@click.pass_context
def command(
    context: click.Context,
    /,
    *,
    system: str | None,
    option: tuple[tuple[str, Any], ...],
    **how: Any,
) -> int:
    """Test every crash state of a program (--run) or of a server (--system).

    The commands images and crashes do that for the reference cluster.
    """
    of_program = {name: how.pop(name) for name in OF_A_PROGRAM}
    given = next((f"--{name.replace('_', '-')}" for name, value in of_program.items() if value), "")
    how["zeros"] = not how.pop("no_zeros")
    world = how.pop("world")
    if world and (how["phase"] != "life" or system is None):
        raise UserMistake("explore: --world needs --system and --phase life")
    if context.invoked_subcommand is not None:
        if not how["zeros"]:
            raise UserMistake(f"explore: write --no-zeros after {context.invoked_subcommand}")
        if system is not None or given:
            raise UserMistake(f"explore: {given or '--system'} and a command exclude each other")
        return Exit.VALID
    if given:
        from reprise.commands.cli.explore_program import explore_program

        of_system = {"system": "--system", "phase": "--phase", "power": "--power", "at": "--at"}
        for name, flag in {**of_system, "crashes_max": "--crashes"}.items():
            if context.get_parameter_source(name) is click.core.ParameterSource.COMMANDLINE:
                raise UserMistake(f"explore: {given} and {flag} exclude each other")
            how.pop(name, None)
        return explore_program(options=dict(option), **of_program, **how)
    if system is None:
        raise UserMistake(
            "explore: name a command (images, crashes), a program with --run and --check, "
            "or a server with --system"
        )
    from reprise.commands.cli.explore_system import explore_one_system, explore_running_cluster

    phase = how.pop("phase")
    if phase == "life":
        from reprise.commands.cli.explore_life import explore_life

        return explore_life(system, dict(option), world=world or "local", **how)
    if phase in ("start", "load"):
        return explore_one_system(system, dict(option), load=phase == "load", **how)
    return explore_running_cluster(system, dict(option), restart=phase == "rejoin", **how)
