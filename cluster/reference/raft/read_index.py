"""Linearizable reads without log entries: the read index (thesis section 6.4).

The leader records its commit index, then confirms with a round of heartbeats that it still leads.
After that the read may be answered from any state that has applied the recorded index. Reads that
arrive together share a round. A new leader may not know the newest commit index: its reads wait
until the empty entry of its term is committed (paper section 8).

A follower forwards reads to its leader. Reads that can no longer be answered are reported as lost.
The node must never reuse a `request` number, not even after a restart: a reply to the earlier
process may still arrive, with an index that is too old for the new read.
"""

from reprise.cluster.reference.raft.messages import ReadReply, ReadRequest
from reprise.cluster.reference.raft.peer import Peer, ReadRound
from reprise.cluster.reference.raft.quorum import agreed_value
from reprise.cluster.reference.raft.ready import ReadState
from reprise.cluster.trace import ReadConfirmed

READS_HELD_MAX = 4096
"""Limit for each queue of waiting reads; further reads are refused."""


class Reads(Peer):
    """Handle local and forwarded reads."""

    __slots__ = ()

    def read(self, request: int, now_ns: int) -> None:
        """Request a read index.

        The result appears in `Ready.reads` or `Ready.lost_reads`, or never if a message is lost.
        """
        if self.role == "leader":
            self._queue_read(self.id, request)
        elif self.leader and len(self._forwarded) < READS_HELD_MAX:
            self._forwarded[request] = None
            self._send_now(ReadRequest(self.id, self.leader, self.term, request))
        else:
            self._lost_reads.append(request)

    def give_up_read(self, request: int) -> None:
        """Forget a forwarded read that timed out; otherwise lost messages would fill the queue."""
        self._forwarded.pop(request, None)

    # Leader.

    def _on_read_request(self, message: ReadRequest, now_ns: int) -> None:
        if self.role == "leader":
            self._queue_read(message.sender, message.request)
        else:
            self._refuse_read(message.sender, message.request)

    def _queue_read(self, requester: str, request: int) -> None:
        queue = self._new_reads if self._may_read() else self._blocked_reads
        if len(queue) >= READS_HELD_MAX or len(self._rounds) >= READS_HELD_MAX:
            self._refuse_read(requester, request)
        else:
            queue.append((requester, request))

    def _may_read(self) -> bool:
        """Whether an entry of this term is committed, so that the commit index is up to date."""
        return self.log.term_at(self.commit) == self.term

    def _unblock_reads(self) -> None:
        if self._blocked_reads:
            self._new_reads += self._blocked_reads
            self._blocked_reads = []

    def _start_round(self) -> None:
        """Start one heartbeat round for all new reads."""
        reads = self._new_reads
        self._new_reads = []
        if self._is_quorum_alone():
            self._answer_reads(reads, self.commit)
            return
        self._send_heartbeats(detect_loss=False)
        self._rounds.append(ReadRound(self._round, self.commit, reads))

    def _is_quorum_alone(self) -> bool:
        """Whether this peer is the only voter, so that no other peer can lead."""
        configuration = self.configuration
        return configuration.voters == (self.id,) and not configuration.outgoing

    def _confirm_rounds(self) -> None:
        """Answer the reads of all rounds that a quorum has confirmed."""
        rounds = {name: progress.round for name, progress in self._progress.items()}
        rounds[self.id] = self._round
        confirmed = agreed_value(self.configuration, rounds)
        while self._rounds and self._rounds[0].round <= confirmed:
            done = self._rounds.popleft()
            self._answer_reads(done.reads, done.commit)

    def _answer_reads(self, reads: list[tuple[str, int]], index: int) -> None:
        for requester, request in reads:
            self._answer_read(requester, request, index)

    def _answer_read(self, requester: str, request: int, index: int) -> None:
        self._decided(
            ReadConfirmed,
            requester=requester,
            request=request,
            index=index,
            term=self.term,
            commit=self.commit,
        )
        if requester == self.id:
            self._confirmed_reads.append(ReadState(request, index))
        else:
            self._send_now(ReadReply(self.id, requester, self.term, request, index))

    def _refuse_read(self, requester: str, request: int) -> None:
        if requester == self.id:
            self._lost_reads.append(request)
        else:
            self._send_now(ReadReply(self.id, requester, self.term, request, 0))

    # Follower.

    def _on_read_reply(self, message: ReadReply, now_ns: int) -> None:
        request = message.request
        if request not in self._forwarded:
            return  # Already answered or given up.
        del self._forwarded[request]
        if message.index:
            self._confirmed_reads.append(ReadState(request, message.index))
        else:
            self._lost_reads.append(request)

    # Leader and follower.

    def _drop_reads(self) -> None:
        """Report all waiting reads as lost, after a change of role or leader."""
        for waiting in self._rounds:
            for requester, request in waiting.reads:
                self._refuse_read(requester, request)
        for requester, request in self._blocked_reads + self._new_reads:
            self._refuse_read(requester, request)
        self._lost_reads += self._forwarded
        self._rounds.clear()
        self._blocked_reads = []
        self._new_reads = []
        self._forwarded = {}
