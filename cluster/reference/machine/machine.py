"""The replicated state machine: it applies committed entries and makes their effects durable.

Durability. Key-value entries are staged; `flush` commits all of them in one synced
batch with the applied index, so they are never replayed over their own effects. A registration
makes its row durable at once. `MachineConfig.durability` defines what advances the durable applied
index:

* ``every``: key-value batches, and a second synced commit after each encryption entry (`settle`);
* ``data``: key-value batches only, so registrations are replayed after a restart;
* ``snapshot``: like ``data``, but the node rebuilds the store from the snapshot at every start.

Halting. A failure of this replica's store, an invalid encryption entry and a request for the other
kind of store (with versions or without) halt the replica: `applied` stays below the entry, and no
further entry is applied. Any other invalid entry is invalid on every replica; it gets an error
response, and the index advances.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.applier import EncryptionApplier
from reprise.cluster.reference.encryption.errors import (
    EncryptionApplyError,
    EncryptionNotWired,
    RaftUnwrapFailed,
    UnknownEncryptionOpcode,
)
from reprise.cluster.reference.encryption.key_state import KeyEntryRejected
from reprise.cluster.reference.encryption.payloads import (
    Registration,
    decode_bootstrap,
    decode_registration,
    decode_rotation,
)
from reprise.cluster.reference.encryption.registry_rows import (
    INDEX_PREFIX,
    REGISTRY_PREFIX,
    decode_index,
)
from reprise.cluster.reference.machine import entries
from reprise.cluster.reference.machine.hybrid_clock import COUNTER_BITS
from reprise.cluster.reference.machine.kv_operations import execute
from reprise.cluster.reference.machine.kv_requests import (
    BATCH_MAX,
    KvMalformed,
    KvRequest,
    KvResponse,
    MicroOperation,
    decode_batch,
    decode_kv,
    decode_value,
)
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, user_key
from reprise.cluster.reference.machine.rows import StagedRows
from reprise.cluster.reference.machine.sealed_rows import SealedRows
from reprise.cluster.reference.machine.sessions import Sessions
from reprise.cluster.reference.machine.snapshot_stream import (
    SnapshotHeader,
    encode_dump,
    encode_header,
)
from reprise.cluster.reference.machine.state_hash import REPLICATED, StateHash
from reprise.cluster.reference.machine.transactions import transact
from reprise.cluster.reference.machine.versioned_rows import VersionedRows, has_versions
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.raft.configuration import is_configuration
from reprise.cluster.reference.raft.messages import Entry
from reprise.cluster.reference.storage.state_store import StateStore, StoreFailed, StoreRefused
from reprise.cluster.requests import Durability

__all__ = ["ApplyOutcome", "Durability", "MachineConfig", "MachineHalted", "StateMachine"]


class MachineConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Settings. `store_path` is where batches and the applied index are claimed to be durable."""

    durability: Durability = "data"
    store_path: str = ""
    sessions_max: int = 10_000
    mvcc: bool = False
    """Whether the store keeps all versions of a value (`versioned_rows`)."""


class MachineHalted(RuntimeError):
    """`apply` was called after a halt; the caller must end the process instead."""


class UnknownOpcode(ValueError):
    """The opcode is not assigned. Every replica rejects the entry."""


