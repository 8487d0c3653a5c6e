"""`EncryptionApplier`: applies committed log entries to the *writer registry*, the replicated table
of the nodes that encrypt with each data key. A node registers a higher *epoch* for each of its
processes, which keeps nonces unique; an entry that would lower one halts the replica.

For a registration it reads one row, decides (`decide`), computes the new row (`row_after`) and
writes it. Each entry is one call, and the caller serialises the calls. Bootstrap and rotation halt
the replica: they need a key-encryption key, and a node with one uses `key_applier`. All state is in
the registry. A row keeps the index of its last change, so that a replayed entry is recognised.
"""

from typing import Literal

import msgspec

from reprise.cluster.reference.encryption.errors import (
    EncryptionApplyError,
    KekNotConfigured,
    LocalEpochRollback,
    RegistryInconsistent,
    RowSeen,
    WriterUint16Collision,
)
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import Bootstrap, Registration, Rotation
from reprise.cluster.reference.encryption.registry import WriterRegistryStore
from reprise.cluster.reference.encryption.registry_rows import (
    RegistryRow,
    decode_row,
    encode_row,
    registry_key,
)
from reprise.cluster.reference.probe import Probe

RowReplayGuard = Literal["index", "epoch"]
"""``index``: replayed old entries are recognised by their raft index. ``epoch``: they are not.

``epoch`` is the behaviour of the original system.
"""

Decision = Literal[
    "insert", "advance", "noop", "noop_older", "collision", "rollback", "inconsistent"
]

_HALTS: dict[Decision, tuple[type[EncryptionApplyError], str]] = {
    "collision": (WriterUint16Collision, "the row belongs to another node"),
    "rollback": (LocalEpochRollback, "the row has seen a larger epoch"),
    "inconsistent": (
        RegistryInconsistent,
        "the row is newer than the entry but has not seen its epoch",
    ),
}


class RegistrationResult(msgspec.Struct, frozen=True, gc=False):
    """The result of a registration that did not halt.

    `key` is the registry key of the row, `seen` the row before, `value_after` its 12 bytes
    afterwards, and `row_writes` the number of durable writes.
    """

    decision: Decision
    key: bytes
    seen: RowSeen
    value_after: bytes
    row_writes: int


class EncryptionApplier:
    """Applies encryption entries to the registry of one group.

    Its methods raise EncryptionApplyError if the replica must halt.
    """

    keys: NodeKeys | None = None
    """The data keys of the node, if it is started with encryption."""

    def __init__(
        self,
        registry: WriterRegistryStore,
        probe: Probe,
        row_replay_guard: RowReplayGuard = "index",
    ) -> None:
        """Raise TypeError if there is no registry, so that the error is found at the start."""
        if registry is None:
            raise TypeError("an EncryptionApplier needs a writer registry; got None")
        self._registry = registry
        self._probe = probe
        self._guarded_by_index = row_replay_guard == "index"

    def apply_registration(self, index: int, registration: Registration) -> RegistrationResult:
        """Apply the registration at raft index `index`; a changed row is durable on return.

        Nothing is written if an exception is raised. RegistryStorageFailed and
        RegistryValueMalformed are caused by this replica's store, WriterUint16Collision and
        LocalEpochRollback by the entry, RegistryInconsistent by either.
        """
        key = self.row_key(registration)
        self._probe.reach("reg.before_get")
        value = self._registry.get_registry_row(key)
        row, seen = self._read(key, value)
        decision = self.decide(row, registration, index, seen.row_index)
        halt = _HALTS.get(decision)
        if halt is not None:
            error, reason = halt
            raise error(_explain(reason, index, registration, row, seen), seen)
        after = self.row_after(decision, row, registration)
        if after is None:
            return RegistrationResult(decision, key, seen, seen.value, 0)
        self._probe.reach("reg.after_get_before_set")
        value_after = encode_row(after)
        writes_before = self._registry.row_writes
        try:
            self._registry.set_registry_row(key, value_after, index)
        except EncryptionApplyError as error:
            error.seen = seen
            raise
        self._probe.reach("reg.after_set")
        return RegistrationResult(
            decision, key, seen, value_after, self._registry.row_writes - writes_before
        )

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> list[tuple[bytes, bytes]] | None:
        """Raise KekNotConfigured: this node has no key to unwrap the data keys."""
        raise KekNotConfigured(
            f"bootstrap at index {index} (keys {bootstrap.storage_dek_id}, "
            f"{bootstrap.raft_dek_id}) "
            "needs a key-encryption key, and none is configured"
        )

    def apply_rotation(self, index: int, rotation: Rotation) -> list[tuple[bytes, bytes]] | None:
        """Raise KekNotConfigured: this node has no key to unwrap the data key."""
        raise KekNotConfigured(
            f"rotation 0x{rotation.sub_tag:02x} of key {rotation.dek_id} at index {index} "
            "needs a key-encryption key, and none is configured"
        )

    def row_key(self, registration: Registration) -> bytes:
        """Return the registry key; there is one row for each data key and node."""
        return registry_key(registration.dek_id, node16(registration.full_node_id))

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        """Return the decision of the first rule that matches.

        The identity is compared before the epoch, because an equal epoch of another node is not a
        replay. An equal epoch comes before the index guard, so that a replay of the newest entry is
        a no-op for a store of any age. `row_index` 0 disables the guard: raft indexes start at 1.
        """
        if row is None:
            return "insert"
        if row.full_node_id != registration.full_node_id:
            return "collision"
        if registration.local_epoch == row.last_seen_epoch:
            return "noop"
        if registration.local_epoch < row.last_seen_epoch:
            return "noop_older" if index <= row_index else "rollback"
        return "inconsistent" if index <= row_index else "advance"

    def row_after(
        self, decision: Decision, row: RegistryRow | None, registration: Registration
    ) -> RegistryRow | None:
        """Return the row to write, or None if nothing must be written."""
        epoch = registration.local_epoch
        if decision == "insert":
            return RegistryRow(registration.full_node_id, epoch, epoch)
        if decision == "advance" and row is not None:
            return RegistryRow(row.full_node_id, row.first_seen_epoch, epoch)
        return None

    def _read(self, key: bytes, value: bytes | None) -> tuple[RegistryRow | None, RowSeen]:
        """Decode a stored row. Raise RegistryValueMalformed or RegistryStorageFailed."""
        if value is None:
            return None, RowSeen()
        try:
            row = decode_row(value)
            row_index = self._registry.get_row_index(key) if self._guarded_by_index else 0
        except EncryptionApplyError as error:
            error.seen = RowSeen(value)
            raise
        return row, RowSeen(value, row.last_seen_epoch, row_index)


def _explain(
    reason: str, index: int, registration: Registration, row: RegistryRow | None, seen: RowSeen
) -> str:
    """Return the message of a halt, with all values that led to it."""
    owner = 0 if row is None else row.full_node_id
    changed = f", changed at entry {seen.row_index}" if seen.row_index else ""
    return (
        f"{reason}: entry {index} registers node {registration.full_node_id:016x} under key "
        f"{registration.dek_id} at epoch {registration.local_epoch}; "
        f"the row belongs to {owner:016x}, last epoch {seen.last_epoch}{changed}"
    )
