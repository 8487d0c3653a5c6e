"""The ``admin.*`` methods of a node with encryption: install the first data keys, rotate one, or
turn encryption on (a *cutover*).

Each change is checked by the leader and proposed only if no replica would reject it or halt. The
leader fills in what an operator would have to guess: the epochs of the writers, and the active key
of a cutover. Nodes register themselves (`writer_registration`), so the public
RegisterEncryptionWriter does not exist. `machine.admin_gate` answers on nodes without encryption.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Annotated, Any, Final

import msgspec

from reprise.cluster.reference.encryption.errors import KekMismatch
from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.key_applier import ONE_LOG
from reprise.cluster.reference.encryption.key_state import (
    KEYS_ROW,
    PURPOSE_NAMES,
    KeyEntryRejected,
    KeyState,
    after_bootstrap,
    after_rotation,
    decode_key_state,
    new_rows,
)
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_RAFT,
    PURPOSE_STORAGE,
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    SUB_TAG_ENABLE_STORAGE_ENVELOPE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.cluster.reference.encryption.registry_rows import decode_row, registry_key
from reprise.cluster.reference.machine.entries import (
    OPCODE_BOOTSTRAP,
    OPCODE_ROTATION,
    encode_bootstrap_payload,
    encode_entry,
    encode_rotation_payload,
    opcode_of,
)
from reprise.cluster.reference.machine.halt_check import HaltCheck, RegistrationRefused
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.machine.row_keys import SESSION_PREFIX, USER_PREFIX, VERSION_PREFIX
from reprise.cluster.reference.machine.sealed_rows import is_encrypted
from reprise.cluster.reference.node.member_poll import MemberPoll
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.raft.errors import NotLeader, NotNow
from reprise.cluster.requests import Reply, ok, refused

KeyId = Annotated[int, msgspec.Meta(ge=1, le=0xFFFFFFFF)]
_PURPOSES: Final = {name: purpose for purpose, name in PURPOSE_NAMES.items()}


class _DoneBefore(Exception):
    """The change took effect at entry `index` already, so nothing is proposed."""

    def __init__(self, index: int) -> None:
        super().__init__(f"done at entry {index}")
        self.index = index


class _Arguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of a method. Bytes are base64 text."""


class _Bootstrap(_Arguments, frozen=True):
    storage_dek_id: KeyId
    wrapped_storage_dek: bytes
    raft_dek_id: KeyId
    wrapped_raft_dek: bytes


class _RotateDek(_Arguments, frozen=True):
    purpose: str
    new_dek_id: KeyId
    wrapped_new_dek: bytes


class _Nothing(_Arguments, frozen=True):
    pass


class _Resync(_Arguments, frozen=True):
    caller_full_node_id: Annotated[int, msgspec.Meta(ge=1)]


class _CallerQuery(Query, frozen=True):
    """A linearizable read of what the sidecar of the node `caller` must have."""

    caller: int = 0

    @property
    def keys(self) -> tuple[str, ...]:
        """No key of a client is read."""
        return ()

    def answer(self, machine: StateMachine) -> dict[str, Any]:
        """Return the keystore, and the epochs that the caller has registered: data key -> epoch."""
        state = decode_key_state(machine.store.get(KEYS_ROW))
        return {
            "raft_applied_index": state.index,
            "active_storage_id": state.storage,
            "active_raft_id": state.raft,
            "storage_envelope_cutover_index": state.storage_cutover,
            "raft_envelope_cutover_index": state.raft_cutover,
            "wrapped_deks_by_id": {
                str(key_id): msgspec.to_builtins(key.wrapped) for key_id, key in state.keys.items()
            },
            "purposes_by_id": {
                str(key_id): PURPOSE_NAMES[key.purpose] for key_id, key in state.keys.items()
            },
            "leader_latest_applied_index": machine.applied,
            "writer_registry_for_caller": _registered(machine, state.keys, self.caller),
        }


