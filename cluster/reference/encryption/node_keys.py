"""`NodeKeys`: the encryption keys of one node, in memory and in its *sidecar*, the file
``keys.json``; shared by its groups.

The replicated keystore (`key_state`) says which keys exist. The sidecar is the node's copy of it,
needed before any store is open, with the node's own epochs. It follows the store: the row of the
keystore is durable first, then the sidecar (`adopt`), then the applied index. So a sidecar may be
older than the store, which the next start repairs, or newer, which changes nothing.

A process begins an epoch of its own, durably, before its first nonce and never earlier, so a node
that cannot start does not use up epochs.
"""

from collections.abc import Callable
from typing import Final

import msgspec

from reprise.cluster.reference.encryption.envelope import unwrap_payload, wrap_payload
from reprise.cluster.reference.encryption.errors import (
    EnvelopeShort,
    IntegrityError,
    KekMismatch,
    LocalEpochExhausted,
)
from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.key_state import PURPOSE_NAMES, KeyState
from reprise.cluster.reference.encryption.key_wrapping import unwrap_key
from reprise.cluster.reference.encryption.keystore import Keystore
from reprise.cluster.reference.encryption.nonces import NonceFactory
from reprise.cluster.reference.encryption.sidecar import ActiveKeys, Sidecar, SidecarKey, utc_text
from reprise.cluster.reference.encryption.sidecar_file import read_sidecar, write_sidecar
from reprise.cluster.reference.encryption.stored_values import (
    decode_value,
    encode_cleartext,
    encode_encrypted,
)
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.trace import EpochBegun, KeysStored

EPOCH_MAX: Final = 0xFFFF

SEALED: Final = b"\xc1"
"""The first byte of a stored value in an envelope. No cleartext value begins with it: msgpack never
uses this byte."""

_NO_KEYS: Final = Keystore()
"""For values that are known to be cleartext."""

FRAME_BYTES: Final = 9
"""The part of an entry's data before its payload (`cluster.reference.machine.entries`)."""


def is_framed(data: bytes) -> bool:
    """Return whether the data of an entry has a payload; those of Raft itself have none."""
    return len(data) > FRAME_BYTES and data[0] == 1


def is_sealed(stored: bytes) -> bool:
    """Return whether the stored value of a client's row is in an envelope."""
    return stored.startswith(SEALED)


def sidecar_of(state: KeyState, keys: dict[str, SidecarKey]) -> Sidecar:
    """Return the sidecar for the replicated keystore `state`, with a node's own `keys`."""
    return Sidecar(
        raft_applied_index=state.index,
        storage_envelope_active=state.storage_cutover > 0,
        storage_envelope_cutover_index=state.storage_cutover,
        raft_envelope_cutover_index=state.raft_cutover,
        active=ActiveKeys(state.storage, state.raft),
        keys=keys,
    )


