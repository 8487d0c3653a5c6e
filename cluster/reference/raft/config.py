"""What a new peer needs: its settings, the state on its disk, and access to its snapshots."""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from reprise.cluster.reference.raft.messages import Entry, HardState, SnapshotMeta


class RaftConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The fixed settings of a peer. Times in nanoseconds of the node's monotonic clock."""

    id: str
    voters: tuple[str, ...]
    """The voters of the cluster's first configuration, in the same order on every node.

    Empty for a peer that will be added later.
    """
    election_timeout_ns: int
    """The minimum; each timeout is drawn from [minimum, 2 * minimum)."""
    heartbeat_interval_ns: int
    append_bytes_max: int = 256 * 1024
    """Limit for the entry data in one append; a larger entry is sent in an append of its own."""
    empty_probes: bool = False
    """Whether appends carry no entries until the follower's log is known to match (thesis 3.5)."""
    appends_in_flight_max: int = 16
    """Limit for the unacknowledged appends to one follower."""
    proposals_in_flight_max: int = 4096
    """Limit for the uncommitted entries of the leader; further proposals are refused."""
    snapshot_chunk_bytes: int = 64 * 1024


class SnapshotSource(Protocol):
    """Read access to the node's snapshot files, for a leader that sends one."""

    def latest(self) -> SnapshotMeta | None:
        """Return the newest complete snapshot, or None. Its index never decreases."""

    def size(self, index: int) -> int:
        """Return the size in bytes of the snapshot file at `index`.

        Raise KeyError if it was deleted.
        """

    def read(self, index: int, offset: int, length: int) -> bytes:
        """Return bytes of that file. Raise KeyError if it was deleted."""


class Restored(msgspec.Struct, frozen=True, kw_only=True):
    """The state that a node found on its disk.

    `entries` are those after `snapshot` (index 0 and term 0 if there is none). `applied` is the
    durable applied index of the store, at or above the snapshot.
    """

    hard_state: HardState
    snapshot: SnapshotMeta
    entries: Sequence[Entry]
    applied: int