def answer_key_request(
    replica: Replica,
    number: int,
    method: str,
    body: Mapping[str, Any],
    now_ns: int,
    *,
    poll: MemberPoll | None = None,
) -> Reply | None:
    """Answer an administrative request, or propose its entry, whose outcome is the answer.

    `poll` is the question to all members that comes before a cutover; None: they have agreed.

    Raise NotLeader, NotNow or ValueError, which have no effect.
    """
    keys = replica.machine.keys
    assert keys is not None, "the node is started without encryption"
    answer = _ANSWERS.get(method)
    if answer is not None:
        return ok(answer(replica, keys))
    if method == _RESYNC:
        caller = msgspec.convert(body, _Resync).caller_full_node_id
        replica.read(number, _CallerQuery(caller=caller), now_ns)
        return None
    make = _ENTRIES.get(method)
    if make is None:
        return refused("Unimplemented", f"no admin method {method!r}; {', '.join(KEY_METHODS)}")
    _require_leader(replica)
    arguments, entry_of = make
    given = msgspec.convert(body, arguments)
    state = decode_key_state(replica.machine.store.get(KEYS_ROW))
    try:
        payload = entry_of(replica, keys, state, given)
    except _DoneBefore as done:
        return ok({"index": done.index, "decision": "noop", "result": None})
    except (KeyEntryRejected, RegistrationRefused) as refusal:
        return refused("FailedPrecondition", str(refusal))
    if poll is not None and method in _CUTOVERS:
        replica.poll = poll
    else:
        replica.propose(number, encode_entry(number, payload), now_ns)
    return None


def keys_as_data(machine: StateMachine) -> dict[str, Any]:
    """Return the data keys of a node for `inspect.state`, without the keys themselves.

    `cleartext` has the rows of clients that are not encrypted, in hexadecimal.
    """
    assert machine.keys is not None, "the node is started without encryption"
    sidecar = machine.keys.sidecar
    prefixes = (USER_PREFIX, SESSION_PREFIX, VERSION_PREFIX)
    clients = [pair for prefix in prefixes for pair in machine.store.scan(prefix)]
    return {
        "index": sidecar.raft_applied_index,
        "storage": sidecar.active.storage,
        "raft": sidecar.active.raft,
        "storage_cutover": sidecar.storage_envelope_cutover_index,
        "raft_cutover": sidecar.raft_envelope_cutover_index,
        "epochs": {text: key.local_epoch for text, key in sorted(sidecar.keys.items())},
        "cleartext": [key.hex() for key, value in clients if not is_encrypted(key, value)],
    }


def _require_leader(replica: Replica) -> None:
    """Raise NotLeader, or NotNow while the outcome of an earlier change of keys is open."""
    raft = replica.raft
    if raft.role != "leader":
        raise NotLeader(raft.leader)
    if raft.term_of(replica.machine.applied) != raft.term:
        raise NotNow("this leader has not applied an entry of its own term yet; try again")
    tail = replica.log_tail()
    if replica.poll is not None or any(
        opcode_of(entry.data) in (OPCODE_BOOTSTRAP, OPCODE_ROTATION) for entry in tail
    ):
        raise NotNow("another change of the data keys is under way; try again")


# -- changes -------------------------------------------------------------------------------------


def _bootstrap(replica: Replica, keys: NodeKeys, state: KeyState, given: _Bootstrap) -> bytes:
    key_ids = (given.storage_dek_id, given.raft_dek_id)
    members = replica.raft.configuration.members
    entry = Bootstrap(
        given.storage_dek_id,
        given.wrapped_storage_dek,
        given.raft_dek_id,
        given.wrapped_raft_dek,
        tuple(Registration(key, full_node_id(name), 0) for name in members for key in key_ids),
    )
    after = after_bootstrap(state, replica.machine.applied + 1, entry)
    if after is None:
        raise _DoneBefore(state.keys[given.storage_dek_id].index)
    _check(replica, keys, state, after, entry)
    return encode_bootstrap_payload(entry)


def _rotate(replica: Replica, keys: NodeKeys, state: KeyState, given: _RotateDek) -> bytes:
    purpose = _PURPOSES.get(given.purpose)
    if purpose is None:
        raise ValueError(f"purpose {given.purpose!r}; allowed: {', '.join(_PURPOSES)}")
    if given.new_dek_id in state.keys and state.active(purpose) != given.new_dek_id:
        raise KeyEntryRejected(f"data key {given.new_dek_id} exists already; use a new id")
    return _rotation(
        replica,
        keys,
        state,
        Rotation(
            SUB_TAG_ROTATE_DEK,
            given.new_dek_id,
            purpose,
            given.wrapped_new_dek,
            _self(keys, purpose, given.new_dek_id),
        ),
    )


def _cutover(sub_tag: int, purpose: int) -> Callable[..., bytes]:
    def make(replica: Replica, keys: NodeKeys, state: KeyState, _given: _Nothing) -> bytes:
        key_id = state.active(purpose)
        if sub_tag == SUB_TAG_ENABLE_RAFT_ENVELOPE and replica.config.groups > 1:
            raise KeyEntryRejected(ONE_LOG)
        proposer = _self(keys, purpose, key_id)
        return _rotation(replica, keys, state, Rotation(sub_tag, key_id, purpose, b"", proposer))

    return make


