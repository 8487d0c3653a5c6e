"""Seeded bugs in the handling of encryption keys (*data keys*): deliberate mistakes that a run can
switch on, to show that the checkers find them.

Each class is one small override of the correct rules, and behaves there as elastickv does, the
open-source store whose design the reference cluster follows (docs/reference-cluster.md).
`original_parts` has all of them together, which is what ``--compat original`` means for nodes with
data keys.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.reference.bugs.bug import Bug, BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.encryption.applier import Decision
from reprise.cluster.reference.encryption.errors import (
    EncryptionApplyError,
    KeyConflict,
    LocalEpochRollback,
)
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.key_applier import KeyApplier, Rows
from reprise.cluster.reference.encryption.key_state import KeyEntryRejected, KeyState
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_STORAGE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.cluster.reference.encryption.registry_rows import RegistryRow, decode_row, registry_key
from reprise.cluster.reference.encryption.sidecar import ActiveKeys
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.machine.entries import is_raft_cutover
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.errors import NotNow
from reprise.cluster.reference.storage.disk import Disk


class BootstrapHaltsAfterRotation(KeyApplier):
    """HZ-2: a bootstrap that is replayed after a rotation is taken for a second one, and halts."""

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        active = (self.state.storage, self.state.raft)
        if index <= self.state.index and active != (
            bootstrap.storage_dek_id,
            bootstrap.raft_dek_id,
        ):
            strike(index)
            raise KeyConflict(f"already bootstrapped, with the active data keys {active}")
        return super().apply_bootstrap(index, bootstrap)


class BootstrapRowsRollBack(KeyApplier):
    """HZ-2b: the writers of a replayed bootstrap are compared with newer epochs, and halt."""

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        if index <= self.state.index:
            for writer in bootstrap.rows:
                value = self._registry.get_registry_row(self.row_key(writer))
                if value is not None and decode_row(value).last_seen_epoch > writer.local_epoch:
                    strike(index)
                    raise LocalEpochRollback(
                        f"entry {index} registers node {writer.full_node_id:016x} at epoch "
                        f"{writer.local_epoch}; the row has seen a larger one"
                    )
        return super().apply_bootstrap(index, bootstrap)


class BootstrapResetsEpochs(KeyApplier):
    """HZ-3: a replayed bootstrap sets the node's epochs back to 0, and its nonces repeat."""

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        if index <= self.state.index:
            strike(index)
            keys = dict(self.keys.sidecar.keys)
            for key_id in (bootstrap.storage_dek_id, bootstrap.raft_dek_id):
                keys[str(key_id)] = msgspec.structs.replace(keys[str(key_id)], local_epoch=0)
            self.keys.store(msgspec.structs.replace(self.keys.sidecar, keys=keys), "boot")
        return super().apply_bootstrap(index, bootstrap)


class CutoverForgetsWriter(KeyApplier):
    """HZ-4: a cutover that the sidecar has already does not register its proposer again, although
    the store was rebuilt from an older snapshot.
    """

    def writer_rows(self, index: int, writers: Sequence[Registration]) -> Rows:
        sidecar = self.keys.sidecar
        cutovers = (sidecar.storage_envelope_cutover_index, sidecar.raft_envelope_cutover_index)
        if index in cutovers:
            strike(index)
            return []
        return super().writer_rows(index, writers)


class OldKeyActiveAgain(KeyApplier):
    """HZ-6: a replayed rotation makes its data key active again, until the next one is replayed."""

    def apply_rotation(self, index: int, rotation: Rotation) -> Rows:
        installed = rotation.sub_tag == SUB_TAG_ROTATE_DEK and rotation.dek_id in self.state.keys
        if installed and index < self.state.index:
            strike(index)
            active = self.keys.sidecar.active
            storage = rotation.purpose == PURPOSE_STORAGE
            active = ActiveKeys(
                rotation.dek_id if storage else active.storage,
                active.raft if storage else rotation.dek_id,
            )
            self.keys.store(msgspec.structs.replace(self.keys.sidecar, active=active), "rot")
        return super().apply_rotation(index, rotation)


