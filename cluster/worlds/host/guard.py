"""The guard of a process: it undoes the changes that the process made to this machine if it is
killed.

A harness or an agent normally undoes its changes itself. If it is killed, its packet filters would
stay and might cut the host off, and so would its containers. The guard waits for the end of a pipe
whose other end only that process has, so the kernel reports its end. Start it with ``python -m
cluster.worlds.host.guard``, and with the argument ``containers`` if there are some.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from contextlib import closing
from functools import cache

from cluster.worlds.host.power_disk.power_disk import remove_stale, unmount_stale
from cluster.worlds.host.programs import module_path
from cluster.worlds.host.repair_journal import changes_directory, repair
from cluster.worlds.local.cleanup import end_leftovers, runtime_directory

_SETTLE_S = 0.2
"""Time for the kernel to end the children of the process."""
_END_S = 5.0
_CONTAINERS = "containers"


class Guard:
    """The guard of this process."""

    def __init__(self, *, containers: bool = False) -> None:
        """With `containers` it also removes those, and their networks."""
        options = [_CONTAINERS] if containers else []
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "cluster.worlds.host.guard", *options],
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


def main() -> None:
    """Wait for the end of the process, and undo its changes."""
    sys.stdin.buffer.read()
    time.sleep(_SETTLE_S)
    end_leftovers(runtime_directory())
    repair(changes_directory())
    unmount_stale()
    remove_stale()
    if _CONTAINERS in sys.argv:
        _remove_containers()  # last: it fails where the daemon cannot be reached


def _remove_containers() -> None:
    from cluster.worlds.docker.cleanup import remove_leftovers  # noqa: PLC0415 - an extra
    from cluster.worlds.docker.daemon import connect  # noqa: PLC0415

    with closing(connect()) as client:
        remove_leftovers(client)


if __name__ == "__main__":
    main()
