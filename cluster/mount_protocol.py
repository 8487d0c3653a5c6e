"""The side channel between a program and the FUSE disk that simulates its power losses
(`cluster.worlds.disks.mounted`). The nodes of the reference cluster use it.

By setting extended attributes, a program marks a crash point or cuts the power. A hidden file lists
its un-synced data.
"""

import msgspec

MARK = "user.reprise.point"
"""Set on the mount point when a crash point is passed: its name, a space, and the entry in hand."""
POWER_OFF = "user.reprise.power"
"""Set on the mount point to cut the power; the value is the reason.

All operations on the mount fail until the harness turns the power on.
"""
NO_DATA = "user.reprise.no_data"
"""Set on a new file whose name counts as durable."""
UNSYNCED_FILE = ".reprise-unsynced"
"""A file at the mount point: `UnsyncedWork` as JSON, at the time when the file is opened."""
CACHE_S = 0.01
"""For how long the kernel may remember names and attributes. Without that it asks about each folder
of each path, which is four of five requests of PostgreSQL.
"""
FORGETTING_S = 2 * CACHE_S
"""How long to wait after a change that the kernel has not made itself. It rounds the time up."""


class UnsyncedWork(msgspec.Struct, frozen=True):
    """Un-synced data: (path, first byte, end) of files and (directory, name) of entries."""

    files: list[tuple[str, int, int]]
    entries: list[tuple[str, str]]