class _InvalidEntriesHalt(KeyApplier):
    """Halts at invalid entries of one kind instead of rejecting them."""

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        return self._or_halt(
            bootstrap, lambda: super(_InvalidEntriesHalt, self).apply_bootstrap(index, bootstrap)
        )

    def apply_rotation(self, index: int, rotation: Rotation) -> Rows:
        return self._or_halt(
            rotation, lambda: super(_InvalidEntriesHalt, self).apply_rotation(index, rotation)
        )

    def halts_at(self, entry: Bootstrap | Rotation) -> bool:
        """Return whether this kind of invalid entry halts."""
        raise NotImplementedError

    def _or_halt(self, entry: Bootstrap | Rotation, apply: Callable[[], Rows]) -> Rows:
        halts = self.halts_at(entry)
        try:
            return apply()
        except KeyEntryRejected as error:
            if halts:
                strike()
                raise EncryptionApplyError(str(error)) from error
            raise


class UsedIdHalts(_InvalidEntriesHalt):
    """HZ-7: a rotation to a data key id that is in use halts every replica."""

    def halts_at(self, entry: Bootstrap | Rotation) -> bool:
        return isinstance(entry, Rotation) and entry.dek_id in self.state.keys


class EarlyRotationHalts(_InvalidEntriesHalt):
    """HZ-8: a rotation before the first bootstrap halts every replica."""

    def halts_at(self, entry: Bootstrap | Rotation) -> bool:
        return isinstance(entry, Rotation) and not self.state.keys


class SidecarBeforeRow(KeyApplier):
    """HZ-9: a rotation switches the data key of the node before its proposer is checked, and halts
    at the proposer's smaller epoch.
    """

    def take_effect(
        self, index: int, after: KeyState | None, writers: Sequence[Registration], path: str
    ) -> Rows:
        if after is not None and path == "rot":
            try:
                self.writer_rows(index, writers)
            except KeyEntryRejected as error:
                strike(index)
                self.keys.adopt(after, path, self.own_epoch)
                raise LocalEpochRollback(str(error)) from error
        return super().take_effect(index, after, writers, path)


class OwnRowRequired(KeyApplier):
    """HZ-10: a node must be registered under the active data key to start, which it can only become
    once it has started.
    """

    def check_own_epochs(self) -> None:
        super().check_own_epochs()
        key_id = self.keys.active("storage")
        if self._group == 0 and self.state.keys and self.keys.encrypts("storage"):
            row = registry_key(key_id, node16(self.keys.full_id))
            if self._registry.get_registry_row(row) is None:
                strike()
                raise LocalEpochRollback(f"{self.keys.node} is not registered under key {key_id}")


class KeysNotInSnapshots(NodeKeys):
    """HZ-12: a node that receives a snapshot does not get the data keys of the entries in it."""

    def adopt(self, state: KeyState, path: str, own_epoch: Callable[[int], int]) -> None:
        if path == "adopt":
            strike()
        else:
            super().adopt(state, path, own_epoch)


class StoreCheckedTooEarly(NodeKeys):
    """HZ-11: a node with encrypted values looks for its store before an interrupted replacement is
    repaired, finds none, and refuses to start.
    """

    def __init__(self, *, disk: Disk, **given: Any) -> None:
        super().__init__(disk=disk, **given)
        if self.encrypts("storage") and not disk.exists("g0/store"):
            strike()
            raise LocalEpochRollback(f"{self.node} has data keys, but no store with its epochs")


class SidecarMayBeOld(KeyApplier):
    """HZ-14: a node starts with a lost or old sidecar, and begins an epoch that it has used."""

    def check_own_epochs(self) -> None:
        strike()


class InvalidRequestsHalt(_InvalidEntriesHalt):
    """HZ-16: a second bootstrap, or bytes that are no wrapped key, halt every replica."""

    def halts_at(self, entry: Bootstrap | Rotation) -> bool:
        return bool(self.state.keys)


class GuessedEpochIgnored(NodeKeys):
    """HZ-18: a process begins at epoch 1, whatever epoch the operator gave in the bootstrap."""

    def epoch_of_new_key(self, purpose: str, registered: int) -> int:
        return super().epoch_of_new_key(purpose, instead(0, of=registered))


