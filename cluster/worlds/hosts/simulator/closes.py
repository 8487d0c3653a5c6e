"""Detects that a simulated node has closed a file. The simulator does not intercept `close`.

The disk model needs that because ext4 flushes a file at its close if it was truncated to nothing
before. So this looks into /proc, and only for the few files whose close changes what a disk keeps.
"""

from __future__ import annotations

import os
from contextlib import suppress

from reprise.cluster.worlds.hosts.simulator.guests import GuestNode
from reprise.cluster.worlds.linux.abi import read_file


class Closes:
    """Watches files on the disk of `node`, which has the device number `device`."""

    def __init__(self, node: GuestNode, device: int) -> None:
        self._node, self._device = node, device
        self.seen_at: dict[int, str] = {}
        """Inode -> the descriptor in /proc by which it was last seen open."""

    def has_happened(self, inode: int) -> bool:
        """Return whether the file was seen open, and no process of the node has it any longer."""
        if self._leads_to(self.seen_at.get(inode, ""), inode):
            return False
        for pid in self._node.processes:
            with suppress(OSError):  # it is ending
                for descriptor in os.listdir(f"/proc/{pid}/fd"):
                    if self._leads_to(link := f"/proc/{pid}/fd/{descriptor}", inode):
                        self.seen_at[inode] = link
                        return False
        return inode in self.seen_at and not self._is_mapped(inode)

    def _leads_to(self, link: str, inode: int) -> bool:
        try:
            found = os.stat(link)
        except OSError:
            return False
        return (found.st_dev, found.st_ino) == (self._device, inode)

    def _is_mapped(self, inode: int) -> bool:
        """A mapping keeps a file open."""
        entry = f" {os.major(self._device):02x}:{os.minor(self._device):02x} {inode} ".encode()
        for pid in self._node.processes:
            with suppress(OSError):
                if entry in read_file(f"/proc/{pid}/maps"):
                    return True
        return False
