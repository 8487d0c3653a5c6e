"""Elections: terms, pre-votes, votes and changes of role (paper sections 5.2 and 5.4.1).

Pre-vote (thesis section 9.6): a peer raises its term only after a majority has said that it would
vote for it, so a node that returns from a partition does not disrupt the leader. Check quorum
(thesis section 6.2): a peer that heard from its leader within the minimum election timeout refuses
to vote, and a leader that lost contact with a majority for that long steps down (`heartbeat`). An
election that the leader itself requested (`transfer`) skips both rules.

A voter does not check whether the candidate is a member: it may not have received the configuration
with the candidate, or with itself as a voter, yet (thesis section 4.2.2). The candidate counts only
the votes of voters in its own configuration.
"""

from reprise.cluster.reference.raft.messages import (
    AppendReply,
    Entry,
    Message,
    VoteReply,
    VoteRequest,
)
from reprise.cluster.reference.raft.peer import LEADER_MESSAGES, Peer
from reprise.cluster.reference.raft.quorum import election_result
from reprise.cluster.trace import VoteDecided


class Election(Peer):
    """Request, grant and count votes, and change roles."""

    __slots__ = ()

    # Terms.

    def _on_higher_term(self, message: Message, now_ns: int) -> bool:
        """React to a message of a later term; return whether the message must still be handled."""
        if isinstance(message, VoteRequest):
            if self._hears_leader(now_ns) and not message.transfer:
                self._report_vote(message, refusal="hears_leader")
                return False
            if message.pre:
                return True
        elif isinstance(message, VoteReply) and message.pre and message.granted:
            return True
        leader = message.sender if isinstance(message, LEADER_MESSAGES) else ""
        self._become_follower(message.term, leader, now_ns)
        return True

    def _on_lower_term(self, message: Message) -> None:
        """Reject a message of an earlier term with a reply that tells its sender the current term.

        An old leader learns the term from a rejected append. Without this reply, a node that raised
        its term in a failed election could neither lead nor follow.
        """
        if isinstance(message, VoteRequest):
            self._report_vote(message, refusal="earlier_term")
            self._promise(VoteReply(self.id, message.sender, self.term, message.pre, False))
        elif isinstance(message, LEADER_MESSAGES):
            self._promise(AppendReply(self.id, message.sender, self.term, False, 0, 0, 0))

    def _hears_leader(self, now_ns: int) -> bool:
        """Whether this peer leads or heard from a leader within the election timeout."""
        if self.role == "leader":
            return True
        return (
            self.leader != "" and now_ns - self._leader_heard_ns < self.config.election_timeout_ns
        )

    # Votes.

    def _on_vote_request(self, message: VoteRequest, now_ns: int) -> None:
        granted = self._may_grant_vote(message)
        self._report_vote(message, refusal="" if granted else self._why_refused(message))
        if granted and not message.pre:
            self.vote = message.sender
            self.deadline_ns = now_ns + self._election_wait_ns
        # A granted pre-vote has the requested term, every other reply the voter's own term.
        term = message.term if granted else self.term
        self._promise(VoteReply(self.id, message.sender, term, message.pre, granted))

    def _may_grant_vote(self, message: VoteRequest) -> bool:
        return self._has_free_vote(message) and self._is_up_to_date(message)

    def _has_free_vote(self, message: VoteRequest) -> bool:
        if message.pre and message.term > self.term:
            return True
        return self.vote == message.sender or (self.vote == "" and self.leader == "")

    def _is_up_to_date(self, message: VoteRequest) -> bool:
        """Whether the candidate's log is at least as new as this one (paper section 5.4.1)."""
        log = self.log
        return (message.last_term, message.last_index) >= (log.last_term, log.last_index)

    def _why_refused(self, message: VoteRequest) -> str:
        if self._has_free_vote(message):
            return "log"
        return "voted" if self.vote else "leader_known"

    def _report_vote(self, message: VoteRequest, *, refusal: str) -> None:
        """Report the decision before it changes the vote."""
        self._decided(
            VoteDecided,
            candidate=message.sender,
            term=message.term,
            pre=message.pre,
            granted=not refusal,
            reason=refusal,
            voted_for=self.vote if message.term == self.term else "",
            last_index=self.log.last_index,
            last_term=self.log.last_term,
            candidate_index=message.last_index,
            candidate_term=message.last_term,
        )

    def _on_vote_reply(self, message: VoteReply, now_ns: int) -> None:
        if not self._counts(message):
            return
        self._votes[message.sender] = message.granted
        self._count_votes(now_ns)

    def _counts(self, message: VoteReply) -> bool:
        """Whether a reply belongs to the current election, not to an earlier one."""
        if message.pre:
            expected = self.term + 1 if message.granted else self.term
            return self.role == "pre_candidate" and message.term == expected
        return self.role == "candidate" and message.term == self.term

    def _count_votes(self, now_ns: int) -> None:
        result = election_result(self.configuration, self._votes)
        if result == "lost":
            self._become_follower(self.term, "", now_ns)
        elif result == "won" and self.role == "pre_candidate":
            self._become_candidate(now_ns)
        elif result == "won":
            self._become_leader(now_ns)

    # Changes of role.

    def campaign(self, now_ns: int) -> None:
        """Start an election at once, as if the election timeout had passed. A leader does nothing.

        A peer that may not campaign only forgets its leader.
        """
        if self.role == "leader" or self._pending_install is not None:
            return
        if not self._may_campaign():
            self._become_follower(self.term, "", now_ns)
            return
        self._leave_role(self.term, now_ns)
        self.role = "pre_candidate"
        self._ask_for_votes(self.term + 1, pre=True, now_ns=now_ns)

    def _become_candidate(self, now_ns: int, *, transfer: bool = False) -> None:
        self._leave_role(self.term + 1, now_ns)
        self.role = "candidate"
        self.vote = self.id
        self.by_transfer = transfer
        self._ask_for_votes(self.term, pre=False, now_ns=now_ns)

    def _ask_for_votes(self, term: int, *, pre: bool, now_ns: int) -> None:
        log = self.log
        configuration = self.configuration
        self._votes[self.id] = True
        if not pre:
            own = VoteRequest(self.id, self.id, term, pre, log.last_index, log.last_term)
            self._report_vote(own, refusal="")
        for name in configuration.members:
            if name == self.id or not configuration.has_vote(name):
                continue
            request = VoteRequest(
                self.id, name, term, pre, log.last_index, log.last_term, self.by_transfer
            )
            # A vote request implies a vote for itself, which must be durable; a pre-vote does not.
            (self._send_now if pre else self._promise)(request)
        self._count_votes(now_ns)

    def _become_leader(self, now_ns: int) -> None:
        """Become leader; append the empty entry that commits the entries of earlier terms."""
        self._votes = {}
        self.role = "leader"
        self.leader = self.id
        log = self.log
        next_index = log.last_index + 1
        self._replicated = log.last_index
        self._round = 0
        self._heartbeat_due_ns = now_ns + self.config.heartbeat_interval_ns
        self._quorum_due_ns = now_ns + self.config.election_timeout_ns
        self.deadline_ns = min(self._heartbeat_due_ns, self._quorum_due_ns)
        log.extend((Entry(next_index, self.term, b""),))
        self._follow_configuration(now_ns)

    def _become_follower(self, term: int, leader: str, now_ns: int) -> None:
        self._leave_role(term, now_ns)
        self.role = "follower"
        self.leader = leader

    def _leave_role(self, term: int, now_ns: int) -> None:
        """Clear the state of the current role and, if `term` is new, of the current term."""
        self._drop_reads()
        if term != self.term:
            self.term = term
            self.vote = ""
            self._incoming = None
        self.leader = ""
        self._votes = {}
        self._progress = {}
        self.transferee = ""
        self.by_transfer = False
        self._leader_heard_ns = now_ns
        self._election_wait_ns = self._draw_election_wait()
        self.deadline_ns = now_ns + self._election_wait_ns
