"""Decide from file operations alone whether a node has caught up by installing a snapshot. Pure.

The input is the *ledgers* of the node and its peers: the records of all operations on their disks.
A local snapshot makes the same operations as one that is installed. But a node that installs one
never writes the Raft entries that it has missed into its *log*, the kind of file that its peers
sync most often. The nemesis uses this to tell whether a fault has caused a snapshot transfer.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.worlds.disks.file_kinds import kind_of_path

SYNCS_MIN: Final = 10
"""With fewer syncs during an absence, nothing tells the log from other files."""
SKIPPED_SHARE: Final = 0.75
"""A node that catches up entry by entry writes somewhat less too, since it gets them in batches."""
SNAPSHOT_BYTES_MIN: Final = 256
"""A smaller file may hold only a vote."""

Records = Sequence[LedgerRecord]


class PeerRecords(NamedTuple):
    """What a peer has done on its disk while the node was away, and `afterwards`."""

    meanwhile: Records
    afterwards: Records


class NewFile(NamedTuple):
    """A file of so many `bytes`, which the record with this `index` has created."""

    bytes: int
    index_of_record: int


def log_of(peers: Iterable[PeerRecords]) -> str | None:
    """Return the kind of file that is the log; None if the peers show none."""
    synced = Counter(record.path for peer in peers for record in peer.meanwhile if _is_sync(record))
    kinds: Counter[str] = Counter()
    for path, count in synced.items():
        kinds[kind_of_path(path)] += count
    return next((kind for kind, count in kinds.most_common(1) if count >= SYNCS_MIN), None)


def largest_new_file(records: Records, log: str | None) -> NewFile | None:
    """Return the largest file that `records` create and write, other than a `log`."""
    created: dict[str, int] = {}
    for index, record in enumerate(records):
        if record.operation == "create" and kind_of_path(record.path) != log:
            created.setdefault(record.path, index)
    writes = _writes_by_path(records)
    files = [NewFile(_covered(writes[path]), index) for path, index in created.items()]
    return max((file for file in files if file.bytes), key=lambda file: file.bytes, default=None)


def has_skipped_the_log(own: Records, peers: Sequence[PeerRecords]) -> bool:
    """Return whether a node has a new file in place of the entries that it has missed, and has gone
    on with its log from there. `own` are its records since it has left.
    """
    log = log_of(peers)
    snapshot = largest_new_file(own, log)
    if log is None or snapshot is None or snapshot.bytes < SNAPSHOT_BYTES_MIN:
        return False
    if not _logged_bytes(own[snapshot.index_of_record :], log):
        return False
    own_bytes = _logged_bytes(own, log)

    def shows_it(peer: PeerRecords) -> bool:
        missed = _logged_bytes(peer.meanwhile, log)
        skipped = _logged_bytes([*peer.meanwhile, *peer.afterwards], log) - own_bytes
        return skipped >= SKIPPED_SHARE * missed > 0

    return all(map(shows_it, peers))


def _is_sync(record: LedgerRecord) -> bool:
    return record.operation == "fsync" and bool(record.path)


def _writes_by_path(records: Records) -> defaultdict[str, list[LedgerRecord]]:
    writes = defaultdict(list)
    for record in records:
        if record.operation == "write":
            writes[record.path].append(record)
    return writes


def _logged_bytes(records: Records, log: str) -> int:
    by_file = defaultdict(list)
    for path, writes in _writes_by_path(records).items():
        for write in writes if kind_of_path(path) == log else ():
            by_file[write.file].append(write)
    return sum(map(_covered, by_file.values()))


def _covered(writes: Records) -> int:
    """Return how many bytes of one file were written. A page that is written again counts once."""
    total = end = 0
    for offset, length in sorted((write.offset, write.length) for write in writes):
        total += max(0, offset + length - max(offset, end))
        end = max(end, offset + length)
    return total
