"""Seeded bugs of reads and replies: which node may answer, from when, and to which request.

Known from real systems.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import Entry, Message
from reprise.cluster.requests import ok


class ReadsWhileRecovering(Replica):
    """R-B10: a node that knows no leader yet answers reads from its recovered state (redisraft #18
    and #19; etcd #3879).
    """

    def read(self, request: int, query: Query, now_ns: int) -> None:
        if self.raft.leader:
            super().read(request, query, now_ns)
        else:
            strike()
            self.read_here(request, query, 0, now_ns)


class LeaderTrustsItself(Raft):
    """R-D10: a node that believes to be leader answers reads without confirmation (etcd and Consul,
    Jepsen 2014; Xraft #40).
    """

    def _is_quorum_alone(self) -> bool:
        return instead(True, of=super()._is_quorum_alone())


class LeaseByOwnClock(Raft):
    """R-D12: a leader answers reads while, by its own clock, its followers' election timeouts have
    not passed (leases without a bound on drift; Raft thesis 6.4.1).
    """

    _clock_ns = 0

    def step(self, message: Message, now_ns: int) -> None:
        self._clock_ns = now_ns
        super().step(message, now_ns)

    def read(self, request: int, now_ns: int) -> None:
        self._clock_ns = now_ns
        super().read(request, now_ns)

    def _is_quorum_alone(self) -> bool:
        contact_ns = self._quorum_contact_ns(self._clock_ns)
        has_lease = self._clock_ns < contact_ns + self.config.election_timeout_ns
        return instead(has_lease, of=super()._is_quorum_alone())


class NeverStepsDown(Raft):
    """R-D13: a leader without contact to a majority continues to lead, and answers reads on its own
    (etcd #15247, #12528).
    """

    def _quorum_contact_ns(self, now_ns: int) -> int:
        return now_ns

    def _is_quorum_alone(self) -> bool:
        return instead(True, of=super()._is_quorum_alone())


class AnsweredByIndex(Replica):
    """R-P6: a proposer gets the result at its index, even if another leader's entry is there (Raft
    thesis 6.3: compare index and term).
    """

    def _resolve(self, entry: Entry, outcome: ApplyOutcome) -> None:
        proposal = self._proposals.pop(entry.index, None)
        if proposal is not None:
            if proposal[0] != entry.term:
                strike(entry.index)
            done = {"index": entry.index, "decision": outcome.decision, "result": outcome.result}
            self._outbox.complete(proposal[1], ok(done))


def _slow_leader_faults() -> tuple[dict[str, Any], ...]:
    """Return faults that every second slow the leader's clock to half speed and cut it off for a
    while.

    So the leader notices late that it was replaced.
    """
    faults: list[dict[str, Any]] = []
    for second in range(1, 9):
        for after_s, f, targets, value in (
            (0.0, "skew", ["leader"], {"drift_ppm": -500_000}),
            (0.1, "partition", ["leader"], {}),
            (0.8, "heal", [], {}),
            (0.85, "skew", ["n1", "n2", "n3"], {"drift_ppm": 0}),
        ):
            moment = {"kind": "at", "time_s": second + after_s}
            faults.append({"f": f, "targets": targets, "value": value, "when": moment})
    return tuple(faults)


_SLOW_LEADER = BugScenario(
    workload="register",
    nodes=3,
    faults=_slow_leader_faults(),
    concurrency=9,
    rate=100.0,
    time_limit_s=9.0,
    options={"election_timeout_ms": 300, "heartbeat_ms": 60},
    seeds=80,
)
_CUT_OFF: dict[str, Any] = {"interval_s": 0.5, "election_timeout_ms": 150, "heartbeat_ms": 40}

BUGS = (
    bug_of(
        ReadsWhileRecovering,
        shows="a read at a node that just started",
        caught_by=("linearizable", "raft"),
        scenario=BugScenario(workload="register", nemesis=("kill",), options=_CUT_OFF, seeds=80),
        replica=ReadsWhileRecovering,
    ),
    bug_of(
        LeaderTrustsItself,
        shows="a leader that notices late that it was replaced",
        caught_by=("linearizable", "raft"),
        scenario=_SLOW_LEADER,
        raft=LeaderTrustsItself,
    ),
    bug_of(
        LeaseByOwnClock,
        shows="a leader whose clock is slow, cut off from the others",
        caught_by=("linearizable", "raft"),
        scenario=_SLOW_LEADER,
        raft=LeaseByOwnClock,
    ),
    bug_of(
        NeverStepsDown,
        shows="a leader that is cut off while another is elected",
        caught_by=("linearizable", "raft"),
        scenario=BugScenario(
            workload="register", nemesis=("partition",), options=_CUT_OFF, seeds=80
        ),
        raft=NeverStepsDown,
    ),
    bug_of(
        AnsweredByIndex,
        shows="a leader that loses uncommitted entries to another",
        caught_by=("durability", "set", "stats", "errors"),
        scenario=BugScenario(workload="set", nemesis=("partition",), options=_CUT_OFF, seeds=80),
        replica=AnsweredByIndex,
    ),
)
