"""Keep ``replay --debug`` waiting, until Enter or Ctrl-C, while the user looks at the stopped node
with a debugger.
"""

from __future__ import annotations

import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import click


def wait_for_user() -> None:
    """Return at Enter, at the end of the input, and at Ctrl-C or a signal that acts like it."""
    with suppress(KeyboardInterrupt):
        if _has_input():
            click.echo("Press Enter or Ctrl-C to end it.", err=True)
            with suppress(OSError):  # the terminal is gone
                os.read(sys.stdin.fileno(), 4096)
            return
        # As in the background of a script: to end at once would leave nothing to look at.
        click.echo(f"There is no input; end it with Ctrl-C or: kill {os.getpid()}", err=True)
        while True:
            signal.pause()


def _has_input() -> bool:
    try:
        return not os.path.samestat(os.fstat(sys.stdin.fileno()), Path(os.devnull).stat())
    except (AttributeError, OSError, ValueError):  # it is closed, or no file
        return False
