"""Counts the writes and syncs that reach the disk of a reference node while it applies each Raft
log entry. Pure.

A node only marks where an entry begins and ends; the disk counts. The simulated disk does so during
the run, and a mounted disk has the same marks in its ledger.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from reprise.cluster.ledger import LedgerPart

_BEGIN: Final = "eng.before_apply"
_ENDS: Final = frozenset({"eng.after_apply_before_set_applied", "eng.halt"})
"""The applied index is stored after these points, which a replay may do too."""

_WRITES: Final = frozenset(
    {"create", "fsync", "fsync_dir", "mkdir", "rename", "rmdir", "truncate", "unlink", "write"}
)
"""Syncs count too: if a row gets the value that it has, SQLite writes nothing before the sync."""


class EntryWrites:
    """The writes and syncs of one incarnation of a node, by log entry."""

    def __init__(self) -> None:
        self._counts: dict[str, int] = {}
        self._applying = ""

    def mark(self, point: str, entry: str) -> None:
        """Note that the node passes a crash point with an `entry` such as ``g0/17``."""
        if point == _BEGIN:
            self._applying = entry
            self._counts.setdefault(entry, 0)
        elif point in _ENDS:
            self._applying = ""

    def add(self) -> None:
        """Note a write, a sync or a change of a directory."""
        if self._applying:
            self._counts[self._applying] += 1

    def count(self, group: int, index: int) -> int | None:
        """Return the number for an entry, or None if the disk has not seen it applied."""
        return self._counts.get(f"g{group}/{index}")


WritesByIncarnation = Mapping[tuple[str, int], EntryWrites]
"""(node, incarnation) -> what its disk has seen."""


def writes_in(ledgers: Mapping[str, Iterable[LedgerPart]]) -> WritesByIncarnation:
    """Return what the `ledgers` of the nodes have recorded."""
    writes: dict[tuple[str, int], EntryWrites] = defaultdict(EntryWrites)
    for node, parts in ledgers.items():
        for part in parts:
            counter = writes[node, part.incarnation]
            for record in part.records:
                if record.operation == "mark":
                    counter.mark(record.path, record.source)
                elif record.operation in _WRITES:
                    counter.add()
    return dict(writes)
