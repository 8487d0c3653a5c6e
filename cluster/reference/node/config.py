"""Configuration of a node. Data only; times are nanoseconds of the node's own monotonic clock."""

from typing import Literal

import msgspec

from reprise.cluster.requests import Durability

RowReplayGuard = Literal["index", "epoch"]

_MS = 1_000_000


class NodeConfig(msgspec.Struct, frozen=True, kw_only=True):
    """One node's configuration, the same for all its groups.

    `incarnation` counts the starts of this node's data directory from 1; the caller that starts the
    node increments it.
    """

    name: str
    peers: tuple[str, ...]
    """The voters of the cluster's first configuration, in a fixed order; empty for a spare node
    that is added later."""
    reachable: tuple[str, ...] = ()
    """All nodes whose address this one knows. A membership change that adds any other is refused.
    Empty: no limit."""
    incarnation: int = 1
    groups: int = 1
    election_timeout_ns: int = 1000 * _MS
    heartbeat_interval_ns: int = 100 * _MS
    applied_index_durability: Durability = "data"
    row_replay_guard: RowReplayGuard = "index"
    force_restore_on_start: bool = False
    """Rebuild the store from the newest snapshot at this start, even if the store is newer."""
    store: Literal["sqlite", "memory"] = "sqlite"
    """``memory`` is refused where encryption entries may come; it exists to test this."""
    snapshot_threshold: int = 10_000
    """Take a snapshot after this many applied entries; 0: never."""
    snapshots_kept: int = 3
    log_entries_kept: int = 0
    """Entries before the snapshot that stay in memory for followers that are slightly behind."""
    wal_segment_bytes: int = 16 * 1024 * 1024
    append_bytes_max: int = 256 * 1024
    appends_in_flight_max: int = 16
    snapshot_chunk_bytes: int = 64 * 1024
    empty_probes: bool = False
    """For these four see `RaftConfig`."""
    mvcc: bool = False
    """Whether the store keeps all versions of a value, by commit timestamp. All nodes of a cluster
    have the same setting, from their first start on.
    """
    clock_lease_ns: int = 10_000 * _MS
    """How far ahead of its wall clock a leader leases the ceiling of commit timestamps. It renews
    the lease ten times as often.
    """
    version_retention_ns: int = 0
    """Versions that are older than this, in the time of commit timestamps, and not the newest one
    are deleted; 0: never.
    """
    forward_writes: bool = False
    """Whether a follower passes clients' writes on to the leader instead of refusing them."""
    encryption: bool = False
    """Whether the node has data keys; it needs a key-encryption key then."""
    inspection: bool = False
    crash_points: bool = False
    watched_points: tuple[str, ...] = ()
    """Crash points that write a `Passed` event to the trace each time."""
