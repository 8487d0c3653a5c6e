"""Checks the exported disk ledgers of a run: required syncs, and the disk contents after a power
loss.

The *ledger* of a disk is the record of all its writes and syncs, in order. A *mark* in it is a
crash point that a node passed, with the entry it was processing. `PROMISES` lists what must be
durable there. The order of writes, syncs and marks in the ledger decides, not what the node
reports. After every power loss the disk is compared byte for byte with what the ledger predicts; a
difference is a bug of the disk, hence of the harness, and no finding against a node.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.ledger import LedgerPart, LedgerRecord
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.reference.durability.expected_image import LedgerImage, compare

PROMISES: dict[str, tuple[str, str]] = {
    "reg.after_set": ("D1", "store"),
    "reg.after_return": ("D1", "store"),
    "eng.after_set_applied_before_resolve": ("D3", "store"),
    "eng.after_resolve": ("D3", "store"),
    "snap.applied_index_bumped": ("D4", "store"),
    "wal.after_fsync": ("D5", "wal"),
    "snap.dirsynced": ("D6", "snap"),
    "snap.raft_snap_file_written": ("D7", "snap"),
    "snap.wal_snap_record_saved": ("D7", "wal"),
    "inst.wal_saved": ("D7", "wal"),
    "inst.before_restore": ("D7", "snap"),
    "inst.peers_saved": ("D8", "peers.json"),
    "inst.after_restore": ("D9", "store"),
}
"""Crash point -> the durable write that comes before it, and its path below the folder of the
group.
"""

_UNFINISHED = (".spool", ".tmp")
"""A node may receive one snapshot while it takes another. Its next start removes these files."""

_SYNCS = frozenset({"fsync", "fsync_dir"})


class SyncRecord(msgspec.Struct, frozen=True):
    """The sync that made an entry durable on one node: its record number in the ledger, and the
    synced path.
    """

    node: str
    sequence: int
    path: str


class LedgerChecker:
    """Checks ledgers. Read all ledgers of a run before using the results."""

    def __init__(self, checker: str) -> None:
        self.promises = 0
        """Number of marks checked."""
        self.images = 0
        """Number of disks compared."""
        self.not_compared = 0
        self.broken: list[dict[str, Any]] = []
        """Findings against nodes: one for each node, durable write and crash point."""
        self.differences: list[dict[str, Any]] = []
        """Findings against disks, for which no node is responsible."""
        self._checker = checker
        self._reported: dict[tuple[str, str, str], None] = {}
        self._synced: dict[tuple[int, int], dict[str, SyncRecord]] = {}

    def read(self, node: str, parts: Iterable[LedgerPart]) -> None:
        """Check the ledger of one node."""
        image = LedgerImage()
        last_sync: dict[str, SyncRecord] = {}
        """Part of a group folder (``g0/store``) -> the newest sync in it."""
        for part in parts:
            for record in part.records:
                image.take(record)
                if record.operation == "mark":
                    if not image.inexact and record.path in PROMISES:
                        self._check_mark(node, record, image, last_sync)
                elif record.operation in _SYNCS:
                    folder = "/".join(record.path.split("/")[:2])
                    last_sync[folder] = SyncRecord(node, record.sequence, record.path)
            if part.image is not None:
                self._compare(node, part.image, image)

    def synced(self, group: int, index: int) -> list[SyncRecord]:
        """Return the syncs, one per node, that made an entry durable according to the ledgers."""
        return list(self._synced.get((group, index), {}).values())

    def _check_mark(
        self, node: str, mark: LedgerRecord, image: LedgerImage, last_sync: dict[str, SyncRecord]
    ) -> None:
        durable_id, part = PROMISES[mark.path]
        group, _, index = mark.source.partition("/")
        folder = f"{group}/{part}"
        missing = image.unsynced(folder, _UNFINISHED)
        self.promises += 1
        if not missing:
            if part == "store" and folder in last_sync:
                entry = (int(group.removeprefix("g")), int(index))
                self._synced.setdefault(entry, {}).setdefault(node, last_sync[folder])
            return
        if (report := (node, durable_id, mark.path)) in self._reported:
            return
        self._reported[report] = None
        what = (
            f"{node} passed {point_phrase(mark.path)} at entry {index}. There {durable_id} must "
            "be durable, but the ledger of its "
            f"disk shows (record {mark.sequence}): {'; '.join(missing)}"
        )
        self.broken.append(
            finding(
                self._checker,
                "durable-means-fsynced",
                what,
                node=node,
                group=int(group.removeprefix("g")),
                index=int(index),
                crash_point=mark.path,
                durable_id=durable_id,
                missing="; ".join(missing),
            )
        )

    def _compare(self, node: str, found: dict[str, tuple[int, int]], image: LedgerImage) -> None:
        if image.inexact:
            self.not_compared += 1
            return
        self.images += 1
        lines = compare(found, image.surviving())
        if lines:
            what = (
                f"after a power loss the disk of {node} is not what its ledger says: "
                f"{'; '.join(lines)}"
            )
            self.differences.append(finding(self._checker, "disk", what, node=node))