class CutoverNotAwaited(Replica):
    """HZ-26: a leader goes on proposing while its raft cutover is not applied, so cleartext entries
    follow the cutover.
    """

    def _check_cutover(self, payload: bytes) -> None:
        self._cutover_at = instead(0, of=self._cutover_at)
        super()._check_cutover(payload)


class ProposesTooEarly(Replica):
    """HZ-27: a new leader proposes before it knows whether its log has a raft cutover."""

    def _check_cutover(self, payload: bytes) -> None:
        try:
            super()._check_cutover(payload)
        except NotNow:
            if self.raft.term_of(self.machine.applied) == self.raft.term:
                raise
            strike()


class RefusedCutoverAwaited(Replica):
    """E-3: a leader waits for a raft cutover that it refused to propose, and refuses every write
    from then on.
    """

    def _check_cutover(self, payload: bytes) -> None:
        super()._check_cutover(payload)
        if is_raft_cutover(payload):
            strike()
            self._cutover_at, self._cutover_term = self.raft.last_index + 1, self.raft.term


class ClearAfterRestart(NodeKeys):
    """E-1: whether values are encrypted is remembered in memory only, so a restarted replica
    stores cleartext until the next change of keys.
    """

    _encrypts = False

    def adopt(self, state: KeyState, path: str, own_epoch: Callable[[int], int]) -> None:
        super().adopt(state, path, own_epoch)
        self._encrypts |= self.is_changed(path)

    def is_changed(self, path: str) -> bool:
        """Return whether an entry was applied here, not found at the start."""
        return path != "adopt" and self.sidecar.storage_envelope_active

    def seal(self, at: bytes, value: bytes) -> bytes:
        return super().seal(at, value) if self._is_sealing() else value

    def seal_version(self, at: bytes, stored: bytes) -> bytes:
        return super().seal_version(at, stored) if self._is_sealing() else stored

    def _is_sealing(self) -> bool:
        return instead(self._encrypts, of=self.encrypts("storage"))


class SecondBootstrapAccepted(KeyApplier):
    """P5: a second bootstrap with other ids makes its data keys the active ones."""

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> Rows:
        if index > self.state.index:
            if self.state.keys:
                strike(index)
            self.state = KeyState()
        return super().apply_bootstrap(index, bootstrap)


class EqualEpochRefused(KeyApplier):
    """P22: a node that has registered its last epoch, as every restarted one has, cannot start."""

    def check_own_epochs(self) -> None:
        super().check_own_epochs()
        for key_id in self.state.keys:
            registered = self.own_epoch(key_id)
            known = self.keys.sidecar.keys.get(str(key_id))
            if registered and known is not None and known.local_epoch == registered:
                strike()
                raise LocalEpochRollback(f"epoch {registered} of data key {key_id} is used already")


class OnlyOldLeaderEncrypts(Replica):
    """P12: only the leader that proposed the raft cutover encrypts its entries, its successors do
    not.
    """

    def propose(self, request: int, payload: bytes, now_ns: int) -> None:
        if self._cutover_at:
            super().propose(request, payload, now_ns)
        else:
            self._check_cutover(payload)
            keys = self.machine.keys
            if is_raft_cutover(payload) or (keys is not None and keys.encrypts("raft")):
                strike()
            self._track_proposal(request, *self.raft.propose(payload, now_ns))


class RollbackIgnored(KeyApplier):
    """E-2: a node with data keys takes a registration with a smaller epoch for a replay."""

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        decision = super().decide(row, registration, index, row_index)
        return instead(
            "noop_older" if decision == "rollback" else decision, of=decision, index=index
        )


class _Original(
    BootstrapHaltsAfterRotation,
    BootstrapRowsRollBack,
    BootstrapResetsEpochs,
    CutoverForgetsWriter,
    OldKeyActiveAgain,
    InvalidRequestsHalt,
    SidecarBeforeRow,
    OwnRowRequired,
):
    """The applier of elastickv."""

    def halts_at(self, entry: Bootstrap | Rotation) -> bool:
        return True


class _OriginalKeys(KeysNotInSnapshots, GuessedEpochIgnored):
    """The data keys of a node of elastickv."""


