"""Start of one Raft group from its disk.

The order: cut off the log's torn tail, find the newest usable snapshot, compare it with the store's
durable applied index, and either keep the store or rebuild it from the snapshot. `replica` then
replays committed entries. If recovery refuses to start, nothing on disk has changed but the torn
tail.
"""

import io
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.errors import KekNotConfigured
from reprise.cluster.reference.encryption.key_state import KEYS_ROW
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.machine.machine import MachineConfig, StateMachine
from reprise.cluster.reference.machine.snapshot_stream import restore_pairs
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import NodeProbe
from reprise.cluster.reference.node.journal import RaftJournal, RecoveredLog
from reprise.cluster.reference.node.key_guards import check_own_registrations
from reprise.cluster.reference.node.peers import Peers, check_peers, save_peers
from reprise.cluster.reference.node.skipped_entries import read_skipped
from reprise.cluster.reference.node.snapshot_source import StoredSnapshots
from reprise.cluster.reference.node.trace_events import reconfigured
from reprise.cluster.reference.raft.config import RaftConfig, Restored
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import SnapshotMeta
from reprise.cluster.reference.storage.directories import make_directories
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.memory_store import MemoryStore
from reprise.cluster.reference.storage.snapshot_files import (
    SnapshotFiles,
    SnapshotMissing,
    SnapshotUnusable,
)
from reprise.cluster.reference.storage.store_directory import StoreDirectory
from reprise.cluster.trace import Appended, Started

NO_SNAPSHOT = SnapshotMeta(index=0, term=0, voters=())


