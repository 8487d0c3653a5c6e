"""`Peer`: the state of one raft peer, shared by the mixins that make the decisions.

The mixins in `election`, `heartbeat`, `replication`, `snapshot_transfer`, `read_index`,
`membership` and `transfer` derive from `Peer` and do not import each other; methods that one needs
from another are declared here. `core.Raft` combines them. They have no state of their own, so that
a test or a seeded bug can override any single decision in a subclass of `Raft`.

There are two ways to send a message. `_send_now` sends before this node's disk has written (thesis
section 10.2.1). `_promise` sends after the write: for votes, acknowledgements and replies in a new
term.
"""

from collections import deque
from collections.abc import Callable
from typing import Any, Literal

import msgspec

from reprise.cluster.reference.raft.config import RaftConfig, Restored, SnapshotSource
from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.reference.raft.errors import RaftInvariantBroken
from reprise.cluster.reference.raft.log import Log
from reprise.cluster.reference.raft.messages import (
    Append,
    Heartbeat,
    Message,
    SnapshotChunk,
    SnapshotMeta,
    TimeoutNow,
)
from reprise.cluster.reference.raft.progress import Progress
from reprise.cluster.reference.raft.ready import Decision, ReadState, Ready
from reprise.cluster.trace import Event

LEADER_MESSAGES = (Append, Heartbeat, SnapshotChunk, TimeoutNow)
"""The messages that only the leader of a term sends."""

Role = Literal["follower", "pre_candidate", "candidate", "leader"]


class Incoming(msgspec.Struct, frozen=True):
    """A snapshot being received from `sender`; `next_offset` is the first missing byte."""

    sender: str
    meta: SnapshotMeta
    total: int
    next_offset: int


class ReadRound(msgspec.Struct, frozen=True):
    """Reads (requester, request) of one heartbeat round, and the commit index at its start."""

    round: int
    commit: int
    reads: list[tuple[str, int]]


class CommitCount(msgspec.Struct, frozen=True, gc=False):
    """How a leader of `term` found that `index` is committed; see `cluster.trace.Committed`."""

    index: int
    term: int
    configuration: int
    acknowledged: tuple[str, ...]


NOT_COUNTED = CommitCount(0, 0, 0, ())


