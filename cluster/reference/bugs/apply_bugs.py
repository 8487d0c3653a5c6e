"""Seeded bugs of applying and replaying entries: effects that do not match the applied index.

Known from real stores.

A seeded bug is a deliberate mistake that a run can switch on in the reference cluster, to show that
the checkers find it. `BUGS` gives each a scenario that does.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from reprise.cluster.reference.bugs.bug import BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import keys_of, strike
from reprise.cluster.reference.machine.entries import OPCODE_KV, body_of, opcode_of
from reprise.cluster.reference.machine.kv_requests import KvRequest, KvResponse, decode_kv
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.machine.rows import SESSION_PREFIX, USER_PREFIX
from reprise.cluster.reference.machine.snapshot_stream import (
    SnapshotHeader,
    encode_dump,
    encode_header,
)
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.messages import Entry
from reprise.cluster.reference.storage.state_store import APPLIED_INDEX_KEY

_SEEN = "\x00seen"
_BETWEEN = "eng.after_apply_before_set_applied"
"""The crash point these bugs add between effect and index. A correct machine writes
both together.
"""


class IndexBeforeEffect(StateMachine):
    """R-B1: the applied index becomes durable before the effects of the entries it covers (etcd
    #13766).
    """

    def commit_run(self, index: int) -> None:
        strike(index)
        self.store.batch((), applied_index=index, sync=True)
        self._probe.reach(_BETWEEN)
        super().commit_run(index)


class EffectBeforeIndex(StateMachine):
    """R-B2: values become durable before the applied index and the sessions, so a replay writes
    them again (etcd #14685).
    """

    def commit_run(self, index: int) -> None:
        puts, _ = self._rows.changes()
        strike(index)
        self.store.batch([put for put in puts if put[0].startswith(USER_PREFIX)], sync=True)
        self._probe.reach(_BETWEEN)
        super().commit_run(index)


class SessionsLeftOut(StateMachine):
    """R-B3: snapshots omit the session table (Raft thesis 6.3; compare etcd #14890)."""

    def dump(self) -> Iterator[bytes]:
        strike(self.applied)
        header = encode_header(SnapshotHeader(self.hlc_ceiling_ms))
        pairs = [pair for pair in self.store.scan(b"") if not pair[0].startswith(SESSION_PREFIX)]
        return iter([header, *encode_dump(pairs)])


class _ReplaysKnown(StateMachine):
    """Can apply entries again whose effects the store already holds."""

    def _apply_again(self, data: bytes) -> None:
        if opcode_of(data) == OPCODE_KV:
            request = decode_kv(body_of(data))
            strike(keys=keys_of(request))
            self._perform(request)


class LastEntryTwice(_ReplaysKnown):
    """R-B6: a replay begins with the last applied entry instead of the next one (off by one; a
    common mistake without a single source).
    """

    _last = b""

    def replay_volatile(self, data: bytes) -> None:
        super().replay_volatile(data)
        self._last = data

    def apply(self, entry: Entry) -> ApplyOutcome:
        if self._last:
            last, self._last = self._last, b""
            self._apply_again(last)
        return super().apply(entry)


class AppliedNotSeeded(_ReplaysKnown):
    """P43: a restart without a restore replays everything after the snapshot, applied or not (fixed
    twice in elastickv).
    """

    def replay_volatile(self, data: bytes) -> None:
        super().replay_volatile(data)
        self._apply_again(data)


class ResultsDiffer(StateMachine):
    """R-B9: the effect of an entry depends on how this replica batched entries (nondeterministic
    apply, a known risk of every replicated state machine).
    """

    def _perform(self, request: KvRequest) -> KvResponse:
        response = super()._perform(request)
        strike(self.applied + 1, (_SEEN,))
        self._rows.put(USER_PREFIX + _SEEN.encode(), str(self.store.applied_index()).encode())
        return response


class ScratchCopy(StateMachine):
    """R-B11: followers acknowledge entries but never apply them, so a failover loses everything
    (redisraft #14).
    """

    leads = False

    def _perform(self, request: KvRequest) -> KvResponse:
        if self.leads:
            return super()._perform(request)
        strike(self.applied + 1, keys_of(request))
        return KvResponse(True, None)


class LeaderAwareReplica(Replica):
    """For R-B11: tells the state machine whether its node leads."""

    def _apply(self, committed: Sequence[Entry]) -> None:
        machine: Any = self.machine
        machine.leads = self.raft.role == "leader"
        super()._apply(committed)


class IndexFallsBack(StateMachine):
    """P42: a snapshot that ends late sets the durable applied index back to its own (fixed in
    elastickv).
    """

    def set_durable_applied_index(self, index: int) -> None:
        super().set_durable_applied_index(index)
        if index < self.store.applied_index():
            strike(index)
        self.store.batch([(APPLIED_INDEX_KEY, index.to_bytes(8, "little"))], sync=True)


class BatchNotSynced(StateMachine):
    """P53: batches are not synced, but a snapshot and its index claim that they are (design round
    of elastickv).
    """

    def commit_run(self, index: int) -> None:
        puts, deletes = self._rows.changes()
        strike(index)
        self.store.batch(puts, deletes, applied_index=index, sync=False)
        self._probe.claim("D3", self.config.store_path)


_REPLAYING: dict[str, Any] = {"interval_s": 0.2}
_CRASHES = ("crash-replay",)

BUGS = (
    bug_of(
        IndexBeforeEffect,
        shows="a crash between the two batches",
        caught_by=("agreement", "set", "durability"),
        scenario=BugScenario(
            workload="set", nemesis=_CRASHES, options={**_REPLAYING, "durability": "data"}
        ),
        replay="data or every",
        machine=IndexBeforeEffect,
    ),
    bug_of(
        EffectBeforeIndex,
        shows="a crash between the two batches",
        caught_by=("agreement", "isolation", "counter"),
        scenario=BugScenario(
            workload="append", nemesis=_CRASHES, options={**_REPLAYING, "durability": "data"}
        ),
        replay="data or every",
        machine=EffectBeforeIndex,
    ),
    bug_of(
        SessionsLeftOut,
        shows="a replica that is rebuilt from a snapshot",
        caught_by=("agreement",),
        scenario=BugScenario(workload="append", options={"snapshot_threshold": 8}),
        machine=SessionsLeftOut,
    ),
    bug_of(
        LastEntryTwice,
        shows="a restart after a snapshot",
        caught_by=("agreement", "isolation"),
        scenario=BugScenario(
            workload="append", nemesis=("kill",), options={**_REPLAYING, "durability": "data"}
        ),
        replay="data or every",
        machine=LastEntryTwice,
    ),
    bug_of(
        AppliedNotSeeded,
        shows="a restart some entries after a snapshot",
        caught_by=("agreement", "isolation"),
        scenario=BugScenario(
            workload="append", nemesis=("kill",), options={**_REPLAYING, "durability": "data"}
        ),
        replay="data or every",
        machine=AppliedNotSeeded,
    ),
    bug_of(
        ResultsDiffer,
        shows="replicas that batch differently",
        caught_by=("agreement",),
        scenario=BugScenario(workload="set"),
        machine=ResultsDiffer,
    ),
    bug_of(
        ScratchCopy,
        shows="a change of leader",
        caught_by=("agreement", "set"),
        scenario=BugScenario(workload="set"),
        machine=ScratchCopy,
        replica=LeaderAwareReplica,
    ),
    bug_of(
        IndexFallsBack,
        shows="a crash right after a snapshot that took longer than an entry",
        caught_by=("agreement", "isolation", "raft"),
        scenario=BugScenario(
            workload="append",
            nemesis=("crash-replay", "snapshot"),
            options={"interval_s": 0.1, "durability": "data", "snapshot_threshold": 8},
        ),
        replay="data or every",
        machine=IndexFallsBack,
    ),
    bug_of(
        BatchNotSynced,
        shows="any power loss; the disk's ledger shows it without one",
        caught_by=("durability",),
        scenario=BugScenario(workload="set", nemesis=("power",)),
        machine=BatchNotSynced,
    ),
)