def _rotation(replica: Replica, keys: NodeKeys, state: KeyState, entry: Rotation) -> bytes:
    after = after_rotation(state, replica.machine.applied + 1, entry)
    if after is None:
        cutovers = {
            SUB_TAG_ENABLE_STORAGE_ENVELOPE: state.storage_cutover,
            SUB_TAG_ENABLE_RAFT_ENVELOPE: state.raft_cutover,
        }
        raise _DoneBefore(cutovers.get(entry.sub_tag) or state.keys[entry.dek_id].index)
    _check(replica, keys, state, after, entry)
    return encode_rotation_payload(entry)


def _self(keys: NodeKeys, purpose: int, key_id: int) -> Registration:
    """Return the registration of this node under a key, at the last epoch that it may have used."""
    return Registration(key_id, keys.full_id, keys.last_epoch(PURPOSE_NAMES[purpose], key_id))


def _check(
    replica: Replica, keys: NodeKeys, state: KeyState, after: KeyState, entry: Bootstrap | Rotation
) -> None:
    """Raise unless every replica can apply `entry`: its keys unwrap, its writers can register."""
    for key_id in set(after.keys) - set(state.keys):
        try:
            keys.unwrap(key_id, after.keys[key_id].wrapped)
        except KekMismatch as error:
            raise KeyEntryRejected(str(error)) from error
    check = HaltCheck(replica.machine.store.get, replica.log_tail())
    writers: dict[tuple[int, int], int] = {}
    for row in new_rows(entry):
        check.admit(row)
        row_id = (row.dek_id, node16(row.full_node_id))
        if writers.setdefault(row_id, row.full_node_id) != row.full_node_id:
            raise KeyEntryRejected("two members share the low 16 bits of their ids; rename one")


# -- questions -----------------------------------------------------------------------------------


def _capability(_replica: Replica, keys: NodeKeys) -> dict[str, Any]:
    return {
        "encryption_capable": True,
        "sidecar_present": bool(keys.sidecar.keys),
        "full_node_id": keys.full_id,
        "local_epoch": keys.epoch("storage"),
    }


def _sidecar_state(replica: Replica, keys: NodeKeys) -> dict[str, Any]:
    """Return what this node has, and the epochs that it has registered: data key -> epoch."""
    sidecar = keys.sidecar
    return {
        "active_storage_id": sidecar.active.storage,
        "active_raft_id": sidecar.active.raft,
        "storage_envelope_active": sidecar.storage_envelope_active,
        "storage_envelope_cutover_index": sidecar.storage_envelope_cutover_index,
        "raft_envelope_cutover_index": sidecar.raft_envelope_cutover_index,
        "wrapped_deks_by_id": {
            text: msgspec.to_builtins(key.wrapped) for text, key in sidecar.keys.items()
        },
        "latest_applied_index": replica.machine.applied,
        "writer_registry_for_caller": _registered(
            replica.machine, map(int, sidecar.keys), keys.full_id
        ),
    }


def _registered(machine: StateMachine, key_ids: Iterable[int], full_id: int) -> dict[str, int]:
    """Return the last epoch that a node has registered under each data key."""
    found = {}
    for key_id in key_ids:
        value = machine.store.get(registry_key(key_id, node16(full_id)))
        row = None if value is None else decode_row(value)
        if row is not None and row.full_node_id == full_id:
            found[str(key_id)] = row.last_seen_epoch
    return found


_ANSWERS: Final[dict[str, Callable[[Replica, NodeKeys], dict[str, Any]]]] = {
    "GetCapability": _capability,
    "GetSidecarState": _sidecar_state,
}

_ENTRIES: Final[dict[str, tuple[Any, Callable[..., bytes]]]] = {
    "BootstrapEncryption": (_Bootstrap, _bootstrap),
    "RotateDEK": (_RotateDek, _rotate),
    "EnableStorageEnvelope": (_Nothing, _cutover(SUB_TAG_ENABLE_STORAGE_ENVELOPE, PURPOSE_STORAGE)),
    "EnableRaftEnvelope": (_Nothing, _cutover(SUB_TAG_ENABLE_RAFT_ENVELOPE, PURPOSE_RAFT)),
}

_CUTOVERS: Final = ("EnableStorageEnvelope", "EnableRaftEnvelope")

_RESYNC: Final = "ResyncSidecar"

KEY_METHODS: Final = (*_ANSWERS, _RESYNC, *_ENTRIES)
