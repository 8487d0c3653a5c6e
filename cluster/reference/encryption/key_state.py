"""The replicated keystore: a cluster's encryption keys (*data keys*), which of them are active, and
the *cutovers*, from which on values and log entries are encrypted.

Pure decisions: the state and an entry give the next state, the same on every replica. The state is
one row of the replicated store, so snapshots carry it; `node_keys` keeps each node's own copy. An
entry that was applied before changes nothing, also when the row is ahead of the applied index: the
state then holds exactly what the entry would install.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from reprise.cluster.reference.encryption.errors import RegistryValueMalformed
from reprise.cluster.reference.encryption.key_wrapping import WRAPPED_BYTES
from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_RAFT,
    PURPOSE_STORAGE,
    SUB_TAG_ENABLE_STORAGE_ENVELOPE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.cluster.reference.encryption.registry_rows import INDEX_PREFIX, encode_index

KEYS_ROW: Final = b"!encryption|keys"
"""The store key of the state."""

_KEYS_INDEX: Final = INDEX_PREFIX + b"keys"
"""The store key of its index record, like those of registry rows."""

PURPOSE_NAMES: Final = {PURPOSE_STORAGE: "storage", PURPOSE_RAFT: "raft"}


class KeyEntryRejected(ValueError):
    """The entry is invalid on every replica: it gets an error response and changes nothing."""


class InstalledKey(msgspec.Struct, frozen=True, array_like=True):
    """A wrapped data key, its purpose (`payloads`), and the entry that installed it."""

    purpose: int
    wrapped: bytes
    index: int


class KeyState(msgspec.Struct, frozen=True, array_like=True):
    """The state after entry `index`, the last one that changed it.

    `storage` and `raft` are the active keys; 0: none. Values applied after `storage_cutover` are
    stored in envelopes, entries after `raft_cutover` are encrypted; 0: not yet.
    """

    index: int = 0
    storage: int = 0
    raft: int = 0
    storage_cutover: int = 0
    raft_cutover: int = 0
    keys: dict[int, InstalledKey] = {}

    def active(self, purpose: int) -> int:
        """Return the id of the active key for `purpose`, or 0."""
        return self.storage if purpose == PURPOSE_STORAGE else self.raft


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(KeyState).decode


def key_state_rows(state: KeyState) -> list[tuple[bytes, bytes]]:
    """Return the row of `state` and its index record. Equal states have equal bytes."""
    state = msgspec.structs.replace(state, keys=dict(sorted(state.keys.items())))
    return [(KEYS_ROW, _encode(state)), (_KEYS_INDEX, encode_index(state.index))]


def decode_key_state(value: bytes | None) -> KeyState:
    """Return the state in the row `value`; None: no row yet. Raise RegistryValueMalformed."""
    if value is None:
        return KeyState()
    try:
        return _decode(value)
    except msgspec.MsgspecError as error:
        raise RegistryValueMalformed(f"the row of the data keys is damaged: {error}") from error


def after_bootstrap(state: KeyState, index: int, entry: Bootstrap) -> KeyState | None:
    """Return the state after a bootstrap, or None if it installed these keys before.

    Raise KeyEntryRejected.
    """
    keys = {
        entry.storage_dek_id: InstalledKey(PURPOSE_STORAGE, entry.wrapped_storage, index),
        entry.raft_dek_id: InstalledKey(PURPOSE_RAFT, entry.wrapped_raft, index),
    }
    if len(keys) == 1:
        raise KeyEntryRejected("storage and raft need two data keys")
    if state.keys:
        if all(_is_installed(state, key_id, key) for key_id, key in keys.items()):
            return None
        raise KeyEntryRejected("the cluster has other data keys already; rotate them instead")
    for key_id, key in keys.items():
        _check_new_key(key_id, key.wrapped)
    if stray := {row.dek_id for row in entry.rows} - set(keys):
        raise KeyEntryRejected(f"a writer is registered under key {min(stray)}, which is not new")
    return KeyState(index, entry.storage_dek_id, entry.raft_dek_id, keys=keys)


def after_rotation(state: KeyState, index: int, entry: Rotation) -> KeyState | None:
    """Return the state after a rotation or cutover, or None if it took effect before.

    Raise KeyEntryRejected.
    """
    if not state.keys:
        raise KeyEntryRejected("the cluster has no data keys yet; bootstrap them first")
    if entry.proposer.dek_id != entry.dek_id:
        raise KeyEntryRejected(
            f"the proposer is registered under key {entry.proposer.dek_id}, not {entry.dek_id}"
        )
    if entry.sub_tag == SUB_TAG_ROTATE_DEK:
        return _after_new_key(state, index, entry)
    return _after_cutover(state, index, entry)


def new_rows(entry: Bootstrap | Rotation) -> Sequence[Registration]:
    """Return the writers that `entry` registers."""
    return entry.rows if isinstance(entry, Bootstrap) else (entry.proposer,)


def _after_new_key(state: KeyState, index: int, entry: Rotation) -> KeyState | None:
    key = InstalledKey(entry.purpose, entry.wrapped, index)
    if entry.dek_id in state.keys:
        if _is_installed(state, entry.dek_id, key):
            return None
        raise KeyEntryRejected(f"data key {entry.dek_id} exists already; use a new id")
    _check_is_new(state, index)
    _check_new_key(entry.dek_id, entry.wrapped)
    active = {PURPOSE_NAMES[entry.purpose]: entry.dek_id}
    keys = {**state.keys, entry.dek_id: key}
    return msgspec.structs.replace(state, index=index, keys=keys, **active)


def _after_cutover(state: KeyState, index: int, entry: Rotation) -> KeyState | None:
    storage = entry.sub_tag == SUB_TAG_ENABLE_STORAGE_ENVELOPE
    purpose = PURPOSE_STORAGE if storage else PURPOSE_RAFT
    if entry.purpose != purpose:
        raise KeyEntryRejected(f"this cutover is for {PURPOSE_NAMES[purpose]} keys")
    if state.storage_cutover if storage else state.raft_cutover:
        return None
    _check_is_new(state, index)
    if entry.dek_id != state.active(purpose):
        raise KeyEntryRejected(
            f"data key {entry.dek_id} is not active any more; retry with {state.active(purpose)}"
        )
    cutover = {"storage_cutover" if storage else "raft_cutover": index}
    return msgspec.structs.replace(state, index=index, **cutover)


def _check_is_new(state: KeyState, index: int) -> None:
    """Reject the replay of an entry that was rejected: the state is newer and lacks its effect.

    Without this check a later entry could make it valid, on the replica that replays it only.
    """
    if index <= state.index:
        raise KeyEntryRejected("this entry was rejected when it was new")


def _is_installed(state: KeyState, key_id: int, key: InstalledKey) -> bool:
    present = state.keys.get(key_id)
    return present is not None and (present.purpose, present.wrapped) == (key.purpose, key.wrapped)


def _check_new_key(key_id: int, wrapped: bytes) -> None:
    if key_id == 0:
        raise KeyEntryRejected("data key id 0 is reserved")
    if len(wrapped) != WRAPPED_BYTES:
        raise KeyEntryRejected(
            f"the wrapped data key {key_id} has {len(wrapped)} bytes, not {WRAPPED_BYTES}"
        )
