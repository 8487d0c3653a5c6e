"""Saves the *ledger* of a reference node's FUSE disk, the ordered list of its writes and syncs, for
the durability checkers. The file is ``ledger.jsonl`` in the run folder, with one `LedgerPart` per
line.

The disk's daemon drops old records and ends with the run. So the ledger is saved here whenever a
node's disk is accessed between two incarnations, and at the end. If the disk has lost power since
the last time, its content is saved with the ledger.
"""

from __future__ import annotations

import stat
import zlib
from collections.abc import Iterator
from pathlib import Path

import msgspec

from reprise.cluster.ledger import LedgerPart
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.file_tree import entries_below


class LedgerFile:
    """Saves a ledger; iterate over it to read its parts from the beginning."""

    def __init__(self, path: Path) -> None:
        """`path` is created when the first part is saved."""
        self._path = path
        self._sequence = 0
        self._losses = 0
        self.incarnation = 0
        """That of the node which has made the records since the last part."""

    def put_aside(self, disk: PowerDisk) -> None:
        """Save the records since the last call. Nothing may use `disk` meanwhile.

        Raises WorldFailed if the daemon does not reply.
        """
        records = disk.ledger(self._sequence)
        losses = disk.status().losses
        if not records:
            return
        image = image_of(disk.source / "files") if losses > self._losses else None
        self._losses = losses
        self._sequence = records[-1].sequence
        with self._path.open("ab") as file:
            file.write(msgspec.json.encode(LedgerPart(records, image, self.incarnation)) + b"\n")

    def __iter__(self) -> Iterator[LedgerPart]:
        if not self._path.exists():
            return
        with self._path.open("rb") as file:
            for line in file:
                yield msgspec.json.decode(line, type=LedgerPart)


def image_of(root: Path) -> dict[str, tuple[int, int]]:
    """Return the content below `root` (see `LedgerPart.image`)."""
    found: dict[str, tuple[int, int]] = {}
    for path, status in entries_below(root):
        if stat.S_ISDIR(status.st_mode):
            found[f"{path.relative_to(root)}/"] = (0, 0)
        elif stat.S_ISREG(status.st_mode):
            content = path.read_bytes()
            found[str(path.relative_to(root))] = (len(content), zlib.crc32(content))
    return found
