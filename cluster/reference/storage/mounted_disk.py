"""`MountedDisk`: a `Disk` on a file system that can simulate power losses.

The file system is `cluster.worlds.disks.mounted`. It tracks itself what is durable, for all
programs that use it. `cluster.mount_protocol` has its interface.
"""

import os
from pathlib import Path

import msgspec

from reprise.cluster.mount_protocol import MARK, NO_DATA, POWER_OFF, UNSYNCED_FILE, UnsyncedWork
from reprise.cluster.power_loss import Below
from reprise.cluster.reference.storage.disk import Lines, Lock
from reprise.cluster.reference.storage.real_disk import RealDisk
from reprise.cluster.reference.storage.unsynced import Unsynced


class MountedDisk(RealDisk):
    """A `RealDisk` whose `root` is the mount point."""

    def __init__(self, root: str | Path) -> None:
        super().__init__(root)
        self._mount = str(root)

    def lock(self, path: str) -> Lock:
        fresh = not self.exists(path)
        lock = super().lock(path)
        if fresh:
            os.setxattr(f"{self._mount}/{path}", NO_DATA, b"")
        return lock

    def unsynced(self, path: str) -> Lines:
        report = Path(self._mount, UNSYNCED_FILE).read_bytes()
        work = msgspec.json.decode(report, type=UnsyncedWork)
        ledger = Unsynced()
        for name, first, end in work.files:
            ledger.wrote(ledger.file(name), first, end)
        for directory, name in work.entries:
            ledger.changed(f"{directory}/{name}" if directory else name)
        return ledger.lines(path)

    def mark(self, point: str, in_hand: str) -> None:
        """Record that a crash point was passed, with the entry `in_hand`."""
        os.setxattr(self._mount, MARK, f"{point} {in_hand}".encode())

    def roll_back(self, below: Below | None) -> None:
        """Cut the power: un-synced data is lost, and the disk fails until its owner turns it on."""
        assert below is None, "the owner of the disk draws which un-synced data survives"
        os.setxattr(self._mount, POWER_OFF, b"")
