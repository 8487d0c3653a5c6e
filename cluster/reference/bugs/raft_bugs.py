"""Seeded bugs of the Raft core: mistakes of real implementations, each a small override of one
decision.

The default scenario of ``register`` or ``set`` finds most of them. For ``R-A`` and ``R-D`` the
source names a system that had the mistake; ``R-P`` omit a rule of the paper.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import (
    Append,
    AppendReply,
    Entry,
    HardState,
    Message,
    VoteReply,
    VoteRequest,
)
from reprise.cluster.reference.raft.peer import LEADER_MESSAGES


class AppendBeforeSync(Raft):
    """R-A4: entries are acknowledged before they are fsynced (NATS 2.12.1, lazy fsync)."""

    def _promise(self, message: Message) -> None:
        if isinstance(message, AppendReply):
            strike()
            self._send_now(message)
        else:
            super()._promise(message)


class PreviousNotChecked(Raft):
    """R-P3: a follower accepts an append without checking the previous entry (consistency check of
    paper section 5.3 omitted).
    """

    def _append_outcome(self, message: Append) -> AppendReply:
        previous = message.prev_index
        if not self.commit <= previous <= self.log.last_index:
            return super()._append_outcome(message)
        if previous < self.log.last_index or self.log.term_at(previous) != message.prev_term:
            strike()
        self.log.cut(previous + 1)
        self.log.extend(message.entries)
        last = previous + len(message.entries)
        self._take_commit(min(message.commit, last))
        return AppendReply(self.id, message.sender, self.term, True, last, 0, 0)


class LateAppendTruncates(Raft):
    """R-P4: a delayed append removes all later entries, even without a conflict (paper figure 2,
    rule 3; compare redisraft #53).
    """

    def _take_entries(self, entries: tuple[Entry, ...], sender: str) -> None:
        if entries[0].index <= self.log.last_index:
            strike()
            self.log.cut(entries[0].index)
        self.log.extend(entries)


class CommitOnOneAcknowledgement(Raft):
    """R-P5: one acknowledgement counts as a majority (wrong index into the sorted matches)."""

    def _quorum_commit_index(self) -> int:
        matches = [progress.match for progress in self._progress.values()]
        return instead(max(matches, default=self.log.stable), of=super()._quorum_commit_index())


class VotesTwice(Raft):
    """R-P2: a node votes for several candidates in one term (paper section 5.2 omitted; compare
    DaosRaft PR #70).
    """

    def _has_free_vote(self, message: VoteRequest) -> bool:
        return instead(True, of=super()._has_free_vote(message))


class LateVotesCount(Raft):
    """R-D9: votes of an earlier election count in the present one (Xraft #33)."""

    def _counts(self, message: VoteReply) -> bool:
        return instead(self.role in ("pre_candidate", "candidate"), of=super()._counts(message))


class VotesForAnyLog(Raft):
    """R-P1: a vote does not depend on the candidate's log (paper section 5.4.1 omitted)."""

    def _is_up_to_date(self, message: VoteRequest) -> bool:
        return instead(True, of=super()._is_up_to_date(message))


class NothingKept(Raft):
    """R-P8: term, vote and log are not written before a reply, so a restarted node has lost them
    (paper figure 2, persistent state omitted).
    """

    def _take_unwritten(self) -> tuple[tuple[Entry, ...], HardState | None]:
        entries, state = super()._take_unwritten()
        if entries:
            self.log.stable_to(entries[-1].index, entries[-1].term)
        return instead(((), None), of=(entries, state))


class _NeverStepsDown(Raft):
    """Does not step down without contact to a majority.

    This is correct, since the paper has no such rule, and such a leader still sends messages when
    it is reachable again.
    """

    def _quorum_contact_ns(self, now_ns: int) -> int:
        return now_ns


class EarlierTermsTaken(_NeverStepsDown):
    """R-P9: requests of candidates and leaders of earlier terms are handled like those of the
    present term (paper figure 2, reply false if term < currentTerm omitted).
    """

    def step(self, message: Message, now_ns: int) -> None:
        if message.term < self.term and isinstance(message, (VoteRequest, *LEADER_MESSAGES)):
            strike()
            self._handlers[message.__class__](message, now_ns)
        else:
            super().step(message, now_ns)


class ReadBeforeFirstCommit(Raft):
    """R-D14: a new leader answers reads before its no-op is committed (redisraft PR #22)."""

    def _may_read(self) -> bool:
        return instead(True, of=super()._may_read())


_CUT_OFF = {"interval_s": 0.5, "election_timeout_ms": 150, "heartbeat_ms": 40}

BUGS = (
    bug_of(
        AppendBeforeSync,
        shows="power losses of a majority right after acknowledgements",
        caught_by=("raft", "durability", "set"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=AppendBeforeSync,
    ),
    bug_of(
        VotesForAnyLog,
        shows="an election while some nodes lack entries",
        caught_by=("raft", "set"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=VotesForAnyLog,
    ),
    bug_of(
        PreviousNotChecked,
        shows="a follower whose log differs from its leader's",
        caught_by=("raft", "errors", "set"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=PreviousNotChecked,
    ),
    bug_of(
        LateAppendTruncates,
        shows="appends that arrive out of order",
        caught_by=("raft", "errors"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=LateAppendTruncates,
    ),
    bug_of(
        CommitOnOneAcknowledgement,
        shows="the loss of the two nodes that hold an entry",
        caught_by=("raft",),
        scenario=BugScenario(workload="set", seeds=80),
        raft=CommitOnOneAcknowledgement,
    ),
    bug_of(
        VotesTwice,
        shows="two candidates in one term",
        caught_by=("raft", "errors"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=VotesTwice,
    ),
    bug_of(
        LateVotesCount,
        shows="late votes of an abandoned election",
        caught_by=("raft", "errors"),
        scenario=BugScenario(workload="set", seeds=80),
        raft=LateVotesCount,
    ),
    bug_of(
        NothingKept,
        shows="restarts within a term, or after acknowledgements",
        caught_by=("raft", "errors", "set", "durability"),
        scenario=BugScenario(
            workload="set", nemesis=("kill",), options={"interval_s": 0.3}, seeds=80
        ),
        raft=NothingKept,
    ),
    bug_of(
        EarlierTermsTaken,
        shows="a replaced leader that still sends messages",
        caught_by=("raft", "errors", "set"),
        scenario=BugScenario(workload="set", nemesis=("partition",), options=_CUT_OFF, seeds=300),
        raft=EarlierTermsTaken,
    ),
    bug_of(
        ReadBeforeFirstCommit,
        shows="a read right after a change of leader",
        caught_by=("linearizable", "raft"),
        scenario=BugScenario(workload="register", seeds=80),
        raft=ReadBeforeFirstCommit,
    ),
)
