"""Seeded bugs of snapshots: wrong order of file, record and log, and mistakes at the boundary of
snapshot and log.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import strike
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.log import NO_TERM
from reprise.cluster.reference.raft.messages import Append, AppendReply, SnapshotMeta
from reprise.cluster.reference.storage.snapshot_files import SnapshotFiles


class LogDroppedFirst(Replica):
    """R-C1: the log is cut before the snapshot that replaces it is on disk (canonical/raft #199;
    etcd #10219).
    """

    def start_snapshot(self) -> bool:
        started = super().start_snapshot()
        if started:
            strike(self.machine.applied)
            self.journal.release(self.machine.applied)
        return started


class RecordBeforeSnapshot(Replica):
    """R-C4: the log names a snapshot before its file is written (redpanda PR #23921)."""

    def start_snapshot(self) -> bool:
        started = super().start_snapshot()
        if started:
            strike(self.machine.applied)
            self.journal.save_snapshot(self.raft.meta_at(self.machine.applied))
        return started


class InstallUnrecorded(RaftJournal):
    """R-C2: a received snapshot is installed without a record in the log (curvine #1551; etcd
    #10219).
    """

    def reset(self, meta: SnapshotMeta) -> None:
        strike(meta.index)
        self._snapshot = meta


class ReleasesTooMuch(RaftJournal):
    """R-C8: the remaining log begins after the entry that follows the snapshot (redisraft #43)."""

    def release(self, index: int) -> None:
        strike(index)
        super().release(index + 64)


class SnapshotWithoutTerm(Raft):
    """R-C11: the term of a snapshot's last entry is unknown, so the entry after it is rejected for
    ever (hashicorp/raft #86; MicroRaft PR #54).
    """

    def _append_outcome(self, message: Append) -> AppendReply:
        boundary = self.log.offset
        if 0 < boundary == message.prev_index == self.commit:
            strike(boundary)
            return AppendReply(
                self.id, message.sender, self.term, False, boundary, boundary - 1, NO_TERM
            )
        return super()._append_outcome(message)


class PurgesTooMuch(SnapshotFiles):
    """P50: older snapshots are purged when a newer one is complete, before the log names the newer
    one (retention races of elastickv).
    """

    def save_record(self, token: bytes, meta: bytes) -> None:
        super().save_record(token, meta)
        for index in self.indexes()[:-1]:
            strike(index)
            self.disk.unlink(self.stream_path(index))


_FREQUENT_SNAPSHOTS: dict[str, Any] = {
    "interval_s": 0.1,
    "snapshot_threshold": 8,
    "log_entries_kept": 0,
}
_PACE: dict[str, Any] = {"interval_s": 0.5}
_CRASHES = ("crash-replay", "snapshot")
_BOOT = ("errors", "restart loop", "raft")


BUGS = (
    bug_of(
        LogDroppedFirst,
        shows="a crash while a snapshot is written",
        caught_by=_BOOT,
        scenario=BugScenario(
            workload="set", nemesis=_CRASHES, options=_FREQUENT_SNAPSHOTS, seeds=80
        ),
        replica=LogDroppedFirst,
    ),
    bug_of(
        RecordBeforeSnapshot,
        shows="a crash while a snapshot is written",
        caught_by=_BOOT,
        scenario=BugScenario(
            workload="set", nemesis=_CRASHES, options=_FREQUENT_SNAPSHOTS, seeds=80
        ),
        replica=RecordBeforeSnapshot,
    ),
    bug_of(
        InstallUnrecorded,
        shows="a follower that received a snapshot and restarts",
        caught_by=_BOOT,
        scenario=BugScenario(
            workload="set", nemesis=_CRASHES, options=_FREQUENT_SNAPSHOTS, seeds=80
        ),
        journal=InstallUnrecorded,
    ),
    bug_of(
        ReleasesTooMuch,
        shows="a restart after a segment was dropped",
        caught_by=_BOOT,
        scenario=BugScenario(
            workload="set", nemesis=("kill", "snapshot"), options=_FREQUENT_SNAPSHOTS, seeds=80
        ),
        journal=ReleasesTooMuch,
    ),
    bug_of(
        SnapshotWithoutTerm,
        shows="followers whose logs end at a snapshot, and a checker that expects progress",
        caught_by=("liveness", "availability", "livelock"),
        scenario=BugScenario(
            workload="set",
            nemesis=("partition", "kill", "snapshot"),
            options={
                **_PACE,
                "snapshot_threshold": 8,
                "log_entries_kept": 0,
                "duplication_percent": 0,
            },
        ),
        raft=SnapshotWithoutTerm,
    ),
    bug_of(
        PurgesTooMuch,
        shows="a crash between a snapshot and its record in the log",
        caught_by=_BOOT,
        scenario=BugScenario(
            workload="set", nemesis=_CRASHES, options=_FREQUENT_SNAPSHOTS, seeds=80
        ),
        snapshots=PurgesTooMuch,
    ),
)