class _OriginalReplica(CutoverNotAwaited, ProposesTooEarly):
    """The leader of elastickv."""


def original_parts() -> Components:
    """Return the parts of a node that follows the rules of elastickv."""
    return Components(keys=_OriginalKeys, key_applier=_Original, replica=_OriginalReplica)


_SOURCE: Final = "public design of the data keys that this one models"

_REPLAYS: Final = BugScenario(
    workload="lifecycle",
    nodes=3,
    concurrency=3,
    rate=30.0,
    time_limit_s=4.0,
    nemesis=("kill",),
    options={
        "durability": "data",
        "snapshot_threshold": 1000,
        "step_ms": 100,
        "read_percent": 95,
        "guessed_epoch": 0,
    },
)
"""Few writes, so that the durable applied index stays behind and restarts replay changes
of keys.
"""

_RESTORES: Final = msgspec.structs.replace(
    _REPLAYS, seeds=60, options={**_REPLAYS.options, "durability": "snapshot", "early_rotations": 2}
)
_CRASHES: Final = msgspec.structs.replace(_REPLAYS, nemesis=("crash-replay",))
_CALM: Final = msgspec.structs.replace(_REPLAYS, nemesis=("none",), time_limit_s=2.0, seeds=2)
_ROLLBACK: Final = msgspec.structs.replace(
    _CALM, options={**_REPLAYS.options, "poison": "rollback"}
)
_GUESSED: Final = msgspec.structs.replace(_CALM, options={**_REPLAYS.options, "guessed_epoch": 5})
_LEADERS: Final = msgspec.structs.replace(
    _REPLAYS,
    rate=100.0,
    concurrency=10,
    nemesis=("partition", "kill"),
    options={**_REPLAYS.options, "read_percent": 20, "rotations": 0, "early_rotations": 0},
)


def _at(time_s: float, f: str, **value: Any) -> dict[str, Any]:
    """Return an exact fault of n1."""
    return {"f": f, "targets": ["n1"], "value": value, "when": {"kind": "at", "time_s": time_s}}


_SNAPSHOTS: Final = msgspec.structs.replace(
    _REPLAYS,
    nemesis=(),
    options={
        **_REPLAYS.options,
        "read_percent": 20,
        "step_ms": 500,
        "snapshot_threshold": 8,
        "log_entries_kept": 0,
    },
    faults=(_at(2.2, "kill"), _at(3.2, "start")),
)
"""The node is down for rotations after the storage cutover."""

_OLD_SIDECAR: Final = msgspec.structs.replace(
    _REPLAYS,
    nemesis=(),
    time_limit_s=8.0,
    options={**_REPLAYS.options, "step_ms": 1500, "early_rotations": 0, "read_percent": 50},
    faults=(
        _at(5.0, "kill"),
        _at(5.1, "keep", path="keys.json"),
        _at(5.2, "start"),
        _at(6.6, "kill"),
        _at(6.7, "stale", path="keys.json"),
        _at(6.8, "start"),
    ),
)
"""Both starts are between the storage cutover and the next rotation, so under one data key."""
_INTERRUPTED: Final = msgspec.structs.replace(
    _RESTORES,
    nemesis=(),
    faults=(
        _at(2.5, "kill"),
        _at(2.6, "arm", point="inst.live_renamed_to_backup", action="kill"),
        _at(2.7, "start"),
        _at(3.0, "start"),
    ),
)
_LEADER_DIES: Final = msgspec.structs.replace(
    _LEADERS,
    nemesis=(),
    faults=(
        {
            "f": "arm",
            "targets": ["leader"],
            "value": {"point": "cutover_raft.validated", "action": "kill"},
            "when": {"kind": "after", "f": "enable-storage"},
        },
    ),
)
"""The leader dies when it applies the raft cutover, which the next leader has in its log."""
_ASKED: Final = {"kind": "after", "f": "enable-raft", "type": "invoke", "delay_s": 0.08}
_TRANSFER_FAILS: Final = msgspec.structs.replace(
    _LEADERS,
    rate=30.0,
    concurrency=2,
    nemesis=(),
    options={**_LEADERS.options, "step_ms": 400, "loss_percent": 0},
    faults=(
        _at(0.8, "transfer"),
        {**_at(1.0, "degrade", delay_ns=100_000_000), "targets": ["n2"]},
        *[{"f": f, "targets": ["n3"], "when": _ASKED} for f in ("kill", "transfer", "start")],
    ),
)
"""n1 leads and asks the members about the cutover. n3 answers and dies; when the late answer of n2
arrives, leadership is on its way to n3.
"""
_KEYS: Final = ("data keys",)
_HALTS: Final = ("registry", "restart loop", "errors")


