"""`KeyApplier`: applies the committed log entries that change a cluster's encryption keys: the
first keys (*bootstrap*), a new one (*rotation*), and the start of encryption (*cutover*).

Order of durable writes: the registry rows of the nodes that use the keys and the row of the
replicated keystore in one batch, then the *sidecar*, the node's own file of keys; the applied index
moves last. Everything is checked before the first of them. An invalid entry is rejected, the same
on every replica; only a failure of this replica halts it.
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.reference.encryption.applier import Decision, EncryptionApplier, RowReplayGuard
from reprise.cluster.reference.encryption.errors import (
    KekMismatch,
    LocalEpochRollback,
    RegistryStorageFailed,
    SidecarError,
)
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.key_state import (
    KEYS_ROW,
    PURPOSE_NAMES,
    KeyEntryRejected,
    KeyState,
    after_bootstrap,
    after_rotation,
    decode_key_state,
    key_state_rows,
)
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import (
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    SUB_TAG_ENABLE_STORAGE_ENVELOPE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.cluster.reference.encryption.registry import WriterRegistryStore
from reprise.cluster.reference.encryption.registry_rows import (
    decode_row,
    encode_index,
    encode_row,
    index_key,
    registry_key,
)
from reprise.cluster.reference.probe import Probe

ONE_LOG: Final = "log entries can be encrypted only on nodes with one group"

Rows = list[tuple[bytes, bytes]]

_PATHS: Final = {
    SUB_TAG_ROTATE_DEK: "rot",
    SUB_TAG_ENABLE_STORAGE_ENVELOPE: "cutover_storage",
    SUB_TAG_ENABLE_RAFT_ENVELOPE: "cutover_raft",
}
"""Sub-tag -> the first part of the crash points."""

_VALID: Final[tuple[Decision, ...]] = ("insert", "advance", "noop")
"""What may become of a writer's row. The entry is new or was rejected before, because an entry that
took effect is in the keystore; so a row that is newer than the entry shows that it was rejected."""


class KeyApplier(EncryptionApplier):
    """Applies every encryption entry of a node with data keys.

    `state` is the replicated keystore of this group as stored; only group 0 has one. `groups` is
    the number of groups of the node, the same on all nodes.
    """

    def __init__(
        self,
        registry: WriterRegistryStore,
        probe: Probe,
        row_replay_guard: RowReplayGuard = "index",
        *,
        keys: NodeKeys,
        group: int = 0,
        groups: int = 1,
    ) -> None:
        """Repair a sidecar that is older than the store. Raises as `NodeKeys.adopt`."""
        super().__init__(registry, probe, row_replay_guard)
        self.keys: NodeKeys = keys
        self.state = decode_key_state(registry.get_registry_row(KEYS_ROW))
        self._group = group
        self._groups = groups
        self.check_own_epochs()
        keys.adopt(self.state, "adopt", self.own_epoch)

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        """Install the first data keys; return the replicated rows that changed.

        Raise KeyEntryRejected, or an EncryptionApplyError if this replica must halt.
        """
        after = after_bootstrap(self.state, index, bootstrap)
        return self.take_effect(index, after, bootstrap.rows, "boot")

    def apply_rotation(self, index: int, rotation: Rotation) -> Rows:
        """Install a data key or begin a cutover. See `apply_bootstrap`."""
        if rotation.sub_tag == SUB_TAG_ENABLE_RAFT_ENVELOPE and self._groups > 1:
            # The index of the cutover is one of group 0, and says nothing about the other logs.
            raise KeyEntryRejected(ONE_LOG)
        after = after_rotation(self.state, index, rotation)
        return self.take_effect(index, after, (rotation.proposer,), _PATHS[rotation.sub_tag])

    def take_effect(
        self, index: int, after: KeyState | None, writers: Sequence[Registration], path: str
    ) -> Rows:
        """Make the state `after` durable, with the rows of `writers`; None: nothing changes."""
        if self._group:
            raise KeyEntryRejected("data keys belong to group 0")
        if after is None:
            return []
        changed = self.writer_rows(index, writers)
        self._probe.reach(f"{path}.validated")
        self._check_unwrapping(after)
        self._probe.reach(f"{path}.unwrapped")
        self._store(index, after, changed)
        self._probe.reach(f"{path}.row")
        self._follow(after, path)
        self._probe.reach(f"{path}.done")
        return [*changed, key_state_rows(after)[0]]

    def writer_rows(self, index: int, writers: Sequence[Registration]) -> Rows:
        """Return the registry rows that entry `index` changes. Raise KeyEntryRejected."""
        changed: dict[bytes, bytes] = {}
        for writer in writers:
            key = self.row_key(writer)
            value = changed.get(key) or self._registry.get_registry_row(key)
            row, seen = self._read(key, value)
            decision = self.decide(row, writer, index, seen.row_index)
            if decision not in _VALID:
                raise KeyEntryRejected(
                    f"node {writer.full_node_id:016x} cannot register under key {writer.dek_id} at "
                    f"epoch {writer.local_epoch}: {decision}"
                )
            after = self.row_after(decision, row, writer)
            if after is not None:
                changed[key] = encode_row(after)
        return list(changed.items())

    def own_epoch(self, key_id: int) -> int:
        """Return the last epoch that this node has registered under a key, or 0."""
        value = self._registry.get_registry_row(registry_key(key_id, node16(self.keys.full_id)))
        if value is None:
            return 0
        row = decode_row(value)
        return row.last_seen_epoch if row.full_node_id == self.keys.full_id else 0

    def check_own_epochs(self) -> None:
        """Raise LocalEpochRollback if this node has registered a later epoch than its sidecar has.

        The sidecar is an old copy then, or was deleted, and its next epoch would repeat nonces.
        """
        for key_id, key in self.state.keys.items():
            registered = self.own_epoch(key_id)
            known = self.keys.last_epoch(PURPOSE_NAMES[key.purpose], key_id)
            if registered > known and not self._came_with_key(key_id, key.index):
                raise LocalEpochRollback(
                    f"{self.keys.node} has registered epoch {registered} of data key {key_id}, and "
                    f"its sidecar has {known}: it is an old copy or was deleted; "
                    "restore the newest one, or "
                    "replace it with: reprise repair set-epoch"
                )

    def _came_with_key(self, key_id: int, index: int) -> bool:
        """Return whether a key is new to the sidecar, and this node's row as the key's entry made
        it.

        The node died then between store and sidecar, and has not used the key.
        """
        if str(key_id) in self.keys.sidecar.keys:
            return False
        row = registry_key(key_id, node16(self.keys.full_id))
        return self._registry.get_row_index(row) <= index

    def _check_unwrapping(self, after: KeyState) -> None:
        """Raise KeyEntryRejected for a key that no replica can unwrap.

        Raise KekMismatch if this replica may have the wrong key-encryption key: if it has never
        unwrapped anything.
        """
        new = [key_id for key_id in after.keys if key_id not in self.state.keys]
        failures = []
        for key_id in new:
            try:
                self.keys.unwrap(key_id, after.keys[key_id].wrapped)
            except KekMismatch as error:
                failures.append(error)
        if failures and (self.state.keys or len(failures) < len(new)):
            raise KeyEntryRejected(str(failures[0]))
        if failures:
            raise failures[0]

    def _store(self, index: int, after: KeyState, changed: Rows) -> None:
        indexes = [(index_key(key), encode_index(index)) for key, _ in changed]
        self._registry.set_rows([*changed, *indexes, *key_state_rows(after)], len(changed))
        self.state = after

    def _follow(self, after: KeyState, path: str) -> None:
        """Update the sidecar. A failure halts this replica, and its next start repairs the file."""
        try:
            self.keys.adopt(after, path, self.own_epoch)
        except (OSError, SidecarError) as error:
            raise RegistryStorageFailed(f"writing the sidecar failed: {error}") from error