class RecoveredGroup(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of a replica after recovery."""

    journal: RaftJournal
    stored_snapshots: StoredSnapshots
    directory: StoreDirectory
    machine: StateMachine
    raft: Raft
    snapshot_index: int


def open_group(
    *,
    config: NodeConfig,
    group: int,
    disk: Disk,
    parts: Components,
    probe: NodeProbe,
    below: Callable[[int], int],
    now_ns: int,
) -> RecoveredGroup:
    """Recover one group.

    Raises WrongDisk, LogDamaged, SnapshotUnusable, StoreRefused, UnsupportedStoreForWriterRegistry
    and RaftInvariantBroken if the node must not start, and LogFailed, StoreFailed and OSError if
    the disk failed.
    """
    root = f"g{group}"
    if config.store == "memory":
        # Checked before anything is written: a refused start leaves the disk unchanged.
        parts.registry(MemoryStore(), probe, f"{root}/store")
    make_directories(disk, root)
    peers_file = check_peers(disk, root, Peers(node=config.name, voters=config.peers), probe)
    make_journal = parts.journal or RaftJournal
    journal = make_journal.open(disk, f"{root}/wal", probe, config.wal_segment_bytes)
    try:
        opened = _open_after_log(
            journal,
            config=config,
            group=group,
            disk=disk,
            parts=parts,
            probe=probe,
            below=below,
            now_ns=now_ns,
        )
    except BaseException:
        journal.close()
        raise
    applied = opened.raft.configuration_at(opened.machine.applied)
    if applied.index and applied != peers_file.configuration:
        # The previous incarnation crashed between applying the change and writing this file.
        peers = Peers(node=config.name, voters=config.peers, configuration=applied)
        save_peers(disk, root, peers, probe)
    return opened


def _open_after_log(
    journal: RaftJournal,
    *,
    config: NodeConfig,
    group: int,
    disk: Disk,
    parts: Components,
    probe: NodeProbe,
    below: Callable[[int], int],
    now_ns: int,
) -> RecoveredGroup:
    """Open snapshots, store, state machine and Raft core."""
    root = f"g{group}"
    make_files = parts.snapshots or SnapshotFiles
    stored_snapshots = StoredSnapshots(make_files(disk, f"{root}/snap", probe))
    recovered = journal.recovered
    base = _newest_snapshot(
        stored_snapshots, recovered.snapshot, recovered.entries[0].index if recovered.entries else 0
    )
    stored_snapshots.put(base)
    directory = StoreDirectory(disk, f"{root}/store", probe)
    with ExitStack() as on_failure:
        on_failure.callback(directory.abandon)
        machine, have, restored = _open_store(
            config=config,
            group=group,
            directory=directory,
            stored_snapshots=stored_snapshots,
            base=base,
            parts=parts,
            probe=probe,
        )
        machine.skipped = frozenset(
            (entry.index, entry.term) for entry in read_skipped(disk, group)
        )
        entries = [entry for entry in recovered.entries if entry.index > base.index]
        for entry in entries[: machine.applied - base.index]:
            data = entry.data
            machine.replay_volatile(
                data if machine.keys is None else machine.keys.readable(entry.index, data)
            )
        if machine.keys is not None:
            check_own_registrations(machine.keys, entries[machine.applied - base.index :])
        restored_log = Restored(
            hard_state=recovered.hard_state, snapshot=base, entries=entries, applied=machine.applied
        )
        make_raft = parts.raft or Raft
        raft = make_raft(_raft_config(config), restored_log, stored_snapshots, below, now_ns)
        opened = RecoveredGroup(
            journal=journal,
            stored_snapshots=stored_snapshots,
            directory=directory,
            machine=machine,
            raft=raft,
            snapshot_index=base.index,
        )
        on_failure.pop_all()
    if probe.tracing:
        _trace_start(config, group, probe, opened, recovered, have=have, restored=restored)
    return opened


def _raft_config(config: NodeConfig) -> RaftConfig:
    return RaftConfig(
        id=config.name,
        voters=config.peers,
        election_timeout_ns=config.election_timeout_ns,
        heartbeat_interval_ns=config.heartbeat_interval_ns,
        empty_probes=config.empty_probes,
        append_bytes_max=config.append_bytes_max,
        appends_in_flight_max=config.appends_in_flight_max,
        snapshot_chunk_bytes=config.snapshot_chunk_bytes,
    )


def _trace_start(
    config: NodeConfig,
    group: int,
    probe: NodeProbe,
    opened: RecoveredGroup,
    recovered: RecoveredLog,
    *,
    have: int,
    restored: bool,
) -> None:
    """Emit the recovered state, and its entries: the previous incarnation may have crashed between
    writing an entry and emitting its event.
    """
    raft = opened.raft
    source: dict[str, Any] = {
        "node": config.name,
        "incarnation": config.incarnation,
        "group": group,
    }
    probe.emit(
        Started(
            **source,
            have=have,
            snapshot_index=opened.snapshot_index,
            restored=restored,
            last_index=raft.last_index,
            commit=raft.commit,
            row_horizon=opened.machine.row_horizon,
            torn_bytes=recovered.torn_bytes,
        )
    )
    probe.emit(reconfigured(raft.configuration, applied=False, **source))
    entries = [entry for entry in recovered.entries if entry.index > opened.snapshot_index]
    if entries:
        appended = tuple((entry.index, entry.term, entry.data) for entry in entries)
        probe.emit(Appended(**source, entries=appended, durable=True))


def open_machine(
    config: NodeConfig, group: int, store: Any, parts: Components, probe: NodeProbe, *, applied: int
) -> StateMachine:
    """Create the state machine on an open store, with the registry that the store supports.

    Raises UnsupportedStoreForWriterRegistry, and StoreFailed or RegistryValueMalformed for invalid
    content, and KekNotConfigured if a node without data keys gets the store of a cluster with them:
    it could not read what is encrypted, and would take encrypted entries for invalid ones.
    """
    if not config.encryption and store.get(KEYS_ROW) is not None:
        raise KekNotConfigured(f"the cluster has data keys; start {config.name} with its key")
    path = f"g{group}/store"
    applier = parts.applier(parts.registry(store, probe, path), probe, config.row_replay_guard)
    settings = MachineConfig(
        durability=config.applied_index_durability, store_path=path, mvcc=config.mvcc
    )
    return parts.machine(store, applier, probe, settings, applied)


def _newest_snapshot(
    stored_snapshots: StoredSnapshots, recorded: SnapshotMeta, first_entry: int
) -> SnapshotMeta:
    """Return the newest usable snapshot that the log records and continues.

    Raises SnapshotUnusable if the log needs a snapshot and there is none.
    """
    if recorded.index == 0:
        return NO_SNAPSHOT
    failure: SnapshotUnusable = SnapshotMissing(
        f"the log names a snapshot at {recorded.index}; its files are gone"
    )
    for index in sorted(stored_snapshots.files.indexes(), reverse=True):
        if index > recorded.index:
            continue
        try:
            pair = stored_snapshots.files.check(index)
        except SnapshotUnusable as error:
            failure = error
            continue
        if index == recorded.index or 0 < first_entry <= index + 1:
            return msgspec.msgpack.decode(pair.meta, type=SnapshotMeta)
    raise failure


def _open_store(
    *,
    config: NodeConfig,
    group: int,
    directory: StoreDirectory,
    stored_snapshots: StoredSnapshots,
    base: SnapshotMeta,
    parts: Components,
    probe: NodeProbe,
) -> tuple[StateMachine, int, bool]:
    """Open the store; rebuild it from the snapshot at `base` if it is behind that, or
    if the configuration says so.

    Return the state machine with `applied` set, the durable applied index found, and whether the
    store was rebuilt.
    """
    store: Any = MemoryStore() if config.store == "memory" else directory.open()
    have = store.applied_index()
    restore = (
        config.force_restore_on_start
        or config.applied_index_durability == "snapshot"
        or have < base.index
    )
    ceiling_ms = 0
    pairs: Iterable[tuple[bytes, bytes]] = ()
    if base.index:
        header, pairs = restore_pairs(io.BytesIO(stored_snapshots.files.load(base.index)).read)
        ceiling_ms = header.hlc_ceiling_ms
    if restore:
        store = directory.replace(pairs)
    applied = base.index if restore else have
    machine = open_machine(config, group, store, parts, probe, applied=applied)
    machine.hlc_ceiling_ms = ceiling_ms
    return machine, have, restore
