"""Seeded bugs of elections: how votes are stored, granted and counted. Known from real Raft
implementations.

They only show when two nodes campaign in one term. So their scenarios cause constant elections:
election timeouts hardly longer than the message delay, late heartbeats, and crashes within a term.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

import msgspec

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.raft.config import Restored
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import (
    Entry,
    HardState,
    Message,
    VoteReply,
    VoteRequest,
)


class VoteForgotten(Raft):
    """R-A1: the vote is stored in memory only, so a restarted node votes again in the same term
    (PySyncObj #84).
    """

    def _restore(self, restored: Restored) -> None:
        forgetful = msgspec.structs.replace(restored.hard_state, vote="")
        super()._restore(
            msgspec.structs.replace(restored, hard_state=instead(forgetful, of=restored.hard_state))
        )


class TermForgotten(Raft):
    """R-A2: the term is not stored; a restarted node continues with that of its last entry, and can
    vote again (PySyncObj #201).
    """

    def _restore(self, restored: Restored) -> None:
        last = restored.entries[-1].term if restored.entries else restored.snapshot.term
        forgetful = HardState(last, "", restored.hard_state.commit)
        super()._restore(
            msgspec.structs.replace(restored, hard_state=instead(forgetful, of=restored.hard_state))
        )


class VoteBeforeSync(Raft):
    """R-A3: a vote is sent before it is fsynced (PySyncObj #84; NATS 2.12.1)."""

    def _promise(self, message: Message) -> None:
        if isinstance(message, VoteReply):
            strike()
            self._send_now(message)
        else:
            super()._promise(message)


class StateWithoutEntriesLost(Raft):
    """R-A11: a new term or vote is only written together with entries (matrixcube #386)."""

    def _take_unwritten(self) -> tuple[tuple[Entry, ...], HardState | None]:
        entries, state = super()._take_unwritten()
        return entries, instead(state if entries else None, of=state)


class CandidateVotesAgain(Raft):
    """R-D8: a candidate forgets that it voted for itself, and votes for another (DaosRaft
    PR #70).
    """

    def _has_free_vote(self, message: VoteRequest) -> bool:
        is_free = super()._has_free_vote(message)
        return instead(self.vote == self.id or is_free, of=is_free)


class OwnVoteSuffices(Raft):
    """R-P7: half of the votes count as a majority (off by one; paper section 5.2)."""

    def _count_votes(self, now_ns: int) -> None:
        granted = sum(self._votes.get(name) is True for name in self.configuration.voters)
        if 2 * granted >= len(self.configuration.voters) - 1 and self.role == "candidate":
            if 2 * granted <= len(self.configuration.voters):
                strike()
            self._become_leader(now_ns)
        else:
            super()._count_votes(now_ns)


_ELECTING: dict[str, Any] = {
    "election_timeout_ms": 60,
    "heartbeat_ms": 30,
    "loss_percent": 20,
    "interval_s": 0.05,
}
_KILLS_WHILE_ELECTING = BugScenario(
    workload="set", nodes=3, nemesis=("kill",), options=_ELECTING, seeds=300
)
_CAUGHT = ("raft", "errors", "set", "durability")


def _power_losses_while_voting() -> tuple[dict[str, Any], ...]:
    """Return faults that cut the power of all nodes every quarter of a second.

    Each node loses power at a log write that is not fsynced yet, mostly that of a vote, and starts
    again.
    """
    faults: list[dict[str, Any]] = []
    for round_number in range(22):
        at_s = 0.3 + 0.25 * round_number
        order = {
            "point": "wal.after_write_before_fsync",
            "action": "power",
            "nth": 1 + round_number % 3,
        }
        moment = {"kind": "at", "time_s": round(at_s, 3)}
        faults.append({"f": "arm", "targets": ["n1", "n2", "n3"], "value": order, "when": moment})
        for later_s in (0.1, 0.175, 0.245):
            back = {"kind": "at", "time_s": round(at_s + later_s, 3)}
            faults.append({"f": "start", "when": back})
    return tuple(faults)


BUGS = (
    bug_of(
        VoteForgotten,
        shows="a voter that restarts within a term with two candidates",
        caught_by=_CAUGHT,
        scenario=_KILLS_WHILE_ELECTING,
        raft=VoteForgotten,
    ),
    bug_of(
        TermForgotten,
        shows="restarts soon after elections",
        caught_by=_CAUGHT,
        scenario=_KILLS_WHILE_ELECTING,
        raft=TermForgotten,
    ),
    bug_of(
        VoteBeforeSync,
        shows="a power loss between a vote and its fsync, and another candidate in that term",
        caught_by=_CAUGHT,
        scenario=BugScenario(
            workload="set",
            nodes=3,
            faults=_power_losses_while_voting(),
            options={
                "election_timeout_ms": 100,
                "heartbeat_ms": 150,
                "loss_percent": 10,
                "duplication_percent": 5,
            },
            seeds=300,
        ),
        raft=VoteBeforeSync,
    ),
    bug_of(
        StateWithoutEntriesLost,
        shows="a voter that restarts before it gets an entry of the new term",
        caught_by=_CAUGHT,
        scenario=_KILLS_WHILE_ELECTING,
        raft=StateWithoutEntriesLost,
    ),
    bug_of(
        CandidateVotesAgain,
        shows="two candidates in one term",
        caught_by=_CAUGHT,
        scenario=_KILLS_WHILE_ELECTING,
        raft=CandidateVotesAgain,
    ),
    bug_of(
        OwnVoteSuffices,
        shows="two candidates in one term",
        caught_by=_CAUGHT,
        scenario=_KILLS_WHILE_ELECTING,
        raft=OwnVoteSuffices,
    ),
)
