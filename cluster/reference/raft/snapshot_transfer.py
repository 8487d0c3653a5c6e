"""Transfer of a snapshot, in chunks, to a follower that needs compacted entries (paper section 7).

One chunk is in flight at a time. The follower replies with the first byte that it still needs, so
lost, repeated and reordered chunks only cost time. A first chunk restarts the spool. The transfer
ends when the reply equals the total size; then log replication continues.
"""

from reprise.cluster.reference.raft.errors import RaftInvariantBroken, RaftMisused
from reprise.cluster.reference.raft.messages import SnapshotChunk, SnapshotMeta, SnapshotReply
from reprise.cluster.reference.raft.peer import Incoming, Peer
from reprise.cluster.reference.raft.progress import Progress

REFUSED = -1
"""The `SnapshotReply.next_offset` of a follower that could not install the snapshot."""


class SnapshotTransfer(Peer):
    """Send and receive snapshots."""

    __slots__ = ()

    # Leader.

    def _start_snapshot(self, progress: Progress) -> None:
        """Start to send the newest snapshot."""
        self._select_newest_snapshot(progress)
        index = progress.snapshot.index
        try:
            data = self._snapshots.read(index, 0, self.config.snapshot_chunk_bytes)
        except KeyError as error:
            raise self._newest_snapshot_missing(index) from error
        self._send_chunk_data(progress, data)

    def _select_newest_snapshot(self, progress: Progress) -> None:
        """Continue with the first chunk of the newest snapshot."""
        meta = self._snapshots.latest()
        if meta is None or meta.index < self.log.offset:
            have = "none" if meta is None else f"one at {meta.index}"
            what = f"the log is compacted to {self.log.offset}, but of snapshots there is {have}"
            raise RaftInvariantBroken(self.id, what)
        try:
            size = self._snapshots.size(meta.index)
        except KeyError as error:
            raise self._newest_snapshot_missing(meta.index) from error
        progress.send_snapshot(meta, size)

    def _newest_snapshot_missing(self, index: int) -> RaftInvariantBroken:
        return RaftInvariantBroken(
            self.id, f"the newest snapshot, {index}, is gone while it is the newest"
        )

    def _send_chunk(self, progress: Progress) -> None:
        """Send the next chunk; if the snapshot was deleted, start over with the newest one."""
        length = self.config.snapshot_chunk_bytes
        try:
            data = self._snapshots.read(progress.snapshot.index, progress.snapshot_offset, length)
        except KeyError:
            self._start_snapshot(progress)
        else:
            self._send_chunk_data(progress, data)

    def _send_chunk_data(self, progress: Progress, data: bytes) -> None:
        chunk = SnapshotChunk(
            self.id,
            progress.name,
            self.term,
            progress.snapshot,
            progress.snapshot_offset,
            progress.snapshot_total,
            data,
        )
        self._send_now(chunk)

    def _on_snapshot_reply(self, message: SnapshotReply, now_ns: int) -> None:
        progress = self._progress.get(message.sender)
        if progress is None:
            return
        progress.heard_ns = now_ns
        if progress.state != "snapshot" or message.index != progress.snapshot.index:
            return  # The reply to an earlier transfer.
        if message.next_offset == REFUSED:
            # Start over after the next heartbeat reply, not at once: a follower that always refuses
            # must not be flooded. Use the newest snapshot, because the refused file may be damaged
            # on this disk.
            self._select_newest_snapshot(progress)
        elif message.next_offset == progress.snapshot_total:
            progress.acknowledge(message.index)
            progress.replicate()
            self._commit_by_count(now_ns)
            if self.role == "leader":
                self._replicate_to(progress)
        elif message.next_offset != progress.snapshot_offset:
            progress.snapshot_offset = message.next_offset
            progress.overdue_round = 0
            self._send_chunk(progress)

    # Follower.

    def _on_snapshot_chunk(self, message: SnapshotChunk, now_ns: int) -> None:
        self._note_leader_contact(message.sender, now_ns)
        meta = message.meta
        if meta.index > self.commit and self.log.term_at(meta.index) == meta.term:
            # The log contains the last entry of the snapshot, so everything up to it is committed.
            self._take_commit(meta.index)
        if meta.index <= self.commit:
            self._reply_to_chunk(message.sender, meta, message.total)
        elif self._pending_install is None:
            self._spool(message)

    def _spool(self, message: SnapshotChunk) -> None:
        """Spool the chunk if it is the expected one; reply with the next offset."""
        meta = message.meta
        incoming = self._incoming
        expected = 0
        if incoming is not None and incoming.meta == meta:
            expected = incoming.next_offset
        if message.offset not in (0, expected):
            self._reply_to_chunk(message.sender, meta, expected)
            return
        self._chunks.append(message)
        next_offset = message.offset + len(message.data)
        spooled = Incoming(message.sender, meta, message.total, next_offset)
        if next_offset == message.total:
            self._incoming = None
            self._pending_install = spooled
        else:
            self._incoming = spooled
            self._reply_to_chunk(message.sender, meta, next_offset)

    def _reply_to_chunk(self, leader: str, meta: SnapshotMeta, next_offset: int) -> None:
        self._promise(SnapshotReply(self.id, leader, self.term, meta.index, next_offset))

    @property
    def snapshot_sender(self) -> str:
        """The leader that sent the snapshot to install, or ``""``."""
        return self._pending_install.sender if self._pending_install is not None else ""

    def refuse_snapshot(self, meta: SnapshotMeta) -> None:
        """Report, between `ready` and `advance`, that the spooled snapshot cannot be installed.

        The node must have left its store, log and snapshots unchanged. The leader will send a
        snapshot again.
        """
        if self._pending_install is None or self._pending_install.meta != meta:
            raise RaftMisused(f"{self.id}: there is no snapshot at {meta.index} to install")
        self._reply_to_chunk(self._pending_install.sender, meta, REFUSED)
        self._pending_install = None

    def _finish_install(self, installed: Incoming) -> None:
        """Restart the log after the snapshot, which the node has installed and recorded."""
        meta = installed.meta
        if meta.index <= self.commit:
            what = f"snapshot {meta.index} was installed over commit {self.commit}"
            raise RaftInvariantBroken(self.id, what)
        self.log.restart(meta.index, meta.term, meta.configuration)
        self.commit = self.applied = self._handed_out = meta.index
        self._pending_install = None
        self._reply_to_chunk(installed.sender, meta, installed.total)