class NodeKeys:
    """See the module. `sidecar` is the content of the durable file; empty: there is none yet."""

    def __init__(
        self,
        *,
        node: str,
        incarnation: int,
        disk: Disk,
        kek: bytes,
        probe: Probe,
        wall_ns: Callable[[], int],
    ) -> None:
        """Load the sidecar. Raise SidecarError, and KekMismatch if `kek` does not fit."""
        self.node = node
        self.full_id = full_node_id(node)
        self.sidecar = read_sidecar(disk) or Sidecar()
        self.keystore = Keystore()
        self._incarnation = incarnation
        self._disk = disk
        self._kek = kek
        self._probe = probe
        self._wall_ns = wall_ns
        self._nonces: dict[str, NonceFactory] = {}
        self._epochs: dict[str, int] = {}
        self._used: set[tuple[str, int]] = set()
        for text in sorted(self.sidecar.keys, key=int):
            self.load(int(text), self.sidecar.keys[text].wrapped)
        self._emit_stored()

    # -- keys --------------------------------------------------------------------------------------

    def unwrap(self, key_id: int, wrapped: bytes) -> bytes:
        """Return an unwrapped data key. Raise KekMismatch."""
        try:
            return unwrap_key(self._kek, wrapped)
        except (EnvelopeShort, IntegrityError) as error:
            raise KekMismatch(
                f"data key {key_id} cannot be unwrapped with this node's key: {error}"
            ) from error

    def load(self, key_id: int, wrapped: bytes) -> None:
        """Unwrap a data key into memory. Raise KekMismatch or KeyConflict."""
        self.keystore.put_once(key_id, self.unwrap(key_id, wrapped))

    def adopt(self, state: KeyState, path: str, own_epoch: Callable[[int], int]) -> None:
        """Make the sidecar follow the replicated keystore, durably, unless it is as new already.

        `path` is the first part of the crash points passed, `own_epoch` returns the last epoch that
        this node has registered under a key. Raise KekMismatch, SidecarError or OSError.
        """
        if not self.is_behind(state):
            return
        for key_id, key in state.keys.items():
            self.load(key_id, key.wrapped)
        self._probe.reach(f"{path}.keystore")
        self.store(self.following(state, own_epoch), path)
        self._probe.reach(f"{path}.cache")

    def is_behind(self, state: KeyState) -> bool:
        """Return whether the sidecar lacks a change of the replicated keystore."""
        return state.index > self.sidecar.raft_applied_index

    def following(self, state: KeyState, own_epoch: Callable[[int], int]) -> Sidecar:
        """Return the sidecar for the replicated keystore `state`."""
        created = utc_text(self._wall_ns())
        keys = {}
        for key_id, key in state.keys.items():
            purpose = PURPOSE_NAMES[key.purpose]
            present = self.sidecar.keys.get(str(key_id))
            epoch = self.epoch_of_new_key(purpose, own_epoch(key_id))
            keys[str(key_id)] = present or SidecarKey(purpose, key.wrapped, created, epoch)
        return sidecar_of(state, keys)

    def epoch_of_new_key(self, purpose: str, registered: int) -> int:
        """Return the epoch to note for a key that is new here: none that this node used
        is larger.
        """
        earlier = [key.local_epoch for key in self.sidecar.keys.values() if key.purpose == purpose]
        return max(registered, self._epochs.get(purpose, 0), *earlier, 0)

    # -- encryption --------------------------------------------------------------------------------

    def seal(self, at: bytes, value: bytes) -> bytes:
        """Return the stored bytes of the row `at`: an envelope, from the storage cutover on.

        Raise LocalEpochExhausted, WriteCountExhausted or OSError.
        """
        if not self.sidecar.storage_envelope_active:
            return value
        key_id = self.sidecar.active.storage
        nonce = self._nonce("storage", key_id)
        return SEALED + encode_encrypted(self.keystore, key_id, nonce, at, value)

    def open(self, at: bytes, stored: bytes) -> bytes:
        """Return the value of the row `at`, which is in an envelope.

        Raise an EncryptionApplyError.
        """
        value = decode_value(self.keystore, at, stored[len(SEALED) :]).value
        if value is None:
            raise IntegrityError("a deleted value is stored in an envelope")
        return value

    def seal_version(self, at: bytes, stored: bytes) -> bytes:
        """Return the bytes to store for a version in cleartext; `at` is its `version_key`.

        Deletions stay in cleartext. Raises as `seal`.
        """
        value = decode_value(_NO_KEYS, at, stored)
        if value.value is None or not self.encrypts("storage"):
            return stored
        key_id = self.sidecar.active.storage
        nonce = self._nonce("storage", key_id)
        return encode_encrypted(
            self.keystore, key_id, nonce, at, value.value, expire_at=value.expire_at
        )

    def open_version(self, at: bytes, stored: bytes) -> bytes:
        """Return a stored version in cleartext. Raise an EncryptionApplyError."""
        version = decode_value(self.keystore, at, stored)
        if version.value is None:
            return stored
        return encode_cleartext(version.value, version.expire_at)

    def wrap(self, data: bytes) -> bytes:
        """Return the data of an entry that is to be proposed: encrypted, from the raft cutover on.

        The frame before the payload stays readable. Raises as `seal`.
        """
        if not self.sidecar.raft_envelope_cutover_index:
            return data
        key_id = self.sidecar.active.raft
        nonce = self._nonce("raft", key_id)
        payload = wrap_payload(self.keystore, key_id, nonce, data[FRAME_BYTES:])
        return data[:FRAME_BYTES] + payload

    def readable(self, index: int, data: bytes) -> bytes:
        """Return the data of entry `index`, decrypted. Raise RaftUnwrapFailed."""
        cutover = self.sidecar.raft_envelope_cutover_index
        if not cutover or index <= cutover or not is_framed(data):
            return data
        return data[:FRAME_BYTES] + unwrap_payload(self.keystore, data[FRAME_BYTES:])

    # -- epochs ------------------------------------------------------------------------------------

    def active(self, purpose: str) -> int:
        """Return the id of the active key for `purpose`, or 0."""
        active = self.sidecar.active
        return active.storage if purpose == "storage" else active.raft

    def encrypts(self, purpose: str) -> bool:
        """Return whether the cutover for `purpose` is applied."""
        sidecar = self.sidecar
        if purpose == "storage":
            return sidecar.storage_envelope_active
        return sidecar.raft_envelope_cutover_index > 0

    def begun_epoch(self, purpose: str) -> int:
        """Return the epoch of this process for `purpose`; begin one if there is none.

        Raise LocalEpochExhausted or OSError.
        """
        if purpose not in self._epochs:
            epoch = self.begin_epoch(purpose, self.active(purpose))
            self._epochs[purpose] = epoch
            self._nonces[purpose] = NonceFactory(node16(self.full_id), epoch)
        return self._epochs[purpose]

    def epoch(self, purpose: str) -> int:
        """Return the epoch that this process uses for `purpose`, or 0 if it has not begun one."""
        return self._epochs.get(purpose, 0)

    def last_epoch(self, purpose: str, key_id: int) -> int:
        """Return the last epoch that this node may have used under a key, new or known."""
        known = self.sidecar.keys.get(str(key_id))
        return known.local_epoch if known else self.epoch_of_new_key(purpose, 0)

    def _nonce(self, purpose: str, key_id: int) -> bytes:
        self.begun_epoch(purpose)
        if (purpose, key_id) not in self._used:
            self._used.add((purpose, key_id))
            self._emit_epoch(purpose, key_id)
        return self._nonces[purpose].next()

    def begin_epoch(self, purpose: str, key_id: int) -> int:
        """Make a new epoch durable and return it. Raise LocalEpochExhausted or OSError.

        It is later than those of all keys for `purpose`, because it stays in use after a rotation.
        """
        last = self.epoch_of_new_key(purpose, 0)
        if last >= EPOCH_MAX:
            raise LocalEpochExhausted(
                f"{self.node} has used all epochs of its {purpose} keys; "
                "let it join again under a new name"
            )
        self._probe.reach("bump.before_write")
        key = msgspec.structs.replace(self.sidecar.keys[str(key_id)], local_epoch=last + 1)
        keys = {**self.sidecar.keys, str(key_id): key}
        self.store(msgspec.structs.replace(self.sidecar, keys=keys), "bump")
        self._probe.reach("bump.after_before_first_nonce")
        return key.local_epoch

    # -- the file ----------------------------------------------------------------------------------

    def store(self, sidecar: Sidecar, path: str) -> None:
        """Replace the sidecar durably. Raise SidecarError or OSError."""
        write_sidecar(self._disk, sidecar, lambda step: self._probe.reach(f"{path}.sidecar.{step}"))
        self.sidecar = sidecar
        self._emit_stored()

    def _emit_stored(self) -> None:
        sidecar = self.sidecar
        if self._probe.tracing:
            self._probe.emit(
                KeysStored(
                    node=self.node,
                    incarnation=self._incarnation,
                    index=sidecar.raft_applied_index,
                    storage=sidecar.active.storage,
                    raft=sidecar.active.raft,
                    storage_cutover=sidecar.storage_envelope_cutover_index,
                    raft_cutover=sidecar.raft_envelope_cutover_index,
                    epochs=tuple(
                        sorted((int(text), key.local_epoch) for text, key in sidecar.keys.items())
                    ),
                )
            )

    def _emit_epoch(self, purpose: str, key_id: int) -> None:
        if self._probe.tracing:
            self._probe.emit(
                EpochBegun(
                    node=self.node,
                    incarnation=self._incarnation,
                    purpose=purpose,
                    dek_id=key_id,
                    node16=node16(self.full_id),
                    epoch=self._epochs[purpose],
                )
            )