class Peer:
    """The fields of a peer and basic operations on them. Only for subclasses."""

    __slots__ = (
        "_blocked_reads",
        "_chunks",
        "_confirmed_reads",
        "_decisions",
        "_election_wait_ns",
        "_forwarded",
        "_handed_out",
        "_heartbeat_due_ns",
        "_incoming",
        "_leader_heard_ns",
        "_lost_reads",
        "_messages_after",
        "_messages_now",
        "_new_reads",
        "_outstanding",
        "_pending_install",
        "_progress",
        "_quorum_due_ns",
        "_random_below",
        "_replicated",
        "_round",
        "_rounds",
        "_saved_hard_state",
        "_snapshots",
        "_transfer_due_ns",
        "_votes",
        "applied",
        "by_transfer",
        "commit",
        "config",
        "counted",
        "deadline_ns",
        "id",
        "leader",
        "log",
        "role",
        "summoned",
        "term",
        "transferee",
        "vote",
    )

    def __init__(
        self,
        config: RaftConfig,
        restored: Restored,
        snapshots: SnapshotSource,
        below: Callable[[int], int],
        now_ns: int,
    ) -> None:
        if config.voters and config.id not in config.voters:
            raise ValueError(f"{config.id!r} is not among the voters {config.voters}")
        self.config = config
        self.id = config.id
        self._snapshots = snapshots
        self._random_below = below
        self._restore(restored)
        self._start_as_follower(now_ns)
        self._start_outbox()

    def _restore(self, restored: Restored) -> None:
        """Load the state from the disk. Raise RaftInvariantBroken if it is inconsistent."""
        hard_state = restored.hard_state
        snapshot = restored.snapshot
        self.term = hard_state.term
        self.vote = hard_state.vote
        try:
            initial = self._initial_configuration(snapshot)
            self.log = Log(snapshot.index, snapshot.term, restored.entries, initial)
        except ValueError as error:
            raise RaftInvariantBroken(self.id, f"the log on disk has a gap: {error}") from error
        # HardState.commit is a hint and may lag behind the synced store after a power loss.
        self.commit = max(hard_state.commit, restored.applied, snapshot.index)
        """The highest index known to be committed. Never decreases."""
        self.applied = restored.applied
        """The last index applied by the state machine. ``applied <= _handed_out <= commit``."""
        self._handed_out = restored.applied
        """The last index returned in `Ready.committed`."""
        self._saved_hard_state = hard_state
        """The last hard state returned in a `Ready`."""
        if self.commit > self.log.last_index:
            what = (
                f"log ends before commit: {self.log.last_index} < {self.commit};"
                " the disk lost entries"
            )
            raise RaftInvariantBroken(self.id, what)
        if restored.applied < snapshot.index:
            what = f"the store is at {restored.applied}, before the snapshot at {snapshot.index}"
            raise RaftInvariantBroken(self.id, what)
        if self.log.last_term > self.term:
            what = (
                f"the disk lost a term: the log ends in term {self.log.last_term}, not {self.term}"
            )
            raise RaftInvariantBroken(self.id, what)

    def _initial_configuration(self, snapshot: SnapshotMeta) -> Configuration:
        """Return the configuration before the first log entry."""
        return snapshot.configuration if snapshot.index else Configuration(self.config.voters)

    def _start_as_follower(self, now_ns: int) -> None:
        self.role: Role = "follower"
        self.leader = ""
        """The leader of `term`, or ``""`` if unknown."""
        self._votes: dict[str, bool] = {}
        """The votes in the current election: granted or refused."""
        self._leader_heard_ns = now_ns
        """Time of the last message from `leader`."""
        self._election_wait_ns = self._draw_election_wait()
        self.deadline_ns = now_ns + self._election_wait_ns
        """When `wake` must be called next."""
        self._heartbeat_due_ns = 0
        self._quorum_due_ns = 0
        """Leader: when it must check that it still has contact with a majority."""
        self._progress: dict[str, Progress] = {}
        """Leader: one for every other member; otherwise empty."""
        self._replicated = 0
        """Leader: the last index offered to all followers, as far as the limits allowed."""
        self._incoming: Incoming | None = None
        """Follower: the snapshot being spooled, always from the leader of `term`."""
        self._pending_install: Incoming | None = None
        """Follower: a complete snapshot to install; until then the log does not change."""
        self.counted = NOT_COUNTED
        """The last commit index that this peer found by counting copies, for the trace."""
        self.transferee = ""
        """Leader: the target of the current leadership transfer, or ``""``."""
        self.summoned = False
        """Leader: the last transferee was asked to campaign, so it may still become the leader."""
        self._transfer_due_ns = 0
        """Leader: the timeout of the transfer."""
        self.by_transfer = False
        """Candidate and leader: the previous leader requested this election."""

    def _start_outbox(self) -> None:
        self._messages_now: list[Message] = []
        self._messages_after: list[Message] = []
        self._chunks: list[SnapshotChunk] = []
        self._confirmed_reads: list[ReadState] = []
        self._lost_reads: list[int] = []
        self._decisions: list[Decision] = []
        self._outstanding: Ready | None = None
        """The last `Ready`, until `advance` is called with it."""
        self._round = 0
        """Leader: the number of the last heartbeat round; starts at 1 in each term."""
        self._rounds: deque[ReadRound] = deque()
        """Leader: reads that wait for the confirmation of their round, oldest first."""
        self._new_reads: list[tuple[str, int]] = []
        """Leader: reads without a round; the next `ready` starts one for all of them."""
        self._blocked_reads: list[tuple[str, int]] = []
        """Leader: reads that wait for the first commit of this term."""
        self._forwarded: dict[int, None] = {}
        """Follower: local reads that were sent to `leader`; a dict because it keeps their order."""

    @property
    def configuration(self) -> Configuration:
        """The configuration in force: the newest in the log, committed or not."""
        return self.log.configuration

    def _may_campaign(self) -> bool:
        """Whether this peer may start an election.

        It may as a voter of the configuration in force, or of the committed one while a change is
        uncommitted. Only this peer's log may contain the change. The others then still need its
        vote, but it cannot vote for them because its log is newer, so it must be able to lead until
        the change is committed (thesis section 4.2.2).
        """
        return self.configuration.has_vote(self.id) or (
            self.configuration.index > self.commit
            and self.log.configuration_at(self.commit).has_vote(self.id)
        )

    # Basic operations.

    def _send_now(self, message: Message) -> None:
        """Send `message` without waiting for this node's disk (`Ready.messages_now`)."""
        self._messages_now.append(message)

    def _promise(self, message: Message) -> None:
        """Send `message` after the current state is durable (`Ready.messages_after`)."""
        self._messages_after.append(message)

    def _decided(self, event: type[Event], **fields: Any) -> None:
        """Report a decision in the trace."""
        self._decisions.append((event, fields))

    def _draw_election_wait(self) -> int:
        timeout_ns = self.config.election_timeout_ns
        return timeout_ns + self._random_below(timeout_ns)

    def _take_commit(self, index: int) -> None:
        """Raise the commit index to `index`; ignore a lower one."""
        if index <= self.commit:
            return
        if index > self.log.last_index:
            what = (
                f"{self.leader or 'a majority'} says {index} is committed, the log ends at"
                f" {self.log.last_index}; this disk lost entries that it had acknowledged"
            )
            raise RaftInvariantBroken(self.id, what)
        self.commit = index

    def _note_leader_contact(self, sender: str, now_ns: int) -> None:
        """Record a message from the leader of this term; a candidate becomes its follower."""
        if self.role != "follower":
            if self.role == "leader":
                what = f"{sender} leads term {self.term} too"
                raise RaftInvariantBroken(self.id, what)
            self._become_follower(self.term, sender, now_ns)
        elif self.leader != sender:
            if self.leader:
                what = f"{sender} and {self.leader} both lead term {self.term}"
                raise RaftInvariantBroken(self.id, what)
            self.leader = sender
        self._leader_heard_ns = now_ns
        self.deadline_ns = now_ns + self._election_wait_ns

    # Methods that one mixin implements and others call.

    def _become_follower(self, term: int, leader: str, now_ns: int) -> None:
        """Implemented in `election`."""
        raise NotImplementedError

    def _become_candidate(self, now_ns: int, *, transfer: bool = False) -> None:
        """Implemented in `election`."""
        raise NotImplementedError

    def _after_commit(self, now_ns: int) -> None:
        """Implemented in `membership`."""
        raise NotImplementedError

    def _follow_configuration(self, now_ns: int) -> None:
        """Implemented in `membership`."""
        raise NotImplementedError

    def _request_campaign(self) -> None:
        """Implemented in `transfer`."""
        raise NotImplementedError

    def _continue_transfer(self, now_ns: int) -> None:
        """Implemented in `transfer`."""
        raise NotImplementedError

    def _send_heartbeats(self, *, detect_loss: bool) -> None:
        """Implemented in `heartbeat`."""
        raise NotImplementedError

    def _replicate_to(self, progress: Progress) -> None:
        """Implemented in `replication`."""
        raise NotImplementedError

    def _commit_by_count(self, now_ns: int) -> None:
        """Implemented in `replication`."""
        raise NotImplementedError

    def _start_snapshot(self, progress: Progress) -> None:
        """Implemented in `snapshot_transfer`."""
        raise NotImplementedError

    def _send_chunk(self, progress: Progress) -> None:
        """Implemented in `snapshot_transfer`."""
        raise NotImplementedError

    def _unblock_reads(self) -> None:
        """Implemented in `read_index`."""
        raise NotImplementedError

    def _confirm_rounds(self) -> None:
        """Implemented in `read_index`."""
        raise NotImplementedError

    def _drop_reads(self) -> None:
        """Implemented in `read_index`."""
        raise NotImplementedError
