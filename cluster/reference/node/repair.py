"""Repairs of a stopped node that cannot start: what to write in which file.

The `plan` functions read a copy of the disk and write nothing. Each returns a `Repair` or raises
RepairRefused; `carry_out` writes it and keeps a copy of the file that it replaces.
"""

from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.errors import SidecarError
from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.key_state import (
    KEYS_ROW,
    PURPOSE_NAMES,
    InstalledKey,
    KeyState,
    decode_key_state,
)
from reprise.cluster.reference.encryption.node_keys import EPOCH_MAX, sidecar_of
from reprise.cluster.reference.encryption.registry_rows import decode_row, registry_key
from reprise.cluster.reference.encryption.sidecar import (
    SIDECAR_NAME,
    Sidecar,
    SidecarKey,
    encode_sidecar,
    utc_text,
)
from reprise.cluster.reference.encryption.sidecar_file import read_sidecar
from reprise.cluster.reference.machine.entries import ENCRYPTION_OPCODES
from reprise.cluster.reference.machine.row_keys import VERSION_PREFIX
from reprise.cluster.reference.machine.versioned_rows import has_versions
from reprise.cluster.reference.node.halted import SAME_EVERYWHERE, NodeHalted
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.node.peers import Peers
from reprise.cluster.reference.node.skipped_entries import (
    SkippedEntry,
    encode_skipped,
    read_skipped,
    skipped_file,
)
from reprise.cluster.reference.probe import SilentProbe
from reprise.cluster.reference.storage.directories import parent_of
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.store_directory import StoreDirectory

EPOCHS_LEFT_OUT: Final = 16
"""Starts of the node that may have used an epoch and ended before it was registered."""

_LOCK: Final = "LOCK"
_OWNER_ONLY: Final = 0o600


class RepairRefused(ValueError):
    """The repair is not needed or would do harm; the message is one line. Nothing was written."""


class Repair(msgspec.Struct, frozen=True):
    """The new content of the file at `path`, and what that changes."""

    path: str
    content: bytes
    text: str


def carry_out(
    disk: Disk, repair: Repair, take_owner: Callable[[str, str], None] = lambda _new, _old: None
) -> str:
    """Replace the file durably; return the name of the copy of the old one, or ``""``.

    `take_owner` gives each new file, its first argument, the owner of the file that is replaced.

    Raise LockHeld if the node is running, or OSError.
    """
    locked_before = disk.exists(_LOCK)
    lock = disk.lock(_LOCK)
    try:
        if not locked_before:
            take_owner(_LOCK, repair.path)
        kept = ""
        if disk.exists(repair.path):
            names = (f"{repair.path}.replaced-{number}" for number in range(1, 1 << 16))
            kept = next(name for name in names if not disk.exists(name))
            with closing(disk.open(repair.path)) as file:
                _write(disk, kept, file.read(0, file.size()))
            take_owner(kept, repair.path)
        temporary = f"{repair.path}.tmp"
        with suppress(FileNotFoundError):
            disk.unlink(temporary)
        _write(disk, temporary, repair.content)
        take_owner(temporary, repair.path)
        disk.rename(temporary, repair.path)
        disk.fsync_dir(parent_of(repair.path))
    finally:
        lock.release()
    return kept


def _write(disk: Disk, path: str, content: bytes) -> None:
    with closing(disk.open(path, create=True, exclusive=True, mode=_OWNER_ONLY)) as file:
        file.write(0, content)
        file.fsync()


def owner_of(disk: SimDisk) -> Peers:
    """Return whose data folder this is. Raise RepairRefused."""
    try:
        with closing(disk.open("g0/peers.json")) as file:
            return msgspec.json.decode(file.read(0, file.size()), type=Peers)
    except (OSError, msgspec.DecodeError) as error:
        raise RepairRefused(f"g0/peers.json cannot be read: {error}") from None


def keeps_versions(disk: SimDisk) -> bool:
    """Return whether the node was started with `mvcc`, by the rows of its groups. Raise
    StoreRefused.
    """
    groups = [name for name in disk.list("") if name[:1] == "g" and name[1:].isdigit()]
    return any(_has_versions(disk, f"{group}/store") for group in groups)


def _has_versions(disk: SimDisk, path: str) -> bool:
    with closing(StoreDirectory(disk, path, SilentProbe()).open()) as store:
        return has_versions(store.scan(VERSION_PREFIX))


# -- an entry that halts every replica -------------------------------------------------------------


