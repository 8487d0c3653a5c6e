"""Seeded bugs of versions and their clock: commit timestamps, reads at a timestamp, compaction.

Most are hazards or old mistakes of elastickv, whose rules
`cluster.reference.machine.versioned_rows` and `cluster.reference.node.commit_stamps` repair.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from collections.abc import Generator, Iterator
from typing import Any, Final

import msgspec

from reprise.cluster.reference.bugs.bug import Bug, BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import keys_of, strike
from reprise.cluster.reference.machine.entries import (
    OPCODE_KV,
    OPCODE_LEASE,
    body_of,
    encode_entry,
    opcode_of,
    proposal_id_of,
)
from reprise.cluster.reference.machine.hybrid_clock import CeilingExpired, HybridClock
from reprise.cluster.reference.machine.kv_requests import (
    KvRequest,
    KvResponse,
    decode_kv,
    encode_kv,
    micro_operations,
)
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.machine.transactions import transact
from reprise.cluster.reference.machine.versioned_rows import (
    FINAL_WATERMARK_KEY,
    PENDING_WATERMARK_KEY,
    VersionedRows,
)
from reprise.cluster.reference.node.commit_stamps import CommitStamps
from reprise.cluster.reference.node.forwarded_writes import ForwardedWrites
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Replica

_SOURCE: Final = "public store that this one models"


class _UnaidedStamps(CommitStamps):
    """Continues after the last lease, not after what was committed."""

    def next_clock(self, machine: StateMachine) -> HybridClock:
        strike()
        return HybridClock(machine.hlc_ceiling_ms, 0)


class AppliedNotObserved(Replica):
    """P51: a new leader's clock does not observe the commit timestamps that it has applied, and
    issues them again.
    """

    make_stamps = _UnaidedStamps


class _StampedWrites(ForwardedWrites):
    """Stamps with the follower's own clock."""

    _clock = HybridClock(0, 0)

    def outgoing(self, data: bytes) -> bytes:
        machine = self._group.machine
        assert machine.versions is not None, "this bug needs versions"
        if self._clock.ceiling_ms < machine.hlc_ceiling_ms:
            self._clock = HybridClock(machine.hlc_ceiling_ms, self._clock.last)
        self._clock.last = max(self._clock.last, machine.versions.last_commit_ts)
        strike()
        try:
            return _with_timestamp(data, self._clock.next(0))
        except CeilingExpired:
            return data


class FollowerStamps(Replica):
    """P62: a follower stamps the writes that it forwards, with its own clock."""

    make_forwarded = _StampedWrites

    def _stamped(self, data: bytes, now_ns: int) -> bytes:
        if opcode_of(data) == OPCODE_KV and decode_kv(body_of(data)).commit_ts:
            return data
        return super()._stamped(data, now_ns)


def _with_timestamp(data: bytes, commit_ts: int) -> bytes:
    request = msgspec.structs.replace(decode_kv(body_of(data)), commit_ts=commit_ts)
    return encode_entry(proposal_id_of(data), encode_kv(request))


class ReplaysByTimestamp(StateMachine):
    """HZ-25: followers stamp the writes that they forward, and a write is taken for a replay if its
    keys have versions at its timestamp: it is acknowledged and dropped.
    """

    def _perform(self, request: KvRequest) -> KvResponse:
        versions = self.versions
        if versions is not None and request.op == "txn":
            steps = micro_operations(request.value)
            written = [versions.timestamps(step.key.encode()) for step in steps]
            if all(request.commit_ts in timestamps for timestamps in written):
                strike(self.applied + 1, keys_of(request))
                return KvResponse(True, [None] * len(steps))
        return super()._perform(request)


class _BoundlessClock(HybridClock):
    """Follows the wall clock when the lease has expired."""

    def next(self, now_ms: int) -> int:
        try:
            return super().next(now_ms)
        except CeilingExpired:
            if not self.ceiling_ms:
                raise
            strike()
            self.last = max(now_ms << 16, self.last + 1)
            return self.last


class _BoundlessStamps(CommitStamps):
    def next_clock(self, machine: StateMachine) -> HybridClock:
        clock = super().next_clock(machine)
        return _BoundlessClock(clock.ceiling_ms, clock.last)


class CeilingIgnored(Replica):
    """P60: a leader whose lease has expired issues timestamps above its ceiling."""

    make_stamps = _BoundlessStamps


class TimestampChosenEarly(Replica):
    """P55: the timestamp of a read is chosen before leadership is confirmed, so the read misses
    acknowledged writes.
    """

    def read(self, request: int, query: Query, now_ns: int) -> None:
        if query.operations and not query.at:
            strike()
            query = msgspec.structs.replace(query, at=self.machine.read_timestamp())
        super().read(request, query, now_ns)


