"""The daemon of one *mounted disk*: a FUSE file system that simulates power losses and disk faults
for the program of a node.

``python -m reprise.cluster.worlds.disks.mounted --source DIR --mount DIR --control SOCKET`` prints
``ready`` once the mount works. It exits at the end of standard input, on SIGTERM, or when the disk
is unmounted. Exit code 1: it could not mount; the last line on standard error says why.
"""

from __future__ import annotations

import argparse
import gc
import os
import resource
import sys
from pathlib import Path

from reprise.cluster.worlds.disks.mounted.assertion_file import WithAssertionFile
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.connection import FuseConnection
from reprise.cluster.worlds.disks.mounted.control import Control, end_with_harness
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.messages import MOUNT_REFUSED
from reprise.cluster.worlds.disks.mounted.private_folders import remove_stale
from reprise.cluster.worlds.disks.mounted.recorded_volume import RecordedVolume
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.requests import Requests
from reprise.cluster.worlds.linux.cleanup import start_ticks


def main() -> int:
    """Mount and serve; return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m reprise.cluster.worlds.disks.mounted")
    parser.add_argument("--source", required=True, type=Path, help="folder for the real files")
    parser.add_argument("--mount", required=True, help="mount point")
    parser.add_argument("--control", required=True, help="path of the control socket")
    parser.add_argument(
        "--owner", type=int, nargs=2, metavar=("UID", "GID"), help="owner of the root folder"
    )
    parser.add_argument(
        "--name-rule",
        choices=["ext4", "posix"],
        default="posix",
        help=(
            "which sync makes names durable: each that commits the journal, "
            "or that of their directory"
        ),
    )
    parser.add_argument(
        "--no-zeros", action="store_true", help="never keep a new length without the new bytes"
    )
    arguments = parser.parse_args()
    gc.freeze()  # or each full collection, and the exit, would look through all modules
    harness = os.getppid()
    end_with_harness(Path(arguments.mount).absolute())
    os.umask(0o022)
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    backing = Backing(arguments.source)
    os.umask(0)  # the kernel has applied the caller's own to the mode of each new file
    if arguments.owner:
        os.chown(backing.files, *arguments.owner)
    control = Control(arguments.control)
    volume = RecordedVolume(
        backing,
        LedgerRecorder(),
        Device(),
        any_sync_stores_names=arguments.name_rule == "ext4",
        zeros=not arguments.no_zeros,
    )
    operations = WithAssertionFile(volume, arguments.source)
    label = f"reprise-power:{os.getpid()}:{start_ticks(os.getpid())}"
    try:
        connection = FuseConnection(Path(arguments.mount), label)
    except OSError as error:
        sys.stderr.write(f"{MOUNT_REFUSED}: {error.strerror}\n")
        return 1
    requests = Requests(operations, connection, lambda: control.begin(operations))
    try:
        connection.serve(requests.handle, operations.changes)
    finally:
        operations.ended.set()
        volume.end_recording()
        if os.getppid() != harness:
            remove_stale()
    return 0


if __name__ == "__main__":
    sys.exit(main())
