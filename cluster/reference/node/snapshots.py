"""Taking a local snapshot, and installing one that a leader sent: two sequences of durable steps.

A local snapshot: file complete and durable, durable applied index at or above it, Raft snapshot
record, log record, then compaction and purge. In this order a crash at any point leaves the older
complete snapshot or the new one, and the durable applied index never covers effects that are not
durable.

A received snapshot: the file is verified and durable, the log records it, then the store is
replaced. A crash between the last two leaves an applied index below the snapshot, hence a full
restore at the next start.
"""

import io
from collections.abc import Generator
from contextlib import closing

import msgspec

from reprise.cluster.reference.machine.sealed_rows import has_keys_of
from reprise.cluster.reference.machine.snapshot_stream import restore_pairs
from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.node.membership import save_configuration
from reprise.cluster.reference.node.recovery import open_machine
from reprise.cluster.reference.raft.messages import SnapshotMeta
from reprise.cluster.reference.storage.snapshot_files import SnapshotUnusable
from reprise.cluster.reference.storage.state_store import APPLIED_INDEX_KEY, StateStore, StoreFailed
from reprise.cluster.trace import Installed, SnapshotTaken

CHUNK_BYTES = 256 * 1024


def take_snapshot(replica: GroupState) -> Generator[None, None, None]:
    """Take a snapshot in steps: call `next` until the generator ends; entries may be applied
    between steps.

    Close the generator to abandon the snapshot.
    """
    probe, machine, raft = replica.probe, replica.machine, replica.raft
    files = replica.stored_snapshots.files
    probe.reach("snap.trigger")
    index = machine.applied
    meta = raft.meta_at(index)
    state_hash = machine.state_hash()
    stream = b"".join(machine.dump())
    probe.reach("snap.store_snapshot_taken")
    yield
    with closing(files.create(index)) as writer:
        for offset in range(0, len(stream), CHUNK_BYTES):
            writer.write(stream[offset : offset + CHUNK_BYTES])
            yield
        token = writer.finish()
    machine.set_durable_applied_index(index)
    probe.reach("snap.applied_index_bumped")
    files.save_record(token, msgspec.msgpack.encode(meta))
    probe.reach("snap.raft_snap_file_written")
    replica.journal.save_snapshot(meta)
    probe.reach("snap.wal_snap_record_saved")
    replica.stored_snapshots.put(meta)
    replica.snapshot_index = index
    if probe.tracing:
        probe.emit(
            SnapshotTaken(
                node=replica.config.name,
                incarnation=replica.config.incarnation,
                group=replica.group,
                index=index,
                size_bytes=len(stream),
                state_hash=state_hash,
                durable_applied=_durable_applied(machine.store),
                members=(meta.voters, meta.outgoing, meta.learners),
            )
        )
    raft.compact(max(index - replica.config.log_entries_kept, raft.first_index - 1))
    probe.reach("snap.log_compacted")
    files.purge(recorded=index, keep=replica.config.snapshots_kept)
    replica.journal.release(min(files.indexes()))
    probe.reach("snap.purged")


def _durable_applied(store: StateStore) -> int:
    try:
        return int.from_bytes(store.get(APPLIED_INDEX_KEY) or b"", "little")
    except StoreFailed:
        return -1


def install_received(replica: GroupState, meta: SnapshotMeta) -> None:
    """Install the snapshot whose last chunk was just written to the spool file.

    If the file does not verify, it is refused and nothing changes. So is one of another group than
    0 with values under data keys that this node does not have yet: it gets them through group 0,
    and the leader sends a snapshot again.
    """
    probe, files, keys = replica.probe, replica.stored_snapshots.files, replica.machine.keys
    try:
        token = files.spool_finish()
    except SnapshotUnusable:
        replica.raft.refuse_snapshot(meta)
        return
    if keys is not None and replica.group:
        _, pairs = restore_pairs(io.BytesIO(files.load(meta.index)).read)
        if not has_keys_of(pairs, keys):
            replica.raft.refuse_snapshot(meta)
            return
    files.save_record(token, msgspec.msgpack.encode(meta))
    replica.journal.reset(meta)
    probe.reach("inst.wal_saved")
    header, pairs = restore_pairs(io.BytesIO(files.load(meta.index)).read)
    store = replica.directory.replace(pairs)
    probe.reach("inst.after_restore")
    skipped = replica.machine.skipped
    replica.machine = open_machine(
        replica.config, replica.group, store, replica.parts, probe, applied=meta.index
    )
    replica.machine.skipped = skipped
    replica.machine.hlc_ceiling_ms = header.hlc_ceiling_ms
    replica.machine.set_durable_applied_index(meta.index)
    save_configuration(replica, meta.configuration)
    probe.reach("inst.peers_saved")
    replica.stored_snapshots.put(meta)
    replica.snapshot_index = meta.index
    if probe.tracing:
        probe.emit(
            Installed(
                node=replica.config.name,
                incarnation=replica.config.incarnation,
                group=replica.group,
                index=meta.index,
                state_hash=replica.machine.state_hash(),
                sender=replica.raft.snapshot_sender,
            )
        )
