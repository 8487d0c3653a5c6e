"""`LoopDisk` is a real ext4 or xfs file system that can lose power. Tests compare it with our model
of power losses, the FUSE disk `PowerDisk`.

An image in memory is formatted with ext4 or xfs and mounted through a loop device. Both file
systems have an ioctl that shuts them down at once without writing their log back (their own crash
tests use it: ``godown`` in xfstests); mounting again replays the journal. What the kernel had
written back until then stays, so more un-synced work may survive than on a `PowerDisk`, but no
synced work may be lost.

Needs root, ``mkfs.ext4`` or ``mkfs.xfs``, and loop devices. The name of an image holds the process
id of its harness, so that the next start unmounts and removes the images of dead ones.
"""

from __future__ import annotations

import fcntl
import itertools
import os
import struct
from pathlib import Path
from typing import Literal, Self

from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.linux.cleanup import start_ticks
from reprise.cluster.worlds.linux.programs import LocalRunner, missing_programs

FileSystem = Literal["ext4", "xfs"]

_IMAGES = Path("/dev/shm")  # noqa: S108 - images are kept in memory; names include the process id
_PREFIX = "reprise-disk"
_SIZE_BYTES = 320 << 20
"""As small as xfs allows; the image is sparse."""
_SHUT_DOWN = 0x8004587D
"""EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN: ``_IOR('X', 125, __u32)``."""
_WITHOUT_LOG = struct.pack("=I", 2)
"""Drop everything that is only in memory, the log included."""
_MAKE: dict[FileSystem, list[str]] = {
    "ext4": ["mkfs.ext4", "-q", "-F", "-b", "4096"],  # as on a disk; a small image would get 1024
    "xfs": ["mkfs.xfs", "-q", "-f"],
}
_PACKAGES: dict[FileSystem, str] = {"ext4": "e2fsprogs", "xfs": "xfsprogs"}

_numbers = itertools.count()


class LoopDisk:
    """One file system, mounted at `mount` between `start` and `close`.

    Methods raise WorldFailed with the output of the program that failed.
    """

    def __init__(self, mount: Path, file_system: FileSystem) -> None:
        self.mount = mount.absolute()
        name = f"{_PREFIX}-{os.getpid()}-{start_ticks(os.getpid())}-{next(_numbers)}"
        self._image = _IMAGES / name
        self._file_system = file_system
        self._run = LocalRunner()
        self._mounted = False
        self._cut = False

    def start(self) -> None:
        """Format and mount. Raises WorldMissing if a program is missing."""
        require_loop_disks(self._file_system)
        remove_stale()
        self.mount.mkdir(parents=True, exist_ok=True)
        with self._image.open("wb") as image:
            image.truncate(_SIZE_BYTES)
        try:
            self._run([*_MAKE[self._file_system], str(self._image)])
            self._attach()
        except BaseException:
            self.close()
            raise

    def power_loss(self) -> None:
        """Cut the power and mount the file system again. No program may have files open on it."""
        self.cut()
        self._detach()
        # A mount namespace that was made meanwhile keeps the dead file system of this file alive.
        copy = self._image.with_name(f"{self._image.name}-copy")
        self._run(["cp", "--sparse=always", str(self._image), str(copy)])
        copy.replace(self._image)
        self._attach()

    def cut(self) -> None:
        """Cut the power: nothing reaches the image any more, and every operation fails with EIO."""
        if self._cut:
            return
        root = os.open(self.mount, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.ioctl(root, _SHUT_DOWN, _WITHOUT_LOG)
        finally:
            os.close(root)
        self._cut = True

    def close(self) -> None:
        """Unmount and remove the image. A second call does nothing."""
        if self._mounted:
            self._detach()
        self._image.unlink(missing_ok=True)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _attach(self) -> None:
        options = "loop,nouuid" if self._file_system == "xfs" else "loop"
        self._run(["mount", "-o", options, str(self._image), str(self.mount)])
        self._mounted = True
        self._cut = False

    def _detach(self) -> None:
        self._run(["umount", str(self.mount)])
        self._mounted = False


def require_loop_disks(*file_systems: FileSystem) -> None:
    """Raise WorldMissing unless this machine can mount these file systems (none given: all)."""
    for name in file_systems or _MAKE:
        if missing_programs([_MAKE[name][0]]):
            raise WorldMissing(
                f"{_MAKE[name][0]} is missing", f"apt-get install -y {_PACKAGES[name]}"
            )
    if os.geteuid() != 0 or not Path("/dev/loop-control").exists():
        raise WorldMissing("mounting an image needs root and loop devices")


def remove_stale() -> list[str]:
    """Unmount and remove the images of dead harnesses; return their paths."""
    stale = []
    mounts = _mounted_images()
    for image in sorted(_IMAGES.glob(f"{_PREFIX}-*-*-*")):
        pid, started = map(int, image.name.split("-")[2:4])
        if start_ticks(pid) != started:
            for mount in mounts.get(str(image), ()):
                LocalRunner()(["umount", "-l", mount])
            image.unlink(missing_ok=True)
            stale.append(str(image))
    return stale


def _mounted_images() -> dict[str, list[str]]:
    """Return the mount points of each image that is mounted through a loop device."""
    found: dict[str, list[str]] = {}
    for line in Path("/proc/self/mounts").read_text().splitlines():
        device, mount = line.split(" ")[:2]
        backing = Path("/sys/block", Path(device).name, "loop", "backing_file")
        if device.startswith("/dev/loop") and backing.exists():
            found.setdefault(backing.read_text().strip(), []).append(mount)
    return found
