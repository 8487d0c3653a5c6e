"""Starts a *guard*: a second process that undoes the changes which this process has made to the
machine, if this one is killed.

A harness or an agent normally undoes its changes itself. If it is killed, its packet filters would
stay and might cut the host off, and so would its containers. The guard waits for the end of a pipe
whose other end only that process has, so the kernel reports its end. Its program is
`cluster.worlds.guard_process`.
"""

from __future__ import annotations

import os
import subprocess
import sys
from functools import cache

from reprise.cluster.python_path import module_path

_END_S = 5.0
CONTAINERS = "containers"
"""The argument that lets the guard remove containers too."""


class Guard:
    """The guard of this process."""

    def __init__(self, *, containers: bool = False) -> None:
        """With `containers` it also removes those, and their networks."""
        options = [CONTAINERS] if containers else []
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "reprise.cluster.worlds.guard_process", *options],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            env={**os.environ, "PYTHONPATH": module_path()},
        )

    def dismiss(self) -> None:
        """End the guard, after all changes were undone. A second call does nothing."""
        self._process.kill()
        self._process.wait(_END_S)
        assert self._process.stdin is not None
        self._process.stdin.close()


@cache  # keeps the pipe open
def guard_until_exit(*, containers: bool) -> Guard:
    """Start a guard that is never dismissed, for a cleanup that this process could not finish."""
    return Guard(containers=containers)
