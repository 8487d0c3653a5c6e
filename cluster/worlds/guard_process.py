"""The *guard*: a small process that cleans up after a Reprise process that was killed.

It waits for the end of its input, which comes when its parent ends, and then undoes what killed
runs have left on this machine. `cluster.worlds.linux.guard.Guard` starts it.
"""

import sys
import time
from contextlib import closing

from reprise.cluster.worlds.disks.mounted.mount_table import unmount_stale
from reprise.cluster.worlds.disks.mounted.private_folders import remove_stale
from reprise.cluster.worlds.linux.cleanup import end_leftovers, runtime_directory
from reprise.cluster.worlds.linux.guard import CONTAINERS
from reprise.cluster.worlds.linux.repair_journal import changes_directory, repair

_SETTLE_S = 0.2
"""Time for the kernel to end the children of the process."""


def main() -> None:
    """Wait for the end of the process, and undo its changes."""
    sys.stdin.buffer.read()
    time.sleep(_SETTLE_S)
    end_leftovers(runtime_directory())
    unmount_stale()
    repair(changes_directory())
    remove_stale()
    if CONTAINERS in sys.argv:
        _remove_containers()  # last: it fails where the daemon cannot be reached


def _remove_containers() -> None:
    from reprise.cluster.worlds.hosts.docker.cleanup import remove_leftovers  # noqa: PLC0415 - an extra
    from reprise.cluster.worlds.hosts.docker.daemon import connect  # noqa: PLC0415

    with closing(connect()) as client:
        remove_leftovers(client)


if __name__ == "__main__":
    main()
