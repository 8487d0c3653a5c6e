"""Seeded bugs of commitment and membership: which nodes count towards a commit, and from when.

Known from real Raft implementations.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

import msgspec

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import Entry, HardState, SnapshotMeta
from reprise.cluster.reference.raft.progress import Progress
from reprise.cluster.reference.raft.quorum import agreed_value, majority_value


class AloneWithoutSync(Raft):
    """R-A5: a single-node cluster replies before its log is fsynced, because no other node must
    agree (etcd #14370).
    """

    def _must_sync(self, entries: tuple[Entry, ...], hard_state: HardState | None) -> bool:
        must_sync = super()._must_sync(entries, hard_state)
        return instead(must_sync and not self._is_quorum_alone(), of=must_sync)


class _OneByOne(Raft):
    """Sends one entry per append.

    This is correct, and leaves time between entries that a longer append would not.
    """

    def __init__(self, config: Any, *rest: Any) -> None:
        super().__init__(msgspec.structs.replace(config, append_bytes_max=1), *rest)


class OldTermsByCount(_OneByOne):
    """R-D1: a leader commits entries of earlier terms by counting copies (Raft paper figure 8;
    LogCabin #44; PySyncObj #169).
    """

    def _may_commit(self, index: int) -> bool:
        return instead(index > self.commit, of=super()._may_commit(index), index=index)


class CommitsOwnTail(Raft):
    """R-D2: a follower commits up to the end of its own log, without checking that it matches
    (PySyncObj #166).
    """

    def _matched_up_to(self, last: int) -> int:
        return instead(self.log.last_index, of=super()._matched_up_to(last))


class SentIsHeld(Raft):
    """R-D4: next and match are confused, so an acknowledgement counts for everything sent
    (PySyncObj #167).
    """

    def _on_acknowledged(self, progress: Progress, index: int, now_ns: int) -> None:
        held = instead(max(index, progress.next - 1), of=index)
        super()._on_acknowledged(progress, held, now_ns)


class SlowestDecides(Raft):
    """R-D7: counting stops at the first index that any follower lacks, so one lost node blocks all
    commits (RaftOS PR #30).
    """

    def _quorum_commit_index(self) -> int:
        matches = [
            self._progress[name].match for name in self.configuration.voters if name != self.id
        ]
        return instead(min([*matches, self.log.stable]), of=super()._quorum_commit_index())


class ChangesBeforeOwnCommit(Raft):
    """R-E1: a new leader changes the membership before it has committed an entry of its term
    (Ongaro, raft-dev 2015; Maelstrom PR #101).
    """

    def _may_change(self) -> bool:
        return instead(True, of=super()._may_change())


class ChangesOverlap(Raft):
    """R-E2: a membership change begins before the previous one is committed (Raft thesis 4.1)."""

    def _is_changing(self) -> bool:
        return instead(bool(self.configuration.outgoing), of=super()._is_changing())


class TruncatedChangeStays(Raft):
    """R-E7: a configuration stays in force after its entry was truncated (Raft thesis 4.1)."""

    def _take_entries(self, entries: tuple[Entry, ...], sender: str) -> None:
        before = self.log.configuration
        super()._take_entries(entries, sender)
        if self.log.configuration.index < before.index:
            strike()
            self.log.configuration = before


class UncommittedChangeInSnapshot(Raft):
    """R-E8: a snapshot records the configuration in force, not that of its index (Raft
    thesis 5.1).
    """

    def meta_at(self, index: int) -> SnapshotMeta:
        now = self.configuration
        right = super().meta_at(index)
        wrong = msgspec.structs.replace(
            right, voters=now.voters, outgoing=now.outgoing, learners=now.learners
        )
        return instead(wrong, of=right, index=index)


class LearnersCount(Raft):
    """R-E4: members without a vote count towards the quorum (redisraft #48)."""

    def _quorum_commit_index(self) -> int:
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.id] = self.log.stable
        agreed = majority_value([matches[name] for name in self.configuration.members])
        return instead(agreed, of=super()._quorum_commit_index())


class RemovedLeaderCounts(Raft):
    """R-E5: a leader that is being removed still counts itself (Raft thesis 4.2.2)."""

    def _quorum_commit_index(self) -> int:
        configuration = self.configuration
        if self.id in configuration.voters:
            return super()._quorum_commit_index()
        matches = [self._progress[name].match for name in configuration.voters]
        return instead(
            majority_value([*matches, self.log.stable]), of=super()._quorum_commit_index()
        )


class NewHalfDecides(Raft):
    """R-E6: in a joint configuration the new voters decide alone (Raft thesis 4.3: both majorities
    must agree).
    """

    def _quorum_commit_index(self) -> int:
        configuration = Configuration(self.configuration.voters)
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.id] = self.log.stable
        return instead(agreed_value(configuration, matches), of=super()._quorum_commit_index())


_CHANGING: dict[str, Any] = {"interval_s": 0.1, "loss_percent": 20}
_PACE = {"interval_s": 0.3}
_EPISODES = BugScenario(
    workload="set", nemesis=("episodes", "partition", "membership", "snapshot"), seeds=40
)

_LOST_NODE: tuple[dict[str, Any], ...] = tuple(
    {"f": f, "targets": ["n2"], "value": value, "when": {"kind": "at", "time_s": 1.0}}
    for f, value in (
        ("kill", {}),
        ("bitflip", {"path": "g0/wal", "count": 3, "seed": 1}),
        ("start", {}),
    )
)
"""A node with a damaged log: if it reads the damaged part, it never starts again."""

BUGS = (
    bug_of(
        AloneWithoutSync,
        shows="a power loss in a single-node cluster",
        caught_by=("set", "durability", "raft"),
        scenario=BugScenario(workload="set", nemesis=("power",), nodes=1, options=_PACE),
        raft=AloneWithoutSync,
    ),
    bug_of(
        OldTermsByCount,
        shows="three leaders in turn, each cut off before its own entry is replicated everywhere",
        caught_by=("raft", "errors", "set"),
        scenario=BugScenario(
            workload="set",
            nemesis=("kill", "partition"),
            options={
                "election_timeout_ms": 100,
                "heartbeat_ms": 40,
                "loss_percent": 10,
                "duplication_percent": 1,
                "interval_s": 0.1,
            },
            rate=20.0,
            seeds=300,
        ),
        raft=OldTermsByCount,
    ),
    bug_of(
        CommitsOwnTail,
        shows="a follower with entries of an old leader, and an append that ends before them",
        caught_by=("raft", "errors", "set"),
        scenario=BugScenario(
            workload="set", nemesis=("episodes", "partition"), options={"empty_probes": True}
        ),
        raft=CommitsOwnTail,
    ),
    bug_of(
        SentIsHeld,
        shows="lost appends",
        caught_by=("raft", "errors"),
        scenario=BugScenario(workload="set", nemesis=("partition", "kill"), options=_PACE),
        raft=SentIsHeld,
    ),
    bug_of(
        SlowestDecides,
        shows="a node that does not come back, and a checker that expects progress without it",
        caught_by=("availability", "liveness"),
        scenario=BugScenario(workload="set", faults=_LOST_NODE, nodes=3),
        raft=SlowestDecides,
    ),
    bug_of(
        ChangesBeforeOwnCommit,
        shows="two leaders in turn that each change one voter, the first while it is cut off",
        caught_by=("raft", "errors", "set"),
        scenario=_EPISODES,
        raft=ChangesBeforeOwnCommit,
    ),
    bug_of(
        ChangesOverlap,
        shows="two changes of voters at once, while the leader is cut off from the old majority",
        caught_by=("raft", "errors", "set"),
        scenario=_EPISODES,
        raft=ChangesOverlap,
    ),
    bug_of(
        TruncatedChangeStays,
        shows="a leader that accepts a change while it is cut off",
        caught_by=("raft",),
        scenario=_EPISODES,
        raft=TruncatedChangeStays,
    ),
    bug_of(
        UncommittedChangeInSnapshot,
        shows="a snapshot while a change is not applied",
        caught_by=("raft",),
        scenario=_EPISODES,
        raft=UncommittedChangeInSnapshot,
    ),
    bug_of(
        LearnersCount,
        shows="a learner beside voters that lag",
        caught_by=("raft",),
        scenario=BugScenario(workload="set", nemesis=("membership",), options=_CHANGING, seeds=300),
        raft=LearnersCount,
    ),
    bug_of(
        RemovedLeaderCounts,
        shows="a leader that is removed while a follower lags",
        caught_by=("raft",),
        scenario=BugScenario(workload="set", nemesis=("membership",), options=_CHANGING, seeds=300),
        raft=RemovedLeaderCounts,
    ),
    bug_of(
        NewHalfDecides,
        shows="a voter that is replaced while others lag",
        caught_by=("raft",),
        scenario=BugScenario(workload="set", nemesis=("membership",), options=_CHANGING, seeds=300),
        raft=NewHalfDecides,
    ),
)
