"""Finds Reprise's FUSE disks in the mount table of this machine, and unmounts those whose daemon is
dead or stuck.

Nothing here waits for a disk. A call to a stuck one would not return, not even after Ctrl-C.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.linux.cleanup import start_ticks, status_of
from reprise.cluster.worlds.waits import run_within

FILE_SYSTEM = "fuse.reprise-power"
"""The file system type of these disks in the mount table."""

_TABLE = Path("/proc/thread-self/mountinfo")
_FORCE, _DETACH, _NO_FOLLOW = 1, 2, 8
"""Flags of umount2(2)."""
_UNMOUNT_S = 3.0
_PROBE_S = 1.0
_ORPHANS_END_S = 1.5
"""How long the daemons of a killed harness get to unmount their disks themselves."""
_POLL_S = 0.02
_PARENT, _STARTED = 1, 19
"""Positions in `status_of`."""


class MountEntry(NamedTuple):
    """A line of the mount table. The label of a disk has the id and start time of its daemon."""

    mount_point: str
    connection: str
    """Its name in /sys/fs/fuse/connections."""
    daemon: int
    started: int

    @property
    def has_daemon(self) -> bool:
        """Whether its daemon runs, as seen from this process namespace."""
        return start_ticks(self.daemon) == self.started


_silent: set[MountEntry] = set()
"""Disks of other process namespaces that have not answered. They are asked only once."""


def mounted_disks() -> list[MountEntry]:
    """Return the disks in the mount namespace of this thread."""
    disks: list[MountEntry] = []
    if not _TABLE.exists():  # this is not Linux
        return disks
    for line in _lines():
        left, _, right = line.partition(" - ")
        kind, label = right.split(" ")[:2]
        if kind == FILE_SYSTEM:
            device, mount_point = left.split(" ")[2], _mount_point(line)
            _, pid, started = label.split(":")
            disks.append(MountEntry(mount_point, device.partition(":")[2], int(pid), int(started)))
    return disks


def mount_points() -> list[str]:
    """Return those of all file systems in the mount namespace of this thread."""
    return [*map(_mount_point, _lines())]


def _lines() -> list[str]:
    return os.fsdecode(_TABLE.read_bytes()).split("\n")[:-1]


def _mount_point(line: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), line.split(" ")[4])


def unmount_at(mount: Path) -> None:
    """Unmount the disk at `mount`, if there is one, as `unmount` does."""
    mount_point = os.path.join(os.path.realpath(mount.parent), mount.name)
    for disk in mounted_disks():
        if disk.mount_point == mount_point:
            unmount(disk)


def unmount(disk: MountEntry) -> None:
    """Unmount a disk even if it is in use, and fail all calls that wait for it. Raises WorldFailed.

    To kill its daemon is not enough: a thread that waits for a request which the daemon has read
    cannot be killed. If that thread is the daemon's own, it keeps the connection open for ever.
    """
    with suppress(OSError):  # a user may do this, where the folder is mounted
        Path("/sys/fs/fuse/connections", disk.connection, "abort").write_text("1")
    with suppress(OSError):  # only root may
        entering.call("umount2", os.fsencode(disk.mount_point), _FORCE | _DETACH | _NO_FOLLOW)
        return
    command = ["fusermount3", "-u", "-z", disk.mount_point]
    done = run_within(_UNMOUNT_S, f"the unmount of {disk.mount_point}", command)
    if done.returncode != 0 and disk in mounted_disks():  # or another harness was faster
        raise WorldFailed(f"{disk.mount_point}: cannot be unmounted: {done.stderr.strip()}")


def unmount_stale() -> list[str]:
    """Unmount the disks of killed daemons; return their mount points.

    Those that we may not unmount are not ours: they belong to another user, or a user namespace got
    a locked copy of them while their run was alive.
    """
    stale = []
    for disk in mounted_disks():
        if not disk.has_daemon and (_is_zombie(disk) or _is_disconnected(disk)):
            with suppress(WorldFailed):
                unmount(disk)
                stale.append(disk.mount_point)
    return stale


@contextmanager
def ending_disks_of(harness: int) -> Iterator[None]:
    """After the block, which kills the process `harness`, see to it that its disks are gone."""
    disks = [
        disk
        for disk in mounted_disks()
        if disk.has_daemon and status_of(disk.daemon)[_PARENT : _PARENT + 1] == [str(harness)]
    ]
    yield
    end_s = time.monotonic() + _ORPHANS_END_S
    while any(disk.has_daemon for disk in disks) and time.monotonic() < end_s:
        time.sleep(_POLL_S)
    for disk in disks:
        if disk.has_daemon:
            with suppress(ProcessLookupError):
                os.kill(disk.daemon, signal.SIGKILL)
        if disk in mounted_disks():
            with suppress(WorldFailed):  # the next run tries again
                unmount(disk)


def _is_zombie(disk: MountEntry) -> bool:
    """Return whether a daemon that does not run is still listed: one thread may be stuck."""
    return status_of(disk.daemon)[_STARTED : _STARTED + 1] == [str(disk.started)]


def _is_disconnected(disk: MountEntry) -> bool:
    """Return whether calls to a disk fail. A daemon in another process namespace only looks dead.

    That one may be stuck, so a process asks which we need not wait for.
    """
    if disk in _silent:
        return False
    nowhere = subprocess.DEVNULL
    command = ["stat", "-f", disk.mount_point]  # statvfs, which unlike stat is never cached
    probe = subprocess.Popen(command, stdin=nowhere, stdout=nowhere, stderr=nowhere, cwd="/")
    try:
        return probe.wait(_PROBE_S) > 0
    except subprocess.TimeoutExpired:
        _silent.add(disk)
        probe.kill()
        with suppress(subprocess.TimeoutExpired):
            probe.wait(_POLL_S)
        return False
