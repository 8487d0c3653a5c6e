"""`Raft`: the public interface of the consensus core.

The package docstring explains how to use a peer, the module `ready` the order of work. The
decisions are in the mixins that `Raft` combines; this module dispatches messages to them and
collects the work for each `Ready`.
"""

from collections.abc import Callable, Sequence
from typing import Any

from reprise.cluster.reference.raft.config import RaftConfig, Restored, SnapshotSource
from reprise.cluster.reference.raft.configuration import (
    Configuration,
    ConfigurationChange,
    is_configuration,
)
from reprise.cluster.reference.raft.election import Election
from reprise.cluster.reference.raft.errors import (
    ChangeRefused,
    NotInLog,
    NotLeader,
    NotNow,
    RaftInvariantBroken,
    RaftMisused,
    TooManyInFlight,
)
from reprise.cluster.reference.raft.heartbeat import Heartbeats
from reprise.cluster.reference.raft.membership import Membership
from reprise.cluster.reference.raft.messages import (
    Append,
    AppendReply,
    Entry,
    HardState,
    Heartbeat,
    HeartbeatReply,
    Message,
    ReadReply,
    ReadRequest,
    SnapshotChunk,
    SnapshotMeta,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from reprise.cluster.reference.raft.progress import Progress
from reprise.cluster.reference.raft.read_index import Reads
from reprise.cluster.reference.raft.ready import Ready
from reprise.cluster.reference.raft.replication import Replication
from reprise.cluster.reference.raft.snapshot_transfer import SnapshotTransfer
from reprise.cluster.reference.raft.transfer import LeadershipTransfer

__all__ = [
    "COMMITTED_BYTES_MAX",
    "COMMITTED_ENTRIES_MAX",
    "ChangeRefused",
    "Configuration",
    "ConfigurationChange",
    "NotInLog",
    "NotLeader",
    "NotNow",
    "Raft",
    "RaftConfig",
    "RaftInvariantBroken",
    "RaftMisused",
    "Restored",
    "SnapshotSource",
    "TooManyInFlight",
]

COMMITTED_ENTRIES_MAX = 1024
COMMITTED_BYTES_MAX = 1024 * 1024
"""Limits for `Ready.committed`; a single larger entry is still returned, alone."""


class Raft(
    Election, Heartbeats, Replication, SnapshotTransfer, Reads, Membership, LeadershipTransfer
):
    """One peer of one raft group. Not thread-safe.

    Messages from other peers never raise an exception, except RaftInvariantBroken when one proves
    that consensus is broken. `below(n)` draws a number in [0, n) for election timeouts. The
    constructor raises ValueError for an invalid `config` and RaftInvariantBroken for inconsistent
    data from the disk.
    """

    __slots__ = ("_handlers",)

    def __init__(
        self,
        config: RaftConfig,
        restored: Restored,
        snapshots: SnapshotSource,
        below: Callable[[int], int],
        now_ns: int,
    ) -> None:
        super().__init__(config, restored, snapshots, below, now_ns)
        self._handlers: dict[type, Callable[[Any, int], None]] = {
            Append: self._on_append,
            AppendReply: self._on_append_reply,
            Heartbeat: self._on_heartbeat,
            HeartbeatReply: self._on_heartbeat_reply,
            ReadReply: self._on_read_reply,
            ReadRequest: self._on_read_request,
            SnapshotChunk: self._on_snapshot_chunk,
            SnapshotReply: self._on_snapshot_reply,
            TimeoutNow: self._on_timeout_now,
            VoteReply: self._on_vote_reply,
            VoteRequest: self._on_vote_request,
        }

    # Input.

    def step(self, message: Message, now_ns: int) -> None:
        """Handle a message from a peer; duplicated, late and reordered ones are harmless."""
        term = message.term
        if term != self.term:
            if term < self.term:
                self._on_lower_term(message)
                return
            if not self._on_higher_term(message, now_ns):
                return
        self._handlers[message.__class__](message, now_ns)

    def wake(self, now_ns: int) -> None:
        """Do what is due at `now_ns`: send heartbeats, step down or campaign.

        Early calls do nothing.
        """
        if now_ns < self.deadline_ns:
            return
        if self.role == "leader":
            self._wake_leader(now_ns)
        elif self._pending_install is None:
            self.campaign(now_ns)
        else:
            self.deadline_ns = now_ns + self._election_wait_ns

    def propose(self, data: bytes, now_ns: int) -> tuple[int, int]:
        """Append `data` to the leader's log; return its (index, term).

        The proposal is committed when `Ready.committed` contains an entry with this index *and*
        term, and lost when it contains one with this index and another term. Raise NotLeader,
        TooManyInFlight or NotNow (leadership is being transferred), without effect, and RaftMisused
        for data that is encoded like a configuration (use `change`).
        """
        if self.role != "leader":
            raise NotLeader(self.leader)
        if self.transferee:
            raise NotNow(f"leadership is on its way to {self.transferee}")
        if is_configuration(data):
            raise RaftMisused(f"{self.id}: a configuration was proposed as data")
        log = self.log
        if log.last_index - self.commit >= self.config.proposals_in_flight_max:
            raise TooManyInFlight(f"{log.last_index - self.commit} entries are not committed yet")
        index = log.last_index + 1
        log.extend((Entry(index, self.term, data),))
        return index, self.term

    # Output.

    def has_ready(self) -> bool:
        """Whether `ready` would return any work."""
        if self._messages_now or self._messages_after or self._decisions:
            return True
        log = self.log
        saved = self._saved_hard_state
        return bool(
            log.offered < log.last_index
            or (self._handed_out < self.commit and self._pending_install is None)
            or self.term != saved.term
            or self.vote != saved.vote
            or self._new_reads
            or self._confirmed_reads
            or self._lost_reads
            or self._chunks
            or self._pending_install is not None
        )

    def ready(self) -> Ready:
        """Return all pending work. Call `advance` with it before the next call."""
        if self._outstanding is not None:
            raise RaftMisused(f"{self.id}: ready() was called again before advance()")
        if self.role == "leader":
            if self._replicated < self.log.last_index:
                self._replicate_to_all()
            if self._new_reads:
                self._start_round()
        entries, hard_state = self._take_unwritten()
        # An install must not share a Ready with writes: it replaces the log and the store.
        pending = self._pending_install
        install = pending.meta if pending is not None and not entries else None
        ready = Ready(
            messages_now=tuple(self._messages_now),
            chunks=tuple(self._chunks),
            install=install,
            entries=entries,
            hard_state=hard_state,
            must_sync=self._must_sync(entries, hard_state),
            messages_after=tuple(self._messages_after),
            committed=self._take_committed() if self._handed_out < self.commit else (),
            reads=tuple(self._confirmed_reads),
            lost_reads=tuple(self._lost_reads),
            decisions=tuple(self._decisions),
        )
        self._messages_now.clear()
        self._messages_after.clear()
        self._chunks.clear()
        self._confirmed_reads.clear()
        self._lost_reads.clear()
        self._decisions.clear()
        self._outstanding = ready
        return ready

    def _take_unwritten(self) -> tuple[tuple[Entry, ...], HardState | None]:
        """Return the new entries, and the hard state if it must be written.

        A new commit index alone does not cause a write.
        """
        log = self.log
        entries: tuple[Entry, ...] = ()
        if log.offered < log.last_index:
            entries = tuple(log.slice(log.offered + 1, log.last_index))
            log.offered = log.last_index
        saved = self._saved_hard_state
        unchanged = self.term == saved.term and self.vote == saved.vote
        if unchanged and (not entries or self.commit == saved.commit):
            return entries, None
        self._saved_hard_state = self.hard_state()
        return entries, self._saved_hard_state

    def _must_sync(self, entries: tuple[Entry, ...], hard_state: HardState | None) -> bool:
        # Without entries, a hard state is returned only for a new term or vote.
        return bool(entries) or hard_state is not None

    def _take_committed(self) -> tuple[Entry, ...]:
        """Return the next committed entries.

        All of them are durable on this node before it applies them: entries that are not on disk
        yet are in the same Ready and written first.
        """
        if self._pending_install is not None:
            return ()
        first = self._handed_out + 1
        last = min(self.commit, self._handed_out + COMMITTED_ENTRIES_MAX)
        committed = self.log.take(first, last, COMMITTED_BYTES_MAX)
        self._handed_out = committed[-1].index
        return committed

    def advance(self, ready: Ready, now_ns: int) -> None:
        """Confirm steps 1 to 4 of `ready`: its entries are durable, its snapshot is installed."""
        if ready is not self._outstanding:
            raise RaftMisused(f"{self.id}: advance() was not called with the last Ready")
        self._outstanding = None
        if ready.install is not None and self._pending_install is not None:
            self._finish_install(self._pending_install)
        if ready.entries:
            last = ready.entries[-1]
            self.log.stable_to(last.index, last.term)
            if self.role == "leader":
                self._commit_by_count(now_ns)

    def applied_to(self, index: int) -> None:
        """Confirm that the state machine has applied everything up to `index`."""
        if index > self._handed_out:
            raise RaftMisused(f"{self.id}: applied {index}, only {self._handed_out} was returned")
        self.applied = max(self.applied, index)

    # Queries.

    @property
    def first_index(self) -> int:
        """The first index in the log (`last_index` + 1 if the log is empty)."""
        return self.log.offset + 1

    @property
    def last_index(self) -> int:
        """The last index of the log, durable or not."""
        return self.log.last_index

    @property
    def last_term(self) -> int:
        """The term of the entry at `last_index`."""
        return self.log.last_term

    def hard_state(self) -> HardState:
        """Return the current hard state; write it before a stop to keep the commit index."""
        return HardState(self.term, self.vote, self.commit)

    def last_words(self) -> list[Append]:
        """Return the final appends of a leader that halts, which tell followers the commit index.

        A committed entry that halts one replica must halt them all. Without these messages
        followers could hold the entry without ever learning that it is committed, because the
        remaining nodes may have no majority. The peer does not change. A follower that needs a
        snapshot cannot use its message. The list is empty if this peer does not lead.
        """
        if self.role != "leader":
            return []
        return [self._final_append(progress) for progress in self._progress.values()]

    def _final_append(self, progress: Progress) -> Append:
        """Return an append with all committed entries after the follower's match index."""
        log, commit = self.log, self.commit
        previous = max(progress.match, log.offset)
        entries = tuple(log.slice(previous + 1, commit))
        term = log.term_of(previous)
        return Append(self.id, progress.name, self.term, previous, term, commit, entries)

    def meta_at(self, index: int) -> SnapshotMeta:
        """Return the metadata for a snapshot at `index`. Raise NotInLog if the entry is missing."""
        at = self.configuration_at(index)
        return SnapshotMeta(
            index, self.log.term_of(index), at.voters, at.outgoing, at.learners, at.index
        )

    def term_of(self, index: int) -> int:
        """Return the term of `index`, which may be the last compacted entry. Raise NotInLog."""
        return self.log.term_of(index)

    def slice(self, first: int, last: int) -> Sequence[Entry]:
        """Return the entries `first` ... `last`, both included. Raise NotInLog."""
        return self.log.slice(first, last)

    def compact(self, index: int) -> None:
        """Drop the entries up to `index` from memory; a snapshot must cover them.

        Do nothing if they are already dropped. Raise RaftMisused if `index` is not applied.
        """
        if index > self.applied:
            raise RaftMisused(f"{self.id}: compact to {index}, applied is {self.applied}")
        if index > self.log.offset:
            self.log.compact(index)