class CeilingForgotten(StateMachine):
    """P45: the ceiling of the clock is neither in snapshots nor repeated from the log, so it falls
    when a node restarts.
    """

    def replay_volatile(self, data: bytes) -> None:
        if opcode_of(data) == OPCODE_LEASE:
            strike()

    def dump(self) -> Iterator[bytes]:
        ceiling_ms, self.hlc_ceiling_ms = self.hlc_ceiling_ms, 0
        if ceiling_ms:
            strike(self.applied)
        stream = super().dump()
        self.hlc_ceiling_ms = ceiling_ms
        return stream


class _MarkedLate(VersionedRows):
    def compact(self, watermark: int, store: Any, probe: Any) -> Generator[None, None, None]:
        strike()
        yield from self._delete(self._take_obsolete(watermark), store, probe)
        yield from super().compact(watermark, store, probe)


class DeletedBeforeMarked(StateMachine):
    """P52: a compaction deletes versions before its watermark is durable, and a crash between lets
    reads see what is left.
    """

    make_versions = _MarkedLate


class _Unmarked(VersionedRows):
    def compact(self, watermark: int, store: Any, probe: Any) -> Generator[None, None, None]:
        yield from super().compact(watermark, store, probe)
        strike()
        store.batch((), [FINAL_WATERMARK_KEY, PENDING_WATERMARK_KEY], sync=True)
        self.oldest_ts = 0


class CompactionForgotten(StateMachine):
    """R-B5: the end of a compaction is not stored, and later reads are answered from versions that
    are deleted (etcd #17780, #16693).
    """

    make_versions = _Unmarked


class TornEntry(StateMachine):
    """HZ-24: the first write of an entry becomes durable with the applied index, before the others:
    after a crash between them, they are missing for ever.
    """

    def _perform(self, request: KvRequest) -> KvResponse:
        steps = micro_operations(request.value) if request.op == "txn" else ()
        response, changes = transact(self._rows.get, steps) if steps else (None, {})
        if response is None or len(changes) < 2:
            return super()._perform(request)
        for position, (key, value) in enumerate(changes.items()):
            if value is None:
                self._rows.delete(key)
            else:
                self._rows.put(key, value)
            if position == 0:
                strike(self.applied + 1, keys_of(request))
                self.commit_run(self.applied + 1)
                self._probe.reach("eng.after_apply_before_set_applied")
        return response


_LOAD: Final = BugScenario(workload="mvcc", rate=60.0, options={"keys": 2, "read_percent": 30})


def _with(**options: Any) -> dict[str, Any]:
    return {**_LOAD.options, **options}


_replace: Final = msgspec.structs.replace
_LEADERS: Final = _replace(
    _LOAD, nemesis=("kill", "partition"), options=_with(clock_lease_ms=10_000)
)
_FOLLOWERS: Final = _replace(_LOAD, options=_with(forward_writes=True, clock_lease_ms=10_000))
_CLOCKS: Final = _replace(_LOAD, nemesis=("realtime",), options=_with(clock_lease_ms=500))
_RESTARTS: Final = _replace(
    _LOAD,
    nemesis=("kill",),
    rate=100.0,
    options=_with(
        read_percent=95, past_percent=1, snapshot_threshold=1, clock_lease_ms=10_000, interval_s=0.2
    ),
)
_COMPACTIONS: Final = _replace(
    _LOAD,
    nemesis=("crash-replay",),
    options=_with(past_percent=40, clock_lease_ms=500, version_retention_ms=300, interval_s=0.2),
)
_TORN: Final = _replace(_LOAD, nemesis=("crash-replay",), options=_with(interval_s=0.2))

_JUDGE: Final = ("timestamp reads",)


def _bug(part: Any, scenario: BugScenario, shows: str, source: str = _SOURCE, **more: Any) -> Bug:
    field = "replica" if issubclass(part, Replica) else "machine"
    more = {"caught_by": _JUDGE, field: part, **more}
    return bug_of(part, source=source, shows=shows, scenario=scenario, **more)


BUGS = (
    _bug(
        ReplaysByTimestamp,
        _FOLLOWERS,
        "two writes of a key through two nodes, right after a lease",
        replica=FollowerStamps,
    ),
    _bug(
        TornEntry,
        _TORN,
        "a crash at eng.after_apply_before_set_applied",
        caught_by=(*_JUDGE, "agreement"),
    ),
    _bug(AppliedNotObserved, _LEADERS, "a change of leader, then a write"),
    _bug(FollowerStamps, _FOLLOWERS, "writes through several nodes"),
    _bug(CeilingIgnored, _CLOCKS, "a leader whose wall clock jumps ahead of its lease"),
    _bug(TimestampChosenEarly, _LOAD, "reads at a node that is behind"),
    _bug(CeilingForgotten, _RESTARTS, "a restart, then a read"),
    _bug(
        DeletedBeforeMarked,
        _COMPACTIONS,
        "a crash in a compaction, then a read at an old timestamp",
    ),
    _bug(
        CompactionForgotten,
        _COMPACTIONS,
        "a compaction, then a read at an old timestamp",
        source="",
    ),
)