class StateMachine:
    """The state of one replica.

    `applied` is the index of the last applied entry, including staged ones; it is volatile.
    `row_horizon` is the highest raft index of a registry row found in the store. Until `applied`
    reaches it, the rows are newer than the index and the replica is `recovering`. `halted` is the
    outcome of the entry that halted the replica, or None.
    """

    make_versions = VersionedRows

    def __init__(
        self,
        store: StateStore,
        applier: EncryptionApplier | None,
        probe: Probe,
        config: MachineConfig,
        applied: int | None = None,
    ) -> None:
        """Load the state from `store`; `applied` is its index, by default the durable one.

        Raise StoreFailed, RegistryValueMalformed, or StoreRefused if it was written with another
        setting of `mvcc`.
        """
        self.store = store
        self.config = config
        self.applied = store.applied_index() if applied is None else applied
        self.hlc_ceiling_ms = 0
        self.halted: ApplyOutcome | None = None
        self.skipped: frozenset[tuple[int, int]] = frozenset()
        """(index, term) of the entries that an operator has told this replica to skip."""
        self.keys = None if applier is None else applier.keys
        """The data keys of the node, if it is started with encryption."""
        self._applier = applier
        self._probe = probe
        rows: StateStore = store if self.keys is None else SealedRows(store, self.keys)
        stored = rows.scan(b"")
        self.row_horizon = max(
            (decode_index(value) for key, value in stored if key.startswith(INDEX_PREFIX)),
            default=0,
        )
        self._state_hash = StateHash(stored)
        self._view = rows
        """The store as requests see it; it differs from `store` if values are encrypted."""
        self.versions: VersionedRows | None = None
        """The same as `_rows`, if the store has versions."""
        if config.mvcc:
            self.versions = self.make_versions(rows, self._state_hash, stored)
        elif has_versions(stored):
            raise StoreRefused("this store has versions; start the node with them")
        self._rows = self.versions or StagedRows(rows, self._state_hash)
        session_rows = (pair for pair in stored if pair[0].startswith(SESSION_PREFIX))
        self._sessions = Sessions(self._rows, session_rows, config.sessions_max)
        self._pending_index: tuple[int, int] | None = None
        """(index, opcode) of an encryption entry whose index `settle` must make durable."""
        self._staged_range: list[tuple[int, int]] = []
        """(index, opcode) of the first and the last staged key-value entry, if any."""

    @property
    def recovering(self) -> bool:
        """Whether registry rows are newer than the applied index.

        Until this is false there is no state hash and no new snapshot.
        """
        return self.applied < self.row_horizon

    # -- entries -----------------------------------------------------------------------------------

    def apply(self, entry: Entry) -> ApplyOutcome:
        """Apply the entry after `applied`; key-value effects are staged until `flush`.

        An invalid entry or a failing store does not raise an exception but returns an outcome, with
        `halt` if the replica must stop. The outcome is then that of the first staged entry, if any,
        because the staged effects are lost too. Raise MachineHalted after a halt, and ValueError if
        `entry` is not the next one.
        """
        if self.halted is not None:
            raise MachineHalted(f"halted at entry {self.halted.index}: {self.halted.message}")
        index = entry.index
        if index != self.applied + 1:
            raise ValueError(f"entry {index} cannot follow applied index {self.applied}")
        data = entry.data
        opcode = entries.opcode_of(data)
        if (index, entry.term) in self.skipped:
            return self._applied(index, entries.NO_OPCODE, "skipped")
        try:
            if self.keys is not None:
                data = self.keys.readable(index, data)
                opcode = entries.opcode_of(data)
            return self._dispatch(index, opcode, data)
        except (EncryptionApplyError, StoreFailed, StoreRefused) as error:
            return self._halt(index, opcode, error)

    def opcode_of(self, entry: Entry) -> int:
        """Return the opcode of a committed entry, also of an encrypted one."""
        if self.keys is None:
            return entries.opcode_of(entry.data)
        try:
            return entries.opcode_of(self.keys.readable(entry.index, entry.data))
        except RaftUnwrapFailed:
            return entries.NO_OPCODE

    def replay_volatile(self, data: bytes) -> None:
        """Repeat the effect of an applied entry on memory: a lease raises the clock ceiling."""
        if entries.opcode_of(data) == entries.OPCODE_LEASE:
            try:
                self._raise_ceiling(entries.decode_lease(entries.body_of(data)))
            except entries.LeaseMalformed:
                return  # `apply` rejected it too

    def flush(self) -> ApplyOutcome | None:
        """Commit the staged entries in one synced batch with their applied index.

        Return None, or the outcome of a halt: then `applied` is below the first staged entry, and
        none of them may be answered.
        """
        if self.halted is not None:
            return self.halted
        if not self._staged_range:
            return None
        index, opcode = self._staged_range[-1]
        try:
            self.commit_run(index)
        except StoreFailed as error:
            return self._halt(index, opcode, error)
        self._rows.clear()
        self._staged_range.clear()
        return None

    def settle(self) -> ApplyOutcome | None:
        """Make the applied index durable after an encryption entry, if the durability is ``every``.

        This is separate from `apply` so that a crash can happen between the effect and the index.
        Return None, or the outcome of a halt: then `applied` is below the entry again.
        """
        if self._pending_index is None:
            return None
        index, opcode = self._pending_index
        self._pending_index = None
        try:
            self.set_durable_applied_index(index)
        except StoreFailed as error:
            self.applied = index - 1
            return self._halt(index, opcode, error)
        return None

    def commit_run(self, index: int) -> None:
        """Write the staged rows and the applied index in one synced batch. Raise StoreFailed."""
        puts, deletes = self._rows.changes()
        self._view.batch(puts, deletes, applied_index=index, sync=True)
        self._probe.claim("D3", self.config.store_path)

    def set_durable_applied_index(self, index: int) -> None:
        """Raise the durable applied index to `index`, with a sync.

        Call `flush` first, because the index also covers the staged entries. Raise StoreFailed.
        """
        assert not self._staged_range, "flush before moving the durable applied index"
        assert index <= self.applied, "the durable applied index must not pass the applied one"
        self.store.batch((), applied_index=index, sync=True)
        self._probe.claim("D4", self.config.store_path)

    # -- reading -----------------------------------------------------------------------------------

    def read(self, key: str) -> Any:
        """Return the value of a client's key at `applied`, or None. Raise StoreFailed."""
        stored = self._reader(self.read_timestamp())(user_key(key))
        return None if stored is None else decode_value(stored)

    def look(self, operations: Sequence[MicroOperation], at: int = 0) -> KvResponse:
        """Return the response to a read-only transaction at `applied`, or as of the timestamp `at`.

        In the second case the error may be ``not_yet`` (this replica may lack versions up to then)
        or ``compacted`` (they are deleted). Raise StoreFailed.
        """
        newest = self.read_timestamp()
        if at > newest:
            return KvResponse(False, None, "not_yet")
        if self.versions is not None and 0 < at < self.versions.oldest_ts:
            return KvResponse(False, None, "compacted")
        return transact(self._reader(at or newest), operations)[0]

    def read_timestamp(self) -> int:
        """Return the timestamp of `applied`: no later entry gets it or an earlier one.

        Entries after a lease have timestamps at its ceiling or above. It is 0 without versions
        only, because requests say 0 for "now".
        """
        if self.versions is None:
            return 0
        return max(1, self.versions.last_commit_ts, (self.hlc_ceiling_ms << COUNTER_BITS) - 1)

    def _reader(self, timestamp: int) -> Callable[[bytes], bytes | None]:
        versions = self.versions
        return self._rows.get if versions is None else partial(versions.at, timestamp)

    def compact_versions(self, watermark: int) -> Generator[None, None, None]:
        """Delete the versions that no read from the timestamp `watermark` on sees, in steps.

        Call `flush` before each step. Raise StoreFailed.
        """
        assert self.versions is not None, "the store has no versions"
        return self.versions.compact(watermark, self.store, self._probe)

    def state_hash(self) -> int:
        """Return the hash of the replicated rows at `applied`, or 0 while `recovering`."""
        return 0 if self.applied < self.row_horizon else self._state_hash.value()

    def replicated_rows(self) -> dict[bytes, bytes]:
        """Return the rows behind `state_hash`. Raise StoreFailed."""
        rows = dict(self._view.scan(b""))
        puts, deletes = self._rows.changes()
        rows.update(puts)
        for key in deletes:
            rows.pop(key, None)
        return {key: value for key, value in rows.items() if key.startswith(REPLICATED)}

    def registry_rows(self) -> list[tuple[bytes, bytes]]:
        """Return all registry rows, in key order. Raise StoreFailed."""
        return self.store.scan(REGISTRY_PREFIX)

    def dump(self) -> Iterator[bytes]:
        """Return the chunks of a snapshot at `applied`; the whole store is read into memory first.

        Call `flush` first. Raise StoreFailed.
        """
        assert not self._staged_range, "flush before dumping"
        assert not self.recovering, "rows ahead of the applied index must not get into a snapshot"
        cutover = 0 if self.keys is None else self.keys.sidecar.raft_envelope_cutover_index
        header = encode_header(SnapshotHeader(self.hlc_ceiling_ms, cutover))
        last_commit_ts = 0 if self.versions is None else self.versions.last_commit_ts
        return _stream(header, self.store.scan(b""), last_commit_ts)

    # -- one method per kind of entry
    # ----------------------------------------------------------------

    def _dispatch(self, index: int, opcode: int, data: bytes) -> ApplyOutcome:
        if opcode in entries.ENCRYPTION_OPCODES:
            return self._apply_encryption(index, opcode, entries.body_of(data))
        if opcode == entries.NO_OPCODE:
            decision = "configuration" if is_configuration(data) else "noop_entry"
            return self._applied(index, opcode, decision)
        try:
            if opcode in entries.STAGED_OPCODES:
                return self._apply_kv(index, opcode, entries.body_of(data))
            if opcode == entries.OPCODE_LEASE:
                self._raise_ceiling(entries.decode_lease(entries.body_of(data)))
                return self._applied(index, opcode, "lease")
        except (KvMalformed, entries.LeaseMalformed) as error:
            return self._applied(index, opcode, "rejected", None, error)
        unknown = UnknownOpcode(f"opcode 0x{opcode:02x} is not known")
        return self._applied(index, opcode, "rejected", None, unknown)

    def _apply_kv(self, index: int, opcode: int, body: bytes) -> ApplyOutcome:
        """Apply a request or a batch. Raise KvMalformed, StoreFailed or StoreRefused."""
        stamp = index * BATCH_MAX
        if opcode == entries.OPCODE_KV:
            return self._applied(index, opcode, "kv", self._execute(decode_kv(body), stamp))
        responses = [
            self._execute(request, stamp + at) for at, request in enumerate(decode_batch(body))
        ]
        return self._applied(index, opcode, "kv", responses)

    def _apply_encryption(self, index: int, opcode: int, body: bytes) -> ApplyOutcome:
        """Apply an entry with an encryption opcode; no branch may skip an entry."""
        failure = self.flush()
        if failure is not None:
            return failure
        applier = self._applier
        if applier is None:
            raise EncryptionNotWired(
                f"opcode 0x{opcode:02x} in a group without an encryption applier"
            )
        if opcode == entries.OPCODE_REGISTRATION:
            return self._apply_registration(applier, index, decode_registration(body))
        try:
            if opcode == entries.OPCODE_BOOTSTRAP:
                changed = applier.apply_bootstrap(index, decode_bootstrap(body))
            elif opcode == entries.OPCODE_ROTATION:
                changed = applier.apply_rotation(index, decode_rotation(body))
            else:
                raise UnknownEncryptionOpcode(f"opcode 0x{opcode:02x} is reserved for encryption")
        except KeyEntryRejected as error:
            return self._applied(index, opcode, "rejected", None, error)
        for key, value in changed or ():
            self._state_hash.note_put(key, value)
        self._encryption_applied(index, opcode)
        return self._applied(index, opcode, "keys" if changed is None or changed else "noop")

    def _apply_registration(
        self, applier: EncryptionApplier, index: int, registration: Registration
    ) -> ApplyOutcome:
        try:
            ruling = applier.apply_registration(index, registration)
        except EncryptionApplyError as error:
            return self._halt(index, entries.OPCODE_REGISTRATION, error, registration)
        self._probe.reach("reg.after_return")
        if ruling.row_writes:
            self._state_hash.note_put(ruling.key, ruling.value_after)
        self._encryption_applied(index, entries.OPCODE_REGISTRATION)
        return ApplyOutcome(
            index,
            entries.OPCODE_REGISTRATION,
            ruling.decision,
            state_hash=self.state_hash(),
            dek_id=registration.dek_id,
            full_node_id=registration.full_node_id,
            epoch_entry=registration.local_epoch,
            epoch_row=ruling.seen.last_epoch,
            row_index=ruling.seen.row_index,
            row_before=ruling.seen.value,
            row_after=ruling.value_after,
            row_writes=ruling.row_writes,
        )

    # -- shared steps
    # --------------------------------------------------------------------------------

    def _execute(self, request: KvRequest, stamp: int) -> KvResponse:
        """Execute a new request, or return the earlier response to a repeated one.

        Raise StoreRefused if the leader has the other kind of store: only requests for a store with
        versions have a commit timestamp.
        """
        if bool(request.commit_ts) != (self.versions is not None):
            leader, here = ("keeps", "does not") if request.commit_ts else ("keeps no", "does")
            raise StoreRefused(
                f"the leader {leader} versions and this node {here}; start all nodes with --mvcc, "
                "or none"
            )
        if self.versions is not None:
            self.versions.begin(request.commit_ts, request.ttl_ms)
        earlier = self._sessions.answered(request)
        if earlier is not None:
            return earlier
        response = self._perform(request)
        self._sessions.record(request, response, stamp)
        return response

    def _perform(self, request: KvRequest) -> KvResponse:
        """Execute a request that is not a repetition."""
        return execute(self._rows, request)

    def _applied(
        self,
        index: int,
        opcode: int,
        decision: str,
        result: KvResponse | list[KvResponse] | None = None,
        error: Exception | None = None,
    ) -> ApplyOutcome:
        """Advance `applied`, add a key-value entry to the staged range, and return the outcome."""
        self.applied = index
        if opcode in entries.STAGED_OPCODES:
            self._staged_range[1:] = [(index, opcode)]
        if error is None:
            return ApplyOutcome(index, opcode, decision, result, self.state_hash())
        return ApplyOutcome(
            index, opcode, decision, result, self.state_hash(), type(error).__name__, str(error)
        )

    def _encryption_applied(self, index: int, opcode: int) -> None:
        """Advance `applied` after an encryption entry, whose effects are already durable."""
        self.applied = index
        if self.config.durability == "every":
            self._pending_index = (index, opcode)

    def _raise_ceiling(self, ceiling_ms: int) -> None:
        self.hlc_ceiling_ms = max(self.hlc_ceiling_ms, ceiling_ms)

    def _halt(
        self, index: int, opcode: int, error: Exception, registration: Registration | None = None
    ) -> ApplyOutcome:
        """Halt below `index` and all staged entries, whose effects never become durable."""
        if self._staged_range:
            index, opcode = self._staged_range[0]
            self.applied = index - 1
        seen = error.seen if isinstance(error, EncryptionApplyError) else None
        self.halted = ApplyOutcome(
            index,
            opcode,
            "halt",
            error_class=type(error).__name__,
            message=str(error),
            halt=True,
            dek_id=registration.dek_id if registration else 0,
            full_node_id=registration.full_node_id if registration else 0,
            epoch_entry=registration.local_epoch if registration else -1,
            epoch_row=seen.last_epoch if seen else -1,
            row_index=seen.row_index if seen else 0,
            row_before=seen.value if seen else b"",
            row_after=seen.value if seen else b"",
        )
        return self.halted


def _stream(
    header: bytes, pairs: list[tuple[bytes, bytes]], last_commit_ts: int
) -> Iterator[bytes]:
    yield header
    yield from encode_dump(pairs, last_commit_ts)
