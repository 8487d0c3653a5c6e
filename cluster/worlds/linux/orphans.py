"""Finds the processes that a program leaves behind, whatever session or group they have made."""

from __future__ import annotations

import ctypes
import os
import signal
import time
from contextlib import suppress
from pathlib import Path

_PR_SET_CHILD_SUBREAPER = 36
_GRACE_S = 10.0
"""Time for processes that clean up after their parent."""
_POLL_S = 0.05


def adopt_orphans(*, adopts: bool = True) -> None:
    """Become the parent of each process below this one whose own parent ends (Linux)."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, int(adopts), 0, 0, 0)


def wait_for(pid: int) -> int:
    """Wait for the child `pid` and return its status; reap orphans on the way."""
    while True:
        ended, status = os.waitpid(-1, 0)
        if ended == pid:
            return status


def reap_orphans() -> None:
    """Wait a moment for all children to end by themselves."""
    end_s = time.monotonic() + _GRACE_S
    with suppress(ChildProcessError):
        while time.monotonic() < end_s:
            if os.waitpid(-1, os.WNOHANG) == (0, 0):
                time.sleep(_POLL_S)


def kill_children() -> dict[int, str]:
    """Kill and reap all children; return the command of each that was running."""
    killed: dict[int, str] = {}
    with suppress(ChildProcessError, PermissionError):  # none is left, or it is another user's
        # The children of a killed process become ours: repeat until there are none.
        while True:
            if os.waitpid(-1, os.WNOHANG) == (0, 0):
                for pid, command in children(ended=True):
                    os.kill(pid, signal.SIGKILL)
                    killed |= {pid: command} if command else {}
                os.waitpid(-1, 0)
    return killed


def children(*, ended: bool = False, of: int = 0) -> list[tuple[int, str]]:
    """Return the children `of` a process, by default this one, each with its command. Those that
    seem to have `ended` may still have threads.
    """
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            state, parent = (folder / "stat").read_bytes().rpartition(b")")[2].split()[:2]
            if int(parent) == (of or os.getpid()) and (ended or state != b"Z"):
                command_line = (folder / "cmdline").read_bytes().replace(b"\0", b" ")
                found.append(
                    (int(folder.name), command_line.decode(errors="replace").strip()[:200])
                )
    return found
