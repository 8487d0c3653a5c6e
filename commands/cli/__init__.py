"""The command line. `main` runs one command; each command has a module of its own.

`error_handling` holds the table of commands and turns exceptions into one line on standard error
and an exit code. A command module imports what it needs inside its function, so that ``--help`` is
fast; `tests/unit/cli` lists modules that must not be imported.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from reprise.commands.cli.error_handling import run_command

__all__ = ["main"]


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line and return its exit code. `arguments` are those of the process by
    default.
    """
    return run_command(list(sys.argv[1:] if arguments is None else arguments))
