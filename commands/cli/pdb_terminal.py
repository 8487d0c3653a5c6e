"""Connect the user's terminal to the pdb that ``replay --debug`` has opened inside a node."""

from __future__ import annotations

import importlib
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

import click

from reprise.harness.errors import UserMistake

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.simulator.simulator import PdbConnection


def talk_to_pdb(pdb: PdbConnection) -> None:
    """Return when pdb or the input ends, and at Ctrl-C. Raises UserMistake if it cannot start."""
    with suppress(ImportError):
        importlib.import_module("readline")  # with it, `input` has editing and a history
    begun_line = ""
    try:
        for kind, text in pdb.texts():
            if kind == "prints":
                lines, end, begun_line = (begun_line + text).rpartition("\n")
                click.echo(lines + end, nl=False)
            elif kind == "asks":
                pdb.send(_line(begun_line))
                begun_line = ""
            elif kind == "fails":
                raise UserMistake(
                    f"--debug: pdb cannot start at this moment, because {text}; "
                    "give another --until, or --no-pdb for gdb and py-spy"
                )
            elif text:
                click.echo(f"{begun_line}{text}; to see more, replay with a later --until")
    except (KeyboardInterrupt, EOFError):
        click.echo()


def _line(prompt: str) -> str:
    if sys.stdin is None:  # it is closed
        raise EOFError
    return input(prompt)
