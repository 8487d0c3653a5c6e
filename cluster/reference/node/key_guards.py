"""Load a node's encryption keys at its start, and refuse to start if they are unsafe or do not fit
its disk.

The wrapped keys and the node's epochs are in its *sidecar*, the file ``keys.json``. A refusal
changes nothing on the disk. Some checks of elastickv, whose design this follows, would keep a
healthy node down, so they are made elsewhere: whether the sidecar is behind the store, and whether
this node's epochs are, is decided when the store is open (`key_applier`), and an epoch begins with
the first nonce (`node_keys`).
"""

from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from typing import Any, Final

from reprise.cluster.reference.encryption.errors import (
    EnvelopeCutoverDivergence,
    FsmWireMalformed,
    FsmWireVersionError,
    KekRequiredWithFlag,
    LocalEpochExhausted,
    LocalEpochRollback,
    NodeIdCollision,
    RaftEnvelopeNeedsOneGroup,
    RaftUnwrapFailed,
    SidecarPresentWithoutFlag,
    UnsupportedFilesystem,
)
from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.node_keys import EPOCH_MAX, NodeKeys
from reprise.cluster.reference.encryption.payloads import decode_registration
from reprise.cluster.reference.encryption.sidecar import SIDECAR_NAME, Sidecar
from reprise.cluster.reference.encryption.sidecar_file import read_sidecar
from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION, body_of, opcode_of
from reprise.cluster.reference.machine.snapshot_stream import SnapshotError, restore_pairs
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.raft.messages import Entry
from reprise.cluster.reference.storage.disk import Disk

KeySource = Callable[[], bytes]
"""Returns the key-encryption key. Raises InsecureKekFile, BadKeySize or OSError."""

_PROBE: Final = ".encryption-probe"


def open_keys(
    make: Callable[..., NodeKeys],
    *,
    config: NodeConfig,
    disk: Disk,
    kek: KeySource | None,
    probe: Probe,
    wall_ns: Callable[[], int],
) -> NodeKeys | None:
    """Return the keys of the node, or None if it is started without encryption.

    Raise an EncryptionStartRefused, an EncryptionApplyError, UnsupportedFilesystem, or what `kek`
    raises.
    """
    if not config.encryption:
        if disk.exists(SIDECAR_NAME):
            raise SidecarPresentWithoutFlag(
                f"{config.name} has data keys ({SIDECAR_NAME}); start it with encryption"
            )
        return None
    sidecar = read_sidecar(disk) or Sidecar()
    _check_cutover(disk, sidecar)
    if kek is None:
        raise KekRequiredWithFlag(f"{config.name} needs a key file to start with encryption")
    keys = make(
        node=config.name,
        incarnation=config.incarnation,
        disk=disk,
        kek=kek(),
        probe=probe,
        wall_ns=wall_ns,
    )
    _check_epochs(config, sidecar)
    _check_filesystem(disk)
    _check_ids(config)
    if sidecar.raft_envelope_cutover_index and config.groups > 1:
        raise RaftEnvelopeNeedsOneGroup(
            f"raft entries are encrypted, so {config.name} can have one group, not {config.groups}"
        )
    return keys


def check_own_registrations(keys: NodeKeys, entries: Iterable[Entry]) -> None:
    """Raise LocalEpochRollback if `entries` register a later epoch of this node than its sidecar
    has.

    For entries that are not applied yet; `KeyApplier.check_own_epochs` knows the others. Those that
    are encrypted with a key of an earlier one of them cannot be read yet: `WriterRegistration`
    finds their epochs once they are applied.
    """
    for entry in entries:
        with suppress(FsmWireMalformed, FsmWireVersionError, RaftUnwrapFailed):
            data = keys.readable(entry.index, entry.data)
            if opcode_of(data) != OPCODE_REGISTRATION:
                continue
            row = decode_registration(body_of(data))
            known = keys.sidecar.keys.get(str(row.dek_id))
            own = row.full_node_id == keys.full_id
            if own and known is not None and row.local_epoch > known.local_epoch:
                raise LocalEpochRollback(
                    f"the log of {keys.node} registers epoch {row.local_epoch} of data key "
                    f"{row.dek_id}, and its sidecar has {known.local_epoch}: it is an old copy"
                )


def _check_cutover(disk: Disk, sidecar: Sidecar) -> None:
    """Refuse a sidecar and a snapshot of different clusters, by their raft cutovers.

    A sidecar without a cutover may only be late: it follows the store.
    """
    known = sidecar.raft_envelope_cutover_index
    found = _snapshot_cutover(disk) if known else 0
    if found and found != known:
        raise EnvelopeCutoverDivergence(
            f"the newest snapshot has the raft cutover at entry {found}, {SIDECAR_NAME} at {known}"
        )


def _snapshot_cutover(disk: Disk) -> int:
    """Return the raft cutover in the header of the newest snapshot, or 0.

    A snapshot that cannot be read is the concern of recovery.
    """
    folder = "g0/snap"
    names = disk.list(folder) if disk.exists(folder) else []
    newest = max((name for name in names if name.endswith(".fsm")), default="")
    if not newest:
        return 0
    with suppress(SnapshotError), closing(disk.open(f"{folder}/{newest}")) as file:
        return restore_pairs(_Reader(file).read)[0].raft_cutover_index
    return 0


class _Reader:
    """Reads a file from its beginning."""

    def __init__(self, file: Any) -> None:
        self._file = file
        self._offset = 0

    def read(self, length: int) -> bytes:
        data: bytes = self._file.read(self._offset, length)
        self._offset += len(data)
        return data


def _check_epochs(config: NodeConfig, sidecar: Sidecar) -> None:
    for key_id in (sidecar.active.storage, sidecar.active.raft):
        if key_id and sidecar.keys[str(key_id)].local_epoch >= EPOCH_MAX:
            raise LocalEpochExhausted(
                f"{config.name} has used all epochs of data key {key_id}; "
                "let it join again under a new name"
            )


def _check_filesystem(disk: Disk) -> None:
    """Refuse a disk on which the sidecar could not be replaced durably."""
    first, second = f"{_PROBE}-1", f"{_PROBE}-2"
    try:
        with closing(disk.open(first, create=True)) as file:
            file.fsync()
        disk.rename(first, second)
        disk.fsync_dir("")
        disk.unlink(second)
    except OSError as error:
        for name in (first, second):
            with suppress(OSError):
                disk.unlink(name)
        raise UnsupportedFilesystem(f"the data folder cannot keep data keys: {error}") from error


def _check_ids(config: NodeConfig) -> None:
    owners: dict[int, str] = {}
    for name in dict.fromkeys((*config.peers, config.name)):
        other = owners.setdefault(node16(full_node_id(name)), name)
        if other != name:
            raise NodeIdCollision(
                f"the ids of {other} and {name} share their low 16 bits; rename one of them"
            )
