"""`./reprise test` in the background, and the processes that tests leave behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
RUN = """
import signal, sys
from pathlib import Path
from reprise.cluster.worlds.linux import orphans
from reprise.commands.cli import leftover_processes
orphans._GRACE_S = 0.1
sys.exit(leftover_processes.run_to_end([sys.executable, "-c", sys.argv[1]], Path("/")))
"""
LEAVE = """
import signal, subprocess, sys
print(signal.getsignal(signal.SIGINT) is signal.default_int_handler,
      signal.getsignal(signal.SIGHUP) == signal.SIG_DFL)
sleeping = subprocess.Popen(["sleep", "1000"], start_new_session=True, stdout=subprocess.DEVNULL)
print(sleeping.pid, flush=True)
{then}
"""


def start(then: str, **options: object) -> subprocess.Popen[str]:
    """Start a program that leaves a process behind, then runs the code `then`."""
    running: subprocess.Popen[str] = subprocess.Popen(
        [sys.executable, "-c", RUN, LEAVE.format(then=then)],
        env={**os.environ, "PYTHONPATH": f"{ROOT}/src"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        **options,  # type: ignore[call-overload]
    )
    return running


def ignore() -> None:
    """Ignore signals as nohup and a shell do for a job in the background."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)


@pytest.mark.slow
def test_nothing_is_left_and_no_signal_is_ignored() -> None:
    """Under nohup the program still handles signals and keeps its exit code; its orphan in another
    session is killed and reported.
    """
    out, err = start("sys.exit(3)", preexec_fn=ignore).communicate(timeout=60)

    heeds, pid = out.splitlines()
    assert heeds == "True True"
    assert err == f"reprise: killed what the tests left: {pid} sleep 1000\n"
    assert not Path("/proc", pid).exists()


@pytest.mark.slow
def test_a_session_that_is_asked_to_end_leaves_nothing() -> None:
    """SIGTERM interrupts the program, which may clean up; the exit code is that of Ctrl-C."""
    running = start(
        "try:\n print('ready', flush=True)\n signal.pause()\n"
        "except KeyboardInterrupt: print('cleaned up')"
    )
    assert running.stdout is not None
    _, pid, _ = (running.stdout.readline().strip() for _ in range(3))
    running.send_signal(signal.SIGTERM)
    out, _ = running.communicate(timeout=60)

    assert (running.returncode, out) == (130, "cleaned up\n")
    assert not Path("/proc", pid).exists()