def _bug(part: Any, scenario: BugScenario | None, shows: str, caught_by: tuple[str, ...]) -> Bug:
    factory = "key_applier" if issubclass(part, KeyApplier) else "keys"
    if issubclass(part, Replica):
        factory = "replica"
    return bug_of(
        part, source=_SOURCE, shows=shows, caught_by=caught_by, scenario=scenario, **{factory: part}
    )


BUGS = (
    _bug(
        BootstrapHaltsAfterRotation,
        _REPLAYS,
        "bootstrap, rotation, restart without a write between",
        _HALTS,
    ),
    _bug(
        BootstrapRowsRollBack,
        _REPLAYS,
        "bootstrap, a registration at a later epoch, restart",
        _HALTS,
    ),
    _bug(BootstrapResetsEpochs, _REPLAYS, "bootstrap, storage cutover, two restarts", _KEYS),
    _bug(
        CutoverForgetsWriter,
        _RESTORES,
        "a rotation, a cutover by another leader, a restore",
        ("registry", "agreement"),
    ),
    _bug(OldKeyActiveAgain, _REPLAYS, "two rotations, restart without a write between", _KEYS),
    _bug(UsedIdHalts, _CALM, "a rotation to the id of an existing data key", _HALTS),
    _bug(EarlyRotationHalts, _CALM, "a rotation before the bootstrap", _HALTS),
    _bug(SidecarBeforeRow, _CALM, "a rotation whose proposer has registered a later epoch", _HALTS),
    _bug(
        OwnRowRequired, _CRASHES, "a rotation, and a kill before the node registers itself", _HALTS
    ),
    _bug(
        KeysNotInSnapshots,
        _SNAPSHOTS,
        "a follower that is down during a rotation and gets a snapshot",
        (*_KEYS, *_HALTS),
    ),
    _bug(
        StoreCheckedTooEarly,
        _INTERRUPTED,
        "a crash between the renames of a store replacement",
        _HALTS,
    ),
    _bug(SidecarMayBeOld, _OLD_SIDECAR, "an old copy of the sidecar comes back", _KEYS),
    _bug(
        InvalidRequestsHalt,
        _CALM,
        "a second bootstrap, or a rotation to bytes that are no key",
        _HALTS,
    ),
    _bug(GuessedEpochIgnored, _GUESSED, "a bootstrap with epoch 5 for every writer", _KEYS),
    _bug(
        CutoverNotAwaited,
        _LEADERS,
        "writes while the raft cutover is not applied",
        (*_KEYS, *_HALTS),
    ),
    _bug(
        ProposesTooEarly,
        _LEADER_DIES,
        "a change of leader while the raft cutover is not applied",
        (*_KEYS, *_HALTS),
    ),
    _bug(SecondBootstrapAccepted, _CALM, "a second bootstrap with other ids", _HALTS),
    _bug(EqualEpochRefused, _REPLAYS, "a restart of a registered node", _HALTS),
    _bug(
        OnlyOldLeaderEncrypts,
        _LEADERS,
        "a change of leader after the raft cutover",
        (*_KEYS, *_HALTS),
    ),
    _bug(
        RollbackIgnored,
        _ROLLBACK,
        "a registration past the leader's check with a smaller epoch",
        ("registry",),
    ),
    bug_of(
        RefusedCutoverAwaited,
        source="this cluster had it",
        shows="a raft cutover during a transfer of leadership that fails",
        caught_by=("availability",),
        scenario=_TRANSFER_FAILS,
        replica=RefusedCutoverAwaited,
    ),
    _bug(ClearAfterRestart, _REPLAYS, "a restart after the storage cutover, then writes", _KEYS),
)
