"""Seeded bugs of the log on disk: missing syncs, torn writes, wrong recovery.

Known from real systems.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from typing import Any

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import strike
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.config import Restored
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.errors import RaftInvariantBroken
from reprise.cluster.reference.storage.disk import DiskFault, DiskFull
from reprise.cluster.reference.storage.wal import WriteAheadLog


class _FaultyLogDisk:
    """A disk or file that ignores some failures or syncs of the log.

    Everything else passes through.
    """

    def __init__(self, inner: Any, path: str = "") -> None:
        self._inner = inner
        self._path = path

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def open(self, path: str, **how: Any) -> Any:
        """Open a file; log files ignore the same failures."""
        file = self._inner.open(path, **how)
        return type(self)(file, path) if "/wal/" in path else file


class _SyncErrorsSwallowed(_FaultyLogDisk):
    def fsync(self) -> None:
        try:
            self._inner.fsync()
        except DiskFault:
            strike()


class _ShortWritesSwallowed(_FaultyLogDisk):
    def write(self, offset: int, data: bytes) -> None:
        try:
            self._inner.write(offset, data)
        except DiskFull:
            strike()


class _NamesNotSynced(_FaultyLogDisk):
    def fsync_dir(self, path: str) -> None:
        if path.endswith("/wal"):
            strike()
        else:
            self._inner.fsync_dir(path)


class _OnDisk(Replica):
    """Opens on a disk of type `careless`."""

    careless: type[_FaultyLogDisk]

    @classmethod
    def open(cls, *, disk: Any, **rest: Any) -> Replica:
        return super().open(disk=cls.careless(disk), **rest)


class GoesOnAfterFailedSync(_OnDisk):
    """R-A7: after a failed fsync the log continues as if the data, which the kernel dropped, were
    written (fsyncgate; CockroachDB PR #37102).
    """

    careless = _SyncErrorsSwallowed


class HalfWrites(_OnDisk):
    """R-F1: a short write to a full disk counts as complete (redpanda #7407; FoundationDB's full
    drives).
    """

    careless = _ShortWritesSwallowed


class SegmentNameNotSynced(_OnDisk):
    """R-A8: a new segment is used before its directory is fsynced (etcd #6368; CockroachDB PR
    #117383).
    """

    careless = _NamesNotSynced


class _SwapNotSynced(_FaultyLogDisk):
    def fsync_dir(self, path: str) -> None:
        if self._inner.exists(f"{path}/store"):
            strike()
        else:
            self._inner.fsync_dir(path)


class StoreSwapNotSynced(_OnDisk):
    """HZ-19: the renames that replace a store are not fsynced, so a power loss may undo one of them
    (design of the public writer registry).
    """

    careless = _SwapNotSynced


class _KeepsTornTail(WriteAheadLog):
    def _take_over(self) -> None:
        if self.torn_bytes:
            strike()
        self._file = self._disk.open(self._path(self.current_segment))
        self._size = self._file.size()
        self._file.fsync()
        self._horizon = self._base + self._size


class TornTailKept(RaftJournal):
    """R-B7: a torn tail counts as part of the log, and new records follow it (LazyFS on etcd;
    compare etcd #14098).
    """

    log = _KeepsTornTail


class _CutsAnywhere(WriteAheadLog):
    def _judge_tail(self, path: str, data: bytes, base: int, end: int, *, sealed: bool) -> None:
        if end < len(data):
            strike()
        self.torn_bytes += len(data) - end


class DamageTakenForTornTail(RaftJournal):
    """R-B8: damage in the middle of the log is cut off like a torn tail, with all acknowledged
    entries after it (Protocol-Aware Recovery, FAST 2018; NATS #7556).
    """

    log = _CutsAnywhere


class AppliedBehindCommitRefused(Raft):
    """R-B12: a node refuses to start when its applied index is above its log's commit index, which
    is normal after a crash (etcd #20426; TiKV raft-engine #142).
    """

    def _restore(self, restored: Restored) -> None:
        super()._restore(restored)
        if restored.applied > restored.hard_state.commit:
            strike()
            what = f"applied {restored.applied} is above commit {restored.hard_state.commit}"
            raise RaftInvariantBroken(self.id, what)


_PACE: dict[str, Any] = {"interval_s": 0.2}


def _at(time_s: float, f: str, targets: list[str], **value: Any) -> dict[str, Any]:
    return {"f": f, "targets": targets, "value": value, "when": {"kind": "at", "time_s": time_s}}


BUGS = (
    bug_of(
        GoesOnAfterFailedSync,
        shows="EIO at an fsync of the log",
        caught_by=("durability", "raft", "set"),
        scenario=BugScenario(workload="set", nemesis=("disk",), options=_PACE),
        replica=GoesOnAfterFailedSync,
    ),
    bug_of(
        HalfWrites,
        shows="a disk that fills up under the log, and a restart",
        caught_by=("durability", "raft", "set", "errors"),
        scenario=BugScenario(workload="set", nemesis=("disk",), options=_PACE, seeds=80),
        replica=HalfWrites,
    ),
    bug_of(
        SegmentNameNotSynced,
        shows="a power loss after a new segment was begun; the disk's ledger shows it without one",
        caught_by=("durability", "raft", "set", "errors"),
        scenario=BugScenario(workload="set", nemesis=("power",), options=_PACE),
        replica=SegmentNameNotSynced,
    ),
    bug_of(
        StoreSwapNotSynced,
        shows=(
            "a power loss just after a store was replaced; the disk's ledger shows it without one"
        ),
        caught_by=("durability",),
        scenario=BugScenario(
            workload="set",
            nemesis=("kill",),
            time_limit_s=3.0,
            options={"durability": "snapshot", "snapshot_threshold": 8},
        ),
        replay="snapshot",
        replica=StoreSwapNotSynced,
    ),
    bug_of(
        TornTailKept,
        shows="a torn frame, and two restarts",
        caught_by=("errors", "raft", "restart loop"),
        scenario=BugScenario(
            workload="set", nemesis=("crash-replay", "power"), options=_PACE, seeds=80
        ),
        journal=TornTailKept,
    ),
    bug_of(
        DamageTakenForTornTail,
        shows="a damaged byte in the middle of the log, in a cluster without another copy",
        caught_by=("set", "durability"),
        scenario=BugScenario(
            workload="set",
            nodes=1,
            options={"durability": "snapshot", "snapshot_threshold": 100_000},
            faults=(
                _at(3.0, "kill", ["n1"]),
                _at(3.1, "bitflip", ["n1"], path="g0/wal", count=1),
                _at(3.2, "start", ["n1"]),
            ),
        ),
        replay="snapshot",
        journal=DamageTakenForTornTail,
    ),
    bug_of(
        AppliedBehindCommitRefused,
        shows="any restart before the commit index is written",
        caught_by=("errors",),
        scenario=BugScenario(workload="set", nemesis=("kill",)),
        raft=AppliedBehindCommitRefused,
    ),
)