def plan_skip(disk: SimDisk, index: int, reason: str, halt: NodeHalted | None) -> Repair:
    """Plan to skip entry `index`, at which the node halted when it was started on a copy.

    Refuse an entry with an effect on other replicas: this one would differ from them for ever.
    """
    if halt is None:
        raise RepairRefused("the node does not halt; start it")
    if halt.index != index:
        raise RepairRefused(f"the node halts at entry {halt.index}, not {index}: {halt.message}")
    if halt.opcode not in ENCRYPTION_OPCODES or halt.error_class not in SAME_EVERYWHERE:
        raise RepairRefused(
            f"only this node halts at entry {index}, so it must apply it; remove the cause: "
            f"{halt.error_class}: {halt.message}"
        )
    journal = RaftJournal.open(disk, f"g{halt.group}/wal", SilentProbe(), 1 << 62)
    term = next(entry.term for entry in journal.recovered.entries if entry.index == index)
    journal.close()
    entry = SkippedEntry(index, term, f"{halt.error_class}: {halt.message}", reason)
    return Repair(
        skipped_file(halt.group),
        encode_skipped((*read_skipped(disk, halt.group), entry)),
        (
            f"skip entry {index} of group {halt.group} (term {term}), which halts every replica: "
            f"{halt.message}"
        ),
    )


# -- a lost, damaged or old sidecar ----------------------------------------------------------------


def plan_epoch(disk: SimDisk, epoch: int | None, wall_ns: int) -> Repair:
    """Plan a sidecar whose epochs this node has never used, from the keys in its own store.

    `epoch` is the last one to leave out; None: `EPOCHS_LEFT_OUT` after the last one known.
    """
    state, registered = _own_store(disk)
    present = _present_sidecar(disk)
    if not state.keys:
        damaged = present is None and disk.exists(SIDECAR_NAME)
        what = f"{SIDECAR_NAME} is damaged; use resync-sidecar" if damaged else "start it"
        raise RepairRefused(f"this node has no data keys in its store; {what}")
    if present is not None and epoch is None:
        known = {text: key.local_epoch for text, key in present.keys.items()}
        if all(known.get(str(key), 0) >= registered[key] for key in state.keys):
            raise RepairRefused(f"{SIDECAR_NAME} has every registered epoch; start the node")
    return _new_sidecar(state, registered, present, epoch, wall_ns)


def plan_resync(disk: SimDisk, answer: Mapping[str, Any], wall_ns: int) -> Repair:
    """Plan a sidecar with the keys and the registered epochs in a leader's `answer` to
    ResyncSidecar.
    """
    own, registered = _own_store(disk)
    purposes = {name: number for number, name in PURPOSE_NAMES.items()}
    state = KeyState(
        answer["raft_applied_index"],
        answer["active_storage_id"],
        answer["active_raft_id"],
        answer["storage_envelope_cutover_index"],
        answer["raft_envelope_cutover_index"],
        {
            int(text): InstalledKey(
                purposes[answer["purposes_by_id"][text]],
                msgspec.convert(wrapped, bytes),
                answer["raft_applied_index"],
            )
            for text, wrapped in answer["wrapped_deks_by_id"].items()
        },
    )
    if not state.keys:
        raise RepairRefused("the cluster has no data keys")
    if state.index < own.index or any(
        state.keys.get(key_id) is None or state.keys[key_id].wrapped != key.wrapped
        for key_id, key in own.keys.items()
    ):
        raise RepairRefused("the leader lacks data keys of this node; it is of another cluster")
    for text, epoch in answer["writer_registry_for_caller"].items():
        registered[int(text)] = max(epoch, registered.get(int(text), 0))
    return _new_sidecar(state, registered, _present_sidecar(disk), None, wall_ns)


def _own_store(disk: SimDisk) -> tuple[KeyState, dict[int, int]]:
    """Return the keystore in the node's own store, and the epochs that it has registered."""
    own = full_node_id(owner_of(disk).node)
    with closing(StoreDirectory(disk, "g0/store", SilentProbe()).open()) as store:
        state = decode_key_state(store.get(KEYS_ROW))
        rows = {key: store.get(registry_key(key, node16(own))) for key in state.keys}
    decoded = {key: decode_row(value) for key, value in rows.items() if value is not None}
    return state, {
        key: decoded[key].last_seen_epoch
        if key in decoded and decoded[key].full_node_id == own
        else 0
        for key in state.keys
    }


def _present_sidecar(disk: SimDisk) -> Sidecar | None:
    """Return the sidecar as it is, or None if it is lost or damaged."""
    try:
        return read_sidecar(disk)
    except SidecarError:
        return None


def _new_sidecar(
    state: KeyState,
    registered: Mapping[int, int],
    present: Sidecar | None,
    epoch: int | None,
    wall_ns: int,
) -> Repair:
    used = [key.local_epoch for key in present.keys.values()] if present else []
    last = max([*registered.values(), *used], default=0)
    chosen = last + EPOCHS_LEFT_OUT if epoch is None else epoch
    if chosen < last:
        raise RepairRefused(f"this node has used epoch {last}; choose a later one than {chosen}")
    if chosen >= EPOCH_MAX:
        raise RepairRefused("no epochs are left; let the node join again under a new name")
    keys = {
        str(key_id): SidecarKey(PURPOSE_NAMES[key.purpose], key.wrapped, utc_text(wall_ns), chosen)
        for key_id, key in state.keys.items()
    }
    return Repair(
        SIDECAR_NAME,
        encode_sidecar(sidecar_of(state, keys)),
        f"write {SIDECAR_NAME} with data keys {', '.join(keys)} of entry {state.index}; "
        f"the next epoch is {chosen + 1}",
    )
