"""Run a program to its end, and end every process that it leaves behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from types import FrameType

import click

from reprise.cluster.worlds.linux.orphans import (
    adopt_orphans,
    kill_children,
    reap_orphans,
    wait_for,
)
from reprise.commands.cli.exit_codes import Exit


def run_to_end(command: Sequence[str], folder: Path) -> int:
    """Run `command` in `folder` and return its exit code, or 130 after a signal.

    Without a terminal the program gets a session of its own, in which no signal is ignored: in the
    background of a shell, or under nohup, its children could not be interrupted otherwise. Signals
    that this process ignored stay without effect on the program itself.
    """
    if sys.platform == "linux":
        adopt_orphans()
    apart = not sys.stdin.isatty()
    interrupted = False
    process: subprocess.Popen[bytes] | None = None

    def interrupt(number: int, _frame: FrameType | None) -> None:
        nonlocal interrupted
        interrupted = True
        # Ctrl-C reaches the program too if it has our terminal.
        if process is not None and (apart or number != signal.SIGINT):
            process.send_signal(signal.SIGINT)

    for number in (signal.SIGINT, signal.SIGHUP, signal.SIGTERM):
        # A handler that does nothing: unlike SIG_IGN, children do not inherit it.
        ignored = signal.getsignal(number) is signal.SIG_IGN
        signal.signal(number, (lambda *_: None) if ignored else interrupt)
    process = subprocess.Popen(command, cwd=folder, start_new_session=apart)
    status = wait_for(process.pid)
    process.returncode = os.waitstatus_to_exitcode(status)
    _end_leftovers()
    return Exit.INTERRUPTED if interrupted else process.returncode


def _end_leftovers() -> None:
    """Wait a moment for orphans to end, then kill the others and name them."""
    reap_orphans()
    for pid, command in kill_children().items():
        click.echo(f"reprise: killed what the tests left: {pid} {command}", err=True)
